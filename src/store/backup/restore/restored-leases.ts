/**
 * Finds the lifetimes that keys had at a moment of a backup.
 *
 * A restored key must get at least the time that it had left. The difficulty is that a backup has the `Terms` of a
 * lease, its TTL and its expiry, only as they were at certain times. Suppose that a key is saved at 12:00 with a lease
 * of one hour, and the state of 12:50 is restored. The saved expiry of 13:00 leaves the key 10 minutes, which can be
 * too little for two reasons.
 *
 * The lease may have been renewed at 12:40, which does not change the key. It then had 50 minutes left. So the restore
 * takes the first expiry that was recorded from 12:50 on, at the key's next change or else at the next backup. If the
 * lease was renewed again at 12:55, that expiry is too late, and the key gets its full hour. It never gets too little.
 *
 * Or the group may have been down from 12:10 to 12:30. Leases expire by the cluster time, which stops in an outage, so
 * this one had 30 minutes left. Each file of a backup therefore records how far the cluster time lagged behind the wall
 * clock, and each expiry is moved by the growth of that lag, here 20 minutes.
 */

import { leftMsAt } from "../../service/past-lifetimes.ts";
import { type KeyText, latin1FromBytes } from "../../model/key-text.ts";
import type { Archive } from "../archive/archive.ts";
import { lagGrowthMs, lastReading, type Moment, type Reading } from "../archive/backup.ts";
import type { Entry, Terms } from "../format/entry.ts";
import { nameOfLease, readRenewals, renewalsIntactUntilMs } from "../archive/renewals.ts";

/** The leases of one moment, with the expiries that the backup has recorded around it. */
export class MomentLeases {
  private readonly moment: Moment;
  /** The latest terms up to the next backup, by `nameOfLease`. */
  private readonly leases = new Map<string, Terms>();
  /** The terms at the first change of a key after the moment. */
  private readonly replaced = new Map<KeyText, Terms>();
  /** Whether the bucket still has all renewals up to the moment. If not, each key gets its full TTL. */
  private readonly isIntact: boolean;
  /**
   * The backup's record of how far the cluster time lagged at the restored moment. `moved` converts recorded expiries
   * to this lag.
   */
  private readonly reading: Reading;

  private constructor(moment: Moment, reading: Reading) {
    this.moment = moment;
    this.reading = reading;
    this.isIntact = moment.timeMs <= renewalsIntactUntilMs(moment.backup);
  }

  /** @param only the prefixes of the keys in question */
  static async read(archive: Archive, moment: Moment, only: readonly KeyText[]): Promise<MomentLeases> {
    const { backup, revision, timeMs } = moment;
    // One run of a backup can write several objects with changes. Only its last one has the number of keys.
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

  /**
   * Returns the entry with its expiry converted from the lag of `object`, the file that it was read from, to the lag of
   * the moment. `add` and `leftMsOf` expect entries in this form.
   */
  aligned<Kind extends Entry>(entry: Kind, object: Reading): Kind {
    const { lifetime } = entry;
    if (lifetime?.terms === undefined) return entry;
    return { ...entry, lifetime: { ...lifetime, terms: this.moved(lifetime.terms, object) } };
  }

  /**
   * Records the terms in a change that was made up to the moment, because they also apply to the other keys of its
   * lease.
   */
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
