/** etcd's Watch service. */

import type { Call } from "../call.ts";
import type { Send } from "../method.ts";
import type { WatchRequestMessage, WatchResponse } from "../messages.ts";
import { invalidArgument } from "../status.ts";
import { WatchSession } from "./watch-session.ts";

/** Keeps a timer running, because the platform can treat a request without pending work as hung. */
const aliveMs = 60_000;
/**
 * etcd ignores a message without a request. But if this many arrive in a row, the body is probably a file that was
 * meant for another route, and the stream fails.
 */
const maxEmptyMessages = 10_000;
const onlyEmptyMessages = `etcdserver: ${maxEmptyMessages} messages in a row have no create_request, cancel_request or progress_request`;

/** Stays open until the client disconnects, even after the last request and without watches. */
export async function watch(
  call: Call,
  requests: AsyncIterable<WatchRequestMessage>,
  send: Send<WatchResponse>,
): Promise<void> {
  const { promise: failed, reject: fail } = Promise.withResolvers<never>();
  const session = new WatchSession(call, send, fail);
  const alive = setInterval(() => undefined, aliveMs);
  try {
    await Promise.race([serve(call, requests, session), failed, untilGone(call.signal)]);
  } finally {
    clearInterval(alive);
    session.close();
  }
}

async function serve(call: Call, requests: AsyncIterable<WatchRequestMessage>, session: WatchSession): Promise<void> {
  let [created, ignored] = [false, 0];
  try {
    for await (const request of requests) {
      created ||= request.create_request !== null;
      const isEmpty = (request.create_request ?? request.cancel_request ?? request.progress_request) === null;
      ignored = isEmpty ? ignored + 1 : 0;
      if (ignored > maxEmptyMessages) throw invalidArgument(onlyEmptyMessages);
      await session.take(request);
    }
  } finally {
    // The error of an invalid message comes after the responses to those before it.
    await session.answered;
  }
  // Nothing can follow on this stream. etcd never responds to such a client.
  if (!created) throw invalidArgument("etcdserver: a watch stream begins with a create_request");
  await untilGone(call.signal);
}

function untilGone(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve();
    else signal.addEventListener("abort", () => resolve(), { once: true });
  });
}
