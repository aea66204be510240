/** Writes a state from an archive to a group, and compares the group with it. */

import type { Position } from "../cluster/position.ts";
import type { StoreClient } from "../cluster/store.ts";
import { maxGetKeys } from "../kv/limits.ts";
import type { Item, TxnOperation } from "../kv/model.ts";
import { deleteOperation, oneKey, single } from "../kv/operations.ts";
import { latin1FromBytes } from "../kv/store/key-text.ts";
import { emptyTxn, type IdempotencyKey } from "../cluster/idempotency.ts";
import type { Archive, Restored } from "./archive.ts";
import type { BackupState, Selection } from "./backup-state.ts";
import { Comparison } from "./comparison.ts";
import { pagesOf } from "./export.ts";
import { type ImportCounts, Importer } from "./import.ts";

export interface RestoreOptions extends Selection {
  /** Takes the place of `only` in the keys. */
  readonly prefix: Uint8Array;
  readonly ifAbsent: boolean;
  /** Deletes the keys below the prefix that the state does not have. */
  readonly exact: boolean;
  readonly dryRun: boolean;
  readonly once: IdempotencyKey;
  /** Of the restore in the archive, the same for each attempt. Null for one that is not repeated. */
  readonly name: string | null;
}

export interface RestoreResult extends ImportCounts {
  /** The keys of the state that the group lacks, or has with another content. */
  readonly differing: number;
  /** The keys of the group below the prefix that the state does not have. */
  readonly extra: number;
  /** Whether an earlier request has written keys, and this one has not written them again. */
  readonly remembered: boolean;
}

/** R2 takes one write a second to an object. */
const progressEveryMs = 3000;

export class Restore {
  private readonly store: StoreClient;
  private readonly archive: Archive;
  private readonly options: RestoreOptions;
  private readonly begun: Restored;
  private readonly importer: Importer;
  private readonly comparison: Comparison;
  private extra = 0;

  constructor(store: StoreClient, archive: Archive, options: RestoreOptions, begun: Restored) {
    this.store = store;
    this.archive = archive;
    this.options = options;
    this.begun = begun;
    this.importer = new Importer(store.cluster, store.target, { ...options, mayRepeat: options.name !== null });
    this.comparison = new Comparison(begun.startMs);
    Object.assign(this.importer.counts, begun.counts);
  }

  get position(): Position | undefined {
    return this.importer.position;
  }

  async run(state: BackupState): Promise<RestoreResult> {
    const { importer, comparison, options } = this;
    await this.write(state);
    // All objects have been read and checked by now, so a damaged backup deletes nothing.
    if (!options.dryRun || options.exact) await this.compare(state);
    const remembered = this.begun.parts > 0 || importer.remembered > 0;
    if (remembered && importer.done === importer.remembered) comparison.refuseIfUndone();
    return { ...importer.counts, differing: comparison.differing, extra: this.extra, remembered };
  }

  /** Begins with the first object that is not known to be written. */
  private async write(state: BackupState): Promise<void> {
    const { importer, begun } = this;
    const { name } = this.options;
    let storedMs = Date.now();
    for (const [number, object] of state.objects.entries()) {
      if (number < begun.parts) continue;
      await importer.beginPart(number);
      for await (const entries of state.entriesOf(object)) {
        // A key that the source has deleted is like any other that the state lacks: only `exact` deletes it.
        await importer.add(entries.filter(({ value }) => value !== null));
      }
      await importer.flush();
      if (name === null || Date.now() - storedMs < progressEveryMs) continue;
      // Without it a repeated request only takes longer, because the group remembers each command.
      await this.archive.putRestored(name, { ...begun, parts: number + 1, counts: importer.counts }).catch(() => {});
      storedMs = Date.now();
    }
  }

  /** Walks through the keys of the group and those of the copy, which are both in order. */
  private async compare(state: BackupState): Promise<void> {
    const { comparison } = this;
    const { only, prefix, system } = this.options;
    const unchanged = state.unchanged();
    let { value: next } = await unchanged.next();
    const seen = new Set<object>();
    for await (const items of pagesOf(this.store, prefix)) {
      const extra: Item[] = [];
      for (const item of items) {
        if (system?.spares(item.key) === true) continue;
        const key = latin1FromBytes(only) + latin1FromBytes(item.key.subarray(prefix.length));
        for (; next !== undefined && next[0] < key; { value: next } = await unchanged.next()) {
          comparison.add(next[1], null);
        }
        const changed = state.changed.get(key);
        if (next?.[0] === key) {
          comparison.add(next[1], item);
          ({ value: next } = await unchanged.next());
        } else if (typeof changed?.content !== "string") extra.push(item);
        else {
          comparison.add(changed, item);
          seen.add(changed);
        }
      }
      await this.settleExtra(extra);
    }
    for (; next !== undefined; { value: next } = await unchanged.next()) comparison.add(next[1], null);
    for (const changed of state.changed.values()) if (!seen.has(changed)) comparison.add(changed, null);
  }

  /** A key that was written after the restore began stays, so that a late repetition deletes nothing. */
  private async settleExtra(items: readonly Item[]): Promise<void> {
    const { exact, dryRun } = this.options;
    const unwanted = exact ? items.filter(({ modRevision }) => modRevision <= this.begun.targetRevision) : [];
    const deleted = dryRun ? unwanted.length : await this.delete(unwanted);
    this.importer.counts.deleted += deleted;
    this.extra += items.length - deleted;
  }

  /** Returns how many of the keys are gone. */
  private async delete(items: readonly Item[]): Promise<number> {
    let deleted = 0;
    for (let from = 0; from < items.length; from += maxGetKeys) {
      const success = items.slice(from, from + maxGetKeys).map(deletionOf);
      const { txn, position } = await this.store.txn({ ...emptyTxn, success }, { harmless: true });
      this.importer.position = position;
      // A key that is missing was deleted by an earlier attempt.
      deleted += txn.results.filter((result) => result.kind === "txn" && result.succeeded).length;
    }
    return deleted;
  }
}

function deletionOf({ key, modRevision }: Item): TxnOperation {
  const isUnchanged = { ...oneKey(key), target: "mod", result: "less", operand: modRevision + 1 } as const;
  return { ...single(deleteOperation(oneKey(key))), compares: [isUnchanged] };
}
