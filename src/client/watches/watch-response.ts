/**
 * Sends a watch to a browser's `EventSource`, as server-sent events (HTML Standard, section 9.2).
 *
 * This lets a page follow some keys without a token for the store. Each connection starts from the current entries,
 * because a visitor must not be able to ask for the history.
 */

import { encodeBase64 } from "../../support/bytes/base64.ts";
import { invalid, refuse } from "../base/arguments.ts";
import { missing, missingValueIn } from "../base/missing-values.ts";
import { fieldsOf, utf8 } from "../base/bytes.ts";
import type { RaftClient } from "../client.ts";
import type { Collection } from "../collections/collection.ts";
import type { CollectionChange, CollectionWatchOptions } from "../collections/collection-types.ts";
import { isUnserved, RaftError } from "../base/errors.ts";
import type { CallOptions } from "../transport/http.ts";
import type { InitialMessage, InitialWatchOptions } from "./initial-watch.ts";
import { isObject, jsonText, strictJsonText } from "../base/json.ts";
import { Limit } from "../base/limit.ts";
import type { Change, ClientEntry } from "../base/types.ts";

type Message<Value> = InitialMessage<Change<ClientEntry> | CollectionChange<Value>>;

/** The parts of a `Request` that `watchResponse` reads, so that a framework's own request type fits too. */
type BrowserRequest = Pick<Request, "method" | "headers" | "signal">;

/** The options of a watch, except those of its start, which is always the current entries. */
export type WatchResponseOptions<Value, Watched = InitialWatchOptions, Key = string> = Omit<
  Watched,
  "initial" | "from" | "after" | "previous"
> & {
  /** Returns what the browser gets in place of a value, such as its public fields. */
  readonly map?: (value: Value, key: Key) => unknown;
};

/** Some proxies close a connection that is silent for 30 seconds. A write also reveals that the browser has left. */
const keepAliveMs = 15_000;
/**
 * The stream ends if the browser reads nothing for this many intervals of `keepAliveMs`, because it may have left
 * unnoticed. If it is still there, it reconnects.
 */
const maxUntakenIntervals = 8;
const retryMs = 1000;
const retryAfterFailureMs = 5000;

const headers = {
  "content-type": "text/event-stream; charset=utf-8",
  "cache-control": "no-store, no-transform",
  "x-accel-buffering": "no",
};

/**
 * Responds to a browser's `EventSource` with the current entries and their changes, as these events:
 *
 * - `reset` begins each connection. Drop all keys, because the current entries follow.
 * - `put` has `{key, value}`. The value is parsed JSON after `putJson`, and otherwise text. Bytes that are not UTF-8
 *   come in base64, with `encoding: "base64"`.
 * - `delete` has `{key}`. The key was deleted, or has expired.
 * - `current` follows the last of the current entries.
 * - `failure` has `{code}`, and ends the response if the store is unavailable or the watch fails. The error is in your
 *   log, and the browser reconnects in five seconds.
 *
 * @throws a `RaftError` if the store refuses to start the watch, for example with `forbidden`.
 */
// oxlint-disable-next-line typescript/no-explicit-any -- As for `JSON.parse`: without a schema, the caller knows what it has stored.
export function watchResponse<Value = any>(
  request: BrowserRequest,
  client: RaftClient,
  options: WatchResponseOptions<Value>,
): Promise<Response>;
/** Sends a collection, a part of it, or one `key`. The browser gets checked values, and keys without the collection's prefix. */
export function watchResponse<Value, Input, Key extends string | number = string>(
  request: BrowserRequest,
  collection: Collection<Value, Input, Key>,
  options?: WatchResponseOptions<Value, CollectionWatchOptions<Key>, Key>,
): Promise<Response>;
export async function watchResponse<Value>(
  request: BrowserRequest,
  source: { watch(options: object): Promise<{ next(): Promise<unknown> }> },
  options: WatchResponseOptions<Value, CallOptions> = {},
): Promise<Response> {
  // A key in place of the options must not select a whole collection. The watch checks their values.
  if (!isObject(options)) throw invalid("The options must be an object, such as { key }.");
  const fields = fieldsOf(options, ["map"]);
  // A collection's `watch` accepts an empty prefix, but a visitor's missing id must not select all keys.
  const isEmpty = "prefix" in fields && fields.prefix === "";
  refuse(isEmpty ? missing("prefix", "", "send a whole collection") : missingValueIn(fields));
  const fixed = ["initial", "from", "after", "previous"].find((name) => name in fields);
  if (fixed !== undefined) {
    throw invalid(`Unknown option \`${fixed}\`. The browser always gets the current entries first.`);
  }
  const { map = (value: Value) => value, signal, ...watched } = fields;
  // Frameworks drop the body of such a response without canceling it.
  if (request.method === "HEAD" || request.signal.aborted) return new Response(null, { headers });
  const end = new Limit(signal);
  request.signal.addEventListener("abort", end.abort);
  try {
    // A visitor can send any `Last-Event-ID`, and a replay from it would name keys that were deleted before the visit.
    const watch = await source.watch({ ...watched, initial: true, signal: end.signal });
    const next = async (): Promise<string | null> => {
      const message = (await watch.next()) as Message<Value> | null;
      return message === null ? null : await eventsOf(message, map);
    };
    return new Response(streamOf(next, end), { headers });
  } catch (error) {
    if (end.isOver) return new Response(null, { headers });
    end.abort();
    // An `EventSource` reconnects when a stream ends, but gives up after any status other than 200.
    const mayPass = error instanceof RaftError && (isUnserved(error) || error.code === "quota_exceeded");
    if (!mayPass) throw error;
    return new Response(reportFailure(error), { headers });
  }
}

/** Calls `next` only as fast as the browser reads. Aborts `end` when the stream ends. */
function streamOf(next: () => Promise<string | null>, end: Limit): ReadableStream<Uint8Array> {
  let isCanceled = false;
  let untakenIntervals = 0;
  let timer: ReturnType<typeof setInterval>;
  return new ReadableStream<Uint8Array>({
    start(controller) {
      controller.enqueue(utf8(`retry: ${retryMs}\n\n`));
      timer = setInterval(() => {
        untakenIntervals = controller.desiredSize === 1 ? 0 : untakenIntervals + 1;
        if (untakenIntervals === 0) controller.enqueue(utf8(":\n\n"));
        if (untakenIntervals > maxUntakenIntervals) end.abort();
        if (end.isOver) clearInterval(timer);
      }, keepAliveMs);
    },
    async pull(controller) {
      untakenIntervals = 0;
      const text = await next().catch((error: unknown) => {
        end.abort();
        return reportFailure(error);
      });
      if (isCanceled) return;
      if (text !== null) controller.enqueue(utf8(text));
      if (text !== null && !end.isOver) return;
      clearInterval(timer);
      controller.close();
    },
    cancel() {
      isCanceled = true;
      clearInterval(timer);
      end.abort();
    },
  });
}

async function eventsOf<Value>(message: Message<Value>, map: (value: Value, key: string) => unknown): Promise<string> {
  if (message.type !== "changes") return eventOf(message.type, {});
  const events = message.changes.map(async (change) => {
    const { key } = "key" in change ? change : change.entry;
    if (change.type === "delete") return eventOf("delete", { key });
    const shown = "key" in change ? { value: change.value } : shownValue(change.entry);
    return eventOf("put", { key, ...shown, value: await map(shown.value as Value, key) });
  });
  return (await Promise.all(events)).join("");
}

/** Parsed JSON if the entry has that type, or else text. Other bytes are in base64. */
function shownValue(entry: ClientEntry): { readonly value: unknown; readonly encoding?: "base64" } {
  const bytes = entry.value ?? new Uint8Array();
  let text: string | undefined;
  try {
    text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
    return { value: /[/+]json\s*(?:;|$)/i.test(entry.contentType) ? entry.json() : text };
  } catch {
    return text === undefined ? { value: encodeBase64(bytes), encoding: "base64" } : { value: text };
  }
}

/** JSON has no line ends, so a key or a value can't begin another field. */
function eventOf(event: string, data: object): string {
  return `event: ${event}\ndata: ${strictJsonText(data, "The event")}\n\n`;
}

/** Logs the error, and returns its event. A message may name addresses and values, so the browser gets only the code. */
function reportFailure(error: unknown): string {
  // oxlint-disable-next-line no-console -- The route has its response, so there is no other way to the programmer.
  console.error("durable-raft: A watch for a browser has failed.", error);
  const code = error instanceof RaftError ? error.code : "internal";
  return `retry: ${retryAfterFailureMs}\nevent: failure\ndata: ${jsonText({ code })}\n\n`;
}
