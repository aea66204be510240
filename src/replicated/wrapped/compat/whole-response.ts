/**
 * Reads the whole body of a wrapped class's response, in a group whose format does not allow streaming yet.
 *
 * A wrapped class is a Durable Object class that was passed to `replicate()`. The leader runs a call of its `fetch` as
 * one command of the log. Below `RAFT_FORMAT = "0.5"`, the call must end within that command, and the body becomes a
 * part of the result. Nothing shows whether a body is complete, or is a stream that never ends, and the leader can't
 * send heartbeats while it reads. So it reads under a timer, and fails the call if the chunks stop or go on for too
 * long.
 */

import { Unfinished, waitingAdvice } from "../../base/replicated-class.ts";
import { type PackedResponse, readBody, splitResponse } from "../../codec/http.ts";
import type { Ticket } from "../../compat/relay/ticket.ts";

/**
 * The node does nothing else while it reads a body. Even a complete body takes many events, and a busy machine can
 * pause between any two. So a body counts as a stream after `quiet` checks in a row without a chunk, or after `most`
 * checks in total.
 */
const bodyChecks = { everyMs: 25, quiet: 2, most: 20 };
/**
 * A leader that spends `bodyChecks.most` checks on one endless body after another misses the probes of its health. So
 * for `forMs` after such a body, it gives up after fewer checks.
 */
const afterEndless = { forMs: 10_000, most: 4 };

/** When an object last gave up on a body after all of its `bodyChecks.most` checks. */
export interface EndlessBodies {
  lastMs: number;
}

/**
 * Call it within the run of the class's `fetch`, so that the code which produces a streamed body belongs to that run.
 *
 * @param progress is called for each chunk
 * @param timeMs the time of the call
 */
export function readResponse(
  response: unknown,
  progress: () => void,
  ticket: () => Ticket,
  endless: EndlessBodies,
  timeMs: number,
): PackedResponse | Unfinished {
  const { head, source } = splitResponse(response);
  if (head.status === 101) return { ...head, ticket: ticket() };
  if (source === null) return head;
  const checks = { quiet: 0, all: 0 };
  const { most } = timeMs < endless.lastMs + afterEndless.forMs ? afterEndless : bodyChecks;
  const reading = readBody(source, "response", () => {
    checks.quiet = 0;
    progress();
  });
  reading.catch(() => undefined);
  return new Unfinished(async (): Promise<PackedResponse> => {
    const late = Promise.withResolvers<never>();
    const reason = `A replicated object can't stream its response. Return a complete body, or use a WebSocket. ${waitingAdvice}`;
    const check = (): void => {
      checks.quiet += 1;
      checks.all += 1;
      if (checks.all === bodyChecks.most) endless.lastMs = timeMs;
      if (checks.quiet >= bodyChecks.quiet || checks.all >= most) late.reject(new TypeError(reason));
      else timer = setTimeout(check, bodyChecks.everyMs);
    };
    let timer = setTimeout(check, bodyChecks.everyMs);
    try {
      return { ...head, body: await Promise.race([reading, late.promise]) };
    } finally {
      clearTimeout(timer);
      source.cancel();
    }
  });
}
