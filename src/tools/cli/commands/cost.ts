/** `cost`: shows what a group has spent and will spend in a month. */

import { isBoundName } from "../../../group/base/group-name.ts";
import type { Command } from "commander";
import {
  allowsForecast,
  costColumns,
  costNote,
  costRows,
  formatDollars,
  noForecast,
  spentColumns,
} from "../../shared/cost-table.ts";
import { type Context, contextOf } from "../context.ts";
import { CliError, exitCode } from "../exit.ts";
import { formatBytes } from "../../../support/format.ts";

export function addCostCommand(program: Command): void {
  const cost = program
    .command("cost")
    .description("show what a group has spent and will spend in a month")
    .option("--all", "one line for each group")
    .action(({ all }: { readonly all?: boolean }) => (all === true ? printAll : printGroup)(contextOf(cost)));
}

async function printGroup({ connection, output }: Context): Promise<void> {
  const { group, cost, nodes } = await connection.administer((admin) => admin.status());
  if (cost === null) {
    if (!nodes.some(({ reachable }) => reachable)) throw new CliError("No node responds.", exitCode.unavailable);
    throw new CliError("The cost needs a token for all keys of the group.", exitCode.denied);
  }
  if (output.isJson) await output.json({ group, ...cost });
  else {
    const columns = allowsForecast(cost) ? costColumns : spentColumns;
    const rows = costRows(cost, formatBytes).map((cells) => cells.slice(0, columns.length));
    await output.table([columns.map((name) => name.toUpperCase()), ...rows]);
    output.note(allowsForecast(cost) ? costNote(cost) : noForecast);
  }
  if (cost.nodes < nodes.length) output.note(`Only ${cost.nodes} of ${nodes.length} nodes are included.`, "yellow");
}

async function printAll({ connection, output }: Context): Promise<void> {
  const { groups: all, findings } = await connection.administer((admin) => admin.health());
  // The report does not ask objects and state machines for their counts.
  const groups = all.filter(({ group }) => !isBoundName(group));
  if (output.isJson) for (const { group, cost } of groups) await output.json({ group, ...cost });
  else {
    const amounts = groups.map(({ cost }) => {
      if (cost === null) return [];
      const forecast = [cost.month.total, cost.month.max_duration, cost.plain_object_month.total];
      return [cost.spent.total, ...(allowsForecast(cost) ? forecast : [])];
    });
    const columns = ["SPENT THIS MONTH", "30 DAYS AT THIS RATE", "DURATION IF BILLED", "ONE PLAIN OBJECT"];
    const cells = (row: readonly number[] = []): string[] =>
      columns.map((_, column) => (row[column] === undefined ? "–" : formatDollars(row[column])));
    const known = columns.filter((_, column) => amounts.some((row) => column < row.length));
    const sums = known.map((_, column) => amounts.reduce((sum, row) => sum + (row[column] ?? 0), 0));
    const rows = groups.map(({ group }, at) => [group, ...cells(amounts[at])]);
    await output.table([["GROUP", ...columns], ...rows, ["all groups", ...cells(sums)]]);
    if (amounts.some((row) => row.length === 1)) output.note(`${noForecast} Groups with less are left out of it.`);
  }
  for (const { code, text } of findings) if (code === "groups_unchecked") output.note(text, "yellow");
}
