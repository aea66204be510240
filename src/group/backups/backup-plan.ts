/** Reads which groups and classes the Worker's triggers back up, and for how long. */

import { listOf, readFields } from "../../support/settings/fields.ts";
import { ApiError } from "../base/errors.ts";
import { type Env, isIdentifier } from "../../support/settings/env.ts";

export interface BackupPlan {
  /** Names and patterns, as `groupsNamed` expands them. */
  readonly groups: readonly string[];
  /** The bindings of replicated classes and of state machines. Missing for all of them. */
  readonly classes?: readonly string[];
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

const defaults = { copyEveryDays: 1, keepDays: 30, groups: ["default", "*"] };

/** Throws `misconfigured` for an invalid plan. */
export function readBackupPlan(env: Pick<Env, "RAFT_BACKUP_PLAN">): BackupPlan {
  return { ...defaults, ...readFields(env.RAFT_BACKUP_PLAN, "RAFT_BACKUP_PLAN", rules, invalidPlan) };
}

/** In place of an invalid plan, this returns one that saves everything and lets nothing expire, with the `mistake`. */
export function planInForce(env: Pick<Env, "RAFT_BACKUP_PLAN">): BackupPlan & { readonly mistake?: string } {
  try {
    return readBackupPlan(env);
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    const mistake = `${error.message}. Until that is corrected, everything is backed up, and no backup expires.`;
    return { ...defaults, keepDays: Number.POSITIVE_INFINITY, mistake };
  }
}

export function plansClass(env: Env, binding: string): boolean {
  return planInForce(env).classes?.includes(binding) ?? true;
}

function invalidPlan(message: string): ApiError {
  return new ApiError("misconfigured", message);
}
