/**
 * `group`: lists, creates, changes and deletes groups.
 *
 * With `--partitions`, `put` and `delete` work on all partitions of a store.
 */

import { type Command, InvalidArgumentError } from "commander";
import {
  type Group,
  type GroupDeletion,
  type GroupListOptions,
  type GroupSummary,
  type NewMember,
  RaftError,
} from "../../../client/index.ts";
import { type Context, contextOf, parseCount, parseDuration, parseSize } from "../context.ts";
import { CliError, exitCode } from "../exit.ts";
import { confirm } from "../input.ts";
import { formatBytes, formatCount, formatDuration } from "../../../support/format.ts";
import { showElapsed } from "../terminal/progress.ts";
import { mapPartitions, partitionNames } from "./partitions.ts";

interface PutFlags {
  readonly nodes?: readonly NewMember[];
  readonly keep?: number;
  readonly keepRevisions?: number;
  readonly maxBytes?: number;
  readonly recreate?: boolean;
  readonly partitions?: number;
}

interface DeleteFlags {
  readonly yes?: boolean;
  readonly epoch?: number;
  readonly partitions?: number;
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
    .option("--nodes <list>", "all its nodes, such as n1:weur,n2:weur,n3:eeur", parseNodes)
    .option("--keep <duration>", "how long to keep the history", parseRetention)
    .option("--keep-revisions <count>", "how many revisions of it to keep", parseCount)
    .option("--max-bytes <size>", "storage limit of each node, such as 500MiB", parseSize)
    .option("--recreate", "reuse the name of a deleted group")
    .option("--partitions <count>", "create or change this many groups, for the client's partition()", parseCount)
    .action((name: string, flags: PutFlags) => putGroup(name, flags, put));
  const remove = group
    .command("delete")
    .description("permanently delete a group with all its data")
    .argument("<name>")
    .option("--yes", "do not ask")
    .option("--epoch <number>", "only the group with this epoch, which a refused deletion names", parseCount)
    .option("--partitions <count>", "delete all partitions of this name", parseCount)
    .action((name: string, flags: DeleteFlags) => deleteGroup(name, flags, remove));
}

async function putGroup(name: string, flags: PutFlags, command: Command): Promise<void> {
  const { nodes, keep, keepRevisions, maxBytes, recreate, partitions } = flags;
  const context = contextOf(command);
  const { output } = context;
  const keepSeconds = keep === undefined ? undefined : Math.ceil(keep / 1000);
  const settings = { nodes, keep_seconds: keepSeconds, keep_revisions: keepRevisions, max_bytes: maxBytes };
  const partitioned = partitions !== undefined;
  // A `Connection` marks all writes after its first as retries. A group that was created after that first write would
  // refuse such a retry. So each group gets a new connection.
  const put = (group: string): Promise<Group> =>
    contextOf(command).connection.administer((admin) => admin.putGroup(group, settings, { recreate, partitioned }));
  if (partitions === undefined) return await print(await showElapsed("changing the group", put(name)), context);
  const names = partitionNames(name, partitions);
  const groups = await mapPartitions(names, put);
  if (output.isJson) for (const group of groups) await output.json(group);
  else await output.line(`${name}: partitions ${names[0]} to ${names.at(-1)} are ready`);
  output.note(`In tokens and in RAFT_BACKUP_PLAN, "${name}.*" covers them.`);
}

async function deleteGroup(name: string, { yes, epoch, partitions }: DeleteFlags, command: Command): Promise<void> {
  const context = contextOf(command);
  const remove = (group: string): Promise<GroupDeletion> =>
    contextOf(command).connection.administer((admin) => admin.deleteGroup(group, { epoch }));
  if (partitions === undefined) {
    await confirm(`This permanently deletes all data of the group ${name}.`, yes);
    return await printDeletion(await showElapsed("deleting the group", remove(name)), context);
  }
  const names = partitionNames(name, partitions);
  // The names of the partitions depend on their number. With a wrong `--partitions`, the deletions would succeed and
  // leave all data in place. So check that the first partition exists, or has existed.
  await context.connection
    .administer((admin) => admin.getGroup(names[0]))
    .catch((error: unknown) => {
      const code = error instanceof RaftError ? error.code : null;
      const message = `There is no group ${names[0]}. Check the name and the number of partitions.`;
      if (code === "not_found") throw new CliError(message, exitCode.unmet);
      if (code !== "group_deleted") throw error;
    });
  await confirm(`This permanently deletes all data in the partitions of ${name}.`, yes);
  for (const result of await mapPartitions(names, remove)) await printDeletion(result, context);
}

async function printDeletion(result: GroupDeletion, { output }: Context): Promise<void> {
  if (output.isJson) await output.json(result);
  else if (result.remaining.length === 0) await output.line(`group ${result.group} deleted`);
  else await output.line(`${result.remaining.join(", ")} did not respond: repeat the command to delete their data`);
  if (result.warning !== undefined) output.note(result.warning, "yellow");
}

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
  const limits = [
    ...(typeof revisions === "number" ? [`${formatCount(revisions)} revisions`] : []),
    ...(typeof seconds === "number" ? [formatDuration(seconds * 1000)] : []),
  ];
  const history = limits.join(", at most ") || "the deployment's default";
  await output.line(`${group.group}: ${group.state}, ${sizeOf(group)}`);
  await output.line(
    `history: ${history}; limit: ${typeof limit === "number" ? formatBytes(limit) : "the deployment's default"}`,
  );
  await output.table([["NODE", "ROLE", "REGION"], ...nodes.map((one) => [one.id, one.role, one.location_hint ?? ""])]);
}

/** A bare number would be seconds, and the history of all earlier days would be gone. */
function parseRetention(text: string): number {
  if (Number(text) > 0) throw new InvalidArgumentError(`Add a unit, such as ${text}d for days.`);
  return parseDuration(text);
}
