/** Finds the lifetimes that keys had at a moment of a backup. */

import { leftMsAt } from "../../cluster/store/past-lifetimes.ts";
import { type KeyText, latin1FromBytes } from "../../kv/key-text.ts";
import type { Archive } from "../archive/archive.ts";
import { lagGrowthMs, lastReading, type Moment, type Reading } from "../archive/backup.ts";
import type { Entry, Terms } from "../format/entry.ts";
import { nameOfLease, readRenewals, renewalsIntactUntilMs } from "../archive/renewals.ts";

/**
 * A backup has the terms of a lease at certain times only. It takes the first terms from the moment on: those at the next
 * change of the key, or else those at the next backup. They are exact, unless the lease was renewed after the moment. Then
 * they give its full time to live. So a key never ends earlier than it would have.
 *
 * Leases end by the cluster time, which stops in an outage. So all terms get the lag of the moment in place of their own.
 */
export class MomentLeases {
  private readonly moment: Moment;
  /** The latest terms up to the next backup, by `nameOfLease`. */
  private readonly leases = new Map<string, Terms>();
  /** The terms at the first change of a key after the moment. */
  private readonly replaced = new Map<KeyText, Terms>();
  private readonly isIntact: boolean;
  /** Has the lag that the time of the moment includes. */
  private readonly reading: Reading;

  private constructor(moment: Moment, reading: Reading) {
    this.moment = moment;
    this.reading = reading;
    this.isIntact = moment.timeMs <= renewalsIntactUntilMs(moment.backup);
  }

  /** @param only the prefixes of the keys in question */
  static async read(archive: Archive, moment: Moment, only: readonly KeyText[]): Promise<MomentLeases> {
    const { backup, revision, timeMs } = moment;
    // Only the last object of a backup has the number of keys.
    const backups = [backup, ...backup.changes.filter(({ keys }) => keys !== null), ...backup.renewals];
    const later = backups.filter((one) => one.timeMs >= timeMs && one.revision >= revision);
    const [next = { timeMs: Infinity, revision: Infinity }] = later.toSorted((one, other) => one.timeMs - other.timeMs);
    // After an interruption the changes of a revision are recorded later than its renewals.
    const readMs = Math.max(next.timeMs, backup.changes.findLast(({ since }) => since < revision)?.timeMs ?? 0);
    const reading = lastReading(backup, (one) => one.timeMs <= readMs);
    const found = new MomentLeases(moment, reading);
    for (const renewals of backup.renewals.filter((one) => one.timeMs <= next.timeMs)) {
      for await (const [lease, terms] of readRenewals(archive, renewals.name)) {
        found.learn(lease, found.moved(terms, renewals));
      }
    }
    for (const changes of backup.changes.filter((one) => one.revision > revision && one.since < next.revision)) {
      for await (const entries of archive.entries(changes.name)) {
        for (const entry of entries) found.addLater(entry, only, changes);
      }
    }
    return found;
  }

  /** An entry of an object, with its terms as `add` and `leftMsOf` need them. */
  aligned<Kind extends Entry>(entry: Kind, object: Reading): Kind {
    const { lifetime } = entry;
    if (lifetime?.terms === undefined) return entry;
    return { ...entry, lifetime: { ...lifetime, terms: this.moved(lifetime.terms, object) } };
  }

  /** Takes a change up to the moment, whose terms also hold for the other keys of its lease. */
  add({ lifetime }: Entry): void {
    if (lifetime?.terms !== undefined && lifetime.lease !== null) this.learn(lifetime.lease, lifetime.terms);
  }

  /** @param saved the terms that were stored with the key */
  leftMsOf({ key, lifetime }: Entry, saved: Terms): number {
    if (!this.isIntact) return saved.ttlMs;
    const other = this.replaced.get(latin1FromBytes(key)) ?? this.leases.get(nameOfLease(lifetime?.lease ?? null, key));
    // Terms with another time to live are of another lease with this name.
    const isLater = other?.ttlMs === saved.ttlMs && other.expiresAtMs > saved.expiresAtMs;
    return leftMsAt(isLater ? other : saved, this.moment.timeMs);
  }

  private moved({ ttlMs, expiresAtMs }: Terms, object: Reading): Terms {
    return { ttlMs, expiresAtMs: expiresAtMs + lagGrowthMs(object, this.reading) };
  }

  private addLater({ key, revision = 0, replacedTerms }: Entry, only: readonly KeyText[], object: Reading): void {
    if (replacedTerms === undefined || revision <= this.moment.revision) return;
    const text = latin1FromBytes(key);
    if (only.some((prefix) => text.startsWith(prefix)) && !this.replaced.has(text)) {
      this.replaced.set(text, this.moved(replacedTerms, object));
    }
  }

  private learn(name: string, terms: Terms): void {
    const known = this.leases.get(name);
    const startMs = ({ ttlMs, expiresAtMs }: Terms): number => expiresAtMs - ttlMs;
    if (known === undefined || startMs(terms) > startMs(known)) this.leases.set(name, terms);
  }
}
