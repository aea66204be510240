/**
 * Answers the calls of `tablesPath`.
 *
 * It reads the storage itself, so it also works if the node can't start, has stopped, or is in dispute. Between events
 * the tables have only committed rows, so nothing here awaits.
 */

import { parseJson } from "../../support/json/json.ts";
import type { GroupKind } from "../protocol/calls.ts";
import { encodeTablesAnswer, type Outline, type StoredPosition, type TablesRequest } from "../protocol/tables.ts";
import { isJoint, members } from "../../raft/configuration.ts";
import { hasTable, machineTables, readDefinitions, readSetAside, storesRows } from "../../support/sql/definitions.ts";
import { isShownName } from "../../support/sql/reserved-names.ts";
import { encodePage } from "../../support/sql/page-codec.ts";
import { copyRows, readRowsPage } from "../tables/row-pages.ts";
import { InvalidScan } from "../tables/row-scan.ts";
import { listTables } from "../tables/shown-tables.ts";
import { readSchema } from "../../support/sql/table-shape.ts";
import { IndexedRows } from "../../support/sql/indexed-rows.ts";
import { VirtualRows } from "../../support/sql/virtual-rows.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { type AnsweredBy, headersOf, nodeless, refuse, resultParts } from "../base/answers.ts";
import { failedRead, notLeader, refusal } from "../base/refusals.ts";
import type { NodeLifecycle } from "../node-lifecycle.ts";

const ofStore = refusal("other_machine", "This group has the key-value store, whose tables are private.");

export function readTables(
  body: Uint8Array,
  id: string,
  lifecycle: NodeLifecycle,
  sql: Sql,
  kind: GroupKind,
): Response {
  const node = lifecycle.running?.node;
  const by: AnsweredBy = node?.answeredBy() ?? nodeless(id);
  // Callers may have the results of commands that are not applied yet.
  if (node?.driver.isActive === true) node.driver.current(node.nowMs());
  const stored = lifecycle.tables.existing()?.storage.peek() ?? null;
  if (stored === null) return refuse(notLeader, by);
  if (kind !== "object" && hasTable(sql, "kv_meta")) return refuse(ofStore, by);
  const { groupId, lastIndex, configuration, replica } = stored;
  const isDoubted =
    replica.dispute !== undefined || replica.divergence?.isRebuilt === false || replica.isEmptied === true;
  const isAsleep = node === undefined && !isDoubted && !isJoint(configuration);
  const position = { isAsleep, groupId, lastIndex, members: members(configuration), voters: configuration.voters };
  const index = node?.driver.applier.stateIndex ?? stored.appliedIndex;
  const isHalfRestored =
    hasTable(sql, "replicated_imports") &&
    sql.exec("SELECT 1 FROM replicated_imports WHERE copy < 0").toArray().length > 0;
  try {
    // Only the library's own Worker makes this call.
    const [value, bytes] = read(sql, parseJson(body) as TablesRequest, position);
    const parts = resultParts(encodeTablesAnswer({ index, isHalfRestored, value }, bytes), lifecycle.name);
    return new Response(parts.body, { headers: { ...headersOf(by), ...parts.headers } });
  } catch (error) {
    return refuse(error instanceof InvalidScan ? refusal("invalid_read", error.message) : failedRead(error), by);
  }
}

function read(
  sql: Sql,
  request: TablesRequest,
  position: StoredPosition,
): readonly [value: unknown, bytes?: Uint8Array] {
  switch (request.step) {
    case "position":
      return [position];
    case "list":
      return [listTables(sql)];
    case "outline":
      return [outlineOf(sql)];
    case "page":
      return [readRowsPage(sql, request)];
    case "copy": {
      const { blocks, next } = copyRows(sql, [request.table, ...(request.following ?? [])], request.after);
      return [{ next }, encodePage(blocks, 0)];
    }
  }
}

function outlineOf(sql: Sql): Outline {
  const partial = IndexedRows.of(sql);
  const ordinary = readDefinitions(sql, [...machineTables(sql).filter(isShownName), ...readSetAside(sql)], partial);
  const copies = readSchema(sql).flatMap((entry) => (storesRows(entry) ? new VirtualRows(sql, entry) : []));
  return [
    ...ordinary.map((one) =>
      one === ordinary.at(-1) ? { ...one, indexes: [...one.indexes, ...partial.flatMap(({ script }) => script)] } : one,
    ),
    ...copies.map(({ table, definition, unloading }) => ({ table, definition, indexes: unloading })),
  ];
}
