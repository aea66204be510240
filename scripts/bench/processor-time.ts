/** Measures the processor time of a server, which says more than rates on a busy machine. */

import { readdirSync, readFileSync } from "node:fs";

/** The seconds that this process's children with this name have used; NaN without `/proc`. */
export function serverSeconds(program = "workerd"): number {
  return secondsOfAll(program, ({ parent }) => parent === process.pid);
}

/** The same for the workerd of a process group. */
export function groupSeconds(id: number): number {
  return secondsOfAll("workerd", ({ group }) => group === id);
}

type IsOurs = (ids: { readonly parent: number; readonly group: number }) => boolean;

function secondsOfAll(program: string, isOurs: IsOurs): number {
  try {
    return readdirSync("/proc")
      .filter((name) => /^\d+$/.test(name))
      .reduce((sum, id) => sum + secondsOf(id, program, isOurs), 0);
  } catch {
    return Number.NaN;
  }
}

function secondsOf(id: string, program: string, isOurs: IsOurs): number {
  let text: string;
  try {
    text = readFileSync(`/proc/${id}/stat`, "utf8");
  } catch {
    // The process has ended.
    return 0;
  }
  const end = text.lastIndexOf(")");
  // After the name: the state, the parent, the group, and from the twelfth field on the time in user and system mode (proc(5)).
  const fields = text.slice(end + 2).split(" ");
  const counts =
    text.slice(0, end).endsWith(`(${program}`) && isOurs({ parent: Number(fields[1]), group: Number(fields[2]) });
  return counts ? (Number(fields[11]) + Number(fields[12])) / ticksPerSecond : 0;
}

const ticksPerSecond = 100;
