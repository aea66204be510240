/** Tests `chooseLeader` and `forceSnapshot` of the testing kit on each kind of group. */

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, afterEach, expect, test } from "vitest";
import { startCluster } from "../../../../src/tools/local/testing.ts";
import { projectPath } from "../../../harness/source-tree.ts";
import { patience } from "../patience.ts";

const folder = mkdtempSync(join(tmpdir(), "durable-raft-project-"));
const classes = ["Machine", "Forgetful", "Class", "Wrapped"];
const bindings = [
  ...classes.map((name) => ({ name, class_name: name })),
  { name: "RAFT_NODE", class_name: "KeyValueNode" },
];
const settings = {
  name: "kinds",
  main: join(projectPath, "test/runtime/workers/all-kinds-worker.ts"),
  compatibility_date: "2026-10-01",
  durable_objects: { bindings },
  migrations: [{ tag: "v1", new_sqlite_classes: [...classes, "KeyValueNode"] }],
};
writeFileSync(join(folder, "wrangler.json"), JSON.stringify(settings));
const logged: string[] = [];
const cluster = await startCluster({ config: join(folder, "wrangler.json"), onLog: (line) => logged.push(line) });
afterEach(() => cluster.heal());
afterAll(async () => {
  await cluster.stop();
  rmSync(folder, { recursive: true });
});

async function add(binding: string): Promise<number> {
  if (binding === "RAFT_NODE") return Number((await cluster.connect().increment("count")).value);
  return Number(await (await cluster.fetch(`/${binding}`)).text());
}

const installers = (): string[] =>
  logged.flatMap((line) => /"node":"(\w+)".*"result":"installed"/.exec(line)?.[1] ?? []).toSorted();

test.each(["RAFT_NODE", "Machine", "Class", "Wrapped"])(
  "the chosen node of %s leads, and each running node installs a snapshot",
  async (binding) => {
    const options = { binding };
    let count = await add(binding);
    for (const isOneDown of [false, true]) {
      const down = isOneDown ? (await cluster.stopLeader(options)).id : undefined;
      const running = ["n1", "n2", "n3"].filter((id) => id !== down);
      for (const id of running.toReversed()) {
        await cluster.chooseLeader(id, options);
        expect(await add(binding)).toBe(++count);
        expect((await cluster.leader(options)).id).toBe(id);
      }
      logged.length = 0;
      await cluster.forceSnapshot(options);
      await expect.poll(installers, patience).toEqual(running);
      expect(await add(binding)).toBe(++count);
      expect((await cluster.leader(options)).id).toBe(running[0]);
    }
  },
);

test("a snapshot exposes a state machine that keeps its state in a variable", async () => {
  expect([await add("Forgetful"), await add("Forgetful")]).toEqual([1, 2]);
  await cluster.forceSnapshot({ binding: "Forgetful" });
  expect(await add("Forgetful")).toBe(1);
});

test("chooseLeader refuses a node that can't lead", async () => {
  const options = { binding: "Machine" };
  await add("Machine");
  const stopped = await cluster.stopLeader(options);
  await expect(cluster.chooseLeader(stopped.id, options)).rejects.toThrow("Call heal() first");
  await expect(cluster.chooseLeader("n9", options)).rejects.toThrow("Choose one of n1, n2, n3");
  await expect(cluster.chooseLeader(stopped as never, options)).rejects.toThrow("takes the id of a node");
});
