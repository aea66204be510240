/** `group`: lists, creates, changes and deletes groups. */

import { type Command, InvalidArgumentError } from "commander";
import { type Context, contextOf, parseCount, parseDuration, parseSize } from "../context.ts";
import { confirm } from "../input.ts";
import { formatBytes, formatCount, formatDuration } from "../terminal/format.ts";
import { showElapsed } from "../terminal/progress.ts";

interface GroupJson {
  readonly group: string;
  /** Missing in a list without the status. */
  readonly state?: string;
  readonly leader?: string | null;
  readonly bytes?: number | null;
  readonly keep_revisions?: number | null;
  readonly keep_seconds?: number | null;
  readonly max_bytes?: number | null;
  readonly nodes?: readonly { readonly id: string; readonly role: string; readonly location_hint: string | null }[];
}

interface GroupPage {
  readonly groups: readonly GroupJson[];
  readonly cursor: string | null;
}

interface Deletion {
  readonly remaining: readonly string[];
  readonly warning?: string;
}

interface PutFlags {
  readonly nodes?: readonly object[];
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
    .option("-l, --long", "with their state, which takes a call for each")
    .action(({ long = false }: { readonly long?: boolean }) => printList(long, contextOf(list)));
  const show = group
    .command("show")
    .description("print the state, the nodes and the settings of a group")
    .argument("<name>")
    .action(async (name: string) => {
      const context = contextOf(show);
      await print(await context.connection.call<GroupJson>(pathOf(name), "group", { global: true }), context);
    });
  const put = group
    .command("put")
    .alias("create")
    .description("create a group, or change its nodes and settings")
    .argument("<name>")
    .option("--nodes <list>", "such as n1:weur,n2:weur,n3:eeur", parseNodes)
    .option("--keep <duration>", "how long to keep the history", parseDuration)
    .option("--keep-revisions <count>", "how much history to keep instead", parseCount)
    .option("--max-bytes <size>", "limit of each node, such as 500MiB", parseSize)
    .option("--recreate", "begin again with the name of a deleted group")
    .action(async (name: string, { nodes, keep, keepRevisions, maxBytes, recreate }: PutFlags) => {
      const context = contextOf(put);
      const keepSeconds = keep === undefined ? undefined : Math.ceil(keep / 1000);
      const settings = { nodes, keep_seconds: keepSeconds, keep_revisions: keepRevisions, max_bytes: maxBytes };
      const query = recreate === true ? { recreate: "true" } : {};
      const options = { method: "PUT", body: JSON.stringify(settings), query, global: true };
      const request = context.connection.call<GroupJson>(pathOf(name), "group", options);
      await print(await showElapsed("changing the group", request), context);
    });
  const remove = group
    .command("delete")
    .description("delete a group with all its data, for good")
    .argument("<name>")
    .option("--yes", "do not ask")
    .action(async (name: string, { yes }: { readonly yes?: boolean }) => {
      const { connection, output } = contextOf(remove);
      await confirm(`This deletes all data of the group ${name} for good.`, yes);
      const options = { method: "DELETE", query: { confirm: name }, global: true };
      const request = connection.call<Deletion>(pathOf(name), "remaining", options);
      const result = await showElapsed("deleting the group", request);
      if (output.isJson) await output.json(result);
      else if (result.remaining.length === 0) await output.line(`group ${name} deleted`);
      else await output.line(`${result.remaining.join(", ")} did not respond: repeat the command to delete their data`);
      if (result.warning !== undefined) output.note(result.warning, "yellow");
    });
}

/** Nodes with their regions, which can be left out. */
function parseNodes(text: string): object[] {
  return text.split(",").map((node) => {
    const [, id, region] = /^([\w.-]+)(?::([\w-]+))?$/.exec(node.trim()) ?? [];
    if (id === undefined) throw new InvalidArgumentError("Write nodes with their regions, such as n1:weur,n2:enam.");
    return { id, ...(region !== undefined && { location_hint: region }) };
  });
}

function pathOf(name: string): string {
  return `/groups/${encodeURIComponent(name)}`;
}

async function printList(withStatus: boolean, { connection, output }: Context): Promise<void> {
  const rows = [["GROUP", "STATE", "LEADER", "STORED"]];
  for (let cursor: string | null | undefined; cursor !== null;) {
    const query = { cursor, ...(withStatus && { status: "true" }) };
    const page: GroupPage = await connection.call<GroupPage>("/groups", "groups", { query, global: true });
    for (const one of page.groups) {
      if (output.isJson) await output.json(one);
      else if (withStatus) rows.push([one.group, one.state ?? "", one.leader ?? "–", sizeOf(one)]);
      else await output.line(one.group);
    }
    ({ cursor } = page);
  }
  if (withStatus && !output.isJson) await output.table(rows);
}

function sizeOf({ bytes }: GroupJson): string {
  return typeof bytes === "number" ? formatBytes(bytes) : "–";
}

async function print(group: GroupJson, { output }: Context): Promise<void> {
  if (output.isJson) {
    await output.json(group);
    return;
  }
  const { keep_revisions: revisions, keep_seconds: seconds, max_bytes: limit, nodes = [] } = group;
  const history =
    typeof revisions === "number"
      ? `${formatCount(revisions)} revisions`
      : typeof seconds === "number"
        ? formatDuration(seconds * 1000)
        : "as the deployment";
  await output.line(`${group.group}: ${group.state ?? ""}, ${sizeOf(group)}`);
  await output.line(
    `history: ${history}; limit: ${typeof limit === "number" ? formatBytes(limit) : "as the deployment"}`,
  );
  await output.table([["NODE", "ROLE", "REGION"], ...nodes.map((one) => [one.id, one.role, one.location_hint ?? ""])]);
}
