/** Sends the lines of a sequence, also while the group still has nodes that do not know lines. */

import { decodeCommand, encodeCommand } from "../../kv/command-codec.ts";
import { isMalformed } from "../../kv/result-codec.ts";
import { Deadline } from "../../support/time.ts";
import { ApiError } from "../errors.ts";
import type { Send } from "../access/origin.ts";
import type { BatchAnswer } from "../routing/proposals.ts";

/**
 * Until every member knows lines (`Command.isLine`), the store refuses them as `malformed`. They are then sent as ordinary
 * commands with the same keys, unless that would put them behind a later line that the store has decided.
 */
export async function sendLines(commands: readonly Uint8Array[], timeoutMs: number, send: Send): Promise<BatchAnswer> {
  const deadline = new Deadline(timeoutMs);
  const answers = [...(await send(commands, timeoutMs)).answers];
  const plain = new Map<number, Uint8Array>();
  for (const [place, answer] of answers.entries()) {
    const command = commands[place] as Uint8Array;
    const unknown = !(answer instanceof ApiError) && isMalformed(answer.body) ? withoutLine(command) : undefined;
    const mayBeDecided = !(answer instanceof ApiError) || answer.ambiguous;
    if (unknown !== undefined) plain.set(place, unknown);
    else if (plain.size > 0 && mayBeDecided && withoutLine(command) !== undefined) plain.clear();
  }
  const leftMs = deadline.remainingMs;
  if (plain.size === 0 || leftMs <= 0) return { answers };
  const places = [...plain.keys()];
  const later = await send([...plain.values()], leftMs);
  for (const [at, answer] of later.answers.entries()) answers[places[at] as number] = answer;
  return { answers };
}

/** Undefined for a command that is not a valid line. */
export function withoutLine(bytes: Uint8Array): Uint8Array | undefined {
  const decoded = decodeCommand(bytes);
  if (decoded?.isLine !== true) return undefined;
  const { isLine: _, laterKeys: __, ...command } = decoded;
  return encodeCommand(command);
}

/** The keys of later lines must not make the first one too long for the log. */
export const maxFirstLineBytes = 1_700_000;

/** Returns the line at a place as the first one of its sequence, for when those before it are not proposed. */
export function asFirstLine(lines: readonly Uint8Array[], at: number): Uint8Array {
  const [head = new Uint8Array(0), line = head] = [lines[0], lines[at]];
  const [command, laterKeys] = [decodeCommand(line), decodeCommand(head)?.laterKeys?.slice(at)];
  if (command?.isLine !== true || laterKeys === undefined) return line;
  const first = encodeCommand({ ...command, laterKeys });
  return first.length > maxFirstLineBytes ? line : first;
}
