/**
 * Recognizes the setup that 0.3.0 ran once for each version: a constructor's `blockConcurrencyWhile` in a class without `onCreate`.
 *
 * It can insert a first row or reset a value without any condition, so its writes must not be repeated. That release refused a
 * callback that sets fields, so such a one writes on each instance, as in a plain object. So does one that changes what it has read.
 */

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

/** Returns a test whether any public field has changed since. */
export function watchFields(object: object): () => boolean {
  const before = contentOf(object);
  return () => {
    const after = contentOf(object);
    return after.length !== before.length || after.some((value, at) => !Object.is(value, before[at]));
  };
}

export const skippedSetup =
  "The writes of blockConcurrencyWhile() were skipped: a callback that changes neither a public field nor what it has read " +
  "writes once for each version. Raise the version to run it again, or define onCreate() to let it write on each instance.";

/** Lists the fields with all that their maps, sets, arrays and plain objects hold. Objects of libraries can have caches. */
function contentOf(object: object): readonly unknown[] {
  const content = valuesOf(object).flatMap(([name, value]) => (name === "env" ? [] : [name, value]));
  const seen = new Set<unknown>();
  for (const one of content) {
    if (seen.has(one) || !isContainer(one)) continue;
    seen.add(one);
    for (const pair of one instanceof Map || one instanceof Set ? one.entries() : valuesOf(one)) {
      content.push(...pair);
    }
  }
  return content;
}

/** A getter holds nothing: `databaseSize` of a kept `ctx.storage` grows with the tables. */
function valuesOf(holder: object): readonly (readonly unknown[])[] {
  return Object.keys(holder).map((name) => [name, Object.getOwnPropertyDescriptor(holder, name)?.value as unknown]);
}

function isContainer(value: unknown): value is object {
  if (typeof value !== "object" || value === null) return false;
  const prototypes: unknown[] = [Map.prototype, Set.prototype, Array.prototype, Object.prototype, null];
  return prototypes.includes(Object.getPrototypeOf(value));
}
