/**
 * Reads items, whose states are in the index and whose contents are in the history.
 *
 * The state of a key has its revisions, its lease and the size of its value, and points to a row of the history. That
 * row has the content: the value, the content type and the metadata.
 */

import type { Item } from "../../model/model.ts";
import type { Authors } from "./authors.ts";
import type { ContentRow, History } from "./history.ts";
import { bytesFromLatin1 } from "../../model/key-text.ts";
import { type Content, type KeyState, noContent } from "./key-state.ts";
import type { AnswerBudget } from "../sizes.ts";
import { finish, lookUpWork, type Pace, type Steps, unpaced } from "../steps.ts";

/** The approximate size of an item without its key, value, content type and metadata. */
export const itemFrameBytes = 64;

/** The most items and bytes to read at a time. */
const maxChunkItems = 256;
const maxChunkBytes = 1024 * 1024;

/**
 * The part of an item's size that is known from its state, which is everything but the content type and the metadata.
 */
export function knownBytes({ key, valueBytes }: KeyState, withValue: boolean): number {
  return itemFrameBytes + key.length + (withValue ? valueBytes : 0);
}

/**
 * Reads the items of `states` in their order, without a pause. If they are larger than `budget` allows, it marks the
 * budget as exceeded and returns no items.
 */
export function readItems(
  history: History,
  states: readonly KeyState[],
  withValues: boolean,
  budget: AnswerBudget,
): Item[] {
  return finish(itemSteps({ history, pace: unpaced() }, states, withValues, budget));
}

export interface ItemSource {
  readonly history: History;
  readonly pace: Pace;
  /** If present, each item gets an `update`: the time and the author of its last change. */
  readonly authors?: Pick<Authors, "updatesAt">;
}

/**
 * Like `readItems`, but as a generator, so that a long read does not block the node. It reads the items in chunks, and
 * reports the work of each chunk to `pace`. When that work adds up to a full step, it yields, and its caller can let
 * other events run.
 */
export function* itemSteps(
  { history, pace, authors }: ItemSource,
  states: readonly KeyState[],
  withValues: boolean,
  budget: AnswerBudget,
): Steps<Item[]> {
  const known = states.reduce((sum, state) => sum + knownBytes(state, withValues), 0);
  if (!budget.take(known)) return [];
  const items: Item[] = [];
  for (const chunk of chunks(states, withValues, pace.together(maxChunkItems))) {
    if (pace.endsStep()) yield;
    const contents = contentsOf(history, chunk, withValues);
    const updates = authors?.updatesAt(chunk.map(({ position }) => position));
    let textBytes = 0;
    for (const state of chunk) {
      const content = contents.get(state.position) ?? state.content;
      if (content === undefined) throw new Error("the row of a key is missing from the history");
      textBytes += budget.sizeOf(content);
      const update = updates?.get(state.position);
      const item = itemOf(state, content, withValues);
      items.push(update === undefined ? item : { ...item, update });
      if (withValues) pace.spendBytes(state.valueBytes);
    }
    pace.spend(chunk.length * lookUpWork);
    if (!budget.take(textBytes)) return [];
  }
  return items;
}

/**
 * Divides `states` into chunks of at most `maxItems`. With values, a chunk of several items also stays within
 * `maxChunkBytes`.
 */
export function* chunks(states: readonly KeyState[], withValues: boolean, maxItems: number): Generator<KeyState[]> {
  let chunk: KeyState[] = [];
  let bytes = 0;
  for (const state of states) {
    const more = withValues ? state.valueBytes : 0;
    if (chunk.length === maxItems || (chunk.length > 0 && bytes + more > maxChunkBytes)) {
      yield chunk;
      chunk = [];
      bytes = 0;
    }
    chunk.push(state);
    bytes += more;
  }
  if (chunk.length > 0) yield chunk;
}

function contentsOf(history: History, states: readonly KeyState[], withValues: boolean): Map<number, Content> {
  const positions = states.filter(({ content }) => content === undefined).map(({ position }) => position);
  const rows = positions.length === 0 ? [] : history.contents(positions, withValues);
  return new Map(rows.map((row) => [row.position, contentOf(row)]));
}

function contentOf({ content_type: contentType, metadata, value }: ContentRow): Content {
  return { contentType, metadata, value: value === undefined ? noContent.value : new Uint8Array(value) };
}

export function itemOf(state: KeyState, content: Content, withValue: boolean): Item {
  const { contentType, metadata } = content;
  const { createRevision, modRevision, version, lease, valueBytes } = state;
  return {
    key: bytesFromLatin1(state.key),
    createRevision,
    modRevision,
    version,
    lease,
    contentType,
    metadata,
    valueBytes,
    value: withValue ? content.value : null,
  };
}
