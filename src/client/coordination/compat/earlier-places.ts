/**
 * Takes a place in several requests, at a server before 0.5.0.
 *
 * A place is a caller's entry in the queue of a lock, an election or a semaphore, or the claim of `once`. Newer servers
 * have routes that take and await one. If a server does not know them, `place.ts` falls back to `takeInSteps`, which
 * writes the same keys with transactions and the routes of locks.
 */

import type { Api } from "../../transport/api.ts";
import { hold, prefixOf, type QueueKind } from "../coordination.ts";
import { isTransient, RaftError } from "../../base/errors.ts";
import type { KeptLease } from "../kept-lease.ts";
import { pause } from "../../base/limit.ts";
import type { GetOperationResult } from "../../base/types.ts";
import { maxPollMs, type QueuePosition, untilChanged, type Contender } from "../waiting.ts";
import { transact } from "../../keys/writing.ts";

const retryMs = 1000;

export function takeInSteps(api: Api, wanted: Contender, kept: KeptLease): Promise<QueuePosition> {
  if (wanted.kind === "once") return claim(api, wanted, kept);
  return wanted.kind === "permits" ? takePermit(api, wanted, kept) : takeFirst(api, wanted.kind, wanted, kept);
}

async function claim(api: Api, { name }: Contender, { lease, signal }: KeptLease): Promise<QueuePosition> {
  const key = `${prefixOf(name)}once`;
  const txn = { if: [{ key, exists: false }], success: [{ put: { key, value: "", lease } }] };
  const { succeeded, revision: token } = await transact(api, txn, { signal });
  return succeeded ? { held: true, place: { key, token } } : { held: false, ahead: 1, place: null };
}

async function takeFirst(
  api: Api,
  kind: QueueKind,
  { name, value = "", endMs }: Contender,
  { lease, signal }: KeptLease,
): Promise<QueuePosition> {
  for (;;) {
    const waitMs = Math.floor(Math.max(0, Math.min(maxPollMs, endMs - Date.now())));
    const place = await hold(api, kind, name, { lease, value, waitMs, signal }).catch(async (error: unknown) => {
      if (!(error instanceof RaftError) || !isTransient(error) || signal.aborted) throw error;
      // During an outage the lease keeps the position in the queue.
      await pause(retryMs * Math.random(), signal);
      return { held: false, ahead: null } as const;
    });
    if (place.held) return { held: true, place };
    if (Date.now() >= endMs) return { held: false, ahead: place.ahead, place: null };
  }
}

async function takePermit(
  api: Api,
  { name, slots = 1, endMs }: Contender,
  { lease, signal }: KeptLease,
): Promise<QueuePosition> {
  const prefix = `${prefixOf(name)}permits/`;
  const key = prefix + lease;
  const success = [{ put: { key, value: "", lease } }, { get: { prefix, countOnly: true } }];
  const entered = await transact(api, { success }, { signal });
  const admitted = { held: true, place: { key, token: entered.revision } } as const;
  if ((entered.results[1] as GetOperationResult).count <= slots) return admitted;
  const get = { prefix, keysOnly: true, sort: "createRevision", order: "ascending" } as const;
  for (;;) {
    // The wait outlasts an outage for as long as the lease does.
    const timeoutMs = Math.max(api.server.timeoutMs, endMs - Date.now());
    const { results, revision } = await transact(api, { success: [{ get }] }, { signal, timeoutMs });
    const queue = (results[0] as GetOperationResult).entries.map((entry) => entry.key);
    if (!queue.includes(key)) throw new RaftError("lock_not_held", "The place in the queue was lost.");
    const ahead = new Set(queue.slice(0, queue.indexOf(key)));
    if (ahead.size < slots) return admitted;
    if (Date.now() >= endMs) return { held: false, ahead: ahead.size, place: null };
    await untilChanged(api, { prefix, from: revision + 1, events: "delete" }, { endMs, signal }, ({ entry }) => {
      ahead.delete(entry.key);
      return ahead.size < slots || entry.key === key;
    });
  }
}
