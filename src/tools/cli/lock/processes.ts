/** Lists the running processes of this machine. */

import { spawnSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";

export interface Process {
  readonly pid: number;
  readonly parent: number;
  /** The id of the session. Where the system does not show it, that of the process group. */
  readonly session: number;
  /** Distinguishes the process from a later one with the same id. */
  readonly start: string;
  /** Reads the process's environment variables. Empty where the system does not show them. */
  readonly environment: () => string;
  /**
   * Reads the process's mark, a number that it has inherited through `withMark`. Empty where the system does not show
   * it.
   */
  readonly mark: () => string;
}

/**
 * Returns undefined if the system has no list of processes, as on Windows.
 *
 * @param since the start time of an ancestor, from `startOf`. An older process can't have inherited an environment or a
 * mark from that ancestor, so neither is read for it.
 */
export function listProcesses(since: number): Process[] | undefined {
  if (process.platform === "win32") return undefined;
  return process.platform === "linux" ? fromProc(since) : fromPs();
}

/** Returns when a process has started, in ticks of the kernel. NaN where the system does not show it. */
export function startOf(pid: number): number {
  return Number(statOf(String(pid))[startField]);
}

/**
 * Gives a mark, which is a number, to the processes that `start` creates and to all their descendants. The mark is
 * stored as the soft limit of file locks, which a child process inherits and Linux does not enforce; see getrlimit(2).
 * It survives a new session, a new parent and a new environment. Without `prlimit` of util-linux, the processes get no
 * mark.
 */
export function withMark<Result>(mark: string, start: () => Result): Result {
  const before = markIn("self");
  const set = (limit: string): void => {
    if (before !== "") spawnSync("prlimit", ["--pid", String(process.pid), `--locks=${limit}:`], { stdio: "ignore" });
  };
  set(mark);
  try {
    return start();
  } finally {
    set(before);
  }
}

function markIn(name: string): string {
  return /^Max file locks +(\S+)/m.exec(read(`/proc/${name}/limits`))?.[1] ?? "";
}

function fromProc(since: number): Process[] | undefined {
  if (statOf("self").length === 0) return undefined;
  return readdirSync("/proc").flatMap((name) => {
    const fields = /^\d+$/.test(name) ? statOf(name) : [];
    const [state = "X", parent, , session] = fields;
    const start = fields[startField] ?? "";
    // The first thread of a process can end before the others.
    if (state === "X" || (state === "Z" && fields[threadsField] === "1")) return [];
    const isOlder = Number(start) < since;
    const environment = (): string => (isOlder ? "" : read(`/proc/${name}/environ`));
    const mark = (): string => (isOlder ? "" : markIn(name));
    return [{ pid: Number(name), parent: Number(parent), session: Number(session), start, environment, mark }];
  });
}

/** Positions after the name of the program; see proc_pid_stat(5). */
const threadsField = 17;
const startField = 19;

function statOf(name: string): string[] {
  const text = read(`/proc/${name}/stat`);
  return text === "" ? [] : text.slice(text.lastIndexOf(")") + 2).split(" ");
}

/** Empty if the process has just ended, or belongs to another user. */
function read(path: string): string {
  try {
    return readFileSync(path, "latin1");
  } catch {
    return "";
  }
}

function fromPs(): Process[] | undefined {
  const columns = ["pid", "ppid", "pgid", "stat", "lstart"].flatMap((name) => ["-o", `${name}=`]);
  const { status, stdout } = spawnSync("ps", ["-A", ...columns], { encoding: "utf8", maxBuffer: 1 << 26 });
  if (status !== 0) return undefined;
  return Array.from(
    stdout.matchAll(/^ *(\d+) +(\d+) +(\d+) +[^Z\s]\S* +(.*)$/gm),
    ([, pid, parent, group, start = ""]) => {
      const unknown = { environment: () => "", mark: () => "" };
      return { pid: Number(pid), parent: Number(parent), session: Number(group), start, ...unknown };
    },
  );
}
