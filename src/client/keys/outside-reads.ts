/**
 * Records what a client reads while the function of a transaction runs, so that the commit can guard those keys too.
 *
 * A function may read a key with `raft.get`, and write it with `tx.put`. Without a compare, that would lose a concurrent
 * write. So each run has an `OutsideReads`, which provides a compare for each written key that the client has read.
 *
 * A read does not show where it comes from. If other code of the program polls a busy key, a transaction that only
 * writes that key would lose every run. So a run after a loss can be a "probe": the results of reads of the guarded keys
 * are withheld for a while. If the function returns meanwhile, it has not seen them, and they need no compares.
 */

import { idOf, type KeyId, keyOf, type KeyRange, rangeOf } from "../base/key-id.ts";
import { pause, timeoutOf } from "../base/limit.ts";
import type { Bytes, ClientEntry, Compare, ListOptions } from "../base/types.ts";
import type { Api } from "../transport/api.ts";
import type { CallOptions } from "../transport/http.ts";

interface Found {
  /** The store's latest revision. */
  readonly revision: number;
  readonly entries: readonly (ClientEntry | null)[];
}

/** What one request has asked for: `keys`, or else the keys of a list. */
type Asked = Pick<ListOptions, "prefix" | "start" | "end"> & {
  readonly keys?: readonly Bytes[];
  readonly revision?: number | undefined;
};

interface Read {
  readonly revision: number;
  /** Whether the request has selected the revision. */
  readonly isPinned: boolean;
  /** The `modRevision` of each key, or 0 for a missing one. */
  readonly keys: ReadonlyMap<KeyId, number>;
  readonly range: KeyRange | undefined;
}

/** What a run knows from the one before. */
export interface Suspects {
  /** The keys whose compares may have made that run lose. */
  readonly ids: readonly KeyId[];
  /** How long the results of their reads are withheld from the start of the run. 0 unless the run is a probe. */
  readonly withheldMs: number;
}

const maxBytes = 1024 * 1024;
/** The memory of a record, apart from its keys. */
const recordBytes = 64;
/** A withheld read has its own timer, because in a Worker it may belong to another request than the transaction. */
const pollMs = 20;
/** A request of a Worker can end without closing its run. Such a run is dropped this long after its deadline. */
const abandonedMs = 60_000;

const openRuns = new WeakMap<Api, Set<OutsideReads>>();

export class OutsideReads {
  readonly #runs: Set<OutsideReads>;
  readonly #suspects: readonly KeyId[];
  readonly #withheldUntilMs: number;
  readonly #abandonedAtMs: number;
  /** For each key, its oldest read. `modRevision` is undefined if that was a list which has not returned the key. */
  readonly #keys = new Map<KeyId, { readonly revision: number; readonly modRevision: number | undefined }>();
  readonly #ranges: { readonly revision: number; readonly range: KeyRange }[] = [];
  readonly #revisions = new Set<number>();
  #bytes = 0;
  /** The oldest revision of the reads beyond `maxBytes`. They count as a list of all keys. */
  #overflow = Infinity;

  /** Records reads until `close`. */
  constructor(api: Api, timeoutMs: number, { ids, withheldMs }: Suspects) {
    this.#runs = openRuns.get(api) ?? new Set();
    this.#suspects = ids;
    this.#withheldUntilMs = Date.now() + withheldMs;
    this.#abandonedAtMs = Date.now() + timeoutMs + abandonedMs;
    // Runs are in the order of their start, so this need not look at all of them.
    for (const run of this.#runs) {
      if (run.#abandonedAtMs > Date.now()) break;
      run.close();
    }
    openRuns.set(api, this.#runs.add(this));
  }

  /** Passes the result of a read on, once the runs that were open at its start have recorded it. */
  static async record<Result extends Found>(
    api: Api,
    asked: Asked,
    options: CallOptions,
    reading: Promise<Result>,
  ): Promise<Result> {
    const runs = [...(openRuns.get(api) ?? [])];
    if (runs.length === 0) return await reading;
    const endMs = Date.now() + timeoutOf(options, api.server.timeoutMs);
    const result = await reading;
    const read = readOf(asked, result);
    const mayWait = (): boolean => Date.now() + pollMs < endMs && options.signal?.aborted !== true;
    while (mayWait() && runs.some((run) => run.#withholds(read))) await pause(pollMs, options.signal);
    for (const run of runs) run.#add(read);
    return result;
  }

  close(): void {
    this.#runs.delete(this);
  }

  /** Returns the compares that hold if a key is still as the client has read it. */
  guardsOf(id: KeyId): Compare[] {
    const [key, own] = [keyOf(id), this.#keys.get(id)];
    let listed = own !== undefined && own.modRevision === undefined ? own.revision : Infinity;
    if (!this.#suspects.includes(id)) listed = Math.min(listed, this.#overflow);
    for (const { range, revision } of this.#ranges) if (isIn(range, id)) listed = Math.min(listed, revision);
    const guards: Compare[] = [];
    if (own?.modRevision !== undefined) guards.push({ key, target: "modRevision", to: own.modRevision });
    // A list that has not returned the key may have ended before it, so it shows only that the key was not newer.
    if (listed < (own?.modRevision === undefined ? Infinity : own.revision)) {
      guards.push({ key, target: "modRevision", op: "<", to: listed + 1 });
    }
    return guards;
  }

  #withholds(read: Read): boolean {
    const isProbing = Date.now() < this.#withheldUntilMs && this.#runs.has(this);
    return isProbing && this.#concerns(read) && this.#suspects.some((id) => covers(read, id));
  }

  /** A read of the history needs no guard, unless it continues a read of this run, as the pages of a list do. */
  #concerns({ isPinned, revision }: Read): boolean {
    return !isPinned || this.#revisions.has(revision);
  }

  #add(read: Read): void {
    if (!this.#runs.has(this) || !this.#concerns(read)) return;
    const { revision, keys, range } = read;
    // The suspects are exempt from the limit. Otherwise reads of other keys, which a probe lets pass, would guard them.
    for (const id of this.#suspects) if (covers(read, id)) this.#see(id, read);
    for (const id of [...keys.keys(), ...(range ?? [])]) this.#bytes += recordBytes + id.length;
    if (this.#bytes > maxBytes) {
      this.#overflow = Math.min(this.#overflow, revision);
      return;
    }
    this.#revisions.add(revision);
    for (const id of keys.keys()) this.#see(id, read);
    if (range !== undefined) this.#ranges.push({ revision, range });
  }

  #see(id: KeyId, { revision, keys }: Read): void {
    const known = this.#keys.get(id);
    const isBetter = known === undefined || revision < known.revision || (revision === known.revision && keys.has(id));
    if (isBetter) this.#keys.set(id, { revision, modRevision: keys.get(id) });
  }
}

function readOf(asked: Asked, found: Found): Read {
  const keys = new Map(asked.keys?.map((key) => [idOf(key), 0]));
  for (const entry of found.entries) if (entry !== null) keys.set(idOf(entry.keyBytes), entry.modRevision);
  const pinned = Number(asked.revision) || undefined;
  const range = asked.keys === undefined ? rangeOf(asked) : undefined;
  return { revision: pinned ?? found.revision, isPinned: pinned !== undefined, keys, range };
}

function covers({ keys, range }: Read, id: KeyId): boolean {
  return keys.has(id) || (range !== undefined && isIn(range, id));
}

function isIn([from, to]: KeyRange, id: KeyId): boolean {
  return id >= from && id < to;
}
