/**
 * Converts changes of keys to the events of a watch, in messages of limited size.
 *
 * A change is a row of the history, without its value. A message normally ends with a whole revision. If a revision is
 * too large, or the watch allows it, the revision is split, and each message but the last is a fragment.
 */

import { type Item, noLease } from "../../model/model.ts";
import type { WatchEvent, WatchMessage, WatchRequest } from "../../model/watch-model.ts";
import { isPrivate, isShown } from "../../model/private-keys.ts";
import type { Change, History } from "../mvcc/history.ts";
import { knownBytes, readItems } from "../mvcc/items.ts";
import { exists, type KeyState } from "../mvcc/key-state.ts";
import { bytesFromLatin1, type KeyRange } from "../../model/key-text.ts";
import { AnswerBudget } from "../sizes.ts";
import { countFitting } from "./messages.ts";
import type { WatchLimits } from "./watch-limits.ts";

export type EventOptions = Pick<WatchRequest, "withPrevious" | "noPut" | "noDelete" | "fragment" | "format">;

export interface EventMessage {
  readonly message: WatchMessage & { readonly type: "events" };
  /** The position of the last change in the message. */
  readonly lastPosition: number;
}

/** A change that the watch wants, with the approximate size of its event. */
interface SizedChange {
  readonly state: KeyState;
  /** The state before the change, if the watch wants that and the key existed. */
  readonly before: KeyState | undefined;
  readonly bytes: number;
}

/** The most changes whose previous states are read together. */
const maxSliceChanges = 64;

const unlimited = Number.POSITIVE_INFINITY;

export function isWanted({ state }: Change, { noPut, noDelete }: EventOptions): boolean {
  return exists(state) ? !noPut : !noDelete;
}

/**
 * Whether a watch of this range shows the change. Some kinds of private keys below `_raft/` are hidden, and the kind
 * can depend on the key's content. So a delete is shown or hidden by the state that the key had before it.
 */
export function isShownChange(history: History, { state, previous }: Change, range: KeyRange): boolean {
  if (!isPrivate(state.key)) return true;
  const last = exists(state) ? state : history.states([previous]).get(previous);
  return isShown(exists(last) ? last : { key: state.key }, range);
}

interface Load {
  readonly events: number;
  readonly bytes: number;
}

const nothing: Load = { events: 0, bytes: 0 };

/**
 * Yields the messages for `changes`. The caller must pass only changes that the watch wants, and must include all such
 * changes of the last revision. Values are read for one message at a time, because the reader may have no capacity for
 * the next message.
 */
export function* eventMessages(
  history: History,
  changes: Iterable<Change>,
  { withPrevious, fragment, format }: EventOptions,
  { messageBytes, maxWholeBytes, maxTextBytes, messageEvents }: WatchLimits,
): Generator<EventMessage, void> {
  const textBytes = format === "binary" ? unlimited : maxTextBytes;
  let pending: SizedChange[] = [];
  let message = nothing;
  /** The part of the message that belongs to its last revision. */
  let revision = nothing;
  for (const sized of withPrevious ? withStatesBefore(history, changes) : alone(changes)) {
    const last = pending.at(-1);
    const isSame = sized.state.modRevision === last?.state.modRevision;
    const [load, maxBytes] = isSame && !fragment ? [revision, maxWholeBytes] : [message, messageBytes];
    if (last !== undefined && (load.bytes >= maxBytes || load.events >= messageEvents)) {
      yield* messagesOf(history, pending, isSame, textBytes);
      pending = [];
      message = nothing;
      revision = nothing;
    }
    pending.push(sized);
    message = plus(message, sized);
    revision = plus(isSame ? revision : nothing, sized);
  }
  yield* messagesOf(history, pending, false, textBytes);
}

function plus({ events, bytes }: Load, more: SizedChange): Load {
  return { events: events + 1, bytes: bytes + more.bytes };
}

/**
 * Yields one message, or several if its text would take too much memory.
 *
 * @param continues whether the last revision has further changes
 */
function* messagesOf(
  history: History,
  changes: readonly SizedChange[],
  continues: boolean,
  maxTextBytes: number,
): Generator<EventMessage, void> {
  const unsent = readEvents(history, changes);
  for (let sent = 0; unsent.length > 0;) {
    const events = unsent.splice(0, countFitting(unsent, maxTextBytes));
    sent += events.length;
    const { modRevision: revision, position } = (changes[sent - 1] as SizedChange).state;
    const fragment = unsent.length === 0 ? continues : changes[sent]?.state.modRevision === revision;
    yield { message: { type: "events", revision, fragment, events }, lastPosition: position };
  }
}

function readEvents(history: History, changes: readonly SizedChange[]): WatchEvent[] {
  const itemsOf = (states: readonly (KeyState | undefined)[]): Iterator<Item> =>
    readItems(history, states.filter(exists), true, new AnswerBudget(unlimited)).values();
  const items = itemsOf(changes.map(({ state }) => state));
  const previousItems = itemsOf(changes.map(({ before }) => before));
  return changes.map(({ state, before }) => {
    const isPut = exists(state);
    const item = isPut ? nextOf(items) : deletedItem(state);
    return { type: isPut ? "put" : "delete", item, previous: exists(before) ? nextOf(previousItems) : null };
  });
}

function nextOf(items: Iterator<Item>): Item {
  const next = items.next();
  if (next.done === true) throw new Error("an item is missing from the history");
  return next.value;
}

/** Only the key and the revision of a deleted key are valid. */
function deletedItem({ key, modRevision }: KeyState): Item {
  const none = { createRevision: 0, version: 0, lease: noLease, contentType: "", metadata: "", valueBytes: 0 };
  return { key: bytesFromLatin1(key), modRevision, ...none, value: null };
}

function* alone(changes: Iterable<Change>): Generator<SizedChange, void> {
  for (const { state } of changes) yield { state, before: undefined, bytes: knownBytes(state, true) };
}

function* withStatesBefore(history: History, changes: Iterable<Change>): Generator<SizedChange, void> {
  for (const slice of slices(changes)) {
    const states = history.states(slice.map(({ previous }) => previous));
    for (const { state, previous } of slice) {
      const before = states.get(previous);
      const bytes = knownBytes(state, true) + (exists(before) ? knownBytes(before, true) : 0);
      yield { state, before, bytes };
    }
  }
}

function* slices(changes: Iterable<Change>): Generator<Change[], void> {
  let slice: Change[] = [];
  for (const change of changes) {
    slice.push(change);
    if (slice.length < maxSliceChanges) continue;
    yield slice;
    slice = [];
  }
  if (slice.length > 0) yield slice;
}
