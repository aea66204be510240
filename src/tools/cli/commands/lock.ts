/** `lock` and `elect`: hold a lock or a leadership, optionally while a command runs. */

import { type Command, InvalidArgumentError, Option } from "commander";
import { RaftError } from "../../../client/index.ts";
import { type Context, contextOf, parseCount, parseDuration, parseLifetime, untilInterrupted } from "../context.ts";
import { CliError, exitCode } from "../exit.ts";
import { guardCommand, guardWork } from "../lock/guard.ts";
import { hold as holdOwnership, type Ownership } from "../lock/hold.ts";
import { failedBeforeCommand, runCommand } from "../lock/run-command.ts";
import { startElapsed } from "../terminal/progress.ts";
import { visibleBytes } from "../terminal/visible.ts";

const defaultTtlMs = 60_000;
const closingMs = 1000;

interface HoldFlags {
  readonly ttl: number;
  readonly wait?: number;
  readonly conflictExitCode?: number;
  readonly leaveBackground?: boolean;
  readonly etcdOnly?: boolean;
}

export function addLockCommands(program: Command): void {
  const lock = program
    .command("lock")
    .description("run a command while holding a lock, or hold it until Ctrl-C")
    .usage("[options] <name> [-- command...]")
    .argument("<name>")
    .argument("[command...]")
    .action(async (name: string, words: readonly string[], flags: HoldFlags) => {
      const context = contextOf(lock);
      // A script causes this with an unset variable, as in `lock job -- $UNSET`.
      if (words.length === 0 && process.argv.at(-1) === "--") {
        throw new CliError("No command follows --.", exitCode.usage, "To hold the lock until Ctrl-C, omit the --.");
      }
      await hold("lock", name, process.env["USER"] ?? "", words, flags, context);
    });
  addHoldOptions(lock);
  lock
    .option("--conflict-exit-code <code>", "exit code if another client has the lock; default: 125", parseExitCode)
    .option("--leave-background", "do not wait for processes that the command leaves behind");
  program.command(guardCommand, { hidden: true }).argument("<id>").argument("<owner>").action(guardWork);

  const elect = program
    .command("elect")
    .description("lead an election until Ctrl-C, or follow it")
    .argument("<name>")
    .argument("[value]", "the value that others see while this process leads")
    .option("-l, --listen", "print each leader instead")
    .action(async (name: string, value: string | undefined, flags: HoldFlags & { readonly listen?: boolean }) => {
      const context = contextOf(elect);
      if (flags.listen === true) await listen(name, context);
      else if (value !== undefined) await hold("election", name, value, [], flags, context);
      else throw new CliError("Give the leader's value, or use --listen.", exitCode.usage);
    });
  addHoldOptions(elect);
}

function parseExitCode(text: string): number {
  const code = parseCount(text);
  if (code > 255) throw new InvalidArgumentError("Write a number from 0 to 255.");
  return code;
}

function addHoldOptions(command: Command): void {
  command
    .addOption(
      new Option("--ttl <duration>", "how long others wait if this process dies")
        .argParser(parseLifetime)
        .default(defaultTtlMs, "60s"),
    )
    .addOption(
      new Option("--wait <duration>", "how long to wait for others; 0: not at all (default: no limit)").argParser(
        parseDuration,
      ),
    )
    .option("--etcd-only", "with --etcd or a user: go on if only clients of etcd's API can be excluded");
}

async function hold(
  kind: "lock" | "election",
  name: string,
  value: string,
  words: readonly string[],
  { ttl, wait = Infinity, conflictExitCode, leaveBackground = false, etcdOnly: isEtcdOnly = false }: HoldFlags,
  context: Context,
): Promise<void> {
  const interrupted = untilInterrupted();
  // Ctrl-C aborts this signal only during the wait for the lock. Afterwards Ctrl-C is meant for the command, which
  // needs the lock until it has ended.
  const waiting = new AbortController();
  const stopWaiting = (): void => waiting.abort();
  interrupted.addEventListener("abort", stopWaiting);
  const options = {
    kind,
    name,
    ttlMs: ttl,
    waitMs: wait,
    value: Buffer.from(value),
    signal: waiting.signal,
    isEtcdOnly,
  };
  const endWait = startElapsed(`waiting for ${name}`);
  const body = async (ownership: Ownership): Promise<void> => {
    endWait();
    interrupted.removeEventListener("abort", stopWaiting);
    const running = { leavesBackground: leaveBackground, interrupted, output: context.output };
    if (words.length > 0) process.exitCode = await runCommand(words, ownership, running);
    else await stay(kind, name, ownership, interrupted, context);
  };
  try {
    await context.connection.run((store) => holdOwnership(store, options, body));
  } catch (error) {
    if (waiting.signal.aborted || error === interrupted.reason) throw interrupted.reason;
    const isConflict = error instanceof RaftError && error.code === "lock_held";
    throw words.length === 0 ? error : failedBeforeCommand(error, isConflict ? conflictExitCode : undefined);
  } finally {
    endWait();
    // A closing WebSocket waits for the server's confirmation. If the server is silent, that wait would keep the
    // process alive forever.
    setTimeout(() => process.exit(), closingMs).unref();
  }
}

/** Holds the lock or the leadership until the user interrupts. */
async function stay(
  kind: "lock" | "election",
  name: string,
  { token, tenure }: Ownership,
  interrupted: AbortSignal,
  { output }: Context,
): Promise<void> {
  const message = kind === "lock" ? `${name} is locked` : `this process leads ${name}`;
  await (output.isJson ? output.json({ name, token }) : output.line(`${message}, token ${token}`));
  const ended = AbortSignal.any([tenure.lost, interrupted]);
  if (!ended.aborted) await new Promise((resolve) => ended.addEventListener("abort", resolve, { once: true }));
}

async function listen(name: string, { connection, output }: Context): Promise<void> {
  const signal = untilInterrupted();
  await connection.run(async (store) => {
    for await (const { key, token, value } of store.observe(name, signal)) {
      if (output.isJson) await output.json({ name, key, token, value: Buffer.from(value).toString("utf8") });
      else await output.line(visibleBytes(value));
    }
  });
}
