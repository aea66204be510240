/**
 * Delivers events to watches: new ones to all live watches together, and missed ones to each watch by itself.
 *
 * A live watch has received everything so far. A watch whose reader is too slow falls behind, and keeps only its
 * position in the history.
 *
 * If the node has too much to send at once, it defers some watches: they fall behind although their readers are ready.
 */

import type { WatchRequest } from "../../model/watch-model.ts";
import type { Change, History } from "../mvcc/history.ts";
import { exists } from "../mvcc/key-state.ts";
import type { KeyRange, KeyText } from "../../model/key-text.ts";
import { eventMessages, isShownChange, isWanted } from "./events.ts";
import { encodeMessage } from "./messages.ts";
import { type Extent, type HistoryPosition, positionAt } from "./history-position.ts";
import { RangeTree } from "./range-tree.ts";
import type { WatchLimits } from "./watch-limits.ts";
import type { Watcher } from "./watcher.ts";

/** Watches that receive exactly the same messages. */
export interface WatcherGroup {
  readonly range: KeyRange;
  readonly request: WatchRequest;
  readonly watchers: Set<Watcher>;
}

/** Groups watches that receive the same messages, and finds the groups that want a key. */
export class WatcherGroups {
  private readonly all = new Map<string, WatcherGroup>();
  private readonly ofKeys = new Map<KeyText, Set<WatcherGroup>>();
  /**
   * The groups that watch ranges, in one tree for puts and one for deletes. With a single tree, a lookup would also
   * visit the groups that ignore this type of change, and no limit would count that work.
   */
  private readonly ofRanges = { puts: new RangeTree<WatcherGroup>(), deletes: new RangeTree<WatcherGroup>() };

  get isEmpty(): boolean {
    return this.all.size === 0;
  }

  join(watcher: Watcher): void {
    const name = nameOf(watcher);
    const group = this.all.get(name) ?? this.add(name, watcher);
    group.watchers.add(watcher);
  }

  leave(watcher: Watcher): void {
    const name = nameOf(watcher);
    const group = this.all.get(name);
    if (group?.watchers.delete(watcher) !== true || group.watchers.size > 0) return;
    this.all.delete(name);
    if (group.request.rangeEnd !== null) for (const tree of Object.values(this.ofRanges)) tree.delete(group);
    else {
      const ofKey = this.ofKeys.get(group.range.from);
      ofKey?.delete(group);
      if (ofKey?.size === 0) this.ofKeys.delete(group.range.from);
    }
  }

  match(change: Change, found: (group: WatcherGroup) => void): void {
    const { key } = change.state;
    for (const group of this.ofKeys.get(key) ?? []) if (isWanted(change, group.request)) found(group);
    this.ofRanges[exists(change.state) ? "puts" : "deletes"].match(key, found);
  }

  /** False if `match` finds no group for a put of this key. */
  mayWantPut(key: KeyText): boolean {
    let isFound = this.ofKeys.has(key);
    this.ofRanges.puts.match(key, () => (isFound = true));
    return isFound;
  }

  watchers(): Watcher[] {
    return [...this.all.values()].flatMap(({ watchers }) => [...watchers]);
  }

  private add(name: string, { request, range }: Watcher): WatcherGroup {
    const group: WatcherGroup = { request, range, watchers: new Set() };
    this.all.set(name, group);
    if (request.rangeEnd !== null) {
      if (!request.noPut) this.ofRanges.puts.add(group);
      if (!request.noDelete) this.ofRanges.deletes.add(group);
    } else {
      this.ofKeys.getOrInsertComputed(range.from, () => new Set()).add(group);
    }
    return group;
  }
}

function nameOf({ range, request }: Watcher): string {
  const { format, withPrevious, noPut, noDelete, fragment, rangeEnd } = request;
  return JSON.stringify([range.from, rangeEnd && range.to, format, withPrevious, noPut, noDelete, fragment]);
}

/** Writes messages, and handles watches whose readers are too slow. */
export interface LiveFeedHost {
  readonly limits: WatchLimits;
  /** How many more bytes of large messages `sendLive` may send to streams. */
  largeBytes: number;
  write(watcher: Watcher, message: Uint8Array | string): void;
  isFull(watcher: Watcher, nextBytes: number): boolean;
  /** The watch is not live any more, and continues from this position. */
  fallBehind(watcher: Watcher, position: HistoryPosition, isDeferred?: boolean): void;
}

/**
 * Sends all live watches the changes between two extents. It encodes each message once for all watches that want it.
 *
 * Even a watch with a fast reader falls behind in three cases:
 * - A revision has more changes than one read returns.
 * - Many streams get a large message. Only some get it at once, because the Worker converts it for each stream, and no
 *   other request would run until it had finished.
 * - Earlier groups of watches have used up `liveEvents` or `liveBytes`.
 */
export function sendLive(
  history: History,
  groups: WatcherGroups,
  before: Extent,
  extent: Extent,
  host: LiveFeedHost,
): void {
  let { lastPosition, revision } = before;
  const budget = new SendBudget(host.limits.liveEvents, host.limits.liveBytes);
  while (lastPosition < extent.lastPosition && !groups.isEmpty) {
    const read = history.changes(lastPosition, extent.lastPosition, host.limits.windowRows);
    // A revision without changes takes one position, and has no row.
    if (read.length === 0 && extent.lastPosition - lastPosition === extent.revision - revision) return;
    const start = startOf(read);
    const changes = read.length < host.limits.windowRows ? read : wholeRevisions(read, extent);
    const last = changes.at(-1);
    if (last === undefined) {
      for (const watcher of groups.watchers()) host.fallBehind(watcher, start);
      return;
    }
    const defer = ({ watchers }: WatcherGroup): void => {
      for (const watcher of watchers) host.fallBehind(watcher, start, true);
    };
    for (const [group, matching] of changesByGroup(groups, changes, host.limits.liveEvents, defer)) {
      const shown = matching.filter((change) => isShownChange(history, change, group.range));
      if (budget.isSpent) defer(group);
      else sendToGroup(history, group, shown, { start, extent, budget }, host);
    }
    ({ position: lastPosition, modRevision: revision } = last.state);
  }
}

/** Every read begins with a new revision. */
function startOf(changes: readonly Change[]): HistoryPosition {
  const first = changes[0]?.state;
  if (first === undefined) throw new Error("published changes are missing from the history");
  return { position: first.position, revision: first.modRevision, rows: 0 };
}

/** Leaves out the last revision if some of its changes may be missing. */
function wholeRevisions(changes: readonly Change[], extent: Extent): readonly Change[] {
  const last = changes.at(-1)?.state;
  if (last === undefined || last.position === extent.lastPosition) return changes;
  return changes.filter(({ state }) => state.modRevision !== last.modRevision);
}

/**
 * Assigns the changes to the groups that want them. If ranges overlap, one change becomes an event in many groups. So
 * whenever there are more than `maxEvents` events, the groups with the most are deferred.
 */
function changesByGroup(
  groups: WatcherGroups,
  changes: readonly Change[],
  maxEvents: number,
  defer: (group: WatcherGroup) => void,
): Map<WatcherGroup, Change[]> {
  const matching = new Map<WatcherGroup, Change[]>();
  let events = 0;
  const add = (group: WatcherGroup, change: Change): void => {
    const known = matching.get(group);
    if (known === undefined) matching.set(group, [change]);
    else known.push(change);
    events += 1;
  };
  for (const change of changes) {
    groups.match(change, (group) => add(group, change));
    if (events <= maxEvents) continue;
    // At most half of them stay, so this is rarely repeated.
    const maxEach = maxEvents / 2 / matching.size;
    for (const [group, { length }] of matching) {
      if (length <= maxEach) continue;
      events -= length;
      matching.delete(group);
      defer(group);
    }
  }
  return matching;
}

const largeMessageBytes = 16 * 1024;

function sendToGroup(
  history: History,
  { request, watchers }: WatcherGroup,
  changes: readonly Change[],
  { start, extent, budget }: { readonly start: HistoryPosition; readonly extent: Extent; readonly budget: SendBudget },
  host: LiveFeedHost,
): void {
  let sentPosition: number | null = null;
  const position = (): HistoryPosition =>
    sentPosition === null ? start : positionAt(history, sentPosition + 1, extent);
  for (const { message, lastPosition } of eventMessages(history, changes, request, host.limits)) {
    const encoded = encodeMessage(message, request.format);
    budget.spend(message.events.length, encoded.length);
    const largeBytes = request.format === "binary" && encoded.length > largeMessageBytes ? encoded.length : 0;
    for (const watcher of watchers) {
      if (host.isFull(watcher, encoded.length)) host.fallBehind(watcher, position());
      else if (largeBytes > 0 && host.largeBytes <= 0) host.fallBehind(watcher, position(), true);
      else {
        host.largeBytes -= largeBytes;
        host.write(watcher, encoded);
      }
    }
    if (watchers.size === 0) return;
    sentPosition = lastPosition;
  }
}

const firstWindowRows = 64;

export class SendBudget {
  private rows: number;
  private bytes: number;
  private outer: SendBudget | null = null;

  constructor(rows: number, bytes: number) {
    this.rows = rows;
    this.bytes = bytes;
  }

  /** Whatever this budget spends, the outer one spends too. */
  within(outer: SendBudget): this {
    this.outer = outer;
    return this;
  }

  get isSpent(): boolean {
    return this.rows <= 0 || this.bytes <= 0 || this.outer?.isSpent === true;
  }

  spend(rows: number, bytes: number): void {
    this.rows -= rows;
    this.bytes -= bytes;
    this.outer?.spend(rows, bytes);
  }
}

/**
 * Sends the events from a position on, until none are left, the reader is full, or the budget is spent. Returns the
 * position at which to continue.
 */
export function sendBacklog(
  history: History,
  watcher: Watcher,
  from: HistoryPosition,
  extent: Extent,
  budget: SendBudget,
  { limits, isFull }: { readonly limits: WatchLimits; readonly isFull: () => boolean },
): HistoryPosition {
  const reader = new BacklogReader(history, watcher, from, extent, budget);
  const changes = reader.changes(limits);
  for (const { message, lastPosition } of eventMessages(history, changes, watcher.request, limits)) {
    const encoded = encodeMessage(message, watcher.request.format);
    watcher.write(encoded);
    budget.spend(message.events.length * limits.rowsPerEvent, encoded.length);
    if (budget.isSpent || isFull()) return positionAt(history, lastPosition + 1, extent);
  }
  return positionAt(history, reader.position + 1, extent);
}

class BacklogReader {
  /** The last row that was read. */
  position: number;
  /** The revision of the last wanted change. 0 before the first. */
  private revision = 0;
  private readonly history: History;
  private readonly watcher: Watcher;
  private readonly extent: Extent;
  private readonly budget: SendBudget;

  constructor(history: History, watcher: Watcher, from: HistoryPosition, extent: Extent, budget: SendBudget) {
    this.history = history;
    this.watcher = watcher;
    this.position = from.position - 1;
    this.extent = extent;
    this.budget = budget;
  }

  /**
   * The changes that the watch wants. They end with the last wanted one of a revision, even if the budget is spent
   * before.
   */
  *changes({ windowRows, messageEvents, messageBytes }: WatchLimits): Generator<Change, void> {
    const { history, watcher, extent, budget } = this;
    const maxRows = Math.min(windowRows, messageEvents);
    let rows = Math.min(firstWindowRows, maxRows);
    while (this.position < extent.lastPosition && !(budget.isSpent && this.mayPause)) {
      const last = Math.min(this.position + rows, extent.lastPosition);
      const changes = history.changesWithin(watcher.range, this.position, last, rows);
      // Rows that are read beyond the budget are read again. So the next window has about a message of such values.
      const bytes = changes.reduce((sum, { state }) => sum + state.valueBytes, 1);
      rows = Math.min(Math.ceil((rows * messageBytes) / bytes), maxRows);
      budget.spend(last - this.position, 0);
      this.position = last;
      for (const change of changes) {
        if (!isWanted(change, watcher.request) || !isShownChange(history, change, watcher.range)) continue;
        this.revision = change.state.modRevision;
        yield change;
      }
    }
  }

  /** False while the revision of the last wanted change may have more of them. */
  private get mayPause(): boolean {
    return this.history.after(this.position)?.revision !== this.revision;
  }
}
