/**
 * A watch that begins with the current entries, and starts over when it can't continue without a gap.
 *
 * It serves a "reader" that keeps a copy of some keys, such as a cache or a page in a browser. Each change has an id
 * from which a later watch can resume, even in the middle of the current entries.
 */

import type { Api } from "../transport/api.ts";
import { checkedSpan, invalid } from "../base/arguments.ts";
import { snapshot, utf8 } from "../base/bytes.ts";
import { hasCode, RaftError } from "../base/errors.ts";
import type { CallOptions } from "../transport/http.ts";
import { idOf, type KeyId, keyOf } from "../base/key-id.ts";
import { Limit, timeoutOf } from "../base/limit.ts";
import { crc32 } from "../base/partitions.ts";
import { getMany, list, readKeys } from "../keys/reading.ts";
import { resume } from "../transport/resume.ts";
import type { Change, ClientEntry, ListResult, WatchOptions } from "../base/types.ts";
import { idStartOf, splitWatchId } from "../base/watch-id.ts";
import { messagesOf, RaftWatch, watchOptions } from "./watch.ts";

/** The options of a watch that begins with the current entries. It has those of {@link WatchOptions}, except `from`. */
export interface InitialWatchOptions extends Omit<WatchOptions, "from" | "after">, CallOptions {
  /** Reports the current entries as puts before the changes. */
  readonly initial: true;
  /**
   * The last `id` of an earlier watch with `initial` and the same keys. Of the changes since then, only the latest one of
   * each key is reported. With any other text, the watch starts over.
   */
  readonly after?: string | undefined;
}

/**
 * A message of a watch with `initial`.
 *
 * - `reset`: drop your copy, because all entries follow as puts.
 * - `changes`: keys have changed, or belong to the current entries.
 * - `current`: all entries have been sent.
 * - `progress`: nothing has changed up to `revision`.
 */
export type InitialMessage<Changed = Change<ClientEntry>> =
  | { readonly type: "reset" }
  | { readonly type: "changes"; readonly changes: readonly Changed[] }
  | { readonly type: "current"; readonly revision: number; readonly id: string }
  | { readonly type: "progress"; readonly revision: number; readonly id: string };

type Feed = AsyncGenerator<InitialMessage | { readonly type: "created" }, void>;

const pageEntries = 1000;
/** The number of keys that `latestOf` reads with one transaction, which is below the limit of its operations. */
const checkedKeys = 100;
/** Bounds the history that an id can make this watch read. A reader that has missed more gets the entries again. */
const maxMissedChanges = 10_000;

/**
 * The form of an id: the `scope`, the storages and the position of a plain watch's id and, while the current entries are
 * being listed, the last key so far.
 */
const idPattern = /^(\w+)(?:-((?:[\da-f]{12})+))?:([1-9]\d{0,15}(?:\.[1-9]\d{0,8})?)(?::((?:[\da-f]{2}){1,2048}))?$/;

export function isInitial(options: unknown): options is InitialWatchOptions {
  return Boolean((Object(options) as Partial<InitialWatchOptions>).initial);
}

/**
 * A watch that has started. It closes when you leave its loop, call `close`, or leave the scope in which you declared
 * it with `using`.
 */
export class InitialWatch implements AsyncIterable<InitialMessage> {
  /** The store's revision when the watch last started. */
  revision = 0;
  private readonly api: Api;
  private readonly options: WatchOptions & CallOptions;
  private readonly end: Limit;
  private readonly messages: Feed;
  /**
   * A checksum of the group and the watched keys, with which each id begins. If the reader resumes with an id of a
   * watch of other keys, the checksums differ, and it starts over.
   */
  private readonly scope: string;
  /** The position of the reader, as the id of a plain watch. Undefined if it must start over. */
  private after: string | undefined;
  /**
   * While the current entries are being listed, the key of the last entry that the reader has received. Empty before
   * the first entry, and undefined once the list is complete.
   */
  private lastKey: KeyId | undefined;

  /** @hidden */
  constructor(api: Api, given: InitialWatchOptions) {
    const { initial: _, after = "", ...options } = snapshot(checkedSpan(given, watchOptions));
    this.api = api;
    this.end = new Limit(options.signal);
    this.options = { ...options, signal: this.end.signal };
    const { key, prefix, start, end, events, from } = this.options;
    if (from !== undefined) throw invalid("Use `initial` or `from`, not both.");
    const span = [key, prefix, start, end].map((bound = "") => idOf(bound));
    this.scope = crc32(utf8([api.server.group, events, ...span].join())).toString(36);
    const [, scope, storages, position, lastKey] = idPattern.exec(after) ?? [];
    const isOurs = scope === this.scope && Number(position) < Number.MAX_SAFE_INTEGER;
    if (isOurs && (lastKey === undefined || isInSpan(lastKey, span))) {
      [this.after, this.lastKey] = [idStartOf(storages) + position, lastKey];
    }
    // The plain watch must time out first, because its error names the cause.
    this.messages = resume(() => this.open(), this.end, timeoutOf(options, api.server.timeoutMs) + 100);
  }

  /** Waits until the watch has started. @internal */
  async start(): Promise<this> {
    if ((await this.messages.next()).done === true) {
      throw new RaftError("aborted", "The watch was closed before it started.");
    }
    return this;
  }

  /** Waits for the next message. Returns null after `close`. */
  async next(): Promise<InitialMessage | null> {
    for (;;) {
      const { value } = await this.messages.next();
      if (value === undefined) return null;
      if (value.type !== "created") return value;
    }
  }

  /** Ends the watch. */
  close(): void {
    this.end.abort();
  }

  [Symbol.asyncIterator](): AsyncGenerator<InitialMessage, void> {
    return messagesOf(this);
  }

  [Symbol.dispose](): void {
    this.close();
  }

  /**
   * The plain watch opens first, and the entries are read at its revision, so no change falls between them. That watch
   * outlasts outages by itself. So unless a read fails, this ends only when the reader has to start over.
   */
  private async *open(): Feed {
    const { after } = this;
    const watch = new RaftWatch(this.api.server, { ...this.options, ...(after !== undefined && { after }) });
    try {
      // The plain watch refuses an id of another store. So if its node is behind the reader, that node only lags.
      this.revision = Math.max((await watch.start()).revision, Math.floor(Number(splitWatchId(after ?? "0").position)));
      yield { type: "created" };
      if (after === undefined) {
        [this.after, this.lastKey] = [watch.idAt(String(this.revision)), ""];
        yield { type: "reset" };
      }
      if (this.lastKey !== undefined) yield* this.entries(watch, this.lastKey);
      yield* this.changes(watch);
    } catch (error) {
      // With stale reads, the node of the list may be behind that of the watch. The next attempt continues with the same entry.
      if (hasCode(error, "future_revision")) return;
      if (!hasCode(error, "compacted")) throw error;
    } finally {
      watch.close();
    }
    this.after = undefined;
  }

  private scoped(plainId: string): string {
    return `${this.scope}${plainId.includes(":") ? "-" : ":"}${plainId}`;
  }

  private async *entries(watch: RaftWatch, known: KeyId): Feed {
    const id = this.scoped(watch.idAt(splitWatchId(this.after ?? "").position));
    for await (const entries of this.pages(known)) {
      const changes: Change<ClientEntry>[] = [];
      for (const entry of entries) {
        this.lastKey = idOf(entry.keyBytes);
        if (this.lastKey !== known) changes.push({ type: "put", entry, previous: null, id: `${id}:${this.lastKey}` });
      }
      if (changes.length > 0) yield { type: "changes", changes };
    }
    this.lastKey = undefined;
    yield { type: "current", revision: this.revision, id };
  }

  private async *pages(first: KeyId): AsyncGenerator<readonly ClientEntry[], void> {
    const { key = "", all: _all, previous: _previous, events: _events, progressMs: _ms, ...rest } = this.options;
    const read = { ...rest, revision: this.revision };
    if (key !== "") {
      yield (await getMany(this.api, [key], read)).filter((entry) => entry !== null);
      return;
    }
    const wanted = { ...read, ...(first !== "" && { start: keyOf(first) }), limit: pageEntries };
    for (let cursor: string | null = ""; cursor !== null;) {
      const page: ListResult<ClientEntry> = await list(this.api, { ...wanted, cursor });
      yield page.entries;
      cursor = page.cursor;
    }
  }

  private async *changes(watch: RaftWatch): Feed {
    let missedCount = 0;
    const scoped = <One extends { readonly id: string }>(one: One): One => ({ ...one, id: this.scoped(one.id) });
    for await (const message of watch) {
      if (message.type === "progress") yield scoped(message);
      if (message.type !== "changes") continue;
      const missed = message.changes.filter(({ entry }) => entry.modRevision <= this.revision);
      missedCount += missed.length;
      if (missedCount > maxMissedChanges) return;
      const changes = [...(await this.latestOf(missed)), ...message.changes.slice(missed.length)].map(scoped);
      this.after = message.changes.at(-1)?.id;
      if (changes.length > 0) yield { type: "changes", changes };
    }
  }

  /**
   * Returns those of the missed changes that were still the latest of their keys when the watch started. A reader can
   * put any revision into its id, and a plain replay would show it values that were replaced or deleted before it had
   * access.
   */
  private async latestOf(missed: readonly Change<ClientEntry>[]): Promise<Change<ClientEntry>[]> {
    const latest: Change<ClientEntry>[] = [];
    const read = { revision: this.revision, keysOnly: true };
    for (let at = 0; at < missed.length; at += checkedKeys) {
      const part = missed.slice(at, at + checkedKeys);
      const ids = part.map(({ entry }) => idOf(entry.keyBytes));
      const { entries } = await readKeys(this.api, ids, { signal: this.end.signal }, read);
      for (const change of part) {
        const expected = change.type === "put" ? change.entry.modRevision : undefined;
        if (entries.get(idOf(change.entry.keyBytes))?.modRevision === expected) latest.push(change);
      }
    }
    return latest;
  }
}

/** A bound that is not given is empty. */
function isInSpan(id: KeyId, [key = "", prefix = "", start = "", end = ""]: readonly KeyId[]): boolean {
  return (key === "" || id === key) && id.startsWith(prefix) && id >= start && (end === "" || id < end);
}
