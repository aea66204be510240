/** Reads which groups the Worker's triggers back up, and for how long. */

import { ApiError } from "./errors.ts";
import { type Env, isIdentifier, systemGroup } from "../env.ts";
import { isObject } from "../protocol/json.ts";

export interface BackupPlan {
  /** Names of groups. A `*` at the end stands for any ending. */
  readonly groups: readonly string[];
  /** How often all keys are copied. Between two copies, changes are recorded. */
  readonly copyEveryDays: number;
  /** Any state since then can be restored. */
  readonly keepDays: number;
}

const defaultDays = { copyEveryDays: 1, keepDays: 30 } as const;

/** Throws `misconfigured`, and names the mistake. */
export function readBackupPlan(env: Pick<Env, "RAFT_BACKUP_PLAN">): BackupPlan {
  const given = env.RAFT_BACKUP_PLAN ?? {};
  if (!isObject(given)) throw mistake("RAFT_BACKUP_PLAN must be a table");
  const { groups = ["default"], ...days } = given;
  const isName = (name: unknown): name is string =>
    typeof name === "string" && (name === "*" || isIdentifier(name.replace(/\*$/, "")));
  if (!Array.isArray(groups) || !groups.every(isName)) {
    throw mistake('RAFT_BACKUP_PLAN.groups must be a list of names of groups, such as "shop" or "tenant-*"');
  }
  for (const [name, value] of Object.entries(days)) {
    if (!Object.hasOwn(defaultDays, name)) {
      throw mistake(`RAFT_BACKUP_PLAN.${name} is unknown. Use groups, copyEveryDays or keepDays`);
    }
    if (typeof value !== "number" || !(value > 0)) throw mistake(`RAFT_BACKUP_PLAN.${name} must be a number above 0`);
  }
  return { ...defaultDays, ...days, groups };
}

/** Returns the error of an invalid plan. */
export function isPlanned(env: Env, group: string): boolean | ApiError {
  try {
    const matches = (name: string): boolean =>
      name.endsWith("*") ? group.startsWith(name.slice(0, -1)) : name === group;
    return readBackupPlan(env).groups.some(matches) || group === systemGroup;
  } catch (error) {
    if (error instanceof ApiError) return error;
    throw error;
  }
}

function mistake(message: string): ApiError {
  return new ApiError("misconfigured", message);
}
