/** Matches the store's groups and their partitions against the backup plan. */

import { groupsNamed } from "../../client/base/partition-name.ts";
import { ApiError } from "../../group/base/errors.ts";
import { type Env, systemGroup } from "../../support/settings/env.ts";
import { readBackupPlan } from "../../group/backups/backup-plan.ts";

/** Whether the plan includes the group. If the plan is invalid, this returns the error instead of throwing it. */
export function isPlanned(env: Env, group: string): boolean | ApiError {
  try {
    return readBackupPlan(env).groups.some((name) => groupsNamed(name, [group]).length > 0) || group === systemGroup;
  } catch (error) {
    if (error instanceof ApiError) return error;
    throw error;
  }
}
