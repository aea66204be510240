/** `RAFT_MAINTENANCE`, which keeps applications out of the store while an operator restores or moves it. */

import type { Env } from "../../env.ts";
import { ApiError } from "../errors.ts";

/** `wrangler deploy --var` gives text. A mistyped value closes the store. */
export function isInMaintenance({ RAFT_MAINTENANCE: given = false }: Pick<Env, "RAFT_MAINTENANCE">): boolean {
  return given !== false && given !== "false";
}

/** Reads are refused too, because an application would act on the missing keys of a group that is not restored yet. */
export function refuseInMaintenance(env: Env): void {
  if (!isInMaintenance(env)) return;
  throw new ApiError("unavailable", "The store is closed for maintenance, because RAFT_MAINTENANCE is set.");
}
