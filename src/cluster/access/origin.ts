/** Sends commands with their origin, also while the group still has nodes that do not know origins. */

import { decodeCommand, withOrigin } from "../../kv/command-codec.ts";
import type { Origin } from "../../kv/model.ts";
import { isMalformed } from "../../kv/result-codec.ts";
import { Backoff, Deadline } from "../../support/time.ts";
import { ApiError } from "../errors.ts";
import type { BatchAnswer } from "../routing/proposals.ts";

type Answer = BatchAnswer["answers"][number];

/** Proposes commands within a time. */
export type Send = (commands: readonly Uint8Array[], timeoutMs: number) => Promise<BatchAnswer>;

/**
 * The leader accepts origins after it has heard from every member that its code knows them: in a new group within
 * milliseconds, during a deploy later. Until then a command is sent without its origin. But one with a quota may not take
 * effect unchecked, and a new session belongs to its author. So these wait, and then fail as `unavailable`.
 */
export async function sendWithOrigin(
  origin: Origin,
  commands: readonly Uint8Array[],
  timeoutMs: number,
  send: Send,
): Promise<BatchAnswer> {
  const deadline = new Deadline(timeoutMs);
  const named = commands.map((command) => withOrigin(command, origin));
  const answers = [...(await send(named, timeoutMs)).answers];
  if (refused(answers).length === 0) return { answers };
  const needsOrigin = origin.quota !== null || commands.some(opensSession);
  const next = needsOrigin ? named : commands;
  const backoff = new Backoff(50, 1000);
  for (let open = refused(answers); open.length > 0; open = refused(answers)) {
    if (needsOrigin) await backoff.wait(deadline);
    const leftMs = deadline.remainingMs;
    const later = leftMs > 0 ? (await send(partOf(next, open), leftMs)).answers : [];
    for (const [at, place] of open.entries()) answers[place] = later[at] ?? unknownOrigin(answers[place]);
    if (!needsOrigin) break;
  }
  return { answers };
}

function opensSession(command: Uint8Array): boolean {
  return decodeCommand(command)?.body.kind === "sessionOpen";
}

function partOf(commands: readonly Uint8Array[], places: readonly number[]): readonly Uint8Array[] {
  return commands.filter((_, place) => places.includes(place));
}

/** The places of the commands that the nodes did not understand. */
function refused(answers: readonly Answer[]): number[] {
  return answers.flatMap((answer, place) => (!(answer instanceof ApiError) && isMalformed(answer.body) ? [place] : []));
}

function unknownOrigin(answer: Answer | undefined): ApiError {
  const message =
    "Some nodes still run a version without tokens, so the group cannot accept this write from one. Try again later.";
  return new ApiError("unavailable", message, {
    ...(answer?.position !== undefined && { position: answer.position }),
    ambiguous: answer?.ambiguous === true,
  });
}
