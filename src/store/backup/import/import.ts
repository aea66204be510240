/**
 * Writes the keys of a dump to a group, so that a repetition with the same idempotency key does not write them again.
 *
 * A dump can be far too large for one transaction, so the importer gathers the keys in "chunks" of up to 100
 * (`import-chunks.ts`), and sends several chunks in each call to the leader.
 *
 * An import can be interrupted, and applications may change keys before it is repeated. Writing everything again would
 * undo those changes. So each chunk has an idempotency key, which is the import's key and the chunk's position in the
 * dump. A repeated import first asks which chunks the store remembers, and writes only the others.
 */

import { equalBytes } from "../../../support/bytes/compare.ts";
import { sha256 } from "../../../support/bytes/digest.ts";
import { ByteWriter } from "../../../support/bytes/records.ts";
import type { ClusterClient, NodeAnswer } from "../../../group/client/cluster-client.ts";
import { covers } from "../../service/access/access.ts";
import { ApiError } from "../../../group/base/errors.ts";
import type { Position } from "../../../group/routing/transport/node-call.ts";
import { emptyTxn, type IdempotencyKey, nameOfWrite } from "../../service/idempotency.ts";
import { outcomeIn, StoreClient } from "../../service/store.ts";
import type { Target } from "../../../group/base/target.ts";
import { encodeCommand } from "../../model/command-codec.ts";
import { maxGetKeys, maxIdempotencyKeyLength, maxKeyBytes } from "../../model/limits.ts";
import type { CommandResult, Compare, Operation, OperationResult } from "../../model/model.ts";
import { deleteOperation, hasWritten, oneKey, putOperation, single } from "../../model/operations.ts";
import { decodeResult } from "../../model/result-codec.ts";
import { pause } from "../../../support/time/time.ts";
import { movedKey } from "../../model/companions.ts";
import { isCarried, rulesOf } from "../../model/private-keys.ts";
import type { DumpedEntry } from "../format/dump.ts";
import { type Entry, hasEnded } from "../format/entry.ts";
import { type Chunk, ChunkWindow, type ImportCounts, type ImportedEntry } from "./import-chunks.ts";
import { ImportLeases } from "./import-leases.ts";
import { withKeptParts } from "./in-place.ts";
import { Retries } from "./retries.ts";
import type { SystemRestore } from "../restore/system-restore.ts";

export interface ImportOptions {
  /** Replaces the prefix that the export selected. Null leaves the keys as they are. */
  readonly prefix: Uint8Array | null;
  /** Leaves existing keys as they are. */
  readonly ifAbsent: boolean;
  readonly dryRun: boolean;
  /** Whether the group does not exist. A dry run then calls no node, because that would create it. */
  readonly isTargetMissing?: boolean;
  /**
   * The TTL for leases whose remaining time the dump does not state. If it is null, the keys of such leases are left
   * out.
   */
  readonly leaseTtlMs: number | null;
  /** The idempotency key of the whole import. */
  readonly once: IdempotencyKey;
  /** Whether an earlier request may have had the same idempotency key. */
  readonly mayRepeat: boolean;
  /** Ends the import between two calls to the leader. */
  readonly signal: AbortSignal;
  /**
   * The checks for a write to the system group, whose keys are tokens, users and the directory of groups. Null for
   * other groups.
   */
  readonly system: SystemRestore | null;
  /** Called before each call to the leader that writes keys. */
  readonly prepare?: () => Promise<void>;
  /** Called if the group or a quota is full. Returns whether it has freed space. */
  readonly freeSpace?: () => Promise<boolean>;
  /**
   * Called with the entries of each call to the leader, once they are written or a dry run has counted them.
   * `areRemembered` is true if an earlier request has written some of them.
   */
  readonly settled?: (entries: readonly Entry[], areRemembered: boolean) => Promise<void>;
}

/** The longest idempotency key of an import. It leaves space for the position that each chunk appends. */
export const maxImportKeyLength = maxIdempotencyKeyLength - 17;

/** The range of positions that each part of a dump gets (`beginPart`). No part has nearly that many keys. */
const maxPartKeys = 100_000_000;

export class Importer {
  readonly counts: ImportCounts = { created: 0, replaced: 0, skipped: 0, expired: 0, deleted: 0 };
  /** The number of keys with a final outcome. */
  done = 0;
  /** How many of the `done` keys were written, because the group did not have them as they are. */
  written = 0;
  /** How many of the `done` keys an earlier request with the same idempotency key has handled. */
  remembered = 0;
  /**
   * The number of the store's own keys below `_raft/` that are neither written nor compared, such as those of running
   * calls.
   */
  omitted = 0;
  position: Position | undefined;
  private readonly cluster: ClusterClient;
  private readonly target: Target;
  private readonly options: ImportOptions;
  private readonly leases: ImportLeases;
  private readonly window = new ChunkWindow();
  /** Whether an earlier request may have written the next chunks. */
  private mayBeWritten: boolean;
  /** Whether the dump has a lifetime that depends on `leaseTtlMs`. */
  private needsLeaseTtl = false;

  constructor(cluster: ClusterClient, target: Target, options: ImportOptions) {
    this.cluster = cluster;
    this.target = target;
    this.options = options;
    this.leases = new ImportLeases(cluster, target, options.once);
    this.mayBeWritten = options.mayRepeat;
  }

  async add(entries: readonly DumpedEntry[]): Promise<void> {
    for (const dumped of entries) {
      if (!this.takes(dumped)) {
        this.omitted += 1;
        continue;
      }
      const entry = this.entryToWrite(dumped);
      let added = this.window.add(entry);
      if (added === "full") {
        await this.flush();
        added = this.window.add(entry);
      }
      if (added === "replaced") this.counts.replaced += 1;
      this.needsLeaseTtl ||= dumped.lifetime?.leftMs === null;
    }
  }

  /**
   * Begins the part of the dump with this number. A repeated import may skip the earlier parts, and must still give
   * each chunk the same position. So the keys are numbered as if each earlier part had `maxPartKeys`.
   */
  async beginPart(number: number): Promise<void> {
    await this.flush();
    this.window.numberFrom(number * maxPartKeys);
    this.mayBeWritten = this.options.mayRepeat;
  }

  /** Writes what `add` has gathered. */
  async flush(): Promise<void> {
    const chunks = this.window.take();
    if (chunks.length === 0) return;
    requireClient(this.options.signal);
    const { remembered } = this;
    if (this.options.dryRun) await this.countChanges(chunks);
    else {
      await this.options.prepare?.();
      if (this.needsLeaseTtl && this.options.mayRepeat) await this.leases.requireSameTtl(this.options.leaseTtlMs);
      await this.leases.during(() => this.write(chunks));
    }
    const wanted = chunks.flatMap((chunk) => this.wantedOf(chunk));
    await this.options.settled?.(wanted, this.remembered > remembered);
    // If the nodes run in the same process, the calls above never yield to other requests.
    await pause(0);
  }

  /** Throws what `add` would throw for these entries before it writes them. */
  check(entries: readonly DumpedEntry[]): void {
    for (const entry of entries) this.entryToWrite(entry);
  }

  /**
   * Whether the entry is written. Some private keys are never carried over. An admin's export of a prefix also has the
   * receipts of other authors' transactions, and a token that has only that prefix must not write those.
   */
  private takes(entry: DumpedEntry): boolean {
    if (!isCarried(entry, entry.prefixBytes)) return false;
    return rulesOf(entry).access === "name" || covers(this.target.access?.writes ?? null, oneKey(entry.key));
  }

  /** Puts the key behind the new prefix, and completes its lifetime. */
  private entryToWrite(entry: DumpedEntry): ImportedEntry {
    const { prefix, leaseTtlMs, ifAbsent } = this.options;
    const { lifetime } = entry;
    const key = prefix === null ? entry.key : movedKey(entry.key, entry.prefixBytes, prefix);
    if (key.length > maxKeyBytes) {
      const message = `A key would have ${key.length} bytes with this prefix, but the limit is ${maxKeyBytes}.`;
      throw new ApiError("invalid_parameter", message);
    }
    const isInPlace = !ifAbsent && entry.source?.group === this.target.group && equalBytes(key, entry.key);
    const leftMs = lifetime?.leftMs ?? leaseTtlMs ?? 0;
    return { ...entry, key, isInPlace, lifetime: lifetime && { ...lifetime, leftMs } };
  }

  /** Counts what an import would do. */
  private async countChanges(chunks: readonly Chunk[]): Promise<void> {
    const store = new StoreClient(this.cluster, this.target);
    for (const { entries } of chunks) {
      const alive = entries.filter((entry) => !hasEnded(entry));
      this.counts.expired += entries.length - alive.length;
      if (this.options.isTargetMissing === true) {
        this.counts.created += alive.length;
        continue;
      }
      for (let from = 0; from < alive.length; from += maxGetKeys) {
        const keys = alive.slice(from, from + maxGetKeys).map(({ key }) => key);
        const { items, position } = await store.query("many", { kind: "getMany", keys, withValues: false });
        this.position = position;
        for (const [at, item] of items.entries()) {
          const entry = alive[from + at];
          const isKept = this.options.ifAbsent || (entry?.lacksValue === true && item?.valueBytes !== 0);
          if (entry?.value === null && isKept) this.counts.skipped += 1;
          else if (entry?.value === null) this.counts.deleted += Number(item !== null);
          else this.counts[item === null ? "created" : isKept ? "skipped" : "replaced"] += 1;
        }
      }
    }
  }

  private async write(chunks: readonly Chunk[]): Promise<void> {
    const retries = new Retries();
    await retries.run(this.mayBeWritten ? await this.settleWritten(chunks) : chunks, async (open) => {
      requireClient(this.options.signal);
      const rest = new Map(open.map((chunk) => [chunk.first, chunk]));
      try {
        await this.attempt(rest, retries);
      } catch (error) {
        if (!isOutOfSpace(error) || (await this.options.freeSpace?.()) !== true) throw error;
      }
      return [...rest.values()];
    });
  }

  /** @param rest the chunks by their numbers. Those that have to be sent again remain */
  private async attempt(rest: Map<number, Chunk>, retries: Retries): Promise<void> {
    const store = new StoreClient(this.cluster, this.target);
    const open = await retries.read(() => withKeptParts(store, [...rest.values()]));
    if (open === null) return;
    await this.leases.grant(open, retries);
    const { system } = this.options;
    const putsOf = (chunk: Chunk): readonly Entry[] => this.wantedOf(chunk).filter(needsPut);
    const guards = system === null ? [] : await retries.read(() => system.guard(open.map(putsOf)));
    if (guards === null) return;
    const commands = await Promise.all(open.map((chunk, at) => this.commandOf(chunk, guards[at])));
    const answers = await this.propose(open, commands);
    const results = answers.map((answer) => (answer instanceof ApiError ? undefined : decodeResult(answer.body)));
    const sealed = await this.seal(open, results);
    const refusals: unknown[] = [];
    for (const [at, chunk] of open.entries()) {
      try {
        const answer = retries.answered(sealed.get(chunk) ?? answers[at]);
        const retry = answer === null ? chunk : await this.settle(chunk, answer);
        if (retry === null) rest.delete(chunk.first);
        else rest.set(chunk.first, retry);
      } catch (error) {
        // If one chunk is refused, as by a quota, the other chunks of the call must still be counted.
        refusals.push(error);
      }
    }
    if (refusals.length > 0) throw refusals[0];
  }

  /**
   * Makes the store remember the chunks whose keys were all skipped, before any later chunk is sent. The store does not
   * remember a command without an effect, so a repeated import would run such a chunk again. It is therefore sent once
   * more as empty operations with `isLine`, which the store always remembers. Returns the results that replace the
   * first ones.
   */
  private async seal(
    chunks: readonly Chunk[],
    results: readonly (CommandResult | undefined)[],
  ): Promise<ReadonlyMap<Chunk, NodeAnswer | ApiError | undefined>> {
    const skipped = chunks.filter((chunk, at) => {
      const result = results[at];
      const isSkipped = result?.status === "txn" && result.txn.succeeded && !hasWritten(result.txn);
      return isSkipped && this.wantedOf(chunk).some(needsPut);
    });
    if (skipped.length === 0) return new Map();
    const seals = skipped.map((chunk) =>
      this.encode(
        chunk,
        this.wantedOf(chunk).map(() => emptyTxn),
        true,
      ),
    );
    const answers = await this.propose(skipped, await Promise.all(seals));
    return new Map(skipped.map((chunk, at) => [chunk, answers[at]]));
  }

  /**
   * Asks with small commands which chunks an earlier request has written, so that a repeated import is short. Returns the
   * others.
   */
  private async settleWritten(chunks: readonly Chunk[]): Promise<readonly Chunk[]> {
    const checks = await Promise.all(chunks.map((chunk) => this.encode(chunk, [], false)));
    const answers = await this.propose(chunks, checks);
    const open = chunks.filter((chunk, at) => {
      const answer = answers[at];
      if (answer === undefined || answer instanceof ApiError) return true;
      const result = decodeResult(answer.body);
      // If the idempotency key was used for a different dump, this throws at once. Otherwise the other chunks would be
      // written before that refusal is known.
      const isReused = result?.status === "refused" && result.refusal.reason === "idempotency_key_reused";
      if (isReused) outcomeIn("txn", result, answer);
      if (result?.status !== "txn" || result.txn.results.length === 0) return true;
      this.count(chunk, result.txn.results);
      this.remembered += chunk.entries.length;
      return false;
    });
    this.mayBeWritten = open.length < chunks.length;
    return open;
  }

  private async propose(
    chunks: readonly Chunk[],
    commands: readonly Uint8Array[],
  ): Promise<readonly (NodeAnswer | ApiError)[]> {
    const { key, session } = this.options.once;
    const name = await nameOfWrite({ key: `${key}/${chunks[0]?.first ?? 0}`, session });
    return (await this.cluster.proposeLines(this.target, commands, name)).answers;
  }

  /** Counts the keys of a written chunk. Returns the chunk if it has to be sent again. */
  private async settle(chunk: Chunk, answer: NodeAnswer): Promise<Chunk | null> {
    this.position = answer.position;
    const result = decodeResult(answer.body);
    const reason = result?.status === "refused" ? result.refusal.reason : undefined;
    if (reason === "lease_not_found") return await this.leases.withoutEnded(chunk);
    // A key that was to keep its lease has been deleted since it was read.
    if (reason === "key_not_found") return chunk;
    // Its guard has failed.
    if (result?.status === "txn" && !result.txn.succeeded) return chunk;
    // The chunk took effect. The outcome of each of its keys is no longer known.
    if (reason === "result_forgotten") this.countForgotten(chunk);
    else this.count(chunk, outcomeIn("txn", result, answer).txn.results);
    return null;
  }

  private count(chunk: Chunk, results: readonly OperationResult[]): void {
    const { counts } = this;
    this.done += chunk.entries.length;
    const kept = this.options.ifAbsent ? chunk.entries.filter((entry) => !isPut(entry)).length : 0;
    counts.skipped += kept;
    counts.expired += chunk.entries.length - results.length - kept;
    for (const result of results) {
      const [inner = null] = result.kind === "txn" ? result.results : [result];
      if (inner?.kind === "put") this.written += 1;
      if (inner?.kind === "put") counts[inner.created ? "created" : "replaced"] += 1;
      else if (inner?.kind === "delete") counts.deleted += inner.deleted;
      else counts[inner === null ? "skipped" : "replaced"] += 1;
    }
  }

  private countForgotten({ entries }: Chunk): void {
    const alive = entries.filter((entry) => !hasEnded(entry)).length;
    this.done += entries.length;
    this.remembered += entries.length;
    this.counts.expired += entries.length - alive;
    this.counts.replaced += alive;
  }

  /**
   * Encodes the command of a chunk. A chunk with puts is not marked with `isLine`, because the store would then also
   * remember its refusal, and a repeated import could not continue after space was freed. Its second attempt can't
   * overtake a later write of its keys: no other chunk of the call has them, and the next call waits for it.
   */
  private commandOf(chunk: Chunk, guard: readonly Compare[] = []): Promise<Uint8Array> {
    const wanted = this.wantedOf(chunk);
    const operations = wanted.map((entry) => this.operationOf(entry));
    return wanted.some(needsPut) ? this.encode(chunk, operations, false, guard) : this.encode(chunk, operations, true);
  }

  private wantedOf({ entries }: Chunk): readonly ImportedEntry[] {
    return entries.filter((entry) => !hasEnded(entry) && (isPut(entry) || !this.options.ifAbsent));
  }

  private async encode(
    chunk: Chunk,
    operations: readonly Operation[],
    isLine: boolean,
    compares: readonly Compare[] = [],
  ): Promise<Uint8Array> {
    const { once, ifAbsent } = this.options;
    const fingerprint = await fingerprintOf(chunk, ifAbsent);
    const idempotency = { key: `${once.key}/${chunk.first}`, session: once.session, fingerprint };
    const body = { ...emptyTxn, compares, success: operations };
    return encodeCommand({ body, idempotency, ...(isLine && { isLine }) });
  }

  private operationOf({ key, value, lacksValue, contentType, metadata, lifetime, keeps }: ImportedEntry): Operation {
    if (value === null) return deleteOperation(oneKey(key));
    // The key is already as it should be. The inner transaction gives it another result than a skipped key has, so that
    // `count` can tell them apart.
    if (keeps === "all") return single(emptyTxn);
    if (keeps === "lease") return putOperation({ key, value, contentType, metadata, ignoreLease: true });
    const shared = lifetime && this.leases.idOf(lifetime);
    const lease = shared === null ? {} : { lease: shared };
    const ttl = lifetime !== null && shared === null ? { ttlMs: lifetime.leftMs ?? 0 } : {};
    const put = putOperation({ key, value, contentType, metadata, ...lease, ...ttl });
    if (this.options.ifAbsent) {
      return { ...single(put), compares: [{ ...oneKey(key), target: "create", result: "equal", operand: 0 }] };
    }
    if (lacksValue !== true) return put;
    // The comparison also fails for a missing key.
    const hasValue = { ...oneKey(key), target: "value", result: "notEqual", operand: value } as const;
    return { ...emptyTxn, compares: [hasValue], failure: [put] };
  }
}

function isPut({ value }: Entry): boolean {
  return value !== null;
}

function needsPut(entry: ImportedEntry): boolean {
  return isPut(entry) && entry.keeps !== "all";
}

/**
 * Throws if the client has disconnected. An import or a restore that continued would undo what the client writes next.
 */
export function requireClient(signal: AbortSignal): void {
  if (signal.aborted) throw new ApiError("unavailable", "The client has closed the connection.");
}

function isOutOfSpace(error: unknown): boolean {
  return error instanceof ApiError && ["store_full", "quota_exceeded"].includes(error.code);
}

/** The size of an entry without its key, value and metadata, with a usual content type. */
const entryFrameBytes = 64;

/**
 * The hash by which the store recognizes that an idempotency key is reused for other entries. Lifetimes are left out,
 * because some count from the time of the import.
 */
async function fingerprintOf({ entries, bytes }: Chunk, ifAbsent: boolean): Promise<Uint8Array> {
  const writer = new ByteWriter(bytes + entries.length * entryFrameBytes).flag(ifAbsent);
  for (const { key, value, contentType, metadata, lifetime } of entries) {
    writer
      .bytes(key)
      .flag(value !== null)
      .text(contentType)
      .text(metadata);
    if (value !== null) writer.bytes(value);
    writer.text(lifetime?.lease ?? "");
  }
  return await sha256(writer.finish());
}
