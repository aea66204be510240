/** Finds the lifetimes that keys had at a moment of a backup. */

import { leftMsAt } from "../cluster/store/past-lifetimes.ts";
import { type KeyText, latin1FromBytes } from "../kv/store/key-text.ts";
import type { Archive, Moment } from "./archive.ts";
import type { Entry, Terms } from "./entry.ts";
import { nameOfLease, readRenewals, renewalsIntactUntilMs } from "./renewals.ts";

/**
 * A backup has the terms of a lease at certain times only. It takes the first terms from the moment on: those at the next
 * change of the key, or else those at the next backup. They are exact, unless the lease was renewed after the moment. Then
 * they give its full time to live. So a key never ends earlier than it would have.
 */
export class MomentLeases {
  private readonly moment: Moment;
  /** The latest terms up to the next backup, by `nameOfLease`. */
  private readonly leases = new Map<string, Terms>();
  /** The terms at the first change of a key after the moment. */
  private readonly replaced = new Map<KeyText, Terms>();
  private readonly isIntact: boolean;

  private constructor(moment: Moment) {
    this.moment = moment;
    this.isIntact = moment.timeMs <= renewalsIntactUntilMs(moment.backup);
  }

  /** @param only the prefix of the keys in question */
  static async read(archive: Archive, moment: Moment, only: KeyText): Promise<MomentLeases> {
    const { backup, revision, timeMs } = moment;
    const found = new MomentLeases(moment);
    // Only the last object of a backup has the number of keys.
    const backups = [backup, ...backup.changes.filter(({ keys }) => keys !== null), ...backup.renewals];
    const later = backups.filter((one) => one.timeMs >= timeMs && one.revision >= revision);
    const [next = { timeMs: Infinity, revision: Infinity }] = later.toSorted((one, other) => one.timeMs - other.timeMs);
    for (const { name } of backup.renewals.filter((one) => one.timeMs <= next.timeMs)) {
      for await (const [lease, terms] of readRenewals(archive, name)) found.learn(lease, terms);
    }
    for (const { name } of backup.changes.filter((one) => one.revision > revision && one.since < next.revision)) {
      for await (const entries of archive.entries(name)) for (const entry of entries) found.addLater(entry, only);
    }
    return found;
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

  private addLater({ key, revision = 0, replacedTerms }: Entry, only: KeyText): void {
    if (replacedTerms === undefined || revision <= this.moment.revision) return;
    const text = latin1FromBytes(key);
    if (text.startsWith(only) && !this.replaced.has(text)) this.replaced.set(text, replacedTerms);
  }

  private learn(name: string, terms: Terms): void {
    const known = this.leases.get(name);
    const startMs = ({ ttlMs, expiresAtMs }: Terms): number => expiresAtMs - ttlMs;
    if (known === undefined || startMs(terms) > startMs(known)) this.leases.set(name, terms);
  }
}
