/**
 * Responses with server-sent events (HTML Standard, section 9.2).
 *
 * Watches and observers of elections send an open-ended series of events. Requests that wait long, such as a lock or a
 * restore, can use a stream for their single result (`outcomeEvents`). In both cases the Worker sends comments while
 * nothing happens, which keep proxies from closing the connection and reveal a client that has left. The status 200 is
 * already sent by then, so a later error becomes a last event named `failure`.
 */

import { ApiError, internalError, statusOfCode } from "../../group/base/errors.ts";
import type { Position } from "../../group/routing/transport/node-call.ts";
import type { SentWrites } from "../../group/client/sent-writes.ts";
import { StreamBody } from "./body/stream-body.ts";
import { type GroupRequest, groupRequest, type RouteCall } from "./group-request.ts";
import type { Parameters } from "./parameters.ts";
import { headersWith } from "./respond.ts";
import { errorJson } from "./advice.ts";

export interface ServerSentEvent {
  readonly event: string;
  /** Clients send it as `Last-Event-ID` when they reconnect. */
  readonly id?: string;
  readonly data: unknown;
  /** The data as JSON, if another stream has encoded it already. */
  readonly json?: string;
}

/** Events that are available together form one batch, which may be empty. */
export type EventBatches = AsyncIterator<readonly ServerSentEvent[], void>;

/** Some proxies and clients close a connection that is silent for 30 to 60 seconds. */
const defaultKeepAliveMs = 15_000;
/** How long a client waits before it reconnects. */
const retryMs = 1000;
/**
 * The name of the event that reports an error. It is not `error`, because browsers fire that event when the connection
 * is lost.
 */
const failed = "failure";

const comment = ":\n\n";

/**
 * Streams the events, with comments in between that keep the connection open. `end` is aborted when the client
 * disconnects or has stopped reading, and should stop the source of the events.
 */
export function eventStreamResponse(
  request: Request,
  events: EventBatches,
  end: AbortController,
  position: Position | undefined,
  keepAliveMs = defaultKeepAliveMs,
): Response {
  const headers = headersWith(position, {
    // Events are always UTF-8, but Python's `requests` decodes text without a charset as Latin-1.
    "content-type": "text/event-stream; charset=utf-8",
    // Prevents caching and buffering on the way.
    "cache-control": "no-store, no-transform",
    "x-accel-buffering": "no",
  });
  let isGivenUp = false;
  const stop = (): void => {
    clearInterval(timer);
    end.abort();
  };
  const body = new StreamBody(stop);
  const timer = setInterval(() => {
    if (body.isIdle) void body.send(comment);
    isGivenUp = body.isAbandoned;
    if (isGivenUp) stop();
  }, keepAliveMs);
  body.endWith(request.signal);
  // This is a function of its own, because a variable in the loop would retain the events while it waits for the
  // client.
  const send = (step: IteratorResult<readonly ServerSentEvent[], void>): Promise<void> => {
    if (step.done === true) return isGivenUp ? Promise.resolve() : body.close();
    return body.send(step.value.length === 0 ? comment : step.value.map(textOf).join(""));
  };
  const sendAll = async (): Promise<void> => {
    // Sends the first bytes at once, because the first event may take long.
    await body.send(`retry: ${retryMs}\n\n`);
    try {
      while (!end.signal.aborted) await events.next().then(send);
      // The timer has stopped the events because the client had stopped reading. If the client is still connected, it
      // has by now read the waiting events, and gets this error next.
      if (isGivenUp) {
        throw new ApiError("unavailable", "The client has read nothing for two minutes. Resume the stream.");
      }
    } catch (error) {
      await send(failure(error));
    }
  };
  void sendAll().finally(() => void body.close());
  return new Response(body.readable, { headers });
}

/**
 * Whether the request comes from `EventSource` or one of its emulations, which send exactly this `Accept` header. They
 * reconnect whenever a stream ends, but never after a status other than 200 (HTML Standard, section 9.2.3).
 */
export function isEventSource(headers: Headers): boolean {
  return headers.get("accept") === "text/event-stream" && headers.get("upgrade") === null;
}

/**
 * Whether the client of a long request wants its outcome as an event. The Worker can then send comments during the
 * wait, and so notices a closed connection.
 */
export function acceptsEvents(headers: Headers): boolean {
  return headers.get("accept")?.includes("text/event-stream") === true;
}

/** One event with the result of a request, or its failure. */
export async function* outcomeEvents(event: string, work: () => Promise<unknown>, writes: SentWrites): EventBatches {
  try {
    yield [{ event, data: await work() }];
  } catch (error) {
    // The response has begun, so this error does not pass the app's handler.
    throw writes.qualify(error instanceof ApiError ? error : internalError(error, "POST"));
  }
}

/**
 * Returns the id of the last event that the client received. It may be in the query, because a page that emulates
 * `EventSource` can't always set headers.
 */
export function lastEventIdOf(headers: Headers, parameters: Parameters): string | undefined {
  return headers.get("last-event-id") ?? parameters.text("lastEventId");
}

/**
 * Runs the handler of a stream. An `EventSource` never reconnects after a status other than 200, so it gets a temporary
 * error (429 or 503) as an event instead. Other clients get the status, and so does an `EventSource` whose request is
 * invalid.
 */
export async function streamFailures(
  call: RouteCall,
  respond: (request: GroupRequest) => Promise<Response>,
): Promise<Response> {
  try {
    return await respond(groupRequest(call));
  } catch (error) {
    const mayPass = error instanceof ApiError && passingStatuses.has(statusOfCode(error.code));
    if (!mayPass || !isEventSource(call.c.req.raw.headers)) throw error;
    return eventStreamResponse(call.c.req.raw, failing(error), new AbortController(), error.position);
  }
}

const passingStatuses: ReadonlySet<number> = new Set([429, 503]);

// oxlint-disable-next-line require-yield -- the stream begins with its failure
async function* failing(error: ApiError): EventBatches {
  throw error;
}

/** The last event of a stream that failed. A client that reconnects gets the events that it missed. */
function failure(error: unknown): { readonly done: false; readonly value: readonly ServerSentEvent[] } {
  const data = errorJson(error instanceof ApiError ? error : internalError(error, "GET"));
  return { done: false, value: [{ event: failed, data }] };
}

/** `JSON.stringify` writes no line ends, so one `data` line is enough. */
function textOf({ event, id, data, json = JSON.stringify(data) }: ServerSentEvent): string {
  return `event: ${event}\n${id === undefined ? "" : `id: ${id}\n`}data: ${json}\n\n`;
}
