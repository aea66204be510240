/**
 * Terminates the work under a lock from a second process, if raftctl is killed or stopped.
 *
 * `raftctl lock` ends its command before the lock's lease expires. If raftctl itself gets SIGKILL or SIGSTOP, it can
 * neither renew the lease nor end the command, which would still run when another client gets the lock. So it first
 * starts a guard, a second raftctl process, and reports each renewal to it. If the reports end or come too late, the
 * guard terminates the work: the command with all processes that it has started.
 */

import { type ChildProcessByStdio, spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import type { Readable, Writable } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { elapsedMs, now, killGraceMs, type Term, tickMs, untilKillMs, untilLossMs } from "./term.ts";
import { guardVariable, markOf, Work } from "./work.ts";

/** A line on the standard input of the guard. The input ends when raftctl does. */
export interface GuardMessage {
  /**
   * The last renewal of the lease and its TTL, from which the guard computes its deadline. It is not a term of Raft.
   */
  readonly term?: Term;
  /**
   * The process id of the command, once it has started. Null when it has ended, because another process can then get
   * that id.
   */
  readonly pid?: number | null;
  /** raftctl has sent SIGTERM itself. */
  readonly isEnding?: boolean;
}

export interface Guard {
  report(report: GuardMessage): void;
  dismiss(): void;
}

/** The hidden command of raftctl that calls `guardWork`. */
export const guardCommand = "guard-work";
/**
 * How often the processes of the work are listed. A process can leave its parent and its session, and lose every other
 * sign by which `work.ts` recognizes it. It is then found only if an earlier scan has seen it as a descendant.
 */
export const scanIntervalMs = 1000;

/** Starts a guard, and another one whenever it is killed. */
export async function startGuard(id: string, term: Term): Promise<Guard> {
  const state: GuardMessage = { term };
  let child: GuardProcess;
  let isDismissed = false;
  const report = (news: GuardMessage): void => {
    Object.assign(state, news);
    child.stdin.write(`${JSON.stringify(news)}\n`);
  };
  const start = async (): Promise<void> => {
    child = spawnGuard(id);
    report(state);
    const exit = once(child, "exit");
    const isReady = await Promise.race([once(child.stdout, "data").then(() => true), exit.then(() => false)]);
    if (!isReady) throw new Error("The process that guards the command did not start.");
    // If a signal kills the guard, another one is started. Should that fail, raftctl can still end the work itself.
    void exit.then(([code]) => (code === null && !isDismissed ? start() : undefined)).catch(() => {});
  };
  await start();
  const dismiss = (): void => {
    isDismissed = true;
    child.kill("SIGKILL");
  };
  return { report, dismiss };
}

type GuardProcess = ChildProcessByStdio<Writable, Readable, null>;

/** The guard has a session of its own, so that a signal to the job of raftctl does not reach it. */
function spawnGuard(id: string): GuardProcess {
  const words = [...process.execArgv, process.argv[1] ?? "", guardCommand, id, String(process.pid)];
  const child = spawn(process.execPath, words, {
    stdio: ["pipe", "pipe", "ignore"],
    env: { ...process.env, [guardVariable]: markOf(id) },
    detached: true,
    windowsHide: true,
  });
  child.stdin.on("error", () => {});
  return child;
}

export async function guardWork(id: string, owner: string): Promise<void> {
  // The guard takes another process name, so that it survives if raftctl is killed by name.
  process.title = "lock-guard";
  for (const name of ["SIGINT", "SIGTERM", "SIGHUP"] as const) process.on(name, () => {});
  const work = new Work(id, Number(owner));
  const state: { term?: Term; isEnding?: boolean; isAlone?: boolean } = {};
  const reports = createInterface({ input: process.stdin });
  reports.on("line", (line) => {
    const { pid, ...news } = JSON.parse(line) as GuardMessage;
    Object.assign(state, news);
    if (typeof pid === "number") work.begin(pid);
  });
  reports.on("close", () => Object.assign(state, { isAlone: true }));
  await once(reports, "line");
  // raftctl may be gone already, and the default handler would end this process.
  process.stdout.removeAllListeners("error").on("error", () => {});
  process.stdout.write("ready\n");
  const termOf = (): Term => state.term ?? { renewed: now(), ttlMs: 0 };
  // Waits until raftctl has ended, or until halfway between the moment at which the lock counts as lost and the
  // deadline for SIGKILL. In the first half, raftctl can still end the work itself.
  for (let scanned = now(); state.isAlone !== true && untilLossMs(termOf()) + untilKillMs(termOf()) > 0;) {
    if (elapsedMs(scanned) > scanIntervalMs) {
      work.scan();
      scanned = now();
    }
    await sleep(tickMs(termOf()));
  }
  if (state.isEnding !== true) work.signal("SIGTERM");
  const asked = now();
  await work.killAfter(() => Math.min(killGraceMs - elapsedMs(asked), untilKillMs(termOf())));
  process.exit();
}
