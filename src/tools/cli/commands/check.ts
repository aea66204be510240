/** `check`: tests a deployment in a scratch group, and writes a report. */

import { accessSync, constants, statSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { type Command, InvalidArgumentError } from "commander";
import type { Server } from "../../../client/transport/http.ts";
import { hasSockets, openSocket } from "../../../client/transport/socket.ts";
import { renderCheckPage } from "../check/page.ts";
import { runCheck } from "../check/run.ts";
import { type CheckedDeployment, newScratchName } from "../check/scratch.ts";
import { maxCostOf, nodeTable, statusWords, summaryOf } from "../check/summary.ts";
import type { CheckReport, Verdict, VerdictStatus } from "../check/verdict.ts";
import { type Context, contextOf, parseCount, untilInterrupted } from "../context.ts";
import { CliError, exitCode, messageOf } from "../exit.ts";
import { confirm } from "../input.ts";
import { fetchWithServiceToken, serviceTokenHeaders } from "../service-token.ts";
import type { Settings } from "../settings.ts";
import type { Colour, Output } from "../terminal/output.ts";
import { startElapsed } from "../terminal/progress.ts";

interface CheckFlags {
  readonly yes?: boolean;
  readonly free?: boolean;
  readonly minutes?: number;
  readonly out?: string;
}

const maxMinutes = 1440;
/** How long the clients of the check work undisturbed before each transfer or restart. */
const calmMs = 2000;
const colours: Readonly<Record<VerdictStatus, Colour>> = {
  passed: "green",
  warning: "yellow",
  failed: "red",
  skipped: "dim",
  unmeasured: "dim",
};

export function addCheckCommand(program: Command): void {
  const check = program
    .command("check")
    .description("test a deployment in a scratch group, and write a report")
    .option("--yes", "do not ask")
    .option("--free", "do not advise backups, which a project of `init --free` lacks")
    .option("--minutes <count>", "repeat the transfers and restarts for this long", parseMinutes)
    .option("--out <folder>", "where to write the page and the JSON (this folder)")
    .action((flags: CheckFlags) => checkDeployment(flags, contextOf(check)));
}

function parseMinutes(text: string): number {
  const minutes = parseCount(text);
  if (minutes < 1 || minutes > maxMinutes) throw new InvalidArgumentError(`It must be from 1 to ${maxMinutes}.`);
  return minutes;
}

async function checkDeployment(
  { yes, free = false, minutes = 0, out = "." }: CheckFlags,
  context: Context,
): Promise<void> {
  const { connection, output } = context;
  const { url, token = "" } = connection.settings;
  requireFolder(out);
  const { role } = await connection.administer((admin) => admin.whoAmI());
  if (role !== "admin") throw new CliError("The check needs an admin's token.", exitCode.denied, "Use API_TOKEN.");
  const group = newScratchName();
  const maxMinutesInAll = minutes === 0 ? 2 : minutes + 3;
  const plan =
    `This creates the group ${group} and a copy at ${url}, restarts its nodes, and deletes both. ` +
    `It takes at most ${maxMinutesInAll} minutes, and costs at most ${maxCostOf(maxMinutesInAll * 60_000)} on Cloudflare with three nodes.`;
  await confirm(`${plan} Begin?`, yes);
  if (yes === true) output.note(plan);
  const signal = untilInterrupted();
  // Under npx one Ctrl-C arrives twice, and the second signal must not end the cleanup.
  for (const name of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(name, () => {});
  let endProgress = (): void => {};
  signal.addEventListener("abort", () => {
    endProgress();
    output.note("Stopping, and deleting the scratch group.");
  });
  const report = await runCheck(deploymentOf(connection.settings), {
    group,
    isFree: free,
    soakMs: minutes * 60_000,
    calmMs,
    secrets: [token.trim(), ...Object.values(serviceTokenHeaders() ?? {})],
    signal,
    onProgress: (text) => {
      endProgress();
      endProgress = startElapsed(text);
      // Without a terminal no progress is shown, and a run with `--minutes` would be silent all that time. So the start
      // of each round is printed.
      if (!process.stderr.isTTY && text.includes("fault 1 ")) output.note(text.replace(/, fault.*/, ""));
    },
    onVerdict: (verdict) => {
      endProgress();
      // An error of standard output ends the process, so nothing is printed there before the cleanup.
      if (verdict.status !== "unmeasured") output.note(lineOf(verdict), colours[verdict.status]);
    },
  });
  try {
    output.note(`Wrote ${(await writeReport(report, out)).join(" and ")}. They contain no token.`);
  } finally {
    await (output.isJson ? output.json(report) : printReport(report, output));
  }
  signal.throwIfAborted();
  if (report.result !== "passed") process.exitCode = exitCode.unmet;
}

function deploymentOf({ url, token }: Settings): CheckedDeployment {
  const server: Server = {
    url,
    token: () => token?.trim() ?? "",
    group: undefined,
    fetch,
    hasOwnFetch: false,
    timeoutMs: 10_000,
    attempts: 1,
  };
  const opensSocket = async (group: string, signal: AbortSignal): Promise<boolean> => {
    const watch = { path: "/watch", query: { key: "socket" } };
    const socket = await openSocket({ ...server, group }, watch, signal, server.timeoutMs);
    socket?.close();
    return socket !== undefined;
  };
  return {
    url,
    token,
    fetch: fetchWithServiceToken,
    plainFetch: (input, init) => fetch(input, init),
    ...(hasSockets(server) && serviceTokenHeaders() === undefined && { opensSocket }),
  };
}

function lineOf({ status, title, detail }: Verdict): string {
  return `${statusWords[status].padEnd(8)} ${title.padEnd(23)} ${detail}`;
}

async function printReport(report: CheckReport, output: Output): Promise<void> {
  const { checks, nodes, result } = report;
  if (nodes.length > 0) {
    const [header = [], ...rows] = nodeTable(report);
    await output.line("");
    await output.table([header.map((cell) => cell.toUpperCase()), ...rows]);
  }
  const unmeasured = checks.filter(({ status }) => status === "unmeasured").map(({ title }) => title);
  await output.line("");
  await output.line(`Not measured, for reasons that the report gives: ${unmeasured.join(", ")}.`, "dim");
  for (const { status, title, detail, advice, evidence = [] } of checks) {
    if (advice === undefined) continue;
    await output.line("");
    await output.line(`${title}: ${detail}`, colours[status]);
    for (const line of evidence.join("\n").split("\n")) if (line !== "") await output.line(`    ${line}`, "dim");
    await output.line(`  ${advice}`);
  }
  await output.line("");
  await output.line(summaryOf(report), ({ passed: "green", failed: "red", interrupted: "yellow" } as const)[result]);
}

/**
 * Throws unless the report can be written to the folder. It is called before the check, whose results would otherwise
 * be lost.
 */
function requireFolder(path: string): void {
  try {
    if (!statSync(path).isDirectory()) throw new Error("it is not a folder");
    accessSync(path, constants.W_OK);
  } catch (error) {
    const hint = "Name an existing folder with --out.";
    throw new CliError(`The report cannot be written to ${path}: ${messageOf(error)}`, exitCode.usage, hint);
  }
}

/** The files have the name of the scratch group, so they replace no others. */
async function writeReport(report: CheckReport, folder: string): Promise<string[]> {
  const [page, json] = [join(folder, `${report.group}.html`), join(folder, `${report.group}.json`)];
  try {
    await writeFile(page, renderCheckPage(report));
    await writeFile(json, `${JSON.stringify(report, null, 2)}\n`);
  } catch (error) {
    throw new CliError(`The report cannot be written: ${messageOf(error)}`, exitCode.output);
  }
  return [page, json];
}
