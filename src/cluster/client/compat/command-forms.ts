/**
 * Sends commands again in an earlier form if the nodes do not know origins (since 0.2.0) or lines (since 0.3.0).
 *
 * During a deploy, the Worker can be newer than some nodes, and the store then refuses a new form of command as
 * `malformed`, without any effect. An origin is the author and the quota that a command of a token carries. A line is a
 * command of a batch whose order must survive a retry.
 */

import { decodeCommand } from "../../../kv/command-codec.ts";
import type { Origin } from "../../../kv/model.ts";
import { Backoff } from "../../../support/time.ts";
import { opensSession } from "../../access/session-owner.ts";
import { isUnsupportedCommand } from "../../base/compat/unsupported.ts";
import { ApiError } from "../../base/errors.ts";
import { withoutLine } from "../../base/idempotency.ts";
import { type CommandAnswer, type Send, sendInRounds } from "../batch-rounds.ts";

/** Commands as they were before they got their origin. */
interface Unnamed {
  readonly commands: readonly Uint8Array[];
  readonly origin: Origin;
}

export interface Forms {
  /** The commands in the form of the current release. */
  readonly commands: readonly Uint8Array[];
  readonly areLines: boolean;
  /** The same commands without their origin. Missing if the commands have no origin. */
  readonly unnamed?: Unnamed;
}

/** Calls `send` once with the commands as they are, unless the nodes refuse their form. */
export function sendWithFallbacks(
  { commands, areLines, unnamed }: Forms,
  timeoutMs: number,
  send: Send,
): Promise<readonly CommandAnswer[]> {
  const inOrder: Send = areLines ? (lines, leftMs) => sendLines(lines, leftMs, send) : send;
  return unnamed === undefined ? inOrder(commands, timeoutMs) : sendNamed(commands, unnamed, timeoutMs, inOrder);
}

/**
 * Sends commands with their origin, and again without it if the store refuses that form. Nodes of 0.1.0 know no
 * origins, so the leader accepts them only after every member has reported that its code does. In a new group that
 * takes milliseconds, and during a deploy longer.
 *
 * Two kinds of command can't do without their origin: one with a quota must not take effect unchecked, and a new
 * session belongs to its author. These are retried until the timeout, and then fail as `unavailable`.
 */
function sendNamed(
  named: readonly Uint8Array[],
  { commands, origin }: Unnamed,
  timeoutMs: number,
  send: Send,
): Promise<CommandAnswer[]> {
  const backoff = new Backoff(50, 1000);
  let needsOrigin = false;
  return sendInRounds(named, timeoutMs, {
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

/**
 * Whether this kind of command was introduced later than origins. The nodes may then have refused the command itself,
 * and not its origin. The code that sent it falls back to older kinds of commands.
 */
function hasOtherWay(command: Uint8Array): boolean {
  const body = decodeCommand(command)?.body;
  return (
    body?.kind === "waiter" || body?.kind === "limit" || (body?.kind === "leaseRevoke" && body.spared !== undefined)
  );
}

const unknownOrigin =
  "Some nodes still run a version without tokens, so the group cannot accept this write from a token. Try again later.";

/**
 * Until every member knows lines (`Command.isLine`, since 0.3.0), the store refuses them as `malformed`. They are then sent as ordinary
 * commands with the same keys, unless that would put them behind a later line that the store has decided.
 */
function sendLines(commands: readonly Uint8Array[], timeoutMs: number, send: Send): Promise<CommandAnswer[]> {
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
