/** Copies or moves the keys of a folder, in steps between which it can stop. */

import { hasCode } from "../../../client/base/errors.ts";
import { type Entry, RaftError } from "../../../client/index.ts";
import { equalBytes } from "../../../support/bytes/compare.ts";
import { Remembered } from "../remembered.ts";
import type { Session } from "../session.ts";
import { bytesOfName, nameOf } from "./names.ts";

export interface FolderCopy {
  readonly from: string;
  readonly to: string;
  readonly moves: boolean;
}

export type TakenChoice = "refuse" | "skip" | "replace";

export interface BegunCopy extends FolderCopy {
  readonly id: string;
  readonly existing: TakenChoice | undefined;
  /** How many keys it has written. */
  readonly keys: number;
}

export function copiesOf(session: Session): Remembered<BegunCopy> {
  return new Remembered(session, "copies");
}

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

/**
 * Returns how many of the new names are taken, and the first. The server would notice most only halfway. Like the
 * server, a copy accepts a key that equals its source, because an earlier attempt may have written it.
 */
export async function findTaken(
  session: Session,
  copy: FolderCopy,
  signal: AbortSignal,
): Promise<{ readonly count: number; readonly first: string | undefined }> {
  let [count, first]: [number, string?] = [0];
  for await (const pairs of namesakesOf(session, copy, signal)) {
    const alike = pairs.filter(([source, holder]) => !copy.moves && source.valueBytes === holder.valueBytes);
    const keys = alike.flat().map(({ keyBytes }) => keyBytes);
    const whole = keys.length === 0 ? [] : await session.client.getMany(keys, { signal });
    const copies = alike.filter((_, at) => isCopy(whole[2 * at] ?? null, whole[2 * at + 1] ?? null));
    const taken = pairs.filter((pair) => !copies.includes(pair)).map(([, holder]) => nameOf(holder.keyBytes));
    [count, first] = [count + taken.length, first ?? taken[0]];
  }
  return { count, first };
}

function isCopy(source: Entry | null, other: Entry | null): boolean {
  if (!source?.value || !other?.value) return false;
  const detailsOf = ({ contentType, metadata, lease }: Entry) =>
    JSON.stringify([contentType, metadata, lease === null]);
  return detailsOf(source) === detailsOf(other) && equalBytes(source.value, other.value);
}

type Pair = readonly [source: Entry, holder: Entry];

/** What one read of values takes. */
const [maxPairs, maxPairBytes] = [50, 500_000];

/** Yields the keys whose new names exist, each with the key that has that name. */
async function* namesakesOf(
  session: Session,
  { from, to }: FolderCopy,
  signal: AbortSignal,
): AsyncGenerator<Pair[], void, void> {
  const sources = keysBelow(session, from, signal);
  let source: Listed | void = undefined;
  let [pairs, bytes]: [Pair[], number] = [[], 0];
  for await (const target of keysBelow(session, to, signal)) {
    while (source === undefined || source.rest < target.rest) {
      source = (await sources.next()).value;
      if (source === undefined) return yield pairs;
    }
    if (source.rest !== target.rest) continue;
    bytes += source.entry.valueBytes;
    if (pairs.length === maxPairs || bytes > maxPairBytes) {
      yield pairs;
      [pairs, bytes] = [[], source.entry.valueBytes];
    }
    pairs.push([source.entry, target.entry]);
  }
  yield pairs;
}

interface Listed {
  readonly entry: Entry;
  /** The bytes after the prefix in hexadecimal, which sorts as they do. */
  readonly rest: string;
}

async function* keysBelow({ client }: Session, name: string, signal: AbortSignal): AsyncGenerator<Listed, void> {
  const prefix = bytesOfName(name);
  let cursor: string | null = null;
  do {
    const page = await client.list({ prefix, keysOnly: true, limit: 1000, cursor, signal });
    for (const entry of page.entries) yield { entry, rest: entry.keyBytes.subarray(prefix.length).toHex() };
    cursor = page.cursor;
  } while (cursor !== null);
}

/**
 * Returns the number of keys that were skipped.
 *
 * @param report called with the number of written keys so far
 */
export async function copyFolder(
  { client }: Session,
  { from, to, moves }: FolderCopy,
  existing: TakenChoice,
  signal: AbortSignal,
  report: (keys: number) => void,
): Promise<number> {
  // A request in flight is never aborted, because its keys would be missing from the count.
  const betweenSteps = new AbortController();
  try {
    const { skipped } = await client[moves ? "move" : "copy"]({ prefix: bytesOfName(from) }, bytesOfName(to), {
      existing,
      signal: betweenSteps.signal,
      onProgress: ({ keys }) => {
        report(keys);
        if (signal.aborted) betweenSteps.abort();
      },
    });
    return skipped;
  } catch (error) {
    if (hasCode(error, "aborted")) signal.throwIfAborted();
    // After the first step the client wraps the error in a count and advice for programs.
    throw error instanceof RaftError && "keys" in error.facts ? error.cause : error;
  }
}
