/** Runs the program of docs/reference/streams.md against a cluster whose leadership moves. */

import { spawn } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";
import { startTestCluster } from "../../../harness/test-cluster.ts";
import { readBlocks } from "../../../harness/examples.ts";

test("the program of docs/reference/streams.md makes each write once while leaders change", async () => {
  const folder = mkdtempSync(join(tmpdir(), "durable-raft-stream-"));
  const cluster = await startTestCluster();
  try {
    const program = readBlocks("docs/reference/streams.md").find(({ language }) => language === "js");
    writeFileSync(join(folder, "program.mjs"), program?.text ?? "");
    const running = spawn(process.execPath, [join(folder, "program.mjs"), cluster.url.host]);
    const output = text(running.stdout);
    while (running.exitCode === null) {
      await (await fetch(new URL("/v1/cluster/transfer", cluster.url), { method: "POST" })).text();
      await sleep(200);
    }
    expect(await output).toBe("10000 answers\n");
    expect(await (await fetch(new URL("/v1/kv/visits", cluster.url))).text()).toBe("10000");
  } finally {
    await cluster.stop();
    rmSync(folder, { recursive: true });
  }
});
