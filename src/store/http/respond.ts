/**
 * Builds responses, with the position of the node that served them, and with long JSON written in parts.
 *
 * A result can have many thousands of items. One `JSON.stringify` of it would block the isolate, and its text could
 * take many times the memory of the items. So a route wraps its lists in `jsonList`. When the body is serialized, each
 * long list leaves a placeholder in the text, and its items are then written a part at a time. A long body is sent as a
 * stream, with a pause between the parts.
 */

import { isLazy } from "../../support/bytes/lazy-list.ts";
import { type ApiError, statusOfCode } from "../../group/base/errors.ts";
import type { Position } from "../../group/routing/transport/node-call.ts";
import { largeAnswerBytes } from "../../node/protocol/calls.ts";
import { partsBySize } from "../../support/split.ts";
import { pause } from "../../support/time/time.ts";
import { bookmarkHeader, encodeBookmark } from "./headers.ts";
import { errorJson } from "./advice.ts";
import type { Advice } from "../../group/base/advice.ts";

/** Forbids caching and compression, because a proxy that compresses a response also changes its ETag to a weak one. */
export const uncached = "no-store, no-transform";

export function headersWith(
  position: Position | undefined,
  headers: Readonly<Record<string, string>>,
): Record<string, string> {
  if (position === undefined) return { ...headers };
  const { node, term, index, leader, generation } = position;
  const all: Record<string, string> = { "x-raft-term": term, "x-raft-index": index };
  if (leader !== null) all["x-raft-leader"] = leader;
  if (node !== "") all["x-raft-served-by"] = node;
  all[bookmarkHeader] = encodeBookmark({ generation, index: Number(index) });
  return Object.assign(all, headers);
}

/**
 * Creates a response from a constant `Headers` object and some headers of its own. The platform copies a `Headers`
 * object in a fraction of the time that it needs to read the same names and values from a record.
 */
export function respond(
  status: number,
  body: BodyInit | null,
  shared: Headers,
  own: Readonly<Record<string, string>>,
): Response {
  const response = new Response(body, { status, headers: shared });
  const { headers } = response;
  for (const [name, value] of Object.entries(own)) headers.set(name, value);
  return response;
}

const jsonHeaders = new Headers({ "content-type": "application/json", "cache-control": uncached });

export function jsonResponse(
  status: number,
  body: unknown,
  position: Position | undefined,
  headers: Readonly<Record<string, string>> = {},
): Response {
  return respond(status, jsonBody(body), jsonHeaders, headersWith(position, headers));
}

/**
 * Returns the response for an error. If the error has no position from a node, the headers show `lastSeen`, the last
 * position that the Worker has seen.
 */
export function errorResponse(error: ApiError, lastSeen: Position | undefined, advice?: Advice): Response {
  const status = statusOfCode(error.code);
  const retry = status === 429 || status === 503 ? { "retry-after": "1" } : {};
  return jsonResponse(status, { error: errorJson(error, advice) }, error.position ?? lastSeen, {
    ...retry,
    ...error.headers,
  });
}

/** A list within both of these limits is serialized at once, together with the JSON around it. */
const shortListItems = 64;
const shortBytes = 512;
/** A part of a long list has at most this many items and bytes. A single item may be larger. */
const partItems = 256;
const partBytes = 256 * 1024;
/** A body with fewer characters is sent as one string. In a stream, parts are joined until they have this length. */
const partLength = 64 * 1024;
/**
 * A body above `partLength` is still sent as one string if it is within both of these limits. The reason is that a
 * node's answer below `largeAnswerBytes` is not counted in the memory budget, and a stream would retain the items of
 * that answer until the client has read them. The limits cover nearly all such answers: they rarely have more items,
 * and each of their bytes becomes at most six characters.
 */
const wholeBody = { items: 1536, length: 6 * largeAnswerBytes } as const;

const encoder = new TextEncoder();
/**
 * A random text that takes the place of a long list in the JSON around it, so that no text of a client contains it. It
 * is created on first use, because a Worker has no randomness while it starts.
 */
let placeholder = "";
/**
 * While `write` runs, this collects the long lists that it has replaced with placeholders. At other times it is null,
 * and a list is serialized whole.
 */
let found: Parts[] | null = null;

/**
 * The JSON of a long value, made one part at a time, so that the isolate can serve other requests in between. Before
 * the strings of each part, the generator yields the number of its items. A reader pauses only at such a number,
 * because anywhere else the suspended generator would retain the text of a part.
 */
type Parts = Generator<string | number, void, undefined>;

/**
 * Returns a value to put in a response's body in place of the list. A short list is converted with `toJson` at once.
 * The items of a long list are converted only when the body is written.
 *
 * @param bytesOf the size of an item. Its JSON can take twelve times as much memory, for control characters
 */
export function jsonList<Item>(
  items: readonly Item[],
  toJson: (item: Item) => unknown,
  bytesOf: (item: Item) => number = () => 0,
): unknown {
  const convert = (some: readonly Item[]): unknown[] => some.map((item) => toJson(item));
  // A lazy list, whose items are decoded on demand, never counts as short. It belongs to a long answer, which can have
  // thousands of short lists.
  const isFew = items.length <= shortListItems && !isLazy(items);
  if (isFew && items.reduce((sum, item) => sum + bytesOf(item), 0) <= shortBytes) return convert(items);
  function* parts(): Parts {
    let before = "[";
    for (const some of partsBySize(items, partBytes, bytesOf, partItems)) {
      yield some.length;
      yield before;
      before = ",";
      yield* partOf(
        () => convert(some),
        (text) => text.slice(1, -1),
      );
    }
    yield before === "[" ? "[]" : "]";
  }
  return later(parts, () => convert(items));
}

/** The same for a single value of this size. */
export function jsonValue(bytes: number, toJson: () => unknown): unknown {
  return bytes <= shortBytes ? toJson() : later(() => partsOfValues([{ toJSON: toJson }], ""), toJson);
}

function later(parts: () => Parts, whole: () => unknown): unknown {
  const toJSON = (): unknown => {
    if (found === null) return whole();
    found.push(parts());
    return placeholder;
  };
  return { toJSON };
}

/** The JSON of a body, as a stream if it is long because of its lists. Ends with a line end, for the prompt of a terminal. */
export function jsonBody(body: unknown): string | ReadableStream<Uint8Array> {
  const { text, lists } = write(body);
  return lists.length === 0 ? `${text}\n` : bodyOf(partsOf(`${text}\n`, lists));
}

/** The same for a line of JSON for each value. */
export function jsonLinesBody(values: Iterable<unknown>): string | ReadableStream<Uint8Array> {
  return bodyOf(partsOfValues(values, "\n"));
}

/** The JSON of a value as one text. Undefined as soon as a part of it does not fit, before the rest is written. */
export function jsonWithin(value: unknown, fits: (length: number, part: string) => boolean): string | undefined {
  const { text, lists } = write(value);
  if (lists.length === 0) return fits(text.length, text) ? text : undefined;
  let whole = "";
  for (const part of partsOf(text, lists)) {
    if (typeof part !== "string") continue;
    if (!fits(whole.length + part.length, part)) return undefined;
    whole += part;
  }
  return whole;
}

function* partsOfValues(values: Iterable<unknown>, end: string): Parts {
  for (const value of values) {
    yield 1;
    yield* partOf(
      () => value,
      (text) => text + end,
    );
  }
}

/** Not a generator, which would keep the value and its text. */
function partOf(toJson: () => unknown, edit: (text: string) => string): Parts {
  const { text, lists } = write(toJson());
  return partsOf(edit(text), lists);
}

function bodyOf(parts: Parts): string | ReadableStream<Uint8Array> {
  const { text, isDone } = take(
    parts,
    (length, items) => length >= (items < wholeBody.items ? wholeBody.length : partLength),
  );
  if (isDone) return text;
  // The stream keeps whatever its functions refer to.
  const first = [encoder.encode(text)];
  return new ReadableStream({
    start: (controller) => controller.enqueue(first.pop()),
    async pull(controller) {
      await pause(0);
      const next = take(parts, (length) => length >= partLength);
      if (next.text !== "") controller.enqueue(encoder.encode(next.text));
      if (next.isDone) controller.close();
    },
  });
}

/** Writes a value with placeholders for its long lists. */
function write(value: unknown): { readonly text: string; readonly lists: readonly Parts[] } {
  placeholder ||= crypto.randomUUID();
  const lists: Parts[] = [];
  found = lists;
  try {
    return { text: JSON.stringify(value), lists };
  } finally {
    found = null;
  }
}

function* partsOf(text: string, lists: readonly Parts[]): Parts {
  if (lists.length === 0) return yield text;
  for (const [at, between] of text.split(`"${placeholder}"`).entries()) {
    yield between;
    yield* lists[at] ?? [];
  }
}

/** Joins parts until their length and their items are enough, or none are left. */
function take(
  parts: Parts,
  isEnough: (length: number, items: number) => boolean,
): { readonly text: string; readonly isDone: boolean } {
  for (let [text, items] = ["", 0]; ;) {
    const { done, value } = parts.next();
    if (done === true) return { text, isDone: true };
    if (typeof value === "string") text += value;
    else if (isEnough(text.length, items)) return { text, isDone: false };
    else items += value;
  }
}
