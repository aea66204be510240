/** Checks that a killed run leaves no process behind, not even a paused one. */

import { spawn, spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { createInterface } from "node:readline";
import { expect, test } from "vitest";
import { projectPath } from "../../harness/source-tree.ts";
import { patience } from "../../harness/patience.ts";

/** Starts process groups, pauses one, releases another, and prints their ids. */
const script = `
  import { spawn } from "node:child_process";
  import { mkdtempSync } from "node:fs";
  import { tmpdir } from "node:os";
  import { join } from "node:path";
  import { Reaper } from "${projectPath}/test/runtime/chaos/reaper.ts";
  const folder = mkdtempSync(join(tmpdir(), "durable-raft-reaper-"));
  const reaper = new Reaper(folder);
  const groups = [1, 2, 3].map(() => spawn("sleep", ["30"], { detached: true, stdio: "ignore" }).pid);
  for (const group of groups) reaper.started(group);
  process.kill(-groups[1], "SIGSTOP");
  process.kill(-groups[2], "SIGKILL");
  reaper.ended(groups[2]);
  console.log(JSON.stringify([folder, ...groups]));
  setInterval(() => {}, 1000);
`;

/** A dead process may remain as a zombie, which no longer runs. */
const isAlive = (pid: number): boolean => {
  const { stdout } = spawnSync("ps", ["-o", "stat=", "-p", String(pid)], { encoding: "utf8" });
  return /^[^Z\s]/.test(stdout);
};

test("process groups and files end with their run", async () => {
  const run = spawn(process.execPath, ["--input-type=module-typescript", "--eval", script], {
    cwd: projectPath,
    stdio: ["ignore", "pipe", "inherit"],
  });
  const [line] = await new Promise<string[]>((done) =>
    createInterface(run.stdout).once("line", (text) => done([text])),
  );
  const [folder, running, paused] = JSON.parse(line ?? "") as [string, number, number];
  expect([running, paused].map(isAlive)).toEqual([true, true]);
  expect(existsSync(folder)).toBe(true);
  run.kill("SIGKILL");
  await expect.poll(() => [running, paused].map(isAlive), patience).toEqual([false, false]);
  await expect.poll(() => existsSync(folder), patience).toBe(false);
});
