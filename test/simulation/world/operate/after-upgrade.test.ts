/** Tests the commands on all groups in what 0.9.0 leaves: a state machine as `RAFT_NODE`, and objects without a registry. */

import { expect, test } from "vitest";
import { fakeBucket } from "../../../store/backup/fake-bucket.ts";
import { inWorker, type ThreeKinds } from "./three-kinds.ts";

/** Replaces n3 in all groups, and returns those of `groups` that have its successor. */
async function replaceIn(worker: ThreeKinds, groups: readonly string[]): Promise<string[]> {
  const outcome = await worker.raftctl(undefined, "members replace n3 --all-groups");
  expect(outcome).toEqual({ code: 0, text: expect.stringContaining(`in ${groups.length} groups`) as string });
  const replaced: string[] = [];
  for (const group of groups) {
    if ((await worker.raftctl(group, "members")).text.includes("n3.2-eeur")) replaced.push(group);
  }
  return replaced;
}

function inMachineWorker(scene: (worker: ThreeKinds) => Promise<void>, vars: object = {}): Promise<void> {
  const prepared = async (worker: ThreeKinds): Promise<void> => {
    worker.hasMachineAsStore = true;
    for (const group of ["acme", "other"]) await worker.write(group, "first");
    await worker.sleep(5000);
    await scene(worker);
    expect(worker.stored().filter((name) => /^(_system|default)\/n/.test(name))).toEqual([]);
  };
  return inWorker(prepared, ["RAFT_NODE"], vars);
}

const planned = (): object => ({ RAFT_BACKUPS: fakeBucket(), RAFT_BACKUP_PLAN: { classes: ["RAFT_NODE"] } });

test.each([
  ["without", {}],
  ["with", planned()],
])("--all-groups replaces a node in each state machine of RAFT_NODE, %s a bucket", (_, vars) =>
  inMachineWorker(async (worker) => {
    const groups = ["RAFT_NODE/acme", "RAFT_NODE/other"];
    expect(await replaceIn(worker, groups)).toEqual(groups);
  }, vars),
);

test("backup --all-groups saves the state machines of RAFT_NODE, and looks for no store", () =>
  inMachineWorker(async (worker) => {
    const outcome = await worker.raftctl(undefined, "backup --all-groups");
    expect(outcome).toEqual({ code: 0, text: expect.stringContaining("RAFT_NODE: 2 objects") as string });
  }, planned()));

test("status --all gives the version of a Worker with a state machine as RAFT_NODE, and names no store", () =>
  inMachineWorker(async (worker) => {
    for (const id of ["n2", "n3"]) worker.node("acme", id).suspend();
    await worker.write("acme", "second").catch(() => undefined);
    await worker.sleep(5000);
    const { text } = await worker.raftctl(undefined, "status --all");
    expect(text).toContain("Version: ");
    expect(text).not.toMatch(/nodes of the store|nodes have reported/);
  }));

test("--all-groups replaces a node in the objects that only the bucket lists", () =>
  inWorker(
    async (worker) => {
      const groups = ["ROOM/used", "ROOM/idle", "ROOM/a b"];
      for (const group of groups) await worker.write(group, "first");
      await worker.sleep(120_000);
      worker.object("ROOM:_system/_monitor").wipe();
      worker.node("ROOM/used", "n1").crash();
      await worker.write("ROOM/used", "second");
      await worker.sleep(5000);
      expect(await replaceIn(worker, groups)).toEqual(groups);
    },
    ["ROOM"],
    { RAFT_BACKUPS: fakeBucket() },
  ));
