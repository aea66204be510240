/** Finds the prefixes of tokens by their name, because a lease has only the name of its owner. */

import { maxPageItems } from "../../../kv/limits.ts";
import { type LookupContext, RecordCache } from "../record-cache.ts";
import type { Target } from "../../access/target.ts";
import { type TokenRecord, TokenStore } from "./token-store.ts";

export class TokenNames extends RecordCache<string> {
  /** Undefined unless all tokens of this name have the same prefixes. */
  protected override async readRecord(system: Target, name: string): Promise<string | undefined> {
    const store = new TokenStore(this.cluster, system);
    const found = new Set<string>();
    let after: Uint8Array | null = null;
    do {
      const { tokens, next } = await store.list(after, maxPageItems);
      for (const { record } of tokens) if (record.name === name) found.add(prefixesOf(record));
      after = next;
    } while (after !== null && found.size < 2);
    return found.size === 1 ? [...found][0] : undefined;
  }

  protected override bytesOf(prefixes: string): number {
    return 2 * prefixes.length;
  }

  /** Throws an `ApiError` if the tokens can't be read. */
  async hasPrefixesOf(name: string, record: TokenRecord, context: LookupContext): Promise<boolean> {
    return (await this.get(name, context)) === prefixesOf(record);
  }
}

function prefixesOf({ prefixes }: TokenRecord): string {
  return JSON.stringify(prefixes.toSorted());
}
