/** Sends commands of the store with their origin (since 0.2.0) or as lines (since 0.3.0), unless a node is too old for that. */

import { decodeCommand, withOrigin } from "../../../kv/command-codec.ts";
import type { Origin } from "../../../kv/model.ts";
import { fitsSessionId } from "../../../kv/session-id.ts";
import { withShare } from "../../../support/memory.ts";
import { Backoff, Deadline } from "../../../support/time.ts";
import { quotaBytesOf } from "../../access/access.ts";
import { sessionOwnerOf } from "../../access/session-owner.ts";
import { isUnsupportedCommand } from "../../base/compat/unsupported.ts";
import { ApiError } from "../../base/errors.ts";
import { type CommandAnswer, type Send, sendInRounds } from "../batch-rounds.ts";
import { failureMessages } from "../../routing/refusals.ts";
import { withoutLine } from "../../base/idempotency.ts";

/**
 * Nodes of 0.1.0 know no origins. The leader accepts them after it has heard from every member that its code knows them: in a new group within
 * milliseconds, during a deploy later. Until then a command is sent without its origin. But one with a quota may not take
 * effect unchecked, and a new session belongs to its author. So these wait, and then fail as `unavailable`.
 */
export async function sendWithOrigin(
  origin: Origin,
  commands: readonly Uint8Array[],
  timeoutMs: number,
  send: Send,
): Promise<CommandAnswer[]> {
  // The request itself counts the first one.
  const bytes = (commands.length - 1) * quotaBytesOf(origin);
  if (bytes <= 0) return await sendNamed(origin, commands, timeoutMs, send);
  const deadline = new Deadline(timeoutMs);
  const refused = () => commands.map(() => new ApiError("overloaded", failureMessages.overloaded));
  const claim = { bytes, waitMs: timeoutMs / 2, refused };
  return await withShare("quotas", claim, () => sendNamed(origin, commands, deadline.timeoutMs, send));
}

async function sendNamed(
  origin: Origin,
  commands: readonly Uint8Array[],
  timeoutMs: number,
  send: Send,
): Promise<CommandAnswer[]> {
  const owner = fitsSessionId(origin.author) ? undefined : { ...origin, author: await sessionOwnerOf(origin) };
  const named = commands.map((one) => withOrigin(one, owner !== undefined && opensSession(one) ? owner : origin));
  const backoff = new Backoff(50, 1000);
  let needsOrigin = false;
  return await sendInRounds(named, timeoutMs, {
    send: (round, remainingMs) => send([...round.values()], remainingMs),
    next: (answers, count) => {
      if (!answers.some(isUnknown) || (count > 1 && !needsOrigin) || commands.some(hasOtherWay)) return new Map();
      needsOrigin ||= origin.quota !== null || commands.some(opensSession);
      return new Map([...(needsOrigin ? named : commands).entries()].filter(([index]) => isUnknown(answers[index])));
    },
    wait: (deadline) => (needsOrigin ? backoff.wait(deadline) : undefined),
    expire: ({ position, ambiguous }) => new ApiError("unavailable", unknownOrigin, { position, ambiguous }),
  });
}

/** Whether nodes that know origins may not know the command. Its sender then uses earlier ones. */
function hasOtherWay(command: Uint8Array): boolean {
  const body = decodeCommand(command)?.body;
  return (
    body?.kind === "waiter" || body?.kind === "limit" || (body?.kind === "leaseRevoke" && body.spared !== undefined)
  );
}

function opensSession(command: Uint8Array): boolean {
  return decodeCommand(command)?.body.kind === "sessionOpen";
}

const unknownOrigin =
  "Some nodes still run a version without tokens, so the group cannot accept this write from a token. Try again later.";

/**
 * Until every member knows lines (`Command.isLine`, since 0.3.0), the store refuses them as `malformed`. They are then sent as ordinary
 * commands with the same keys, unless that would put them behind a later line that the store has decided.
 */
export function sendLines(commands: readonly Uint8Array[], timeoutMs: number, send: Send): Promise<CommandAnswer[]> {
  return sendInRounds(commands, timeoutMs, {
    send: (round, remainingMs) => send([...round.values()], remainingMs),
    next: (answers, count) => {
      const plain = new Map<number, Uint8Array>();
      for (const [index, answer] of count === 1 ? answers.entries() : []) {
        const command = commands[index] as Uint8Array;
        const unknown = isUnknown(answer) ? withoutLine(command) : undefined;
        const mayBeDecided = !(answer instanceof ApiError) || answer.ambiguous;
        if (unknown !== undefined) plain.set(index, unknown);
        else if (plain.size > 0 && mayBeDecided && withoutLine(command) !== undefined) plain.clear();
      }
      return plain;
    },
  });
}

/** Whether the nodes did not understand the command. */
function isUnknown(answer: CommandAnswer | undefined): boolean {
  return answer !== undefined && !(answer instanceof ApiError) && isUnsupportedCommand(answer.body);
}
