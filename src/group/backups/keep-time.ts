/** Reads for how long nodes may keep what is left of deleted data. */

import type { Env } from "../../support/settings/env.ts";
import { dayMs } from "../../support/time/time.ts";
import { planInForce } from "./backup-plan.ts";

/** Returns `keepDays`, but at least a day. The nodes keep no backups, so for them an invalid plan counts as the default one. */
export function keepMsOf(env: Pick<Env, "RAFT_BACKUP_PLAN">): number {
  const { keepDays } = planInForce(env);
  return keepDays === Infinity ? keepMsOf({}) : Math.ceil(Math.max(1, keepDays) * dayMs);
}
