/** Searches the names of keys for a text, in the page, because the API selects keys only by their beginning. */

import { readablePrefixes } from "../rights.ts";
import type { Session } from "../session.ts";
import { bytesOfName, matchesName } from "./names.ts";
import { reservedKeyOf } from "./reserved.ts";
import { type Item, itemOf } from "./store.ts";

export interface Matches {
  readonly items: readonly Item[];
  /** The number of keys that were compared. */
  readonly searched: number;
  /** The prefixes that are left to search. `cursor` belongs to the first. */
  readonly remaining: readonly string[];
  readonly cursor: string | null;
  /** The revision that is searched, or 0 for the present. */
  readonly revision: number;
}

const maxRoundPages = 10;
const maxRoundItems = 200;

/** Returns a search of the keys below `prefix` that the token may read. */
export function newSearch({ rights }: Session, prefix: string, revision: number): Matches {
  return { items: [], searched: 0, remaining: readablePrefixes(rights, prefix), cursor: null, revision };
}

/** Continues a search for one round. */
export async function findMore(session: Session, text: string, before: Matches): Promise<Matches> {
  let found = before;
  for (let pages = 0; pages < maxRoundPages && found.items.length - before.items.length < maxRoundItems; pages += 1) {
    const { items, searched, remaining, cursor, revision } = found;
    if (remaining[0] === undefined) break;
    const range = { prefix: bytesOfName(remaining[0]), keysOnly: true, limit: 1000, cursor };
    const page = await session.client.list({ ...range, ...session.reads, ...(revision !== 0 && { revision }) });
    const matches = page.entries
      .map((entry) => itemOf(entry))
      .filter(({ name }) => matchesName(text, name) || matchesName(text, reservedKeyOf(name)?.name ?? ""));
    found = {
      items: [...items, ...matches],
      searched: searched + page.entries.length,
      remaining: page.cursor === null ? remaining.slice(1) : remaining,
      cursor: page.cursor,
      revision: revision || page.revision,
    };
  }
  return found;
}
