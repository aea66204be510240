/** Recognizes a setup whose writes 0.4.0 repeated although it sets no public field. */

import { writtenTable, withViews } from "../tables/reach.ts";
import type { Statement } from "../tables/statement.ts";
import type { WatchedSchema } from "../tables/watched-schema.ts";

/** Notices a write to what was read before. Its outcome can be in private fields, closures or a library, which nothing can watch. */
export class Updates {
  private hasUpdated = false;
  /** A setup asks for a new row to insert others that refer to it. What the last write returns can only be kept in memory. */
  private hasReturnedLast = false;
  private readonly names = new Set<string>();
  private readonly keys = new Set<string | null>();
  private readonly prefixes = new Set<string>();

  get hasAny(): boolean {
    return this.hasUpdated || this.hasReturnedLast;
  }

  /** @param key null for the alarm */
  readKey(key: string | null): void {
    this.keys.add(key);
  }

  listed(prefix: string): void {
    this.prefixes.add(prefix);
  }

  wroteKey(key: string | null): void {
    this.hasReturnedLast = false;
    this.hasUpdated ||= this.keys.has(key) || [...this.prefixes].some((prefix) => key?.startsWith(prefix) === true);
  }

  erased(): void {
    this.hasUpdated ||= this.names.size + this.keys.size + this.prefixes.size > 0;
  }

  readRows({ tokens }: Statement, schema: WatchedSchema): void {
    for (const { kind, value } of withViews(tokens, schema)) if (kind !== "string") this.names.add(value);
  }

  changedRows({ tokens }: Statement): void {
    const has = (word: string): boolean => tokens.some(({ key }) => key === word);
    this.hasReturnedLast = has("returning");
    this.hasUpdated ||= has("returning") && (has("update") || has("delete"));
    this.hasUpdated ||= this.names.has(writtenTable(tokens) ?? "");
  }
}
