/**
 * Checks deferred foreign keys at the end of each command.
 *
 * SQLite would check them when the platform commits the turn, and a failure there ends the node without naming a command.
 * No statement shows SQLite's own count of violations, so the check reads each child table that the command can affect.
 */

import { parentsOf } from "../../sql/definitions.ts";
import { countOrphans, refuseNewOrphans } from "../../sql/orphans.ts";
import { type Statement, writtenPosition } from "../../sql/statement.ts";
import type { SchemaEntry } from "../../sql/table-shape.ts";
import { folded, tokensOf } from "../../sql/tokens.ts";
import type { Sql } from "../../state-machine.ts";
import { messageOf } from "../base/refusals.ts";

interface KeysHost {
  readonly sql: Sql;
  /** Returns the same list until a definition changes. */
  schema(): readonly SchemaEntry[];
}

/** A table with foreign keys. */
interface Child {
  readonly name: string;
  readonly isDeferred: boolean;
  /** The tables and views whose writes can reach it or its parents. */
  readonly sources: ReadonlySet<string>;
}

export class DeferredKeys {
  private readonly host: KeysHost;
  private known: { readonly schema: readonly SchemaEntry[]; readonly children: readonly Child[] } | null = null;
  /** The orphans of each child before the present command, as far as they were counted. */
  private readonly orphans = new Map<string, number>();
  private readonly touched = new Set<string>();
  /** Whether the present command has used `PRAGMA defer_foreign_keys`. */
  private defersAll = false;
  /** Whether it has changed the definition of a child or a parent. */
  private hasDefined = false;

  constructor(host: KeysHost) {
    this.host = host;
  }

  /** Whether the present command needs `check`. */
  get areTouched(): boolean {
    return this.touched.size > 0 || this.defersAll;
  }

  /** Called when rows may have changed in another way than by a command. */
  reset(): void {
    this.orphans.clear();
    this.touched.clear();
    [this.defersAll, this.hasDefined] = [false, false];
  }

  /** Called before each statement of a command that writes. */
  before({ kind, tokens }: Statement): void {
    if (kind === "pragma") {
      this.defersAll ||= tokens.some(({ value }) => value === "defer_foreign_keys");
      return;
    }
    for (const { name, isDeferred, sources } of this.children) {
      if (!isDeferred && !this.defersAll) continue;
      const named = kind === "write" ? [tokens[writtenPosition(tokens)]] : tokens;
      if (!named.some((token) => sources.has(token?.value ?? ""))) continue;
      if (!this.orphans.has(name)) this.orphans.set(name, this.count(name));
      this.touched.add(name);
      this.hasDefined ||= kind === "define";
    }
  }

  /** Throws if the command has added an orphan. */
  check(): void {
    const { orphans, touched } = this;
    const names = this.children.map(({ name }) => name);
    // A table that is gone may have been renamed.
    const isRenamed = [...touched].some((name) => !names.includes(name));
    const checked = names.filter((name) => isRenamed || touched.has(name));
    const after = new Map(checked.map((name) => [name, this.count(name)]));
    refuseNewOrphans(orphans, after);
    if (isRenamed) orphans.clear();
    for (const [name, count] of after) orphans.set(name, count);
    touched.clear();
    // The pragma would last for the later commands of this turn. Its end also resets SQLite's count of violations, which
    // stays too high if a table is renamed in place of a dropped parent.
    if (this.defersAll || this.hasDefined) this.host.sql.exec("PRAGMA defer_foreign_keys = OFF");
    [this.defersAll, this.hasDefined] = [false, false];
  }

  private count(table: string): number {
    try {
      return countOrphans(this.host.sql, [table]).get(table) ?? 0;
    } catch (error) {
      // SQLite refuses each write that such a key would have to check.
      if (messageOf(error).includes("foreign key mismatch")) return 0;
      throw error;
    }
  }

  private get children(): readonly Child[] {
    const schema = this.host.schema();
    if (this.known?.schema !== schema) this.known = { schema, children: childrenIn(schema) };
    return this.known.children;
  }
}

function childrenIn(schema: readonly SchemaEntry[]): readonly Child[] {
  const tables = schema.filter(({ type, sql }) => type === "table" && parentsOf(sql).length > 0);
  if (tables.length === 0) return [];
  const parents = new Map(tables.map(({ name, sql }) => [folded(name), parentsOf(sql)]));
  const triggers = schema
    .filter(({ type }) => type === "trigger")
    .map(({ tbl_name: table, sql }) => ({ table: folded(table), names: tokensOf(sql).map(({ value }) => value) }));
  return tables.map(({ name, sql }) => {
    // A write reaches a table through the actions of its foreign keys, or through a trigger that names it.
    const sources = new Set([folded(name)]);
    for (const source of sources) {
      for (const parent of parents.get(source) ?? []) sources.add(parent);
      for (const { table, names } of triggers) if (names.includes(source)) sources.add(table);
    }
    return { name, isDeferred: tokensOf(sql).some(({ key }) => key === "deferred"), sources };
  });
}
