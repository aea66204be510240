/** The operations of clients, common to both APIs, and their three possible outcomes. */

import type { Condition, KeyValueAnswer, KeyValueCall } from "../../../src/tools/linearizability/key-value-call.ts";

export type Result =
  | {
      readonly kind: "answered";
      readonly answer: KeyValueAnswer;
      /**
       * The store's revision: that of the write, or the newest one at the read. Missing if the API does not return it.
       */
      readonly revision?: number;
      /** The applied index of the node that responded. Missing if the API does not return it. */
      readonly index?: number;
    }
  /** The operation had no effect and never will. */
  | { readonly kind: "refused" }
  /** The operation may have taken effect, or may still do so. */
  | { readonly kind: "unknown" };

/** A read that may return an older state, and the bounds for it. */
export interface StaleRead {
  readonly key: string;
  /** The node whose state is read. */
  readonly node: string;
  readonly minIndex?: number;
  readonly maxStalenessMs?: number;
}

export interface ClientApi {
  readonly name: string;
  /** @param idempotencyKey makes all attempts with it take effect once; null for a single attempt */
  ask(url: string, call: KeyValueCall, idempotencyKey: string | null): Promise<Result>;
  /** Null if this API has no such reads. */
  readonly readStale: ((url: string, read: StaleRead) => Promise<Result>) | null;
}

/** The time limits of the cluster and of its clients. Clients wait longer, to receive the cluster's timeout. */
export const clusterTimeoutMs = 1500;
export const clientTimeoutMs = 2500;

/** The revision of a condition, or 0 for a key that must be missing. The load uses no other conditions. */
export function expectedRevision(condition: Condition): number {
  if ("revision" in condition) return condition.revision;
  if ("exists" in condition && !condition.exists) return 0;
  throw new Error("an unexpected condition");
}

/** The value without its padding. */
export function nameIn(value: string): string {
  return value.split(" ", 1)[0] ?? "";
}
