/** Keeps a move or a restore from making a migrator repeat migrations that the tables already have. */

import { quoted, type TableShape } from "../../node/snapshot/table-shape.ts";
import type { Sql } from "../../state-machine.ts";

/** Such as `__drizzle_migrations`, `kysely_migration` and `schema_migrations`. */
const journalName = /^(?:_\w*|kysely_|effect_sql_|knex_|d1_|schema_)migrations?$/i;

/**
 * Whether a journal has to keep its rows, because those of the source have an earlier format. Drizzle 1.0 would
 * not recognize them. Throws an error if the source is at another migration, and the journal would then miss one.
 *
 * @param columns those of the source
 * @param count the number of the source's rows, or null if it is unknown
 */
export function keepsJournal(sql: Sql, table: TableShape, columns: readonly string[], count: number | null): boolean {
  const own = sql.exec<{ n: number }>(`SELECT count(*) AS n FROM ${quoted(table.name)}`).toArray()[0]?.n ?? 0;
  const declared = table.columns.slice(table.hasHiddenKey ? 1 : 0);
  const keeps = own > 0 && declared.some((column) => !columns.includes(column));
  if (count === null || (keeps ? count === own : count >= own)) return keeps;
  throw new Error(
    `The number of migrations in ${table.name} is ${own} in the replicated class, and ${count} in the source. ` +
      "Give both the same migrations, or the migrator would run some twice.",
  );
}

/** Whether a migrator lists its migrations in this table. workers-qb uses a name that could also be that of ordinary rows. */
export function isJournal({ name, columns }: TableShape): boolean {
  return journalName.test(name) || (name === "migrations" && columns.join() === "id,name,applied_at");
}
