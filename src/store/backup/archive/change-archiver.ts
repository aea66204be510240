/**
 * Records the changes of a group since its backup.
 *
 * Each change is stored with its time and its lease, so that a restore can choose a time and give keys their remaining
 * TTLs.
 */

import type { ClusterClient } from "../../../group/client/cluster-client.ts";
import { foundIn } from "../../service/answers.ts";
import { ApiError } from "../../../group/base/errors.ts";
import { readLeases, readPastLeases } from "../../service/past-lifetimes.ts";
import type { Target } from "../../../group/base/target.ts";
import { openWatch, type StoreWatch } from "../../service/watch/store-watch.ts";
import { maxPageItems } from "../../model/limits.ts";
import type { Item } from "../../model/model.ts";
import type { LeaseTerms } from "../../model/query-model.ts";
import { allKeys } from "../../model/operations.ts";
import { type KeyText, latin1FromBytes } from "../../model/key-text.ts";
import type { Archive } from "./archive.ts";
import { type Backup, lastOf } from "./backup.ts";
import { CompressedExport } from "../export/compressed-export.ts";
import { entryOf } from "../format/entry.ts";
import { lifetimeOf, RevisionReader } from "../export/export.ts";
import { hasLastState } from "./lineage.ts";
import { askLeader, type Present } from "./present.ts";
import { recordRenewals } from "./renewals.ts";

/**
 * The interval of the watch's progress messages. The last revisions may have no events, and if the nodes can't report
 * that, only such a message shows that the changes are complete.
 */
const progressMs = 1000;

/**
 * Stores all changes and renewals since the last recorded revision, up to the present one. Returns false if the history of the group
 * does not have all of them, so that only a new copy helps.
 */
export async function recordChanges(
  cluster: ClusterClient,
  target: Target,
  archive: Archive,
  backup: Backup,
  present: Present,
): Promise<boolean> {
  const { revision: since } = lastOf(backup);
  if ((await hasLastState(cluster, target, archive, backup)) !== true) return false;
  if (present.revision < since) return false;
  // The renewals are stored first, so that each recorded state has its renewals even if the platform ends this call.
  await recordRenewals(askLeader(cluster, target), archive, backup, present);
  if (present.revision === since) return true;
  try {
    const reader = await RevisionReader.open(cluster, target, { prefix: allKeys.key, revision: present.revision });
    const watch = await openWatch(cluster, target, {
      ...allKeys,
      from: { revision: since + 1, events: 0 },
      progressMs,
    });
    try {
      await new ChangeArchiver(reader, target.group, archive, backup, present).record(watch);
    } finally {
      await watch.close();
    }
    return true;
  } catch (error) {
    if (error instanceof ApiError && error.code === "compacted") return false;
    throw error;
  }
}

class ChangeArchiver {
  private readonly reader: RevisionReader;
  private readonly group: string;
  private readonly archive: Archive;
  private readonly backup: Backup;
  private readonly present: Present;
  /** A cached page of the cluster times of revisions, by revision. */
  private times = new Map<number, number>();
  /** The cluster time of the last change that was added. */
  private lastChangeMs = 0;
  /**
   * The last revision so far that a client has written, as opposed to one at which a key expired (`Changes.written`).
   */
  private written = 0;

  constructor(reader: RevisionReader, group: string, archive: Archive, backup: Backup, present: Present) {
    this.reader = reader;
    this.group = group;
    this.archive = archive;
    this.backup = backup;
    this.present = present;
  }

  async record(watch: StoreWatch): Promise<void> {
    const { revision: last, timeMs, lagMs } = this.present;
    const before = lastOf(this.backup);
    for (let since = before.revision; since < last;) {
      const part = new CompressedExport({ group: this.group, since, revision: last, timeMs }, lagMs);
      const changed = new Set<KeyText>();
      let revision: number | null = since;
      let onlyAdds = true;
      // An object ends with a whole revision.
      while (revision === null || revision === since || (revision < last && !part.isLarge)) {
        const next = await this.nextItems(watch, revision);
        await this.add(part, next.items);
        for (const { key } of next.items) changed.add(latin1FromBytes(key));
        onlyAdds &&= next.items.every(({ version }) => version === 1);
        revision = next.reached;
      }
      // The platform may end this call after any object. So an object that ends before the present revision gets the
      // time of its last change, and the backup does not claim to cover the time up to the present.
      const partial = { keys: null, stampMs: null, timeMs: Math.max(before.timeMs + 1, this.lastChangeMs + lagMs) };
      const end = revision === last ? this.present : partial;
      const state = { revision, timeMs: end.timeMs, stampMs: end.stampMs, keys: end.keys };
      const changes = { since, ...state, lagMs, changedKeys: changed.size, written: this.written, onlyAdds };
      await this.archive.putChanges(this.backup.id, await part.finish(), changes);
      since = revision;
    }
  }

  /**
   * Returns the next changes from the watch. `reached` is the last revision that is complete with them, or null if they
   * end within a revision. `after` is the `reached` of the previous call.
   */
  private async nextItems(
    watch: StoreWatch,
    after: number | null,
  ): Promise<{ items: readonly Item[]; reached: number | null }> {
    const { revision: last } = this.present;
    // A restore skips revisions, which have neither events nor times.
    if (after !== null && (await this.timeOf(after + 1)) === Number.POSITIVE_INFINITY) {
      if (![...this.times.keys()].some((revision) => revision <= last)) return { items: [], reached: last };
    }
    const message = await watch.next();
    if (message === undefined || message.type === "canceled") {
      throw new ApiError(message?.reason === "compacted" ? "compacted" : "unavailable", "The changes ended early.");
    }
    if (message.type !== "events") {
      return { items: [], reached: message.type === "progress" && message.revision >= last ? last : null };
    }
    const items = message.events.map(({ item }) => item).filter(({ modRevision }) => modRevision <= last);
    if (items.length < message.events.length) return { items, reached: last };
    return { items, reached: watch.id.includes(".") ? null : Math.min(last, Number(watch.id)) };
  }

  private async add(part: CompressedExport, items: readonly Item[]): Promise<void> {
    const leases = await readLeases(this.reader.ask, items);
    const replaced = await this.replacedTerms(items);
    const { timeMs: nowMs, lagMs } = this.present;
    for (const [at, item] of items.entries()) {
      const timeMs = Math.min(await this.timeOf(item.modRevision), nowMs - lagMs);
      this.lastChangeMs = timeMs;
      const entry = entryOf(item, lifetimeOf(item, leases[at] ?? null, timeMs));
      const replacedTerms = replaced.get(item) ?? null;
      if (item.version > 0 || (replacedTerms?.expiresAtMs ?? Infinity) > timeMs) this.written = item.modRevision;
      await part.add({ ...entry, timeMs, ...(replacedTerms && { replacedTerms }) }, item);
    }
  }

  /**
   * Reads the leases that the keys had just before their changes. Those leases may have been renewed since the backup
   * recorded them.
   */
  private async replacedTerms(items: readonly Item[]): Promise<ReadonlyMap<Item, LeaseTerms | null>> {
    const { compactRevision } = this.present;
    const replacing = items.filter(({ version, modRevision }) => version !== 1 && modRevision > compactRevision);
    const keys = replacing.map(({ key, modRevision }) => ({ key, revision: modRevision - 1 }));
    const leases = await readPastLeases(this.reader.ask, keys);
    return new Map(replacing.map((item, at) => [item, leases[at] ?? null]));
  }

  /** Returns the cluster time of a revision, or infinity if the nodes do not report one. */
  private async timeOf(revision: number): Promise<number> {
    if (!this.times.has(revision)) {
      const found = foundIn("times", await this.reader.ask({ kind: "times", first: revision, limit: maxPageItems }));
      this.times = new Map(found.times.map((time) => [time.revision, time.timeMs]));
    }
    return this.times.get(revision) ?? Number.POSITIVE_INFINITY;
  }
}
