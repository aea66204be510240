/** `RAFT_MAINTENANCE`, which keeps applications out while an operator restores or moves a deployment. */

import type { Env } from "../../env.ts";
import { ApiError } from "../base/errors.ts";

type Variables = Pick<Env, "RAFT_MAINTENANCE">;

/** `wrangler deploy --var` gives text. A mistyped value closes the store. */
export function isInMaintenance({ RAFT_MAINTENANCE: given = false }: Variables): boolean {
  return given !== false && given !== "false";
}

/** Returns what is closed. Since 0.5.0, `true` leaves replicated classes open, so closing them takes a value of its own. */
export function maintenanceOf(env: Variables): "store" | "all" | null {
  if (env.RAFT_MAINTENANCE === "all") return "all";
  return isInMaintenance(env) ? "store" : null;
}

/** Reads are refused too, because an application would act on the missing keys of a group that is not restored yet. */
export function refuseInMaintenance(env: Variables): void {
  if (!isInMaintenance(env)) return;
  throw new ApiError("unavailable", "The store is closed for maintenance, because RAFT_MAINTENANCE is set.");
}

/** Reads are refused too, because any call would create an empty object in place of one that is not restored yet. */
export function refuseObjectCall(env: Variables): void {
  if (maintenanceOf(env) !== "all") return;
  throw new ApiError(
    "unavailable",
    'Replicated objects are closed for maintenance, because RAFT_MAINTENANCE is "all".',
  );
}
