/**
 * Runs a command under a lock, so that none of its processes outlives the lock.
 *
 * The lock is kept until the whole work (`work.ts`) has ended, or with `--leave-background` until the command itself
 * has. If the lock is lost first, the work gets SIGTERM and then SIGKILL. A second process, the guard (`guard.ts`),
 * does the same if raftctl itself is killed or stopped.
 */

import type { ChildProcess } from "node:child_process";
import { randomUUID } from "node:crypto";
import { constants } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
// On Windows, Node's own `spawn` can't start a `.cmd` file, such as npm.
import { spawn } from "cross-spawn";
import { CliError, messageOf } from "../exit.ts";
import type { Output } from "../terminal/output.ts";
import { type Guard, scanIntervalMs, startGuard } from "./guard.ts";
import type { Ownership, Tenure } from "./hold.ts";
import { withMark } from "./processes.ts";
import { elapsedMs, now, killGraceMs, untilKillMs } from "./term.ts";
import { Work, workVariable } from "./work.ts";

/** The exit codes of `env`, `timeout` and shells. */
const lockFailed = 125;
const cannotRun = 126;
const notFound = 127;
const signalBase = 128;

/** The time between SIGTERM and SIGKILL if another client may already have the lock. */
const revokedKillGraceMs = 500;
const pollMs = 100;

export interface RunOptions {
  /** Whether to release the lock as soon as the command exits, even if processes that it has started still run. */
  readonly leavesBackground: boolean;
  /** Aborts if the user has ended raftctl. */
  readonly interrupted: AbortSignal;
  readonly output: Output;
}

/** An error of `raftctl` itself, which scripts can distinguish from those of the command. */
export function failedBeforeCommand(error: unknown, code = lockFailed): CliError {
  return new CliError(messageOf(error), code, error instanceof CliError ? error.hint : "");
}

/** Returns the exit code of the command, when all of its processes have ended. */
export async function runCommand(words: readonly string[], ownership: Ownership, options: RunOptions): Promise<number> {
  const { tenure } = ownership;
  const id = randomUUID();
  const guard = await startGuard(id, tenure.term);
  try {
    tenure.onRenewal = () => guard.report({ term: tenure.term });
    tenure.onRenewal();
    tenure.check();
    tenure.lost.throwIfAborted();
    options.interrupted.throwIfAborted();
    return await run(words, id, ownership, guard, options);
  } finally {
    guard.dismiss();
  }
}

async function run(
  [program = "", ...words]: readonly string[],
  id: string,
  { token, key, tenure }: Ownership,
  guard: Guard,
  { leavesBackground, output }: RunOptions,
): Promise<number> {
  // In a session of its own the command could not read the terminal.
  const hasTerminal = process.stdin.isTTY || process.stdout.isTTY || process.stderr.isTTY;
  const ids = `${process.env[workVariable] ?? ""} ${id}`.trim();
  const work = new Work(id, process.pid);
  const child = withMark(work.mark, () => {
    const started = spawn(program, words, {
      stdio: "inherit",
      env: {
        ...process.env,
        RAFT_LOCK_TOKEN: String(token),
        ETCD_LOCK_REV: String(token),
        ETCD_LOCK_KEY: key,
        [workVariable]: ids,
      },
      detached: !hasTerminal && process.platform !== "win32",
    });
    guard.report({ pid: started.pid ?? null });
    return started;
  });
  child.on("exit", () => guard.report({ pid: null }));
  if (child.pid !== undefined) work.begin(child.pid);
  const stopForwarding = forwardSignals(child, work, hasTerminal);
  const scans = setInterval(() => work.scan(), scanIntervalMs);
  const exit = exitOf(child, program, output);
  try {
    await Promise.race([exit, new Promise((resolve) => tenure.lost.addEventListener("abort", resolve))]);
    if (!leavesBackground) await awaitRemaining(work, tenure, output);
    if (!tenure.lost.aborted) return await exit;
    guard.report({ isEnding: true });
    await end(work, tenure, output);
    return lockFailed;
  } finally {
    clearInterval(scans);
    stopForwarding();
  }
}

/** Keeps the lock for the processes that the command has left behind. */
async function awaitRemaining(work: Work, { lost }: Tenure, output: Output): Promise<void> {
  const since = now();
  let isReported = false;
  while (!lost.aborted && !work.isOver()) {
    if (!isReported && elapsedMs(since) > scanIntervalMs) {
      const rest = `The lock is held until the processes that it has started end, too: ${work.scan().join(", ")}.`;
      output.note(`The command has ended. ${rest} --leave-background would not wait for them.`, "yellow");
      isReported = true;
    }
    await sleep(isReported ? scanIntervalMs : pollMs, undefined, { signal: lost }).catch(() => {});
  }
}

async function end(work: Work, tenure: Tenure, output: Output): Promise<void> {
  const asked = now();
  work.signal("SIGTERM");
  output.note("The lock was lost, so raftctl is terminating the command.", "red");
  await work.killAfter(() => {
    return Math.min((tenure.isRevoked ? revokedKillGraceMs : killGraceMs) - elapsedMs(asked), untilKillMs(tenure.term));
  });
  const rest = work.scan();
  if (rest.length > 0) output.note(`raftctl is not allowed to terminate these processes: ${rest.join(", ")}.`, "red");
}

/** Returns a function that stops the forwarding. */
function forwardSignals(child: ChildProcess, work: Work, hasTerminal: boolean): () => void {
  const forward = (name: NodeJS.Signals): void => {
    const isRunning = child.exitCode === null && child.signalCode === null;
    if (name !== "SIGINT" && name !== "SIGQUIT") {
      if (hasTerminal && name.startsWith("SIGUSR")) child.kill(name);
      else work.signal(name);
    } else if (!isRunning) {
      // Only processes that the command has left behind still run. A shell makes its background processes ignore SIGINT
      // and SIGQUIT, so they get SIGTERM.
      work.signal("SIGTERM");
    } else if (!hasTerminal) {
      // A terminal sends them to the command itself.
      work.signal(name);
    }
  };
  const names = ["SIGINT", "SIGTERM", "SIGHUP", "SIGQUIT", "SIGUSR1", "SIGUSR2"] as const;
  for (const name of names) process.on(name, forward);
  return () => {
    for (const name of names) process.off(name, forward);
  };
}

async function exitOf(child: ChildProcess, program: string, output: Output): Promise<number> {
  return await new Promise((resolve) => {
    child.on("error", (error: NodeJS.ErrnoException) => {
      const isMissing = error.code === "ENOENT";
      output.note(isMissing ? `There is no command ${program}.` : `${program} cannot run: ${error.message}`, "red");
      resolve(isMissing ? notFound : cannotRun);
    });
    child.on("exit", (code, signal) => {
      resolve(code ?? signalBase + (signal === null ? 0 : constants.signals[signal]));
    });
  });
}
