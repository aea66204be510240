/** Rewrites the encoded lines of a sequence. */

import { decodeCommand, encodeCommand } from "../../kv/command-codec.ts";

/** Undefined for a command that is not a valid line. */
export function withoutLine(bytes: Uint8Array): Uint8Array | undefined {
  const decoded = decodeCommand(bytes);
  if (decoded?.isLine !== true) return undefined;
  const { isLine: _, laterKeys: __, ...command } = decoded;
  return encodeCommand(command);
}

/** The keys of later lines must not make the first one too long for the log. */
export const maxFirstLineBytes = 1_700_000;

/** Returns the line at an index as the first one of its sequence, for when those before it are not proposed. */
export function asFirstLine(lines: readonly Uint8Array[], at: number): Uint8Array {
  const [head = new Uint8Array(0), line = head] = [lines[0], lines[at]];
  const [command, laterKeys] = [decodeCommand(line), decodeCommand(head)?.laterKeys?.slice(at)];
  if (command?.isLine !== true || laterKeys === undefined) return line;
  const first = encodeCommand({ ...command, laterKeys });
  return first.length > maxFirstLineBytes ? line : first;
}
