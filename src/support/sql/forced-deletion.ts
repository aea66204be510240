/**
 * Deletes rows without the actions of foreign keys, which no pragma can switch off within a transaction.
 *
 * To drop a table, SQLite deletes its rows and runs the actions of the foreign keys that refer to them, such as `ON
 * DELETE SET NULL`. Such an action can fail, but a node must still be able to replace its tables by a snapshot.
 */

import type { Sql } from "./sql.ts";
import { listed, quoted } from "./table-shape.ts";

const child = quoted("raft_staged_ (child)");
const marker = "raft_skips_the_actions";

/**
 * SQLite deletes a row before it runs the actions, and begins with those of the newest table. So this creates a new
 * child table, whose trigger stops the statement with `RAISE(FAIL)`. That keeps the deletion, and skips all other
 * actions. It takes two statements for each row. Foreign keys must not be checked meanwhile.
 *
 * @param to the columns to which a foreign key refers, or none for the primary key. Rows with a null there have no
 * children, and stay
 */
export function deleteWithoutActions(sql: Sql, table: string, to: readonly string[]): void {
  const select = "SELECT name FROM pragma_table_info(?) WHERE pk > 0 ORDER BY pk";
  const primary = sql.exec<{ name: string }>(select, table).toArray();
  const key = to.length > 0 ? to : primary.map(({ name }) => name);
  const [parent, own] = [quoted(table), listed(key.map((_, at) => `k${at}`))];
  const target = to.length > 0 ? `${parent} (${listed(to)})` : parent;
  sql.exec(`CREATE TABLE ${child} (${own}, FOREIGN KEY (${own}) REFERENCES ${target} ON DELETE SET NULL)`);
  sql.exec(`CREATE TRIGGER "raft_staged_ (stop)" BEFORE UPDATE ON ${child} BEGIN SELECT RAISE(FAIL, '${marker}'); END`);
  const rows = `FROM ${parent} WHERE ${key.map((column) => `${quoted(column)} IS NOT NULL`).join(" AND ")}`;
  const count = sql.exec<{ count: number }>(`SELECT count(*) AS count ${rows}`).toArray()[0]?.count ?? 0;
  for (let left = count; left > 0; left -= 1) {
    sql.exec(`REPLACE INTO ${child} (rowid, ${own}) SELECT 1, ${listed(key)} ${rows} LIMIT 1`);
    try {
      sql.exec(`DELETE FROM ${parent} WHERE (${listed(key)}) = (SELECT ${own} FROM ${child})`);
    } catch (error) {
      if (!String(error).includes(marker)) throw error;
    }
  }
  sql.exec(`DROP TABLE ${child}`);
}
