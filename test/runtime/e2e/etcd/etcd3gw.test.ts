/** Runs the unchanged Python package etcd3gw against a whole cluster, if the package is installed. */

import { execFile, spawnSync } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, test } from "vitest";
import { startTestCluster } from "../../../harness/test-cluster.ts";
import { projectPath } from "../../../harness/source-tree.ts";

const script = join(projectPath, "test/runtime/e2e/etcd/etcd3gw-client.py");
/** Debian installs the package for its own Python, which may not be the first in the path. */
const python = ["python3", "/usr/bin/python3"].find(
  (command) => spawnSync(command, ["-c", "import etcd3gw"]).status === 0,
);

test.skipIf(python === undefined)("etcd3gw works as its users expect", async () => {
  const cluster = await startTestCluster();
  try {
    const { hostname, port } = cluster.url;
    const { stdout } = await promisify(execFile)(python ?? "python3", [script, hostname, port]);
    expect(stdout.trim().split("\n")).toHaveLength(16);
  } finally {
    await cluster.stop();
  }
});
