/**
 * Remembers records of the system group for a few seconds, so that a request need not read them.
 *
 * Tokens and users are stored in the system group, and each request with one needs its record. This class keeps it in
 * the isolate, renews it in the background while it is in use, and also remembers ids that were not found.
 */

import { mayRememberData } from "../../../support/platform/known-data.ts";
import { isolate } from "../../../support/memory/memory.ts";
import type { ClusterClient } from "../../../group/client/cluster-client.ts";
import { SharedLookups } from "../../../group/routing/shared-lookups.ts";
import type { Target } from "../../../group/base/target.ts";
import { systemTarget } from "../store-target.ts";
import { asOpenRequest } from "../access/open-request.ts";

/** How long a record is used after it was read. A revoked right may keep working for this long. */
export const maxRecordAgeMs = 10_000;
/** A record that is in use is read again in the background after this time. */
const refreshAgeMs = 5000;
/** How long a request waits for a record, unless it has a longer timeout. */
const lookupTimeoutMs = 5000;

/** The cache may keep this many bytes even if the isolate has no memory left for caches. */
const minBytes = 256 * 1024;
/** The memory of an entry without its record. */
const entryBytes = 256;

interface Known<Value> {
  readonly readAtMs: number;
  /** Undefined for an unknown id. */
  readonly value: Value | undefined;
  /** About how much memory it takes. */
  readonly bytes: number;
  isRefreshed: boolean;
}

export interface LookupContext extends Pick<Target, "env" | "keepAlive">, Partial<Pick<Target, "timeoutMs">> {
  /**
   * The URL of a request that has just arrived, and that no route counts towards the isolate's memory yet. It is then
   * counted while it waits for the record.
   */
  readonly urlOfNew?: string | undefined;
}

export abstract class RecordCache<Value> {
  protected readonly cluster: ClusterClient;
  /** The oldest first. */
  private readonly known = new Map<string, Known<Value>>();
  /** The ids that were not found. They are kept apart, so that guessed ids do not displace real records. */
  private readonly unknown = new Map<string, Known<Value>>();
  private readonly share = isolate.memory().share("caches");
  private readonly lookups = new SharedLookups();
  private bytes = 0;

  constructor(cluster: ClusterClient) {
    this.cluster = cluster;
  }

  /** Reads a record from the system group. Undefined for an unknown id. */
  protected abstract readRecord(system: Target, id: string): Promise<Value | undefined>;

  /** About how much memory a record takes. */
  protected abstract bytesOf(value: Value): number;

  /**
   * Compares a record that was read again with the cached one. If they are equal, the cached copy stays in use, which
   * saves memory. A subclass defines this method if its records can be large.
   */
  protected equal?(one: Value, other: Value): boolean;

  /** Undefined for an unknown id. Throws an `ApiError` if the record can't be read. */
  protected async get(id: string, context: LookupContext, maxAgeMs = maxRecordAgeMs): Promise<Value | undefined> {
    const known = this.known.get(id) ?? this.unknown.get(id);
    const ageMs = known === undefined ? Number.POSITIVE_INFINITY : Date.now() - known.readAtMs;
    if (known === undefined || ageMs >= maxAgeMs) return (await this.loadFor(id, context, maxAgeMs)).value;
    if (ageMs >= refreshAgeMs && !known.isRefreshed && known.value !== undefined && context.keepAlive !== undefined) {
      known.isRefreshed = true;
      // If this fails, the next request after `maxRecordAgeMs` reads the record itself.
      context.keepAlive(this.load(id, context).catch(() => undefined));
    }
    return known.value;
  }

  /** Call it after this isolate has changed the record. */
  forget(id: string): void {
    this.bytes -= (this.known.get(id) ?? this.unknown.get(id))?.bytes ?? 0;
    this.known.delete(id);
    this.unknown.delete(id);
  }

  private async loadFor(id: string, context: LookupContext, maxAgeMs: number): Promise<Known<Value>> {
    const timeoutMs = Math.max(lookupTimeoutMs, context.timeoutMs ?? 0);
    const lookUp = async (remainingMs: number): Promise<Known<Value>> => {
      const known = this.known.get(id) ?? this.unknown.get(id);
      if (known !== undefined && Date.now() - known.readAtMs < maxAgeMs) return known;
      return await this.load(id, context, remainingMs);
    };
    // A running lookup may be too old for a caller that wants a newer record.
    const load = () => (maxAgeMs < maxRecordAgeMs ? lookUp(timeoutMs) : this.lookups.run(id, timeoutMs, lookUp));
    return await (context.urlOfNew === undefined ? load() : asOpenRequest(context.urlOfNew, load));
  }

  private async load(
    id: string,
    { env, keepAlive }: LookupContext,
    timeoutMs = lookupTimeoutMs,
  ): Promise<Known<Value>> {
    const readAtMs = Date.now();
    const read = await this.readRecord(systemTarget(env, timeoutMs, keepAlive), id);
    const last = this.known.get(id) ?? this.unknown.get(id);
    // Requests keep what they get, so they share one copy.
    const value =
      read !== undefined && last?.value !== undefined && this.equal?.(read, last.value) === true ? last.value : read;
    const bytes =
      last !== undefined && last.value === value
        ? last.bytes
        : entryBytes + (value === undefined ? 0 : this.bytesOf(value));
    const known: Known<Value> = { readAtMs, value, bytes, isRefreshed: false };
    if (last !== undefined && last.readAtMs > readAtMs) return last;
    if (!mayRememberData()) return known;
    this.forget(id);
    (value === undefined ? this.unknown : this.known).set(id, known);
    this.bytes += bytes;
    this.trim(id);
    return known;
  }

  /** Deletes what is too old to be used, and then the oldest until the rest fits. */
  private trim(newest: string): void {
    const maxBytes = Math.max(minBytes, this.share.allowanceBytes);
    const oldestMs = Date.now() - maxRecordAgeMs;
    for (const records of [this.unknown, this.known]) {
      for (const [id, { readAtMs }] of records) {
        if (id === newest || (readAtMs > oldestMs && this.bytes <= maxBytes)) break;
        this.forget(id);
      }
    }
    this.share.hold(this.bytes > minBytes ? this.bytes : 0, Number.POSITIVE_INFINITY);
  }
}
