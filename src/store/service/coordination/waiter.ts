/** The waiters of a queue, as reads of their keys show them. */

import type { Item, LeaseId } from "../../model/model.ts";
import type { Found } from "../answers.ts";
import type { Position } from "../../../group/routing/transport/node-call.ts";

/** A waiter in the queue. The waiter with the lowest token is first: it holds the lock, or leads. */
export interface Waiter {
  readonly key: Uint8Array;
  /** The fencing token: the store's revision when the waiter was added. Later waiters have greater ones. */
  readonly token: number;
  /** The waiter is deleted with its lease. */
  readonly lease: LeaseId;
  /** The store's revision when its value last changed. Equal to the token if it never did. */
  readonly modRevision: number;
  readonly value: Uint8Array;
  /** JSON text that is stored with the value. */
  readonly metadata: string;
}

export type WaiterName = Pick<Waiter, "key" | "token" | "lease">;

/** Selects a waiter by its token, or the first one with a lease. */
export type WaiterId = { readonly token: number } | { readonly lease: LeaseId };

/** The store's revision when the queue was read or changed, and the node that responded. */
export interface QueueMoment {
  readonly revision: number;
  readonly position: Position;
}

export interface Rank extends QueueMoment {
  /** Without its value. Undefined if the waiter is gone. */
  readonly waiter: Waiter | undefined;
  /** Up to two of the earlier waiters, the last one first, without their values. */
  readonly before: readonly Waiter[];
  /** The number of earlier waiters. */
  readonly ahead: number;
}

export interface QueueStatus extends QueueMoment, Pick<Rank, "ahead"> {
  /** Undefined if the caller is refused. */
  readonly waiter: Waiter | undefined;
}

export interface Renewed extends QueueMoment, Pick<Rank, "ahead"> {
  readonly waiter: WaiterName;
  readonly ttlMs: number;
}

/** The waiters that one read has found. */
export interface QueueRank extends QueueMoment {
  readonly waiters: readonly Waiter[];
  /** The number of matching waiters, including those beyond the limit. */
  readonly count: number;
}

const nothing = new Uint8Array(0);

export function waiterOf(item: Item): Waiter {
  const { key, createRevision: token, lease, modRevision, metadata } = item;
  return { key, token, lease, modRevision, value: item.value ?? nothing, metadata };
}

/** The rank of a token in the result of a `rank` query, which has the newest key first. */
export function rankIn({ range, revision, position }: Found<"range">, token: number): Rank {
  const found = range.items.map(waiterOf);
  const [newest, ...others] = found;
  const waiter = newest?.token === token ? newest : undefined;
  // Keys that were written together, as by a restore, have the same token. None of them is first.
  const ahead = range.count + Number(others[0]?.token === token);
  return { waiter, before: (waiter === undefined ? found : others).slice(0, 2), ahead, revision, position };
}
