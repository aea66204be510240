/** Remembers records of the system group for a few seconds, so that a request need not read them. */

import { BoundedMap } from "../../support/bounded-map.ts";
import type { ClusterClient } from "../cluster-client.ts";
import { systemTarget, type Target } from "../target.ts";

/** How long a record is used after it was read. A revoked right may keep working for this long. */
export const maxRecordAgeMs = 10_000;
/** A record that is in use is read again in the background after this time. */
const refreshAgeMs = 5000;
/** How long a request waits for a record. */
const lookupTimeoutMs = 5000;

/** A record, and the time at which it was read. */
interface Known<Value> {
  readonly readAtMs: number;
  /** Undefined for an unknown id. */
  readonly value: Value | undefined;
  isRefreshed: boolean;
}

export type LookupContext = Pick<Target, "env" | "keepAlive">;

/** Reads a record from the system group. Undefined for an unknown id. */
export type ReadRecord<Value> = (cluster: ClusterClient, target: Target, id: string) => Promise<Value | undefined>;

export abstract class RecordCache<Value> {
  private readonly cluster: ClusterClient;
  private readonly readRecord: ReadRecord<Value>;
  private readonly known: BoundedMap<string, Known<Value>>;
  /** Apart from the known ones, so that guesses do not displace them. */
  private readonly unknown: BoundedMap<string, Known<Value>>;

  /** @param maxRemembered the most records that are remembered, and the most unknown ids */
  constructor(cluster: ClusterClient, readRecord: ReadRecord<Value>, maxRemembered: number) {
    this.cluster = cluster;
    this.readRecord = readRecord;
    this.known = new BoundedMap(maxRemembered);
    this.unknown = new BoundedMap(maxRemembered);
  }

  /** Undefined for an unknown id. Throws an `ApiError` if the record can't be read. */
  protected async get(id: string, context: LookupContext, maxAgeMs = maxRecordAgeMs): Promise<Value | undefined> {
    const known = this.known.get(id) ?? this.unknown.get(id);
    const ageMs = known === undefined ? Number.POSITIVE_INFINITY : Date.now() - known.readAtMs;
    if (known === undefined || ageMs >= maxAgeMs) return (await this.load(id, context)).value;
    if (ageMs >= refreshAgeMs && !known.isRefreshed && known.value !== undefined && context.keepAlive !== undefined) {
      known.isRefreshed = true;
      // If this fails, the next request after `maxRecordAgeMs` reads the record itself.
      context.keepAlive(this.load(id, context).catch(() => undefined));
    }
    return known.value;
  }

  /** Call it after this isolate has changed the record. */
  forget(id: string): void {
    this.known.delete(id);
    this.unknown.delete(id);
  }

  private async load(id: string, { env, keepAlive }: LookupContext): Promise<Known<Value>> {
    const readAtMs = Date.now();
    const value = await this.readRecord(this.cluster, systemTarget(env, lookupTimeoutMs, keepAlive), id);
    const known: Known<Value> = { readAtMs, value, isRefreshed: false };
    const last = this.known.get(id) ?? this.unknown.get(id);
    if (last !== undefined && last.readAtMs > readAtMs) return last;
    this.forget(id);
    (value === undefined ? this.unknown : this.known).set(id, known);
    return known;
  }
}
