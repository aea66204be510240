/**
 * Finds the waiter that a `WaiterCommand` names, and the plain command that carries out its action.
 *
 * A queue is ordered by the revisions at which its keys were created.
 */

import type { CommandBody, LeaseId, WaiterCommand } from "../../model/model.ts";
import { deleteOperation, oneKey, single } from "../../model/operations.ts";
import { bytesFromLatin1, keyRange } from "../../model/key-text.ts";
import type { StoreParts } from "../store-parts.ts";

export interface FoundWaiter {
  readonly key: Uint8Array;
  readonly lease: LeaseId;
  readonly ahead: number;
  /** 0 unless its lease is renewed. */
  readonly ttlMs: number;
  /** Null if nothing is to be done. */
  readonly step: CommandBody | null;
}

/** Null if the command is to be refused. */
export function findWaiter({ present, leases }: StoreParts, command: WaiterCommand): FoundWaiter | null {
  const { createRevision, action, slots = 1 } = command;
  const { newest, earlier: ahead } = present.rank(keyRange(command), createRevision);
  const [state, ...tied] = newest.filter((one) => one.createRevision === createRevision);
  if (state === undefined || tied.length > 0) return null;
  const waiter = { key: bytesFromLatin1(state.key), lease: state.lease, ahead };
  if (action === "giveUp" && ahead < slots) return { ...waiter, ttlMs: 0, step: null };
  if (action === "leave" || action === "giveUp") {
    return { ...waiter, ttlMs: 0, step: single(deleteOperation(oneKey(waiter.key))) };
  }
  const lease = leases.find(state.lease);
  if (lease === undefined || (action !== "renew" && lease.ownKey === null)) return null;
  return { ...waiter, ttlMs: lease.ttlMs, step: { kind: "leaseKeepAlive", ids: [lease.id] } };
}
