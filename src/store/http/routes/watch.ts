/**
 * `GET /watch`: changes as they happen, as server-sent events or over a WebSocket.
 *
 * Each event has an id: `7` marks the end of revision 7, and `7.2` a point within it. A client that reconnects sends
 * the last id as `Last-Event-ID`, and the watch resumes after it. That id may also name its store, as those of the
 * client do. Events don't have such ids, because clients of 0.10.0 parse them.
 */

import { splitWatchId } from "../../../client/base/watch-id.ts";
import { readParameters } from "../accepted.ts";
import { parseDurationMs } from "../../../support/time/duration.ts";
import {
  type EventBatches,
  eventStreamResponse,
  isEventSource,
  lastEventIdOf,
  type ServerSentEvent,
  streamFailures,
} from "../event-stream.ts";
import type { GroupRequest } from "../group-request.ts";
import { bookmarkOf, checkGeneration } from "../headers.ts";
import { type Parameters, refuseParameter } from "../parameters.ts";
import { readOptionsOf } from "../read.ts";
import { ApiError } from "../../../group/base/errors.ts";
import { type Position, readPosition } from "../../../group/routing/transport/node-call.ts";
import { openSocketWatch, openWatch, type StoreWatch, type WatchOptions } from "../../service/watch/store-watch.ts";
import { parsePoint, seenBefore, type SeenMessage, type WatchPoint } from "../../service/watch/watch-cursor.ts";
import { maxKeyBytes } from "../../model/limits.ts";
import type { Item, KeySpan } from "../../model/model.ts";
import type { WatchEvent } from "../../model/watch-model.ts";
import { keysBetween, keysWithPrefix, oneKey } from "../../model/operations.ts";
import { eventJson, messageJson } from "../../machine/watch/messages.ts";
import { streamResource } from "./resource.ts";

/**
 * Converts a message of the watch to server-sent events. Each change becomes an event of its own, as in the messages of
 * a WebSocket. `id` is the event id that marks the end of this message.
 */
function serverSentEvents(message: SeenMessage, id: string): readonly ServerSentEvent[] {
  switch (message.type) {
    case "created":
    case "progress":
      return [{ event: message.type, id, data: messageJson(message) }];
    case "events":
      return message.events.map((event) => ({ event: event.type, id: event.id, data: null, json: encodeEvent(event) }));
    case "canceled":
      return [{ event: message.reason, data: messageJson(message) }];
  }
}

/** Caches the JSON of each event by its item, so that the watches of this Worker encode a change only once. */
const encodedEvents = new WeakMap<Item, string>();

function encodeEvent(event: WatchEvent): string {
  const known = encodedEvents.get(event.item);
  if (known !== undefined) return known;
  const json = JSON.stringify(eventJson(event));
  encodedEvents.set(event.item, json);
  return json;
}

const minProgressMs = 1000;
const maxProgressMs = 60 * 60 * 1000;
const progressRule = "must be a duration in ms, s, m or h, from 1s to 1h";
const parseProgressMs = (text: string): number | undefined => parseDurationMs(text, ["ms", "s", "m", "h"]);

function watchOptionsOf(parameters: Parameters, headers: Headers): WatchOptions {
  const first = parameters.revision("from", "must be a revision, a positive integer");
  const { storages, position } = splitWatchId(lastEventIdOf(headers, parameters) ?? "");
  const from = startOf(first, position);
  const read = readOptionsOf(parameters, bookmarkOf(headers));
  // Whether `Last-Event-ID` proves that the group has reached the revision in that id. A watch with a future `from`
  // begins with an id that is in the future too, so only an id beyond `from` counts. With `consistency=stale`, the node
  // that serves the watch may not have reached the revision yet.
  const isSeen = from !== undefined && from.revision > first && read.consistency !== "stale";
  const only = parameters.choice("events", ["put", "delete"]);
  return {
    ...spanOf(parameters),
    ...(from !== undefined && { from }),
    ...(isSeen && { seenRevision: seenBefore(from) }),
    seenStorages: storages,
    ...read,
    withPrevious: parameters.flag("prev"),
    noPut: only === "delete",
    noDelete: only === "put",
    progressMs: parameters.number("progress", parseProgressMs, minProgressMs, maxProgressMs, progressRule) ?? 0,
  };
}

/** One of `key`, `prefix`, or `start` and `end`. Defaults to all keys. */
function spanOf(parameters: Parameters): KeySpan {
  const [key, prefix, start, end] = ["key", "prefix", "start", "end"].map((name) => {
    const bytes = parameters.bytes(name);
    // An empty prefix or bound selects all keys. An empty key is invalid.
    if (bytes === undefined || (bytes.length === 0 && name !== "key")) return undefined;
    if (bytes.length >= 1 && bytes.length <= maxKeyBytes) return bytes;
    return refuseParameter(name, `must be at most ${maxKeyBytes} bytes long, and a key must not be empty`);
  });
  const forms = [key, prefix, start ?? end].filter((form) => form !== undefined);
  if (forms.length > 1) throw new ApiError("invalid_parameter", "Use only one of key, prefix, or start and end.");
  if (key !== undefined) return oneKey(key);
  return prefix === undefined ? keysBetween(start ?? null, end ?? null) : keysWithPrefix(prefix);
}

/** `Last-Event-ID` takes precedence over `from`: after a reconnect, it is the newer position. */
function startOf(from: number, lastEventId: string): WatchPoint | undefined {
  if (lastEventId === "") return from === 0 ? undefined : { revision: from, events: 0 };
  const point = parsePoint(lastEventId);
  if (point !== undefined) return point;
  throw new ApiError("invalid_header", "Last-Event-ID must be the id of an event that this API sent.");
}

export const watchRoutes = [
  streamResource("/watch", {
    query: [...readParameters, "key", "prefix", "start", "end", "from", "prev", "events", "progress", "lastEventId"],
    handle: (call) => streamFailures(call, watch),
  }),
];

/** Responds only once the watch has started, so the client receives every change that follows the response. */
async function watch({ cluster, request, headers, target, parameters }: GroupRequest): Promise<Response> {
  const options = watchOptionsOf(parameters, headers);
  const bookmark = bookmarkOf(headers);
  const check = (position: Position, close: () => void): void => {
    if (bookmark === undefined) return;
    if (position.generation > bookmark.generation) close();
    checkGeneration(bookmark, position);
  };
  if (headers.get("upgrade")?.toLowerCase() === "websocket") {
    const response = await openSocketWatch(cluster, target, options);
    check(readPosition(response.headers), () => {
      response.webSocket?.accept();
      response.webSocket?.close(1000);
    });
    return response;
  }
  const end = new AbortController();
  const reportsCompaction = isEventSource(headers);
  const opened = await openWatch(cluster, target, { ...options, reportsCompaction, isPlain: true, signal: end.signal });
  check(opened.position, () => end.abort());
  return eventStreamResponse(request, eventsOf(opened), end, opened.position);
}

/** Not a generator, which would keep its last message in memory until the client has read it. */
function eventsOf(watched: StoreWatch): EventBatches {
  let created: SeenMessage | undefined = { type: "created", revision: watched.revision, storages: watched.storages };
  return {
    async next() {
      const message = created ?? (await watched.next());
      created = undefined;
      return message === undefined
        ? { done: true, value: undefined }
        : { value: serverSentEvents(message, watched.id) };
    },
  };
}
