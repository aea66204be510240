/** `group`: lists, creates, changes and deletes groups. */

import { type Command, InvalidArgumentError } from "commander";
import type { Group, GroupListOptions, GroupSummary, NewMember } from "../../client/index.ts";
import { type Context, contextOf, parseCount, parseDuration, parseSize } from "../context.ts";
import { confirm } from "../input.ts";
import { formatBytes, formatCount, formatDuration } from "../terminal/format.ts";
import { showElapsed } from "../terminal/progress.ts";

interface PutFlags {
  readonly nodes?: readonly NewMember[];
  readonly keep?: number;
  readonly keepRevisions?: number;
  readonly maxBytes?: number;
  readonly recreate?: boolean;
}

export function addGroupCommand(program: Command): void {
  const group = program.command("group").description("list, create, change and delete groups");
  const list = group
    .command("list", { isDefault: true })
    .description("print the groups")
    .option("-l, --long", "with their state, which takes one call per group")
    .action(({ long = false }: { readonly long?: boolean }) => printList(long, contextOf(list)));
  const show = group
    .command("show")
    .description("print the state, the nodes and the settings of a group")
    .argument("<name>")
    .action(async (name: string) => {
      const context = contextOf(show);
      await print(await context.connection.administer((admin) => admin.getGroup(name)), context);
    });
  const put = group
    .command("put")
    .alias("create")
    .description("create a group, or change its nodes and settings")
    .argument("<name>")
    .option("--nodes <list>", "such as n1:weur,n2:weur,n3:eeur", parseNodes)
    .option("--keep <duration>", "how long to keep the history", parseDuration)
    .option("--keep-revisions <count>", "how much history to keep instead", parseCount)
    .option("--max-bytes <size>", "storage limit of each node, such as 500MiB", parseSize)
    .option("--recreate", "reuse the name of a deleted group")
    .action(async (name: string, { nodes, keep, keepRevisions, maxBytes, recreate }: PutFlags) => {
      const context = contextOf(put);
      const keepSeconds = keep === undefined ? undefined : Math.ceil(keep / 1000);
      const settings = { nodes, keep_seconds: keepSeconds, keep_revisions: keepRevisions, max_bytes: maxBytes };
      const request = context.connection.administer((admin) => admin.putGroup(name, settings, { recreate }));
      await print(await showElapsed("changing the group", request), context);
    });
  const remove = group
    .command("delete")
    .description("permanently delete a group with all its data")
    .argument("<name>")
    .option("--yes", "do not ask")
    .option("--epoch <number>", "only the group with this epoch, which a refused deletion names", parseCount)
    .action(async (name: string, { yes, epoch }: { readonly yes?: boolean; readonly epoch?: number }) => {
      const { connection, output } = contextOf(remove);
      await confirm(`This permanently deletes all data of the group ${name}.`, yes);
      const request = connection.administer((admin) => admin.deleteGroup(name, { epoch }));
      const result = await showElapsed("deleting the group", request);
      if (output.isJson) await output.json(result);
      else if (result.remaining.length === 0) await output.line(`group ${name} deleted`);
      else await output.line(`${result.remaining.join(", ")} did not respond: repeat the command to delete their data`);
      if (result.warning !== undefined) output.note(result.warning, "yellow");
    });
}

/** Parses nodes with optional regions. */
function parseNodes(text: string): NewMember[] {
  return text.split(",").map((node) => {
    const [, id, region] = /^([\w.-]+)(?::([\w-]+))?$/.exec(node.trim()) ?? [];
    if (id === undefined) throw new InvalidArgumentError("Write nodes with their regions, such as n1:weur,n2:enam.");
    return { id, ...(region !== undefined && { location_hint: region }) };
  });
}

async function printList(withStatus: boolean, { connection, output }: Context): Promise<void> {
  const rows = [["GROUP", "STATE", "LEADER", "STORED"]];
  for (let cursor: string | null | undefined; cursor !== null;) {
    const options: GroupListOptions = { cursor, status: withStatus };
    const page = await connection.administer((admin) => admin.listGroups(options));
    for (const one of page.groups) {
      if (output.isJson) await output.json(one);
      else if (withStatus) rows.push([one.group, one.state ?? "", one.leader ?? "–", sizeOf(one)]);
      else await output.line(one.group);
    }
    ({ cursor } = page);
  }
  if (withStatus && !output.isJson) await output.table(rows);
}

function sizeOf({ bytes }: GroupSummary): string {
  return typeof bytes === "number" ? formatBytes(bytes) : "–";
}

async function print(group: Group, { output }: Context): Promise<void> {
  if (output.isJson) {
    await output.json(group);
    return;
  }
  const { keep_revisions: revisions, keep_seconds: seconds, max_bytes: limit, nodes } = group;
  const history =
    typeof revisions === "number"
      ? `${formatCount(revisions)} revisions`
      : typeof seconds === "number"
        ? formatDuration(seconds * 1000)
        : "the deployment's default";
  await output.line(`${group.group}: ${group.state}, ${sizeOf(group)}`);
  await output.line(
    `history: ${history}; limit: ${typeof limit === "number" ? formatBytes(limit) : "the deployment's default"}`,
  );
  await output.table([["NODE", "ROLE", "REGION"], ...nodes.map((one) => [one.id, one.role, one.location_hint ?? ""])]);
}
