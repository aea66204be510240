/** Appends the CPU seconds of each test file to the file that DURABLE_RAFT_COSTS names, from which `.ci/run` lists the costliest. */

import { appendFileSync, existsSync, readdirSync, readFileSync } from "node:fs";
import { relative } from "node:path";
import { afterAll, expect } from "vitest";

/** Linux reports processor times in this unit on all common architectures. */
const ticksPerSecond = 100;

const costsPath = process.env["DURABLE_RAFT_COSTS"];
if (costsPath !== undefined && existsSync("/proc/self/stat")) {
  const ticksBefore = ticksOfTree(process.pid);
  afterAll(() => {
    const seconds = (ticksOfTree(process.pid) - ticksBefore) / ticksPerSecond;
    appendFileSync(costsPath, `${seconds.toFixed(1)} ${relative(".", expect.getState().testPath ?? "")}\n`);
  });
}

/** Most work of a cluster's test happens in workerd and esbuild, so a process counts with its children, ended or running. */
function ticksOfTree(root: number): number {
  const processes = readdirSync("/proc")
    .filter((name) => /^\d+$/.test(name))
    .flatMap((name) => readProcess(Number(name)) ?? []);
  const tree = processes.filter(({ pid }) => pid === root);
  for (const { pid } of tree) tree.push(...processes.filter(({ parent }) => parent === pid));
  return tree.reduce((sum, { ticks }) => sum + ticks, 0);
}

/** Reads the fields ppid, utime, stime, cutime and cstime of proc_pid_stat(5). Returns undefined if the process has just ended. */
function readProcess(pid: number): { pid: number; parent: number; ticks: number } | undefined {
  try {
    const text = readFileSync(`/proc/${pid}/stat`, "utf8");
    const fields = text.slice(text.lastIndexOf(")") + 2).split(" ");
    return {
      pid,
      parent: Number(fields[1]),
      ticks: fields.slice(11, 15).reduce((sum, field) => sum + Number(field), 0),
    };
  } catch {
    return undefined;
  }
}
