/** `/tables`, `/rows` and `/dump`: an operator's view of the data of an object or a state machine. */

import { memoryOf } from "../../store/http/body/request-memory.ts";
import type { RouteCall } from "../../store/http/group-request.ts";
import { pageLimit, type Parameters, refuseParameter } from "../../store/http/parameters.ts";
import { parseCount } from "../../store/http/parse.ts";
import { jsonResponse } from "../../store/http/respond.ts";
import { plainResource, streamResource } from "../../store/http/routes/resource.ts";
import { ApiError, withPeriod } from "../../group/base/errors.ts";
import { operators, type RowFilter } from "../../node/protocol/tables.ts";
import { thrownText } from "../../classes/base/thrown-text.ts";
import { valuesTable } from "../../classes/tables/stored-values.ts";
import { folded } from "../../support/sql/tokens.ts";
import { addressBoundGroup, type AnyGroupRequest, anyGroupRequest } from "../lookup/any-group.ts";
import { type DumpPart, sqlDump } from "../tables/dump/sql-dump.ts";
import { liveParts } from "../tables/live-parts.ts";
import { storedCell } from "../tables/stored-cell.ts";
import { TableSource } from "../tables/table-source.ts";

/** `TableSource` checks that the group exists. */
const unstarted =
  (handle: (group: AnyGroupRequest) => Promise<Response>) =>
  async (call: RouteCall): Promise<Response> =>
    await handle(await anyGroupRequest(call, addressBoundGroup));

export const tableRoutes = [
  plainResource("/tables", { GET: { query: ["node"], handle: unstarted(showTables) } }),
  plainResource("/rows", {
    GET: {
      query: ["table", "column", "operator", "value", "after", "limit", "value_bytes", "node"],
      handle: unstarted(showRows),
    },
  }),
  streamResource("/dump", { query: ["node"], handle: unstarted(dump) }),
];

const maxPageRows = 5000;
const defaultValueBytes = 1024;
/** Above the largest row, and the hex of its bytes. */
const maxValueBytes = 8 * 1024 * 1024;
/** The memory of a dump: an answer of a node, and the text for one of its pages. */
const dumpBytes = 12 * 1024 * 1024;

async function showTables(group: AnyGroupRequest): Promise<Response> {
  const source = await TableSource.choose(group, group.parameters.text("node"));
  const { index, warning, value: tables } = await source.read({ step: "list" });
  return jsonResponse(
    200,
    { group: group.name, node: source.choice.node, index, warning, nodes: source.choice.members, tables },
    undefined,
  );
}

async function showRows(group: AnyGroupRequest): Promise<Response> {
  const { parameters } = group;
  const table = parameters.text("table") ?? refuseParameter("table", "is required");
  const rule = `must be an integer from 1 to ${maxValueBytes}`;
  const valueBytes = parameters.number("value_bytes", parseCount, 1, maxValueBytes, rule) ?? defaultValueBytes;
  const hasValues = folded(table) === valuesTable;
  const request = {
    step: "page",
    table,
    filter: filterOf(parameters, hasValues),
    after: parameters.text("after"),
    limit: pageLimit(parameters, maxPageRows),
    // Only a whole stored value can be decoded.
    valueBytes: hasValues ? maxValueBytes : valueBytes,
  } as const;
  const source = await TableSource.choose(group, parameters.text("node"));
  const { index, warning, value: page } = await source.read(request);
  const isOnlyRow = page.rows.length === 1;
  const rows = hasValues
    ? page.rows.map((row) => row.map((cell) => storedCell(cell, valueBytes, isOnlyRow)))
    : page.rows;
  return jsonResponse(200, { group: group.name, node: source.choice.node, index, warning, ...page, rows }, undefined);
}

function filterOf(parameters: Parameters, hasValues: boolean): RowFilter | undefined {
  const [column, value] = [parameters.text("column"), parameters.text("value")];
  const operator = parameters.choice("operator", operators);
  if (column === undefined && value === undefined && operator === undefined) return undefined;
  if (column === undefined || value === undefined) refuseParameter("A filter", "needs both column and value");
  if (hasValues && folded(column) === "value" && operator !== "~") {
    refuseParameter("operator", "must be ~ for stored values, which are encoded. It finds the texts in them");
  }
  return { column, operator: operator ?? "=", value };
}

function dump(group: AnyGroupRequest): Promise<Response> {
  return dumpResponse(group.request, `Dump of ${group.name}`, liveParts(group, group.parameters.text("node")));
}

export async function dumpResponse(request: Request, title: string, parts: AsyncIterable<DumpPart>): Promise<Response> {
  await Object.assign(memoryOf(request), { use: "exports" }).reserve(dumpBytes);
  const stream = await sqlDump(title, parts).catch((error: unknown) => {
    if (error instanceof ApiError) throw error;
    throw new ApiError("read_failed", withPeriod(`The dump has failed: ${thrownText(error)}`));
  });
  // A browser must not take the text of users for a page.
  const type = { "content-type": "application/sql; charset=utf-8", "x-content-type-options": "nosniff" };
  return new Response(stream, { headers: { ...type, "cache-control": "no-store" } });
}
