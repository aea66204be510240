/**
 * Writes a state from an archive to a group, and compares the group with it.
 *
 * Suppose that a group at revision 140 is rolled back to revision 100 with `exact`, because a faulty job has filled it
 * with new keys. If the old values were written first, the full group would refuse them. So the restore first deletes
 * the keys that revision 100 does not have, then writes, and finally reads everything back.
 *
 * Now suppose that the response is lost, the application creates an order at revision 150, and the caller retries.
 * Revision 100 does not have that order either, so the retry would delete it. To prevent that, all attempts share the
 * revision at which the first one began, here 140, and none deletes a key that was written after it.
 */

import { equalBytes } from "../../../support/bytes/compare.ts";
import { ApiError } from "../../../group/base/errors.ts";
import type { Position } from "../../../group/routing/transport/node-call.ts";
import type { StoreClient } from "../../service/store.ts";
import { maxGetKeys } from "../../model/limits.ts";
import type { Item, LeaseId, TxnOperation } from "../../model/model.ts";
import { deleteOperation, oneKey, single } from "../../model/operations.ts";
import { bytesFromLatin1, type KeyText, latin1FromBytes } from "../../model/key-text.ts";
import { emptyTxn, type IdempotencyKey } from "../../service/idempotency.ts";
import type { Archive, Restored } from "../archive/archive.ts";
import type { BackupState, Selection } from "./backup-state.ts";
import { Comparison, contentOf, type Expected } from "../import/comparison.ts";
import { companionPrefix, companionPrefixes, movedKey, movedPrefix, rootOf } from "../../model/companions.ts";
import { isPrivate, isRolledBack, privateKindOf, rulesOf, type Stored } from "../../model/private-keys.ts";
import { type Entry, entryOf } from "../format/entry.ts";
import { pagesOf } from "../export/export.ts";
import { Importer, type ImportOptions, requireClient } from "../import/import.ts";
import type { ImportCounts } from "../import/import-chunks.ts";
import { term } from "../../model/terms.ts";

export interface RestoreOptions extends Selection, Pick<ImportOptions, "isTargetMissing"> {
  /** The prefix that the restored keys get in place of `only`, the prefix that selects them in the backup. */
  readonly prefix: Uint8Array;
  readonly ifAbsent: boolean;
  /** Deletes the keys below the prefix that the state does not have. */
  readonly exact: boolean;
  /** Whether `exact` may delete keys although the state has none. */
  readonly allowsEmpty: boolean;
  /** Whether keys return to their own place. The group's results of `once` are then at least as new as the state's. */
  readonly isRollback: boolean;
  readonly dryRun: boolean;
  readonly once: IdempotencyKey;
  /**
   * The name of the restore's record in the bucket, which is the same for each attempt. Null without an idempotency
   * key.
   */
  readonly name: string | null;
  /** Ends the restore between two calls to the leader. */
  readonly signal: AbortSignal;
}

export interface RestoreResult extends ImportCounts {
  /** The keys of the state that the group lacks, or has with another content. */
  readonly differing: number;
  /** The keys of the group below the prefix that the state does not have. */
  readonly extra: number;
  /** Whether an earlier request has written keys, and this one has not written them again. */
  readonly remembered: boolean;
}

/** A key as the state has it and as the group has it. Null where it is missing. */
type Pair = readonly [Expected, Item | null] | readonly [null, Item];

/**
 * The interval at which the progress of the restore is stored in the bucket. R2 accepts one write a second to an
 * object.
 */
const progressEveryMs = 3000;

export class Restore {
  private readonly store: StoreClient;
  private readonly archive: Archive;
  private readonly options: RestoreOptions;
  private readonly state: BackupState;
  private readonly importer: Importer;
  /** A key that was written after this revision is never deleted, so that a late repetition deletes nothing. */
  private targetRevision = 0;
  private isChecked = false;
  /** The callback that `run` was given, to be called before the first change of a key. Null once it was called. */
  private beforeWrites: (() => Promise<unknown>) | null = null;

  constructor(store: StoreClient, archive: Archive, state: BackupState, options: RestoreOptions) {
    this.store = store;
    this.archive = archive;
    this.state = state;
    this.options = options;
    this.importer = new Importer(store.cluster, store.target, {
      ...options,
      mayRepeat: options.name !== null,
      prepare: () => this.prepare(),
      ...(options.exact && { freeSpace: () => this.shrinkGrown() }),
    });
  }

  get position(): Position | undefined {
    return this.importer.position;
  }

  /** `done` also counts the keys of the state that have needed no write. */
  get progress(): { readonly done: number; readonly written: number; readonly deleted: number } {
    const { created, replaced, skipped, expired, deleted } = this.importer.counts;
    return { done: created + replaced + skipped + expired, written: this.importer.written, deleted };
  }

  /** Whether all keys of the state are to take the place of those below a prefix. */
  private get nestsAllKeys(): boolean {
    const { exact, only, prefix } = this.options;
    return exact && only.length === 0 && prefix.length > 0;
  }

  /** Reads the whole state, and throws if it is damaged or can't be written. Call it before a step that destroys something. */
  async check(): Promise<void> {
    if (this.isChecked) return;
    const { signal, exact, allowsEmpty, only, prefix } = this.options;
    const isBelowPrefix = ({ key }: Entry): boolean => equalBytes(key.subarray(0, prefix.length), prefix);
    let hasKeys = false;
    for (const object of this.state.objects) {
      requireClient(signal);
      for await (const entries of this.state.entriesOf(object)) {
        this.importer.check(entries);
        const keys = entries.filter(({ value }) => value !== null);
        hasKeys ||= keys.some(({ key }) => this.state.companionPrefixOf(key) === undefined);
        if (this.nestsAllKeys && keys.some(isBelowPrefix)) throw selectingPrefix();
      }
    }
    if (exact && !hasKeys && !allowsEmpty) {
      const found = `The backup has no keys${only.length === 0 ? "" : " with this prefix"} at that moment`;
      const advice = "Check the names, or confirm it with";
      throw new ApiError(
        "not_confirmed",
        (door) => `${found}, so the restore would only delete keys. ${advice} ${term(door, "flag", "allow_empty")}.`,
      );
    }
    this.isChecked = true;
  }

  /** @param beforeWrites is called before the first change of a key, so not for a restore that is refused */
  async run(begun: Restored, beforeWrites: () => Promise<unknown>): Promise<RestoreResult> {
    this.beforeWrites = beforeWrites;
    const { importer, options } = this;
    // The comparison accepts a missing key if its lifetime has run out since this time. It does not count from an
    // earlier attempt, because a key that has expired since then is missing like one that was deleted. In a rollback it
    // counts from the restored state, because a key can keep its lease, whose time has been running since.
    const comparison = new Comparison((begun.raisedTo ?? 0) > 0 ? Date.now() : begun.timeMs);
    this.targetRevision = begun.targetRevision;
    Object.assign(importer.counts, begun.counts);
    if (this.nestsAllKeys) await this.check();
    // Deletions come first, because the extra keys may have filled the group.
    if (options.exact) await this.deleteExtra();
    const results = await this.write(begun);
    let extra = 0;
    for await (const pairs of options.dryRun ? [] : this.pairs()) {
      for (const [expected, item] of pairs) {
        if (item !== null && (!rulesOf(item).isCompared || this.keeps(item))) continue;
        if (expected === null) extra += 1;
        else comparison.add(expected, item);
      }
      await comparison.compareLifetimes(this.store);
    }
    const remembered = begun.parts > 0 || importer.remembered > 0;
    if (remembered && importer.done === importer.remembered) comparison.refuseIfUndone(importer.counts.deleted > 0);
    const { created, skipped } = importer.counts;
    const counts = { ...importer.counts, created: created + results.created, skipped: skipped + results.skipped };
    return { ...counts, differing: comparison.differing, extra, remembered };
  }

  /**
   * Counts the keys that the group has with another content than the state, and with `exact` also those that the state
   * lacks. Private keys change with those of their users.
   */
  async countOverwritten(): Promise<number> {
    let count = 0;
    for await (const pairs of this.pairs()) {
      for (const [expected, item] of pairs) {
        if (item === null || isPrivate(item.key)) continue;
        if (expected === null ? this.options.exact : expected.content !== contentOf(entryOf(item, null))) count += 1;
      }
    }
    return count;
  }

  private async prepare(): Promise<void> {
    await this.beforeWrites?.();
    this.beforeWrites = null;
  }

  /** Whether the group's own version of this key stays. An older result would expire first, and let its work run again. */
  private keeps(stored: Stored): boolean {
    const kind = this.options.isRollback ? privateKindOf(stored) : undefined;
    return kind === "result" || kind === "claim";
  }

  /** An importer whose writes are safe to repeat without an idempotency key. */
  private unkeyedImporter(more: Partial<ImportOptions> = {}): Importer {
    const [{ store, options }, once] = [this, { key: crypto.randomUUID(), session: "" }];
    return new Importer(store.cluster, store.target, { ...options, once, mayRepeat: false, ...more });
  }

  /** Begins with the first object that is not known to be written. Returns the counts of the keys that it `keeps`. */
  private async write(begun: Restored): Promise<ImportCounts> {
    const { importer, state } = this;
    const { name } = this.options;
    const results = this.unkeyedImporter({ ifAbsent: true, prepare: () => this.prepare() });
    let storedMs = Date.now();
    for (const [number, object] of state.objects.entries()) {
      if (number < begun.parts) continue;
      await importer.beginPart(number);
      for await (const entries of state.entriesOf(object)) {
        // A key that the source has deleted is like any other that the state lacks: only `exact` deletes it.
        const present = entries.filter(({ value }) => value !== null);
        await importer.add(present.filter((entry) => !this.keeps(entry)));
        await results.add(present.filter((entry) => this.keeps(entry)));
      }
      await importer.flush();
      await results.flush();
      if (name === null || Date.now() - storedMs < progressEveryMs) continue;
      // If the progress can't be stored, a repeated request only takes longer, because the group remembers each
      // command.
      await this.archive.putRestored(name, { ...begun, parts: number + 1, counts: importer.counts }).catch(() => {});
      storedMs = Date.now();
    }
    return results.counts;
  }

  /** Walks through the keys of the group and those of the copy, which are both in order. */
  private async *pairs(): AsyncGenerator<readonly Pair[], void> {
    const { state } = this;
    const { system, signal } = this.options;
    const unchanged = state.unchanged();
    let { value: next } = await unchanged.next();
    const seen = new Set<object>();
    for await (const items of this.pages()) {
      requireClient(signal);
      const pairs: Pair[] = [];
      for (const item of items) {
        if (system?.spares(item.key) === true) continue;
        const key = this.savedKey(item);
        if (this.isMisplaced(item, key)) {
          if (this.isExtra(item)) pairs.push([null, item]);
          continue;
        }
        for (; next !== undefined && next[0] < key; { value: next } = await unchanged.next()) yield [[next[1], null]];
        const changed = state.changed.get(key);
        if (next?.[0] === key) {
          pairs.push([next[1], item]);
          ({ value: next } = await unchanged.next());
        } else if (typeof changed?.content !== "string") {
          if (this.isExtra(item)) pairs.push([null, item]);
        } else {
          pairs.push([changed, item]);
          seen.add(changed);
        }
      }
      yield pairs;
    }
    for (; next !== undefined; { value: next } = await unchanged.next()) yield [[next[1], null]];
    for (const changed of state.changed.values()) if (!seen.has(changed)) yield [[changed, null]];
  }

  /**
   * A full group accepts puts that free more than they add. So the keys that have grown are written first. They are never
   * deleted, because the group may have no space to create them again. Returns whether there were any.
   */
  private async shrinkGrown(): Promise<boolean> {
    const { state } = this;
    const grown = new Map<KeyText, LeaseId>();
    for await (const pairs of this.pairs()) {
      for (const [expected, item] of pairs) {
        if (expected === null || item === null || item.modRevision > this.targetRevision) continue;
        if (item.valueBytes > expected.valueBytes && !this.keeps(item)) grown.set(this.savedKey(item), item.lease);
      }
    }
    // A full group grants no lease.
    const isGrown = ({ key, value, lifetime }: Entry): boolean => {
      const lease = grown.get(latin1FromBytes(key));
      return value !== null && lease !== undefined && (lifetime?.lease ?? lease) === lease;
    };
    const importer = this.unkeyedImporter();
    for (const object of grown.size === 0 ? [] : state.objects) {
      for await (const entries of state.entriesOf(object)) await importer.add(entries.filter(isGrown));
    }
    await importer.flush();
    return importer.counts.replaced > 0;
  }

  /** The keys of the group that the restore covers, in the order of their names in the state. */
  private async *pages(): AsyncGenerator<readonly Item[], void> {
    const { only, companions = [], prefix } = this.options;
    const moved = companions.length > 0 || only.length === 0 ? companionPrefixes(prefix) : [];
    const add = (pages: Pages, one: Uint8Array): Pages =>
      merged(pages, pagesOf(this.store, one), (item) => this.savedKey(item));
    yield* moved.reduce(add, pagesOf(this.store, movedPrefix(only, prefix)));
  }

  private isCompanion({ key }: Item): boolean {
    const own = movedPrefix(this.options.only, this.options.prefix);
    return !equalBytes(key.subarray(0, own.length), own);
  }

  /** The name that a key of the group has in the state. */
  private savedKey(item: Item): KeyText {
    const { only, prefix } = this.options;
    const key = latin1FromBytes(item.key);
    if (!this.isCompanion(item)) return latin1FromBytes(only) + key.slice(movedPrefix(only, prefix).length);
    const root = rootOf(item.key);
    const saved = companionPrefix(only, root);
    return (saved === null ? root : latin1FromBytes(saved)) + key.slice(companionPrefix(prefix, root)?.length);
  }

  /** If a whole group goes below `a/`, both `a/_raft/x` and `_raft/a%2Fx` have the saved name `_raft/x`. The restore writes only one. */
  private isMisplaced({ key }: Item, saved: KeyText): boolean {
    const { only, prefix } = this.options;
    return only.length === 0 && prefix.length > 0 && !equalBytes(key, movedKey(bytesFromLatin1(saved), 0, prefix));
  }

  /** Whether a key that the state does not have counts as a difference. Calls go on adding private keys during a restore. */
  private isExtra(item: Item): boolean {
    const { exact, only, prefix } = this.options;
    if (!isPrivate(item.key)) return true;
    // If the caller has named keys below `_raft/` itself, they are all that it rolls back.
    return exact && isRolledBack(item, this.isCompanion(item) ? (companionPrefix(prefix) ?? only).length : 0);
  }

  /** Deletes the keys that the state does not have, and counts them. */
  private async deleteExtra(): Promise<void> {
    for await (const pairs of this.pairs()) {
      const items = pairs.flatMap(([expected, item]) => (expected === null ? item : []));
      const unwanted = items.filter(({ modRevision }) => modRevision <= this.targetRevision);
      if (unwanted.length === 0) continue;
      await this.check();
      this.importer.counts.deleted += this.options.dryRun ? unwanted.length : await this.delete(unwanted);
    }
  }

  /** Returns how many of the keys are gone. */
  private async delete(items: readonly Item[]): Promise<number> {
    await this.prepare();
    let deleted = 0;
    for (let from = 0; from < items.length; from += maxGetKeys) {
      requireClient(this.options.signal);
      const success = items.slice(from, from + maxGetKeys).map(deletionOf);
      const { txn, position } = await this.store.txn({ ...emptyTxn, success }, { harmless: true });
      this.importer.position = position;
      // A key that is missing was deleted by an earlier attempt.
      deleted += txn.results.filter((result) => result.kind === "txn" && result.succeeded).length;
    }
    return deleted;
  }
}

type Pages = AsyncGenerator<readonly Item[], void>;

/** Joins two sequences that are each in the order of `nameOf`. */
async function* merged(first: Pages, second: Pages, nameOf: (item: Item) => KeyText): Pages {
  let [ahead, behind] = [first, second];
  let waiting: readonly Item[] = [];
  for (let page = await behind.next(); page.done !== true; page = await behind.next()) {
    const [last, lastWaiting] = [page.value.at(-1), waiting.at(-1)];
    if (last === undefined) continue;
    const overtakes = lastWaiting === undefined || nameOf(last) > nameOf(lastWaiting);
    const items: Item[] = [...waiting, ...page.value].sort((one, other) => (nameOf(one) < nameOf(other) ? -1 : 1));
    const settled = items.findIndex((item) => item === (overtakes ? lastWaiting : last)) + 1;
    yield items.slice(0, settled);
    waiting = items.slice(settled);
    if (overtakes) [ahead, behind] = [behind, ahead];
  }
  yield waiting;
  yield* ahead;
}

/**
 * The error for a caller that seems to mean `only` by `prefix`. On most routes `prefix` selects keys, but here it
 * renames them, and `exact` would delete the very keys that were to be rolled back.
 */
function selectingPrefix(): ApiError {
  const cause = "prefix renames all keys of the backup, so exact would delete those that already begin with it.";
  const advice = "To roll these keys back, use only in place of prefix. To rename all keys, leave out exact.";
  return new ApiError("invalid_parameter", `${cause} ${advice}`);
}

function deletionOf({ key, modRevision }: Item): TxnOperation {
  const isUnchanged = { ...oneKey(key), target: "mod", result: "less", operand: modRevision + 1 } as const;
  return { ...single(deleteOperation(oneKey(key))), compares: [isUnchanged] };
}
