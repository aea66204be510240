/** Reads which groups and classes the Worker's triggers back up, and for how long. */

import { listOf, readFields } from "../../support/settings/fields.ts";
import { ApiError } from "../base/errors.ts";
import { type Env, isIdentifier } from "../../support/settings/env.ts";

export interface BackupPlan {
  /** Names and patterns, as `groupsNamed` expands them. */
  readonly groups: readonly string[];
  /** The bindings of replicated classes and of state machines. */
  readonly classes: readonly string[];
  /** How often all keys are copied. Between two copies, changes are recorded. */
  readonly copyEveryDays: number;
  /** Any state since then can be restored. */
  readonly keepDays: number;
}

const days = {
  expected: "a number above 0",
  accepts: (value: unknown): value is number => typeof value === "number" && value > 0,
};
const isName = (name: string): boolean => name === "*" || isIdentifier(name.replace(/\*$/, ""));
const rules = {
  groups: listOf('names of groups, such as "shop" or "tenant-*"', isName),
  classes: listOf('names of bindings, such as "ROOM"', (name) => /^[^/*]+$/.test(name)),
  copyEveryDays: days,
  keepDays: days,
};

/** Throws `misconfigured` for an invalid plan. */
export function readBackupPlan(env: Pick<Env, "RAFT_BACKUP_PLAN">): BackupPlan {
  const given = readFields(env.RAFT_BACKUP_PLAN, "RAFT_BACKUP_PLAN", rules, invalidPlan);
  return { copyEveryDays: 1, keepDays: 30, groups: ["default", "*"], classes: [], ...given };
}

/**
 * Whether the plan names this binding. An invalid plan backs up nothing, so this returns false for one. The health report
 * shows what is invalid, and that must not prevent a look at the objects or a restore.
 */
export function plansClass(env: Env, binding: string): boolean {
  try {
    return readBackupPlan(env).classes.includes(binding);
  } catch (error) {
    if (error instanceof ApiError) return false;
    throw error;
  }
}

function invalidPlan(message: string): ApiError {
  return new ApiError("misconfigured", message);
}
