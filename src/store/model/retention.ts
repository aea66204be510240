/** How much history the store keeps, by `RAFT_HISTORY` or by a group's own setting. */

import type { Env } from "../../support/settings/env.ts";
import { readFields, wholeNumber } from "../../support/settings/fields.ts";

/** Only the leader's setting matters, because the command that it proposes contains the revision. */
export type Retention =
  | { readonly kind: "forever" }
  /** Keeps what readers could see within this time. */
  | { readonly kind: "age"; readonly ageMs: number }
  /** Keeps this many of the latest revisions readable. With `ageMs`, older ones go too, and the store deletes its `Remains`. */
  | { readonly kind: "revisions"; readonly revisions: number; readonly ageMs?: number };

type Limits = Partial<Record<"keepRevisions" | "keepMs", number>>;

const positive = wholeNumber(1);

/**
 * Reads `keepRevisions` and `keepMs`. Without either, the store keeps all history. Throws an `Error` that says what is
 * invalid.
 */
export function readHistoryLimit(env: Pick<Env, "RAFT_HISTORY">): Retention {
  const given = readFields(env.RAFT_HISTORY, "RAFT_HISTORY", { keepRevisions: positive, keepMs: positive });
  return retentionOf(given, { kind: "forever" });
}

/**
 * Returns a group's own retention, or else the deployment's. If the deployment has both limits, deleted data must expire in each
 * group. So a group with only a number of revisions keeps the deployment's age.
 */
export function retentionOf({ keepRevisions, keepMs }: Limits, ofDeployment: Retention): Retention {
  if (keepRevisions === undefined && keepMs === undefined) return ofDeployment;
  const inheritedMs = ofDeployment.kind === "revisions" ? ofDeployment.ageMs : undefined;
  const ageMs = keepMs ?? inheritedMs;
  if (keepMs !== undefined && (keepRevisions ?? inheritedMs) === undefined) return { kind: "age", ageMs: keepMs };
  return {
    kind: "revisions",
    revisions: keepRevisions ?? Number.MAX_SAFE_INTEGER,
    ...(ageMs !== undefined && { ageMs }),
  };
}

/**
 * Returns the limits by which the store's timer compacts. An age of `keepMs` or more is left to `Remains`, which wakes the group
 * less often, and does not wait for a backup.
 *
 * @param keepMs the `keepDays` of the backups
 */
export function timedLimitsOf(retention: Retention, keepMs: number): readonly Retention[] {
  const { ageMs = Infinity } = retention.kind === "revisions" ? retention : {};
  return ageMs < keepMs ? [retention, { kind: "age", ageMs }] : [retention];
}
