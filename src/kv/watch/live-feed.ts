/** Sends new events to live watches. */

import type { Change, History } from "../store/history.ts";
import type { WatcherGroup, WatcherGroups } from "./watcher-groups.ts";
import { eventMessages, isWanted } from "./events.ts";
import { encodeMessage } from "./messages.ts";
import { type Extent, type HistoryPosition, positionAt } from "./history-position.ts";
import type { WatchLimits } from "./watch-limits.ts";
import type { Watcher } from "./watcher.ts";

/** Writes messages, and handles watches whose readers are too slow. */
export interface LiveFeedHost {
  readonly limits: WatchLimits;
  write(watcher: Watcher, message: Uint8Array | string): void;
  isFull(watcher: Watcher): boolean;
  /** The watch is not live any more, and continues from this position. */
  fallBehind(watcher: Watcher, position: HistoryPosition): void;
}

/**
 * Sends all live watches the changes between two extents. It encodes each message once for all watches that want it.
 * Watches fall behind at a revision with more changes than one read returns.
 */
export function sendLive(
  history: History,
  groups: WatcherGroups,
  before: Extent,
  extent: Extent,
  host: LiveFeedHost,
): void {
  let { lastPosition, revision } = before;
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
    for (const [group, matching] of changesByGroup(groups, changes)) {
      sendToGroup(history, group, matching, { start, extent }, host);
    }
    ({ position: lastPosition, modRevision: revision } = last.state);
  }
}

/** Every read begins with a new revision. */
function startOf(changes: readonly Change[]): HistoryPosition {
  const first = changes[0]?.state;
  if (first === undefined) throw new Error("published changes are missing in the history");
  return { position: first.position, revision: first.modRevision, rows: 0 };
}

/** Leaves out the last revision if some of its changes may be missing. */
function wholeRevisions(changes: readonly Change[], extent: Extent): readonly Change[] {
  const last = changes.at(-1)?.state;
  if (last === undefined || last.position === extent.lastPosition) return changes;
  return changes.filter(({ state }) => state.modRevision !== last.modRevision);
}

function changesByGroup(groups: WatcherGroups, changes: readonly Change[]): Map<WatcherGroup, Change[]> {
  const matching = new Map<WatcherGroup, Change[]>();
  for (const change of changes) {
    groups.match(change.state.key, (group) => {
      if (!isWanted(change, group.request)) return;
      const known = matching.get(group);
      if (known === undefined) matching.set(group, [change]);
      else known.push(change);
    });
  }
  return matching;
}

function sendToGroup(
  history: History,
  { request, watchers }: WatcherGroup,
  changes: readonly Change[],
  { start, extent }: { readonly start: HistoryPosition; readonly extent: Extent },
  host: LiveFeedHost,
): void {
  let sentPosition: number | null = null;
  const position = (): HistoryPosition =>
    sentPosition === null ? start : positionAt(history, sentPosition + 1, extent);
  for (const { message, lastPosition } of eventMessages(history, changes, request, host.limits)) {
    const encoded = encodeMessage(message, request.format);
    for (const watcher of watchers) {
      if (host.isFull(watcher)) host.fallBehind(watcher, position());
      else host.write(watcher, encoded);
    }
    if (watchers.size === 0) return;
    sentPosition = lastPosition;
  }
}
