/** Copies or moves the keys of a folder, in steps between which it can stop. */

import { hasCode } from "../../../client/base/errors.ts";
import { RaftError } from "../../../client/index.ts";
import type { Session } from "../session.ts";
import { bytesOfName, nameOf } from "./names.ts";

export interface FolderCopy {
  readonly from: string;
  readonly to: string;
  readonly moves: boolean;
}

export type TakenChoice = "refuse" | "skip" | "replace";

const slash = 0x2f;

/** A folder stays a folder: without the slash, `f/a` would become `archivea`. */
export function newPrefixOf(from: string, typed: string): string {
  const bytes = bytesOfName(typed);
  const lacksSlash = bytesOfName(from).at(-1) === slash && bytes.at(-1) !== slash;
  return lacksSlash ? nameOf(Uint8Array.of(...bytes, slash)) : typed;
}

export function isInside({ from, to }: FolderCopy): boolean {
  return bytesOfName(to).toHex().startsWith(bytesOfName(from).toHex());
}

/** Returns how many of the new names are taken, and the first. The server would notice most only halfway. */
export async function findTaken(
  session: Session,
  { from, to }: FolderCopy,
  signal: AbortSignal,
): Promise<{ readonly count: number; readonly first: string | undefined }> {
  const sources = keysBelow(session, from, signal);
  let source: Listed | void = undefined;
  let [count, first]: [number, string?] = [0];
  for await (const target of keysBelow(session, to, signal)) {
    while (source === undefined || source.rest < target.rest) {
      source = (await sources.next()).value;
      if (source === undefined) return { count, first };
    }
    if (source.rest === target.rest) [count, first] = [count + 1, first ?? nameOf(target.key)];
  }
  return { count, first };
}

interface Listed {
  readonly key: Uint8Array;
  /** The bytes after the prefix in hexadecimal, which sorts as they do. */
  readonly rest: string;
}

async function* keysBelow({ client }: Session, name: string, signal: AbortSignal): AsyncGenerator<Listed, void> {
  const prefix = bytesOfName(name);
  let cursor: string | null = null;
  do {
    const page = await client.list({ prefix, keysOnly: true, limit: 1000, cursor, signal });
    for (const { keyBytes: key } of page.entries) yield { key, rest: key.subarray(prefix.length).toHex() };
    cursor = page.cursor;
  } while (cursor !== null);
}

/** @param report called with the number of keys so far */
export async function copyFolder(
  { client }: Session,
  { from, to, moves }: FolderCopy,
  existing: TakenChoice,
  signal: AbortSignal,
  report: (keys: number) => void,
): Promise<void> {
  // A request in flight is never aborted, because its keys would be missing from the count.
  const betweenSteps = new AbortController();
  try {
    await client[moves ? "move" : "copy"]({ prefix: bytesOfName(from) }, bytesOfName(to), {
      existing,
      signal: betweenSteps.signal,
      onProgress: ({ keys }) => {
        report(keys);
        if (signal.aborted) betweenSteps.abort();
      },
    });
  } catch (error) {
    if (hasCode(error, "aborted")) signal.throwIfAborted();
    // After the first step the client wraps the error in a count and advice for programs.
    throw error instanceof RaftError && "keys" in error.facts ? error.cause : error;
  }
}
