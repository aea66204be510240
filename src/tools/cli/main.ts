#!/usr/bin/env node
/** `raftctl`: the command line of durable-raft and etcd. */

import { constants } from "node:os";
import { CommanderError } from "commander";
import { RaftError } from "../../client/index.ts";
import { requireNode } from "../shared/node-version.ts";
import { CliError, exitCode, exitCodeOf, PartlyDone, messageOf } from "./exit.ts";
import { readTls } from "./network/certificates.ts";
import { createProgram } from "./program.ts";
import { isClosedPipe, stdout } from "./terminal/stdout.ts";
import { visible } from "./terminal/visible.ts";
import { prepareWords } from "./words.ts";

/**
 * The commands that exit at once, with code 0, when the reader of their output closes the pipe, as in
 * `raftctl list | head`. All others complete their work, and keep their exit code.
 */
const listings = new Set(["get", "list", "log", "export", "watch", "top", "lease", "lock", "elect"]);
let isListing = true;

stdout.on("error", (error) => {
  if (isClosedPipe(error)) {
    if (isListing) process.exit(exitCode.done);
    return;
  }
  report(new CliError(`The output cannot be written: ${error.message}`, exitCode.output));
  process.exit();
});
// A message that cannot be printed is no reason to stop the work.
process.stderr.on("error", () => {});

void run().catch(report);

async function run(): Promise<void> {
  requireNode(process.versions.node);
  // Node replaces the bytes of an argument that are not UTF-8 with U+FFFD.
  const broken = process.argv.slice(2).findIndex((word) => word.includes("\uFFFD"));
  if (broken >= 0) {
    const hint = "Write its bytes with --hex or --base64.";
    throw new CliError(`Argument ${broken + 1} has bytes that are not UTF-8.`, exitCode.usage, hint);
  }
  const program = createProgram();
  program.hook("preSubcommand", (_, command) => {
    isListing = listings.has(command.name());
  });
  program.hook("preAction", async (_, command) => {
    const tls = readTls(program.opts());
    // In `dev`, Wrangler sets up the network of this process.
    if (command.name() === "dev") return;
    (await import("./network/dispatcher.ts")).installDispatcher(tls ?? {});
  });
  const words = prepareWords(program, process.argv.slice(2), (message) =>
    process.stderr.write(`raftctl: ${message}\n`),
  );
  await program.parseAsync(words, { from: "user" });
}

function report(error: unknown): void {
  // commander has already printed the help or the version.
  if (error instanceof CommanderError && /^commander\.(?:help|version)/.test(error.code)) {
    process.exitCode = error.exitCode === 0 ? exitCode.done : exitCode.usage;
    return;
  }
  if (error === "SIGINT" || error === "SIGTERM" || error === "SIGHUP") {
    process.exitCode = 128 + constants.signals[error];
    return;
  }
  process.exitCode = exitCodeOf(error);
  const { message, hint } = describe(error);
  if (process.argv.includes("--json")) {
    const [kind = "failed"] = Object.entries(exitCode).find(([, code]) => code === process.exitCode) ?? [];
    const code = error instanceof RaftError ? error.code : kind;
    const ambiguous = error instanceof RaftError && error.ambiguous;
    process.stderr.write(`${JSON.stringify({ error: { code, message, ambiguous, ...(hint !== "" && { hint }) } })}\n`);
  } else {
    process.stderr.write(`raftctl: ${visible(message)}\n${hint === "" ? "" : `${visible(hint, "\n")}\n`}`);
  }
}

function describe(error: unknown): { readonly message: string; readonly hint: string } {
  if (error instanceof CliError) return error;
  if (error instanceof CommanderError) return describeUsageError(error);
  const message = messageOf(error);
  if (!(error instanceof RaftError)) return { message, hint: "" };
  if (error instanceof PartlyDone) return { message, hint: error.hint };
  // If the group was deleted, the advice to check and repeat does not apply: both would reach a new group of the same
  // name.
  if (error.ambiguous && error.code !== "group_deleted") {
    const doubt = message.includes("may have taken effect") ? "" : "The write may have taken effect. ";
    return { message, hint: `${doubt}Check its outcome before you repeat the command.` };
  }
  const hints: Readonly<Record<string, string>> = {
    unauthorized: "Run `raftctl login`, or set RAFT_TOKEN.",
    forbidden: "`raftctl token` shows what your token may do.",
    no_token_configured: "Set one with `npx wrangler secret put API_TOKEN`.",
  };
  return { message, hint: hints[error.code] ?? "" };
}

/** The equivalents of commands that only etcdctl has. */
const replacements: Readonly<Record<string, string>> = {
  alarm: "`raftctl status` shows which nodes are full.",
  auth: "`raftctl token` manages access.",
  user: "`raftctl token` manages access.",
  role: "`raftctl token` manages access.",
  defrag: "There is nothing to defragment.",
  hashkv: "`raftctl status` compares the nodes.",
  "make-mirror": "`raftctl backup - | raftctl restore - --into GROUP` copies keys.",
  snapshot: "`raftctl backup` and `raftctl restore` save and restore a group.",
};

/**
 * Splits an error of commander into a message and a hint. Its text has a second line if commander suggests a similar
 * command or option.
 */
function describeUsageError(error: CommanderError): { readonly message: string; readonly hint: string } {
  const { code } = error;
  const [message = "", suggestion = ""] = messageOf(error)
    .replace(/^error: /, "")
    .split("\n");
  const replacement = code === "commander.unknownCommand" ? replacements[/'(.*)'/.exec(message)?.[1] ?? ""] : undefined;
  if (replacement !== undefined) return { message, hint: replacement };
  const hints: Readonly<Record<string, string>> = {
    "commander.excessArguments": "An argument with spaces must be in quotes.",
    "commander.unknownOption": "--help lists the options. An argument that begins with - must follow --.",
    "commander.unknownCommand": "`raftctl help` lists the commands.",
  };
  return { message, hint: suggestion === "" ? (hints[code] ?? "") : suggestion };
}
