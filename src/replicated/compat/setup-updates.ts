/**
 * Recognizes a setup whose writes 0.4.0 repeated although it sets no public field.
 *
 * The "setup" is what a constructor passes to `blockConcurrencyWhile`. If a class does not say how often its writes
 * should run, the library guesses (`setup-once.ts`). Suppose that the setup reads a counter, raises it, and keeps it in
 * a private field. That must be stored on each start, but nothing can see the field. So a setup that writes to a key or
 * table that it has read counts as one that writes each time. The constructor's storage reports each use to `Updates`.
 */

import { writtenTable, withViews } from "../tables/reach.ts";
import type { Statement } from "../../sql/statement.ts";
import type { WatchedSchema } from "../tables/watched-schema.ts";

/** Notices when a setup writes to a key or a table that it has read before. */
export class Updates {
  private hasUpdated = false;
  /**
   * Whether the last write had `RETURNING`. An earlier one may only fetch the id of a new row, to insert others that
   * refer to it. But the result of the last one can only be meant for memory.
   */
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
