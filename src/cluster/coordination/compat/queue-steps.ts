/** Ranks and removes waiters in a group whose nodes or rules have no query or command for that. */

import { equalBytes } from "../../../bytes/compare.ts";
import { maxOperations } from "../../../kv/limits.ts";
import type { KeySpan } from "../../../kv/model.ts";
import { deleteOperation, keyHas, oneKey, rangeOperation, single } from "../../../kv/operations.ts";
import { pause } from "../../../support/time.ts";
import type { StoreClient } from "../../store/store.ts";
import { type QueueRank, type Rank, rankIn, type QueuePosition, type Waiter } from "../waiter.ts";

/** The part of a `WaitQueue` that the steps use. */
interface Queue {
  readonly store: StoreClient;
  readonly span: KeySpan;
  rank(token: number): Promise<Rank>;
  list(limit: number): Promise<QueueRank>;
}

/** How likely `giveUpInSteps` is to make another attempt. */
const retryShare = 0.6;
/** About as long as a distant caller takes to revoke its lease. */
const lingerMs = 200;

/** Nodes before 0.2.0 do not know the `rank` query, so this reads all keys up to the token. */
export async function rankByRange({ store, span }: Queue, token: number): Promise<Rank> {
  const newestFirst = { sortTarget: "create", sortOrder: "descend" } as const;
  const found = await store.range(
    rangeOperation({ ...span, ...newestFirst, maxCreateRevision: token, keysOnly: true }),
  );
  const rank = rankIn(found, token);
  return { ...rank, ahead: found.range.items.length - (rank.waiter === undefined ? 0 : 1) };
}

/**
 * Removes a waiter unless it is among the oldest `slots`. Before the rules of 0.5.0, no command can count the earlier
 * keys. So this reads the holders, and deletes the waiter only if they all still exist.
 *
 * That fails if the holders change faster than a round trip, or are too many to compare. The caller is then refused
 * after a random number of attempts, and its waiter ends with its lease. Such waiters don't leave in their order, so a
 * free slot soon reaches a waiter that uses it.
 */
export async function giveUpInSteps(queue: Queue, waiter: Waiter, slots: number): Promise<QueuePosition> {
  for (let isFirst = true; ; isFirst = false) {
    const [rank, holders] = await Promise.all([
      queue.rank(waiter.token),
      slots < maxOperations ? queue.list(slots) : undefined,
    ]);
    const refused = { ...rank, waiter: undefined };
    if (rank.waiter === undefined || !equalBytes(rank.waiter.key, waiter.key)) return refused;
    if (rank.ahead < slots) return { ...rank, waiter };
    const earlier = holders?.waiters.filter(({ token }) => token < waiter.token) ?? [];
    // The last step before a refusal is a read, so that the decision is as recent as possible.
    if (!isFirst && Math.random() >= retryShare) return refused;
    if (earlier.length === slots) {
      const compares = [waiter, ...earlier].map(({ key, token }) => keyHas(key, "create", token));
      const deletion = { ...single(deleteOperation(oneKey(waiter.key))), compares };
      if ((await queue.store.txn(deletion, { harmless: true })).txn.succeeded) return refused;
    }
    if (holders === undefined) await pause(lingerMs);
  }
}
