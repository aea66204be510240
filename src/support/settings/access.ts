/** Reads `RAFT_ACCESS`. */

import { isObject } from "../json/json.ts";
import type { Env } from "./env.ts";
import { flag, listOf, readFields } from "./fields.ts";
import { settingError } from "./setting-error.ts";

/** `[vars.RAFT_ACCESS]` in wrangler.toml. */
export interface AccessSettings {
  /** False: only `PUT /v1/groups/{group}` creates a group. */
  readonly createGroupsByUse: boolean;
  /** The other origins whose pages may use a credential that the browser adds, or an open server. */
  readonly origins: readonly string[];
}

/** Throws an `Error` that says what is invalid. */
export function readAccessSettings(env: Pick<Env, "RAFT_ACCESS">): AccessSettings {
  const given = env.RAFT_ACCESS ?? {};
  // If the table had a mistyped name, `createGroupsByUse = false` would silently have no effect.
  for (const [name, table] of Object.entries(env)) {
    const isGuard = /^RAFT_/i.test(name) && isObject(table) && Object.hasOwn(table, "createGroupsByUse");
    if (isGuard && table !== given) throw settingError(`vars.${name} is unknown. Use RAFT_ACCESS`);
  }
  const rules = {
    createGroupsByUse: flag,
    origins: listOf('origins without a path, such as "http://localhost:3000"', isOrigin),
  };
  return { createGroupsByUse: true, origins: [], ...readFields(given, "RAFT_ACCESS", rules) };
}

/** Apps and extensions have origins such as `capacitor://localhost`, for which `URL.origin` is "null". */
function isOrigin(text: string): boolean {
  const url = URL.parse(text);
  return url !== null && url.host !== "" && !text.includes("*") && text === `${url.protocol}//${url.host}`;
}
