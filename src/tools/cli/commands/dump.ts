/** `dump`: prints an object or a state machine, one of its backups, or an export file as SQL. */

import { openAsBlob } from "node:fs";
import { stat } from "node:fs/promises";
import type { Command } from "commander";
import { readDump } from "../../../client/administration/dump-reader.ts";
import type { RaftAdmin } from "../../../client/index.ts";
import { exportParts } from "../../../deployment/tables/dump/export-parts.ts";
import { sqlDump } from "../../../deployment/tables/dump/sql-dump.ts";
import { dumpWarning } from "../../../support/dump-markers.ts";
import { type Context, contextOf, parseName } from "../context.ts";
import { CliError, exitCode, messageOf } from "../exit.ts";
import { visible } from "../terminal/visible.ts";
import { parseTime } from "./objects.ts";
import { nodeHelp } from "./tables.ts";

interface DumpFlags {
  readonly backup?: string;
  readonly time?: string;
  readonly node?: string;
}

export function addDumpCommand(program: Command): void {
  const dump = program
    .command("dump")
    .description("print an object or a state machine as SQL for sqlite3")
    .argument("[file]", "an export, in place of a group")
    .option("--backup <id>", "a backup that `objects show` lists, or `last`", parseName)
    .option("--time <time>", "the last backup up to this time, such as 2026-01-31T18:00:00Z")
    .option("--node <id>", nodeHelp, parseName)
    .action(async (file: string | undefined, flags: DumpFlags) => {
      const { connection, output } = contextOf(dump);
      if (file !== undefined) return await printFile(file, output);
      await connection.administer(
        async (admin) => await print(await open(admin, connection.group ?? "", flags), output),
      );
    });
}

function open(admin: RaftAdmin, group: string, { backup, time, node }: DumpFlags): Promise<AsyncIterable<string>> {
  if (backup === undefined && time === undefined) return admin.dump({ node });
  const [, className, name] = /^([^/]*)\/(.*)$/s.exec(group) ?? [];
  if (className === undefined || name === undefined) {
    throw new CliError("Name an object or a state machine, as in --group BOOK/acme.", exitCode.usage);
  }
  const object = /^sha256\.[\da-f]{56}$/.test(name) ? { group: name } : name;
  const options = time === undefined ? (backup === "last" ? {} : { backup }) : { time: parseTime(time) };
  return admin.dumpBackup(className, object, options);
}

async function printFile(path: string, output: Context["output"]): Promise<void> {
  try {
    // The file is read several times, which a pipe does not allow.
    if (!(await stat(path)).isFile()) throw new Error("This is not a regular file.");
    const file = await openAsBlob(path);
    const parts = () => exportParts(() => Promise.resolve(file.stream() as ReadableStream<Uint8Array>));
    // Only its end shows that an export is intact, and a damaged one must print nothing.
    for await (const _ of parts());
    await print(readDump(await sqlDump("Dump of an export", parts())), output);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).syscall === "write") throw error;
    const hint = path.includes("/") && !path.startsWith("/") ? "A group is named with --group." : "";
    throw new CliError(`${path}: ${messageOf(error)}`, exitCode.usage, hint);
  }
}

async function print(texts: AsyncIterable<string>, output: Context["output"]): Promise<void> {
  const mark = `-- ${dumpWarning}`;
  for await (const text of texts) {
    // Values have no control characters, but SQL has no escapes for those in a name.
    await output.write(output.isTerminal ? visible(text, "\n") : text);
    if (output.isTerminal || !text.includes(mark)) continue;
    for (const line of text.split("\n")) if (line.startsWith(mark)) output.note(line.slice(mark.length), "yellow");
  }
}
