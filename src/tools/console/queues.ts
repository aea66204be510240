/**
 * Reads the locks or the elections of a group.
 *
 * The store keeps each as a queue of keys in one folder, such as `locks/job/`. The oldest key is the holder, and its
 * creation revision is the fencing token. An application can also write ordinary keys there.
 */

import type { Entry } from "../../client/index.ts";
import { nameOf } from "./data/names.ts";
import { textIn } from "./data/values.ts";
import type { Session } from "./session.ts";

export type QueueKind = "locks" | "elections";

/** The holder, or a client that waits. */
export interface Waiter {
  readonly key: string;
  /** The fencing token. */
  readonly token: number;
  /** The value that the client has supplied. */
  readonly label: string;
  readonly since: Date | null;
}

export interface Queue {
  readonly name: string;
  /** Null if an ordinary key is the oldest of the folder. */
  readonly holder: Waiter | null;
  /** The ordinary key for which all clients wait. */
  readonly obstacle: string | null;
  /** The first of the clients that wait, in order. */
  readonly waiting: readonly Waiter[];
  readonly waitingCount: number;
  /** When the holder's lease ends. Null if it has ended, or if the user may not read it. */
  readonly endsAtMs: number | null;
}

export interface Queues {
  readonly shown: readonly Queue[];
  readonly isCut: boolean;
  readonly hasOrdinaryKeys: boolean;
}

const shownWaiters = 6;
/** How many keys are read at most, for each queue that is asked for. */
const keysPerQueue = 200;
const maxBatchKeys = 100;
const uuid = /^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;

/** @param limit the number of queues to return */
export async function readQueues(session: Session, kind: QueueKind, limit: number): Promise<Queues> {
  const { prefixes } = session.rights;
  const names = prefixes.length === 0 ? [""] : prefixes.map((prefix) => encodeName(prefix));
  const scans = await Promise.all(names.map((name) => scan(session, `${kind}/${name}`, limit)));
  const folders = [...new Map(scans.flatMap((one) => [...one.folders]))];
  const queues = folders.filter(([, keys]) => keys.some(isWaiter));
  const shown = queues.slice(0, limit);
  const labels = await readLabels(
    session,
    shown.flatMap(([, keys]) => keys.filter(isWaiter).slice(0, shownWaiters)),
  );
  return {
    shown: await Promise.all(shown.map(([name, keys]) => queueOf(session, name, keys, labels))),
    isCut: queues.length > limit || scans.some(({ isCut }) => isCut),
    hasOrdinaryKeys: folders.some(([, keys]) => !keys.every(isWaiter)),
  };
}

/** Lists keys until it has more than `limit` queues. Returns the keys of each whole folder, the oldest first. */
async function scan(
  { client }: Session,
  prefix: string,
  limit: number,
): Promise<{ readonly folders: ReadonlyMap<string, readonly Entry[]>; readonly isCut: boolean }> {
  const entries: Entry[] = [];
  const hasEnough = (): boolean =>
    entries.length >= limit * keysPerQueue || new Set(entries.filter(isWaiter).map(folderOf)).size > limit;
  let cursor: string | null = null;
  let revision = 0;
  do {
    const range = { prefix, keysOnly: true, limit: 1000, ...(revision !== 0 && { revision }) };
    const page: Awaited<ReturnType<typeof client.list>> = await client.list({ ...range, cursor });
    entries.push(...page.entries);
    ({ cursor } = page);
    revision ||= page.revision;
  } while (cursor !== null && !hasEnough());
  const folders = Map.groupBy(entries, folderOf);
  const last = entries.at(-1);
  // The holder of the last folder may be on the next page.
  if (cursor !== null && last !== undefined) folders.delete(folderOf(last));
  for (const keys of folders.values()) keys.sort((one, other) => one.createRevision - other.createRevision);
  return { folders, isCut: cursor !== null };
}

/** The segment after `locks/` with its slash, so that the key `locks/job` is not in the folder `locks/job/`. */
function folderOf({ key }: Entry): string {
  return /^[^/]*\/([^/]*\/?)/.exec(key)?.[1] ?? "";
}

/** A waiter has a lease, and its key ends with a UUID or, as in etcd, with the lease's id in hexadecimal. */
function isWaiter({ key, lease }: Entry): boolean {
  const [, name = "", ending = "", ...deeper] = key.split("/");
  if (lease === null || deeper.length > 0 || encodeName(decodeName(name)) !== name) return false;
  return uuid.test(ending) || ending === BigInt(lease).toString(16);
}

function encodeName(name: string): string {
  return name.replaceAll("%", "%25").replaceAll("/", "%2F");
}

function decodeName(name: string): string {
  return name.replaceAll("%2F", "/").replaceAll("%25", "%");
}

async function readLabels({ client }: Session, waiters: readonly Entry[]): Promise<ReadonlyMap<string, string>> {
  const labels = new Map<string, string>();
  for (let from = 0; from < waiters.length; from += maxBatchKeys) {
    const keys = waiters.slice(from, from + maxBatchKeys).map(({ keyBytes }) => keyBytes);
    for (const entry of await client.getMany(keys)) {
      const text = textIn(entry?.value ?? new Uint8Array(0)) ?? "";
      if (entry !== null && text !== "") labels.set(entry.key, text);
    }
  }
  return labels;
}

async function queueOf(
  { admin }: Session,
  folder: string,
  keys: readonly Entry[],
  labels: ReadonlyMap<string, string>,
): Promise<Queue> {
  const waiters = keys.filter(isWaiter).map(({ key, keyBytes, createRevision: token, updatedAt }) => ({
    key: nameOf(keyBytes),
    token,
    label: labels.get(key) ?? `client ${token}`,
    since: updatedAt ?? null,
  }));
  const [oldest] = keys;
  const obstacle = oldest === undefined || isWaiter(oldest) ? null : nameOf(oldest.keyBytes);
  const first = obstacle === null ? 1 : 0;
  const lease = obstacle === null ? (oldest?.lease ?? null) : null;
  const terms = lease === null ? null : await admin.getLease(lease).catch(() => null);
  return {
    name: decodeName(folder.slice(0, -1)),
    holder: obstacle === null ? (waiters[0] ?? null) : null,
    obstacle,
    waiting: waiters.slice(first, shownWaiters),
    waitingCount: waiters.length - first,
    endsAtMs: terms === null ? null : Date.now() + terms.remaining_ms,
  };
}
