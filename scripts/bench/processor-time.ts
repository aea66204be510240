/** Measures the processor time of a server, which says more than rates on a busy machine. */

import { readdirSync, readFileSync } from "node:fs";

/** The seconds that this process's children with this name have used; NaN without `/proc`. */
export function serverSeconds(program = "workerd"): number {
  try {
    return readdirSync("/proc")
      .filter((name) => /^\d+$/.test(name))
      .reduce((sum, id) => sum + secondsOf(id, program), 0);
  } catch {
    return Number.NaN;
  }
}

function secondsOf(id: string, program: string): number {
  let text: string;
  try {
    text = readFileSync(`/proc/${id}/stat`, "utf8");
  } catch {
    // The process has ended.
    return 0;
  }
  const end = text.lastIndexOf(")");
  // After the name: the state, the parent, and from the twelfth field on the time in user and system mode (proc(5)).
  const fields = text.slice(end + 2).split(" ");
  const isOurs = text.slice(0, end).endsWith(`(${program}`) && Number(fields[1]) === process.pid;
  return isOurs ? (Number(fields[11]) + Number(fields[12])) / ticksPerSecond : 0;
}

const ticksPerSecond = 100;
