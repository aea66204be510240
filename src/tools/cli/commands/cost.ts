/** `cost`: shows what a group has spent and will spend in a month. */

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
import { type Cost, RaftError } from "../../../client/index.ts";
import { type Context, contextOf } from "../context.ts";
import { CliError, exitCode } from "../exit.ts";
import { formatBytes, plural } from "../../../support/format.ts";
import { inLanes, listBoundGroups } from "./each-group.ts";
import { labelsOf } from "./object-labels.ts";

export function addCostCommand(program: Command): void {
  const cost = program
    .command("cost")
    .description("show what a group has spent and will spend in a month")
    .option("--all", "one line for each group, object and state machine")
    .action(({ all }: { readonly all?: boolean }) => (all === true ? printAll(cost) : printGroup(contextOf(cost))));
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

interface Line {
  readonly group: string;
  readonly cost: Cost | null;
}

/** The health report has no counts of objects and state machines, so this asks each for its status, which wakes none. */
async function askBoundGroups(command: Command): Promise<{ lines: Line[]; gap: string | undefined }> {
  const context = contextOf(command);
  const classes = context.connection.administer((admin) => admin.listClasses());
  // `listBoundGroups` reports the failure.
  classes.catch(() => undefined);
  const { others, gap } = await listBoundGroups(context, classes);
  const lines: Line[] = others.map((group) => ({ group, cost: null }));
  await inLanes(others, async (group, at) => {
    try {
      const { cost } = await contextOf(command, group).connection.administer((admin) => admin.status());
      lines[at] = { group, cost };
    } catch (error) {
      if (!(error instanceof RaftError || error instanceof CliError)) throw error;
    }
  });
  return { lines, gap };
}

async function printAll(command: Command): Promise<void> {
  const { connection, output } = contextOf(command);
  const { groups: surveyed, findings, bindings } = await connection.administer((admin) => admin.health());
  const { lines = [], gap } = bindings.length > 0 ? await askBoundGroups(command) : {};
  const asked = new Set(lines.map(({ group }) => group));
  // The report names a state machine in `RAFT_NODE` without its binding.
  const ofStore = surveyed.filter(({ group }) => !asked.has(group) && !asked.has(`RAFT_NODE/${group}`));
  const groups: Line[] = [...ofStore, ...lines];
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
    const labelOf = await labelsOf({ connection }, [...asked]);
    const rows = groups.map(({ group }, at) => [labelOf(group), ...cells(amounts[at])]);
    await output.table([["GROUP", ...columns], ...rows, ["all groups", ...cells(sums)]]);
    if (amounts.some((row) => row.length === 1)) output.note(`${noForecast} Groups with less are left out of it.`);
  }
  const unknown = groups.filter(({ cost }) => cost === null).length;
  if (unknown > 0) {
    output.note(`The sum leaves out ${plural(unknown, "group")} whose nodes have not responded.`, "yellow");
  }
  if (gap !== undefined) output.note(`The sum may leave out groups. ${gap}`, "yellow");
  for (const { code, text } of findings) if (code === "groups_unchecked") output.note(text, "yellow");
}
