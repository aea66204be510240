/** Matches the store's groups and their partitions against the backup plan. */

import { groupsNamed } from "../../client/base/partition-name.ts";
import { type Env, systemGroup } from "../../support/settings/env.ts";
import { planInForce } from "../../group/backups/backup-plan.ts";

export function isPlanned(env: Env, group: string): boolean {
  return group === systemGroup || planInForce(env).groups.some((name) => groupsNamed(name, [group]).length > 0);
}
