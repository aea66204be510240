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
  /** Reads its variables. Empty where the system does not show them. */
  readonly environment: () => string;
}

/** Undefined if the system has no list, as Windows. */
export function listProcesses(): Process[] | undefined {
  if (process.platform === "win32") return undefined;
  return process.platform === "linux" ? fromProc() : fromPs();
}

function fromProc(): Process[] | undefined {
  const ownStart = Number(statOf("self")[startField]);
  if (Number.isNaN(ownStart)) return undefined;
  return readdirSync("/proc").flatMap((name) => {
    const fields = /^\d+$/.test(name) ? statOf(name) : [];
    const [state = "X", parent, , session] = fields;
    const start = fields[startField] ?? "";
    // The first thread of a process can end before the others.
    if (state === "X" || (state === "Z" && fields[threadsField] === "1")) return [];
    // An older process cannot have a variable that this one, or its parent, has set.
    const environment = (): string => (Number(start) < ownStart ? "" : read(`/proc/${name}/environ`));
    return [{ pid: Number(name), parent: Number(parent), session: Number(session), start, environment }];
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

export function fromPs(): Process[] | undefined {
  const columns = ["pid", "ppid", "pgid", "stat", "lstart"].flatMap((name) => ["-o", `${name}=`]);
  const { status, stdout } = spawnSync("ps", ["-A", ...columns], { encoding: "utf8", maxBuffer: 1 << 26 });
  if (status !== 0) return undefined;
  return Array.from(
    stdout.matchAll(/^ *(\d+) +(\d+) +(\d+) +[^Z\s]\S* +(.*)$/gm),
    ([, pid, parent, group, start = ""]) => {
      return { pid: Number(pid), parent: Number(parent), session: Number(group), start, environment: () => "" };
    },
  );
}
