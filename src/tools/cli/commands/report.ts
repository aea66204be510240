/** `report`: writes one file for a bug report, without keys, values or secrets. */

import { writeFile } from "node:fs/promises";
import type { Command } from "commander";
import manifest from "../../../../package.json" with { type: "json" };
import { type DeploymentHealth, type RaftAdmin, RaftError } from "../../../client/index.ts";
import { isBoundName } from "../../../group/base/group-name.ts";
import type { Connection } from "../connection.ts";
import { contextOf } from "../context.ts";
import { CliError, exitCode } from "../exit.ts";
import { showElapsed } from "../terminal/progress.ts";
import { visible } from "../terminal/visible.ts";

/** The parts of the report, each with the call that fetches it. None of these calls needs a leader. */
const parts: Readonly<Record<string, (admin: RaftAdmin, timeoutMs: number) => Promise<unknown>>> = {
  worker: async (admin, timeoutMs): Promise<unknown> =>
    await (await admin.request("/v1/deployment/report", { signal: AbortSignal.timeout(timeoutMs) })).json(),
  health: async (admin, timeoutMs) => withoutMessages(withoutObjectNames(await admin.health({ timeoutMs }))),
  status: async (admin) => withoutMessages(await admin.status()),
  metrics: async (admin) => (await admin.metrics()).split("\n").filter((line) => line.startsWith("durable_raft_")),
};
const partsOfStore = new Set(["status", "metrics"]);

export function addReportCommand(program: Command): void {
  const report = program
    .command("report")
    .description("write versions, settings, status and recent events to a file for a bug report")
    .argument("[file]", "a new file, or - for standard output (default: raft-report-TIME.json)")
    .action(async (given: string | undefined) => {
      const { connection, output } = contextOf(report);
      const time = new Date().toISOString();
      const warnings: string[] = [];
      const content = {
        time,
        raftctl: { version: manifest.version, node: process.version, platform: `${process.platform} ${process.arch}` },
        group: connection.group,
        ...(await showElapsed("asking the server", collect(connection, warnings))),
      };
      for (const warning of warnings) output.note(visible(warning), "yellow");
      if (given === "-") return await output.json(content);
      const file = given ?? `raft-report-${time.replaceAll(/[-:]|\.\d+/g, "")}.json`;
      await save(file, content);
      await (output.isJson ? output.json({ file, complete: warnings.length === 0 }) : output.line(file));
    });
}

/**
 * Fetches the parts of the report. If a call fails, the report gets the error's code and `warnings` gets its message,
 * because a message can contain the server's address.
 */
async function collect(connection: Connection, warnings: string[]): Promise<Record<string, unknown>> {
  const isBound = isBoundName(connection.group);
  // Not every token may list the classes.
  const listing = connection.administer((admin) => admin.listClasses()).catch(() => undefined);
  const asked = Object.entries(parts).map(async ([name, ask]): Promise<[string, unknown]> => {
    try {
      return [name, await connection.administer((admin) => ask(admin, connection.timeoutMs))];
    } catch (error) {
      if (isBound && error instanceof RaftError && ["group_not_found", "invalid_group"].includes(error.code)) {
        throw error;
      }
      if (!isBound && partsOfStore.has(name) && (await listing)?.has_store === false) return [name, undefined];
      warnings.push(`The report has no part "${name}". ${(error as Error).message}`);
      const { code, facts } = error instanceof RaftError ? error : new RaftError("unreachable", "");
      return [name, { error: code, platform: facts["platform"] }];
    }
  });
  const found = Object.fromEntries(await Promise.all(asked));
  // The failures of the last backup run are left out, because they name objects, and those names are users' data.
  const classes = (await listing)?.classes.map(({ last_run: run, ...one }) => ({
    ...one,
    last_run: run && { ...run, failures: undefined },
  }));
  return { ...found, classes };
}

/** The names of objects are users' data, so only their bindings stay. */
function withoutObjectNames({ groups, findings, ...rest }: DeploymentHealth): object {
  const hidden = <One extends { readonly group: string | null }>(one: One): One => {
    return { ...one, group: one.group?.replace(/\/.*/s, "/*") ?? null };
  };
  const shown = groups.filter(({ group, level }) => level !== "ok" || !isBoundName(group));
  return { ...rest, groups: shown.map(hidden), findings: findings.map(hidden) };
}

/**
 * Removes all free text from a status. A message there can quote the error of a node, and that error can quote data.
 * The codes beside the messages say what is wrong.
 */
function withoutMessages(status: object): unknown {
  const isMessage = (name: string, value: unknown): boolean =>
    typeof value === "string" &&
    name !== "version" &&
    (name === "problem" || name === "start_failure" || /\s/.test(value));
  const keep = (name: string, value: unknown): unknown => {
    if ((name === "paused" || name === "failed") && typeof value === "object" && value !== null) {
      return { ...value, reason: undefined };
    }
    return isMessage(name, value) ? undefined : value;
  };
  return JSON.parse(JSON.stringify(status, keep));
}

async function save(file: string, content: object): Promise<void> {
  try {
    await writeFile(file, `${JSON.stringify(content, null, 2)}\n`, { flag: "wx" });
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === "EEXIST") throw new CliError(`${file} already exists.`, exitCode.usage, "Name another file.");
    throw new CliError(`Cannot write ${file}: ${message}`, exitCode.output);
  }
}
