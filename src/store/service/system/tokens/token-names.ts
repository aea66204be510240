/** Finds the prefixes of tokens by their name, because a lease or an earlier receipt has only the name of its author. */

import { maxPageItems } from "../../../model/limits.ts";
import { type LookupContext, RecordCache } from "../record-cache.ts";
import type { Target } from "../../../../group/base/target.ts";
import { type TokenRecord, TokenStore } from "./token-store.ts";

const maxListsOfName = 16;
const encoder = new TextEncoder();

export class TokenNames extends RecordCache<readonly string[]> {
  /** Returns the distinct lists of prefixes, each as JSON. Undefined if no token has this name. */
  protected override async readRecord(system: Target, name: string): Promise<readonly string[] | undefined> {
    const store = new TokenStore(this.cluster, system);
    const found = new Set<string>();
    let after: Uint8Array | null = null;
    do {
      const { tokens, next } = await store.list(after, maxPageItems);
      for (const { record } of tokens) if (record.name === name) found.add(prefixesOf(record));
      after = next;
    } while (after !== null && found.size < maxListsOfName);
    return found.size === 0 ? undefined : [...found].slice(0, maxListsOfName);
  }

  protected override bytesOf(lists: readonly string[]): number {
    return 2 * lists.join().length;
  }

  /** Throws an `ApiError` if the tokens can't be read. */
  async hasPrefixesOf(name: string, record: TokenRecord, context: LookupContext): Promise<boolean> {
    const lists = await this.get(name, context);
    return lists?.length === 1 && lists[0] === prefixesOf(record);
  }

  /** Throws an `ApiError` if the tokens can't be read. */
  async prefixesOf(name: string, context: LookupContext): Promise<Uint8Array[][]> {
    const lists = (await this.get(name, context)) ?? [];
    return lists.map((list) => (JSON.parse(list) as string[]).map((prefix) => encoder.encode(prefix)));
  }
}

function prefixesOf({ prefixes }: TokenRecord): string {
  return JSON.stringify(prefixes.toSorted());
}
