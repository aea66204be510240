/**
 * Checks deferred foreign keys at the end of each command.
 *
 * SQLite would check them when the platform commits the turn, and a failure there ends the node without naming a command.
 * SQLite counts the violations as they arise. No statement returns that count, but the insert of a parent looks for its
 * children only if the count is not zero. So the rows that such an insert reads show whether a command is at fault.
 */

import { parentsOf } from "../../support/sql/definitions.ts";
import { countOrphans, noOrphans, type Orphans, refuseNewOrphans } from "../../support/sql/orphans.ts";
import { keyProbeTable } from "../../support/sql/reserved-names.ts";
import { type Statement, writtenPosition } from "../../support/sql/statement.ts";
import type { SchemaEntry } from "../../support/sql/table-shape.ts";
import { folded, tokensOf } from "../../support/sql/tokens.ts";
import { messageOf } from "../../node/base/refusals.ts";

interface KeysHost {
  readonly sql: SqlStorage;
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

/** It also resets SQLite's count of violations. */
const endingDeferral = "PRAGMA defer_foreign_keys = OFF";
const creatingProbe = `CREATE TABLE IF NOT EXISTS ${keyProbeTable}
  (id INTEGER PRIMARY KEY, parent REFERENCES ${keyProbeTable} DEFERRABLE INITIALLY DEFERRED) WITHOUT ROWID`;

export class DeferredKeys {
  private readonly host: KeysHost;
  private known: { readonly schema: readonly SchemaEntry[]; readonly children: readonly Child[] } | null = null;
  /** Whether the present command has written to a child or a parent of a deferred key. */
  private hasWritten = false;
  /** Whether the present command has used `PRAGMA defer_foreign_keys`. */
  private defersAll = false;

  constructor(host: KeysHost) {
    this.host = host;
  }

  /** Whether the present command needs `check`. */
  get areTouched(): boolean {
    return this.hasWritten || this.defersAll;
  }

  /** Called after each command, also after one that was undone. */
  reset(): void {
    [this.hasWritten, this.defersAll] = [false, false];
  }

  /** Called before each statement of a command that writes. */
  before({ kind, tokens }: Statement): void {
    if (kind === "pragma") {
      this.defersAll ||= tokens.some(({ value }) => value === "defer_foreign_keys");
      return;
    }
    const named = kind === "write" ? [tokens[writtenPosition(tokens)]] : tokens;
    this.hasWritten ||= this.children.some(
      ({ isDeferred, sources }) => isDeferred && named.some((token) => sources.has(token?.value ?? "")),
    );
  }

  /** Throws if the command has added an orphan. */
  check(): void {
    if (this.hasViolations) {
      for (const { name } of this.children) refuseNewOrphans(noOrphans, this.orphansIn(name));
      // The count stays too high if a table is renamed in place of a dropped parent.
      this.host.sql.exec(endingDeferral);
    }
    this.reset();
  }

  /** Whether SQLite's count of violations may be other than zero. */
  private get hasViolations(): boolean {
    const { sql } = this.host;
    sql.exec(creatingProbe);
    // The search for children needs a row to read.
    sql.exec(`INSERT OR IGNORE INTO ${keyProbeTable} (id) VALUES (0)`);
    const { rowsRead } = sql.exec(`INSERT INTO ${keyProbeTable} (id) VALUES (1)`);
    sql.exec(`DELETE FROM ${keyProbeTable} WHERE id = 1`);
    return rowsRead !== 0;
  }

  private orphansIn(table: string): Orphans {
    try {
      return countOrphans(this.host.sql, [table]);
    } catch (error) {
      // SQLite refuses each write that such a key would have to check.
      if (messageOf(error).includes("foreign key mismatch")) return noOrphans;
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
