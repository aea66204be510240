/**
 * Copies the tables of a plain object while it serves, range by range, and then again what has changed.
 *
 * A plain object can have more data than it could send while its callers wait. So a move copies the tables while writes
 * go on, and remembers a digest for each range of keys that it has sent. Each further `update` reads all ranges again,
 * and sends only those whose digest has changed. `copyTables` repeats that until few are left, and makes the last pass
 * while calls wait.
 */

import { pause } from "../../support/time/time.ts";
import { isVirtual, machineTables, optionOf, parentsFirst } from "../../support/sql/definitions.ts";
import { isReservedName, isPlatformName } from "../../support/sql/reserved-names.ts";
import { readSchema, readShape, type TableShape } from "../../support/sql/table-shape.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { byPrimaryKey } from "../earlier-releases/portable-tables.ts";
import { hasValues, readValues, valuesShape } from "./plain-values.ts";
import type { TablePage } from "./table-import.ts";
import { digestOf, type TransferPage, pageOf, readPage, type Row } from "./table-pages.ts";
import { hasOwnRows, rowsShapeOf } from "../tables/search-rows.ts";
import { refuseShadowNames } from "../tables/watched-schema.ts";

interface CopiedTable extends TableShape {
  /** The FTS5 table that has these rows in the plain object. */
  readonly search?: string;
}

/**
 * A range of keys as it was last sent: after `after`, up to and including `upTo`. Null stands for an end of the table.
 */
interface Range {
  readonly table: CopiedTable;
  readonly after: Row | null;
  readonly upTo: Row | null;
  /** The digest of its rows. Null if it was not sent yet. */
  readonly digest: string | null;
  /**
   * The error, if a unique index of the replicated object has refused these rows. That happens when a unique value has
   * moved here from a range that was sent earlier. The replicated object then has no rows in this range, and the next
   * pass sends it again.
   */
  readonly collision?: unknown;
}

/** The copy pauses after it has read this many bytes, so that the object can serve other calls. */
const breakAfterBytes = 2_000_000;

export class TableCopy {
  private readonly sql: Sql;
  private readonly copy: number;
  private readonly send: (page: TablePage) => Promise<void>;
  private readonly kv: SyncKvStorage | undefined;
  private readonly nextEvent: (() => Promise<void>) | undefined;
  private ranges: readonly Range[];

  /**
   * @param copy a number that is larger than that of all earlier copies
   * @param send returns when the page has taken effect
   * @param kv the object's key-value storage, if its values are to be copied too
   * @param nextEvent lets the object's clock advance between two pauses of the copy (`breakAfterBytes`)
   */
  constructor(
    sql: Sql,
    copy: number,
    send: (page: TablePage) => Promise<void>,
    kv?: SyncKvStorage,
    nextEvent?: () => Promise<void>,
  ) {
    this.nextEvent = nextEvent;
    this.kv = kv;
    this.sql = sql;
    this.copy = copy;
    this.send = send;
    this.ranges = this.tables().map(whole);
  }

  /** The tables that the plain object has now. */
  tables(): readonly CopiedTable[] {
    return [...tablesOf(this.sql), ...(this.kv !== undefined && hasValues(this.kv) ? [valuesShape] : [])];
  }

  /** The digests of the pages as they were last sent. */
  get digests(): readonly (string | null)[] {
    return this.ranges.map(({ digest }) => digest);
  }

  /** False if the last update has left out a range, because the tables changed meanwhile. */
  get isComplete(): boolean {
    return this.ranges.every(({ collision }) => collision === undefined);
  }

  /** Sends what has changed since the last call, and returns the number of changed pages. The first call sends everything. */
  async update(): Promise<number> {
    const changed = await this.sendChanges();
    if (this.isComplete) return changed;
    // A unique value can move to another range, as with each REPLACE. The first pass has deleted the outdated rows.
    const changedSince = await this.sendChanges();
    const refused = this.ranges.find(({ collision }) => collision !== undefined);
    if (refused !== undefined && changedSince === 0) throw refused.collision;
    return changed + changedSince;
  }

  private async sendChanges(): Promise<number> {
    let ranges: Range[] = [];
    const { sql, kv } = this;
    const tables = this.tables();
    // A table that was altered meanwhile is sent again.
    const kept = this.ranges.filter(({ table }) =>
      tables.every(({ name, definition }) => name !== table.name || definition === table.definition),
    );
    const isNew = ({ name }: TableShape): boolean => !kept.some(({ table }) => table.name === name);
    let open = [...kept, ...tables.filter(isNew).map(whole)];
    let [changed, readBytes] = [0, 0];
    for (let before = open.shift(); before !== undefined; before = open.shift()) {
      const { table } = before;
      for (let after = before.after, isOver = false; !isOver;) {
        const { page, last } =
          table === valuesShape && kv !== undefined
            ? readValues(kv, after, before.upTo)
            : readPage(sql, { ...table, name: table.search ?? table.name }, after, before.upTo);
        isOver = last === null;
        const upTo = last ?? before.upTo;
        const digest = digestOf(page);
        const isSame = after === before.after && isOver && digest === before.digest;
        if (!isSame) changed += 1;
        const range = { table, after, upTo, digest };
        const sent = isSame && before.collision === undefined ? range : await this.sendRange(range, page);
        if (sent.table !== table) {
          const isOther = (other: Range): boolean => other.table !== table;
          ranges = ranges.filter(isOther);
          open = [sent, ...open.filter(isOther)];
          break;
        }
        ranges.push(sent);
        after = upTo;
        readBytes += page.exact.length;
        if (readBytes < breakAfterBytes) continue;
        readBytes = 0;
        await pause(0).then(this.nextEvent);
      }
    }
    this.ranges = ranges;
    return changed;
  }

  /** Returns the range as it was sent, or the whole table if it has to be sent again in another form. */
  private async sendRange(range: Range, page: TransferPage): Promise<Range> {
    const { table, after, upTo } = range;
    try {
      await this.send({ ...page, table: table.name, copy: this.copy });
      return range;
    } catch (error) {
      const hasRowids = table.hasHiddenKey && String(error).includes(`has no column ${table.key[0]}.`);
      if (hasRowids) return whole(byPrimaryKey(this.sql, table, error));
      if (!String(error).includes("UNIQUE constraint failed")) throw error;
      await this.send({ ...pageOf(table, after, upTo, []), copy: this.copy });
      return { ...range, collision: error };
    }
  }
}

function whole(table: CopiedTable): Range {
  return { table, after: null, upTo: null, digest: null };
}

/** All tables of the object's own. A replicated object derives its full-text indexes from them. */
function tablesOf(sql: Sql): readonly CopiedTable[] {
  const virtual = readSchema(sql).find(
    (entry) => isVirtual(entry) && !hasOwnRows(entry) && (optionOf(entry, "content") ?? "") === "",
  );
  if (virtual !== undefined) {
    throw new Error(`The virtual table ${virtual.name} can't be moved. Only FTS5 can, and only if it has its content.`);
  }
  refuseShadowNames(readSchema(sql));
  const all = sql.exec<{ name: string }>("SELECT name FROM sqlite_schema WHERE type = 'table'").toArray();
  const reserved = all.find(({ name }) => isReservedName(name) && !isPlatformName(name));
  if (reserved !== undefined) {
    throw new Error(`A replicated object reserves the name ${reserved.name}. Rename that table before the move.`);
  }
  const searches = readSchema(sql).filter(hasOwnRows);
  return [
    ...parentsFirst(machineTables(sql).map((name) => ({ ...readShape(sql, name), table: name }))),
    ...searches.map(({ name }) => ({ ...rowsShapeOf(sql, name), search: name })),
  ];
}
