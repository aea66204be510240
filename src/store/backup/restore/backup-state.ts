/**
 * The keys that a group had at a moment of its backup.
 *
 * The state at a chosen revision is the backup's full copy without the keys that changed up to then, plus the last
 * change of each of those. `BackupState` yields just these entries, object by object, each with the lifetime that it
 * had at that moment.
 */

import { type KeyText, latin1FromBytes } from "../../model/key-text.ts";
import type { Archive } from "../archive/archive.ts";
import type { Moment } from "../archive/backup.ts";
import type { ReserveChanges } from "../archive-memory.ts";
import { type Expected, expectedOf } from "../import/comparison.ts";
import { isCarried } from "../../model/private-keys.ts";
import type { DumpedEntry } from "../format/dump.ts";
import { MomentLeases } from "./restored-leases.ts";
import type { SystemRestore } from "./system-restore.ts";

export interface Selection {
  /** Only keys with this prefix. */
  readonly only: Uint8Array;
  /** If the companions of `only` are selected too, these are their prefixes (`companionPrefixes`). */
  readonly companions?: readonly Uint8Array[];
  /** The lifetime of keys whose backup does not record it. Null: they are left out. */
  readonly leaseTtlMs: number | null;
  /** Null unless the target is the system group. */
  readonly system: SystemRestore | null;
  readonly reserve: ReserveChanges;
}

/** The memory of a `LastChange` in its map, without the key. */
const changeBytes = 160;

interface LastChange extends Expected {
  readonly revision: number;
}

/**
 * Keeps a summary in memory of each key that has changed since the copy. The values are read from the bucket when they
 * are needed.
 */
export class BackupState {
  /** The names of all objects that have keys of the state, the parts of the copy first. */
  readonly objects: readonly string[];
  readonly changed = new Map<KeyText, LastChange>();
  private readonly archive: Archive;
  private readonly moment: Moment;
  private readonly selection: Selection;
  private readonly only: KeyText;
  private readonly companions: readonly KeyText[];
  private readonly leases: MomentLeases;
  private changedBytes = 0;

  private constructor(archive: Archive, moment: Moment, selection: Selection, leases: MomentLeases) {
    const { backup, revision } = moment;
    this.archive = archive;
    this.moment = moment;
    this.selection = selection;
    this.leases = leases;
    this.only = latin1FromBytes(selection.only);
    this.companions = selection.companions?.map(latin1FromBytes) ?? [];
    this.objects = [...backup.parts, ...backup.changes.filter(({ since }) => since < revision).map(({ name }) => name)];
  }

  /** Throws an `ApiError` if the backup has lost an object, if one with changes is damaged, or if there is no memory for them. */
  static async open(archive: Archive, moment: Moment, selection: Selection): Promise<BackupState> {
    archive.requireParts(moment.backup);
    const prefixes = [selection.only, ...(selection.companions ?? [])].map(latin1FromBytes);
    const leases = await MomentLeases.read(archive, moment, prefixes);
    const state = new BackupState(archive, moment, selection, leases);
    for (const object of state.objects.slice(moment.backup.parts.length)) {
      for await (const entries of state.selected(object)) {
        for (const entry of entries) state.addChange(entry);
        await selection.reserve(state.changedBytes);
      }
    }
    return state;
  }

  /**
   * Yields the entries of one bucket object that no later change replaces. Over all objects, each key is yielded once.
   */
  async *entriesOf(object: string): AsyncGenerator<DumpedEntry[], void> {
    const isLast = ({ key, value, revision }: DumpedEntry): boolean => {
      const last = this.changed.get(latin1FromBytes(key));
      // Nested transactions can put a key and then delete it, in one revision.
      return last === undefined || (last.revision === revision && (last.content === null) === (value === null));
    };
    for await (const entries of this.selected(object)) yield entries.filter(isLast).map((entry) => this.dated(entry));
  }

  /** The keys that have not changed since the copy, in their order. */
  async *unchanged(): AsyncGenerator<readonly [KeyText, Expected], void> {
    for (const part of this.moment.backup.parts) {
      for await (const entries of this.entriesOf(part)) {
        for (const entry of entries) yield [latin1FromBytes(entry.key), expectedOf(entry)];
      }
    }
  }

  /** The prefix by which a key is selected as a companion. Undefined for other keys. */
  companionPrefixOf(key: Uint8Array): KeyText | undefined {
    return this.companions.find((prefix) => latin1FromBytes(key).startsWith(prefix));
  }

  private selects(entry: DumpedEntry): boolean {
    const prefix = this.companionPrefixOf(entry.key) ?? this.only;
    return latin1FromBytes(entry.key).startsWith(prefix) && isCarried(entry, prefix.length);
  }

  private addChange(entry: DumpedEntry): void {
    const { key, revision = 0 } = entry;
    this.leases.add(entry);
    const text = latin1FromBytes(key);
    if (!this.changed.has(text)) this.changedBytes += changeBytes + text.length;
    this.changed.set(text, { ...expectedOf(this.dated(entry)), revision });
  }

  private async *selected(object: string): AsyncGenerator<DumpedEntry[], void> {
    const isSelected = (entry: DumpedEntry): boolean =>
      (entry.revision ?? 0) <= this.moment.revision && this.selects(entry);
    const { backup } = this.moment;
    const reading = backup.changes.find(({ name }) => name === object) ?? backup;
    for await (const entries of this.archive.entries(object)) {
      const selected = entries.filter(isSelected).map((entry) => this.leases.aligned(entry, reading));
      yield this.selection.system?.adapt(selected) ?? selected;
    }
  }

  /** Gives an entry the lifetime that it had at the moment. */
  private dated(entry: DumpedEntry): DumpedEntry {
    const { lifetime } = entry;
    const prefixBytes = (this.companionPrefixOf(entry.key) ?? this.only).length;
    if (lifetime === null) return { ...entry, prefixBytes };
    const { terms } = lifetime;
    // 0.2.0 has written 0 for each lease that had ended when it made the backup.
    const stated = lifetime.leftMs === 0 ? null : lifetime.leftMs;
    const leftMs = terms === undefined ? (stated ?? this.selection.leaseTtlMs) : this.leases.leftMsOf(entry, terms);
    return { ...entry, prefixBytes, lifetime: { lease: lifetime.lease, leftMs } };
  }
}
