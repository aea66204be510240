/** Response streams: JSON lines over HTTP, or text frames over a WebSocket. */

import { StreamBody } from "../http/body/stream-body.ts";
import { type Access, enterAs } from "../service/access/access.ts";
import { ApiError } from "../../group/base/errors.ts";
import { answerCopies, isolate } from "../../support/memory/memory.ts";
import type { Send } from "./method.ts";
import { SocketInbox } from "./socket-inbox.ts";
import { SocketPace } from "./socket-pace.ts";
import { statusOf } from "./status.ts";

/** A function that writes the lines of a stream with `send`. The stream ends when the returned promise resolves. */
export type Serve = (send: Send<string>, signal: AbortSignal) => Promise<void>;

/**
 * Returns a response that streams the lines of `serve`. It resolves only once the first line is ready, so a client that
 * has the headers knows that the stream has started. Rejects if `serve` fails before that. A later failure becomes the
 * last line. The signal of `serve` is aborted when the client disconnects.
 */
export async function lineStream(serve: Serve, headers: HeadersInit, gone: AbortSignal): Promise<Response> {
  const controller = new AbortController();
  const body = new StreamBody(() => controller.abort(), answerCopies, Number.POSITIVE_INFINITY);
  body.endWith(gone);
  const { promise: begun, resolve: begin, reject: refuse } = Promise.withResolvers<void>();
  let isBegun = false;
  const send = async (line: string): Promise<void> => {
    isBegun = true;
    begin();
    await body.send(`${line}\n`);
  };
  const served = serve(send, controller.signal).then(begin, async (error: unknown) => {
    if (!isBegun) refuse(error);
    else if (!controller.signal.aborted) await send(JSON.stringify(statusOf(error).streamBody()));
  });
  void served.then(() => body.close()).catch(() => undefined);
  await begun;
  return new Response(body.readable, { headers });
}

/**
 * The estimated memory of an open stream, with one call under way and with the small messages that are not counted
 * separately.
 */
const streamBytes = 20 * 1024;

/**
 * Counts a stream of requests against the isolate's limit of open watches, and returns a function that releases its
 * slot. Throws `overloaded` if too many are open.
 */
export function enterStream(access: Access | undefined, onRenewal?: () => void): () => void {
  const slot = enterAs(access, isolate.memory().watches, streamBytes, onRenewal);
  if (slot === null) throw new ApiError("overloaded", "Too many streams are open in this Worker. Try again later.");
  return () => slot.release();
}

export type ServeSocket = (requests: AsyncIterable<unknown>, send: Send<string>, signal: AbortSignal) => Promise<void>;

const normalClosure = 1000;
const policyViolation = 1008;

/** `protocol` is the subprotocol to confirm, if the client offered one. */
export function socketStream(serve: ServeSocket, protocol: string | undefined, access: Access | undefined): Response {
  let isUnused = true;
  // In a Durable Object, no event reports a client that has left before the response. So a socket that has never sent a
  // message is ended when too many streams are open.
  const leave = enterStream(access, () => {
    if (isUnused && isolate.memory().watches.isCrowded) gone();
  });
  const { 0: client, 1: server } = new WebSocketPair();
  const controller = new AbortController();
  const inbox = new SocketInbox();
  // Workers with a newer compatibility date get binary messages as blobs otherwise.
  server.binaryType = "arraybuffer";
  server.accept();
  server.addEventListener("message", ({ data }) => {
    isUnused = false;
    if (!inbox.put(data as string | ArrayBuffer)) server.close(policyViolation, "too many unanswered messages");
  });
  const gone = (): void => {
    inbox.end();
    controller.abort();
  };
  server.addEventListener("close", gone);
  server.addEventListener("error", gone);
  const pace = new SocketPace();
  const send = (text: string): Promise<void> => {
    if (!controller.signal.aborted) server.send(text);
    return pace.sent(text.length, controller.signal);
  };
  void serve(inbox.requests(), send, controller.signal)
    .finally(leave)
    .catch((error: unknown) => send(JSON.stringify(statusOf(error).streamBody())))
    .then(() => server.close(normalClosure))
    // The socket is already closed.
    .catch(() => undefined);
  const headers = protocol === undefined ? undefined : { "sec-websocket-protocol": protocol };
  return new Response(null, { status: 101, webSocket: client, ...(headers && { headers }) });
}
