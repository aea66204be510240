/** Reads a stream of messages, and reconnects after each temporary failure. */

import { backoffMs } from "../../support/time/backoff.ts";
import { addressOf, fetchOnce, type Query, refusalIn, type Server, unexpected, unreachable } from "./http.ts";
import { endedError, isOfAccount, isTransient, RaftError } from "../base/errors.ts";
import { readEvents, type ServerEvent } from "./events.ts";
import { Limit, pause } from "../base/limit.ts";

const firstPauseMs = 100;
const maxPauseMs = 10_000;
const openMs = 15_000;

/**
 * Yields the messages of successive connections, until `end` is aborted. `open` resumes where the last connection ended.
 * Throws if an error is not transient, or if the first message takes longer than `timeoutMs`.
 */
export async function* resume<Message>(
  open: () => AsyncGenerator<Message, void>,
  end: Limit,
  timeoutMs: number,
): AsyncGenerator<Message, void> {
  const { signal } = end;
  const beginning = new Limit(undefined, timeoutMs);
  beginning.signal.addEventListener("abort", end.abort);
  let failure: RaftError | undefined;
  let hasBegun = false;
  try {
    for (let retries = 0; !signal.aborted; retries += 1) {
      try {
        for await (const message of open()) {
          beginning.release();
          hasBegun = true;
          retries = 0;
          yield message;
        }
      } catch (error) {
        if (end.isOver) break;
        // Only the decoding of messages throws other errors.
        failure = error instanceof RaftError ? error : unexpected(false, error);
        // A limit of the Cloudflare account does not end a stream that has started. A program may watch for months, so
        // it waits until the limit is lifted.
        if (!isTransient(failure) && !(hasBegun && isOfAccount(failure))) throw failure;
      }
      await pause(backoffMs(retries, firstPauseMs, maxPauseMs), signal);
    }
    if (beginning.isOver) throw failure ?? endedError(undefined, false);
  } finally {
    beginning.release();
    end.abort();
  }
}

/**
 * Returns the `timeout` for the first request of a stream of events. It is shorter than the caller's `timeoutMs`, so
 * that the caller gets the server's error. An attempt to open a WebSocket may already have used half of that time.
 */
export function firstTimeout(timeoutMs: number): Query {
  return { timeout: `${Math.ceil(Math.min(10_000, Math.max(2000, 0.4 * timeoutMs)))}ms` };
}

/** Opens a stream of server-sent events. Throws a `RaftError`. */
export async function* openEvents(
  server: Server,
  path: string,
  query: Query,
  lastId: string | undefined,
  signal: AbortSignal,
): AsyncGenerator<ServerEvent[], void> {
  const opening = new Limit(signal, openMs);
  const fail = (error: unknown): never => {
    throw unreachable(server, error, false, opening.isOver);
  };
  try {
    const headers = lastId === undefined ? {} : { "last-event-id": lastId };
    const address = addressOf(server, path, query);
    const response = await fetchOnce(server, address, { signal: opening.signal }, { headers }).catch(fail);
    if (!response.ok) throw refusalIn(server, response, await response.text().catch(fail), false);
    opening.stopClock();
    const body: ReadableStream<Uint8Array> | null = response.body;
    let isStream = response.headers.get("content-type")?.startsWith("text/event-stream") === true;
    for await (const events of body === null ? [] : readEvents(body, signal)) {
      isStream = true;
      yield events;
    }
    if (!isStream) throw unexpected(false);
  } finally {
    opening.release();
  }
}
