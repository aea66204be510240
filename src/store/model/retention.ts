/** How much history the store keeps, by `RAFT_HISTORY` or by a group's own setting. */

import type { Env } from "../../support/settings/env.ts";
import { readFields, wholeNumber } from "../../support/settings/fields.ts";
import { settingError } from "../../support/settings/setting-error.ts";

/** Only the leader's setting matters, because the command that it proposes contains the revision. */
export type Retention =
  | { readonly kind: "forever" }
  /** Keeps what readers could see within this time. */
  | { readonly kind: "age"; readonly ageMs: number }
  /** Keeps this many of the latest revisions readable. */
  | { readonly kind: "revisions"; readonly revisions: number };

const positive = wholeNumber(1);

/**
 * Reads `keepRevisions` or `keepMs`. Without either, the store keeps all history. Throws an `Error` that says what is
 * invalid.
 */
export function readHistoryLimit(env: Pick<Env, "RAFT_HISTORY">): Retention {
  const given = readFields(env.RAFT_HISTORY, "RAFT_HISTORY", { keepRevisions: positive, keepMs: positive });
  if (Object.keys(given).length > 1) throw settingError("RAFT_HISTORY takes keepRevisions or keepMs, not both");
  return retentionOf(given) ?? { kind: "forever" };
}

/** Null if the group has no setting of its own. */
export function retentionOf({
  keepRevisions,
  keepMs,
}: Partial<Record<"keepRevisions" | "keepMs", number>>): Retention | null {
  if (keepRevisions !== undefined) return { kind: "revisions", revisions: keepRevisions };
  return keepMs === undefined ? null : { kind: "age", ageMs: keepMs };
}
