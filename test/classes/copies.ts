/** Copies the state of a class from node to node, and shows it exactly. */

import { DefinedSnapshots } from "../../src/node/snapshot/defined-snapshots.ts";
import { simpleConfiguration } from "../../src/raft/configuration.ts";
import type { Sql } from "../../src/support/sql/sql.ts";
import { ClassNode, type ClassOptions, type TestClass } from "./class-node.ts";

/** Returns a new node that has a snapshot of the other, and the entries after it. `meanwhile` runs after each page. */
export function bySnapshot(
  from: ClassNode,
  instance: TestClass,
  meanwhile = (): void => undefined,
  to = new ClassNode(instance),
  options: ClassOptions = {},
): ClassNode {
  const snapshot = { index: 7, term: 2, timeMs: 1000, configuration: simpleConfiguration(["n1", "n2"]) };
  const [sender, receiver] = [new DefinedSnapshots(from.sql), new DefinedSnapshots(to.sql)];
  const { length } = from.log;
  sender.openCut("cut", "n2", snapshot, from.machine.tables);
  receiver.beginStaging("cut", snapshot);
  for (let isOver = false; !isOver;) {
    const page = sender.readCut(300);
    to.sql.transaction(() => receiver.stage(page, 0));
    sender.advanceCut(0);
    isOver = page.done;
    meanwhile();
  }
  to.sql.transaction(() => receiver.installStaging());
  sender.closeCut();
  const renewed = new ClassNode(instance, { ...options, sql: to.sql });
  renewed.index = from.index;
  for (const committed of from.log.slice(length)) renewed.commit(committed);
  return renewed;
}

/** Every row of the class with its rowid, and each value with its type and its bytes, of long ones the last. It shares no code with the product. */
export function exactRows(sql: Sql): readonly string[] {
  const select = `SELECT name, wr FROM pragma_table_list WHERE schema = 'main' AND type = 'table'
    AND (name = 'raft_trips' OR name NOT GLOB 'raft_*') AND name NOT GLOB 'replicated_*' AND name NOT GLOB '_cf_*'
    AND name NOT GLOB '__miniflare*' AND name NOT IN ('sqlite_schema', 'snapshot_definitions') ORDER BY name`;
  return sql
    .exec<{ name: string; wr: number }>(select)
    .toArray()
    .flatMap(({ name, wr }) => {
      const found = sql.exec<{ name: string }>("SELECT name FROM pragma_table_xinfo(?)", name).toArray();
      const columns = [
        ...(wr === 1 || name === "sqlite_sequence" ? [] : ["_rowid_"]),
        ...found.map((column) => quoted(column.name)),
      ];
      const values = columns.map((column) => {
        const shown = `iif(typeof(${column}) IN ('blob', 'text'),
          typeof(${column}) || octet_length(${column}) || ':' || hex(substr(CAST(${column} AS BLOB), -200)), quote(${column}))`;
        return sql
          .exec<{ value: string }>(
            `SELECT ${shown} AS value FROM ${quoted(name)} NOT INDEXED ORDER BY ${wr === 1 ? columns.join() : columns[0]}`,
          )
          .toArray();
      });
      return (values[0] ?? []).map((_, at) => `${name}: ${values.map((rows) => rows[at]?.value).join(" ")}`);
    });
}

function quoted(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}
