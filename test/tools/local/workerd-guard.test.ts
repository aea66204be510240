/** Tests that nothing holds the connection to a workerd that was killed, for whose end its parent waits. */

import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { resolve } from "node:path";
import type { Readable } from "node:stream";
import { expect, test, vi } from "vitest";
import { projectPath } from "../../harness/source-tree.ts";
import { patience } from "../../harness/patience.ts";

const guard = resolve(projectPath, "src/tools/local/workerd-guard.sh");

test("the guard ends with the shells of a killed workerd", async () => {
  const env = { ...process.env, DURABLE_RAFT_WORKERD: "sleep" };
  const workerd = spawn(guard, ["60"], { env, stdio: ["ignore", "ignore", "ignore", "pipe"] });
  const { pid = 0 } = workerd;
  const shells = await vi.waitFor(() => {
    const listed = spawnSync("ps", ["-A", "-o", "pid=,ppid="], { encoding: "utf8" }).stdout.trim().split("\n");
    const children = listed.map((line) => line.trim().split(/\s+/).map(Number)).filter(([, parent]) => parent === pid);
    expect(children).toHaveLength(1);
    return children.map(([id = 0]) => id);
  }, patience);
  const connection = workerd.stdio[3] as Readable;
  const closed = once(connection, "close");
  connection.resume();
  for (const id of [pid, ...shells]) process.kill(id, "SIGKILL");
  await closed;
});
