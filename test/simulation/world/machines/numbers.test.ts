/** Tests that a command's index, and the numbers that the two hooks get, never fall. */

// oxlint-disable vitest/expect-expect -- the tests assert through `expectOneGroup`

import { expect, test } from "vitest";
import type { GroupAdmin, raftGroup } from "../../../../src/machines/caller/group.ts";
import { recoveryConfirmation } from "../../../../src/node/protocol/membership.ts";
import type { Sql } from "../../../../src/support/sql/sql.ts";
import type { StateMachine } from "../../../../src/node/state-machine.ts";
import { loadReplicated } from "../../../releases/nodes.ts";
import { Random } from "../../core/random.ts";
import { seeds } from "../../../harness/extent.ts";
import { fakeBucket } from "../../../store/backup/fake-bucket.ts";
import { type Caller, encode, ids, inScene, nodeClassOf, releasedBase, Scene } from "./scene.ts";

const confirmed = { confirm: recoveryConfirmation } as const;

/** Returns each command's index, and the next number of its own counter. */
function tokens(sql: Sql): StateMachine {
  sql.exec("CREATE TABLE IF NOT EXISTS counter AS SELECT 0 AS last");
  const raise = (number: number): void => void sql.exec("UPDATE counter SET last = ?", number);
  const next = () => sql.exec("UPDATE counter SET last = last + 1 RETURNING last").toArray()[0]?.["last"];
  return {
    tables: ["counter"],
    apply: (commands) => commands.map(({ index }) => encode(JSON.stringify([index, next()]))),
    query: () => encode(""),
    recovered: raise,
    recreated: raise,
  };
}

const present = nodeClassOf(tokens);
const former = nodeClassOf(tokens, await releasedBase("524590e7"));
const released = (await loadReplicated("524590e7")) as unknown as { readonly raftGroup: typeof raftGroup };
const adminOf = (caller: Caller): GroupAdmin => caller.group().$admin;
const formerAdminOf = ({ env }: Caller): GroupAdmin => released.raftGroup(env.RAFT_NODE, "own", { env }).$admin;

async function take(scene: Scene, group = "own"): Promise<[index: number, counted: number]> {
  return JSON.parse(await scene.run((caller) => caller.propose("", group))) as [number, number];
}

async function expectOneGroup(scene: Scene): Promise<void> {
  await take(scene);
  await scene.pass(5000);
  const { nodes } = await scene.run((caller) => adminOf(caller).status());
  expect(nodes.map(({ status }) => status?.standing)).toEqual(["member", "member", "member"]);
  expect(new Set(nodes.map(({ status }) => status?.groupId)).size).toBe(1);
}

test.each(seeds({ share: 4, all: 60 }))(
  "numbers rise through recoveries, restores and deletions, although the nodes' clocks are ahead (seed %i)",
  (seed) =>
    inScene(new Scene(seed, present), async (scene) => {
      const [random, bucket] = [new Random(seed, "steps"), fakeBucket()];
      const admin = (work: (one: GroupAdmin) => Promise<unknown>) => scene.run((caller) => work(adminOf(caller)));
      for (const id of ids) scene.node(id).skewMs = 600_000 + random.below(3_000_000);
      let last = await take(scene);
      const expectHigher = async (group = "own"): Promise<void> => {
        const next = await take(scene, group);
        for (const at of [0, 1]) expect(next[at]).toBeGreaterThan(last[at]!);
        last = next;
      };
      await admin((one) => one.exportTo(bucket, "first"));
      const restore = () => admin((one) => one.restoreFrom(bucket, "first", confirmed));
      const steps = [
        restore,
        () => admin((one) => one.delete()).then(restore),
        () => admin((one) => one.delete().then(() => one.delete().then(() => one.create()))),
        async () => {
          const [survivor = "", ...others] = random.shuffle(ids);
          await scene.pass(5000);
          for (const id of others) scene.stop(id);
          await admin((one) => one.recover(survivor, confirmed));
          scene.heal();
          await scene.pass(60_000);
          await admin((one) => one.setNodes(ids.map((id) => ({ id }))));
        },
      ];
      for (const step of random.shuffle([...steps, ...steps])) {
        await step();
        await expectHigher();
      }
      await admin((one) => one.exportTo(bucket, "last"));
      await scene.run((caller) => caller.group("copy").$admin.restoreFrom(bucket, "last"));
      await expectHigher("copy");
    }),
);

test.each(seeds({ share: 6, all: 100 }))(
  "callers that create a deleted group at once found one group (seed %i)",
  (seed) =>
    inScene(new Scene(seed, present), async (scene) => {
      await take(scene);
      await scene.run((caller) => adminOf(caller).delete());
      const callers = [scene.caller(), scene.caller(), scene.caller()];
      for (const [at, { actor }] of callers.entries()) actor.skewMs = 7 * at;
      // Each caller reaches another founder first.
      scene.network.rules.add(({ from, to, what }) =>
        what === "/found-group" &&
        from.startsWith("worker") &&
        to !== `own/${ids[callers.findIndex(({ actor }) => actor.name === from)]}`
          ? { kind: "arrives", afterMs: 200 }
          : null,
      );
      await scene.finish(Promise.all(callers.map((one) => scene.begin(one, () => adminOf(one).create()))));
      await expectOneGroup(scene);
    }),
);

test.each([true, false])("create() fails while no node responds (the group is deleted: %s)", (isDeleted) =>
  inScene(new Scene(1, present), async (scene) => {
    await take(scene);
    if (isDeleted) await scene.run((caller) => adminOf(caller).delete());
    for (const id of ids) scene.stop(id);
    const create = () => scene.run((caller) => adminOf(caller).create());
    await expect(create()).rejects.toMatchObject({ code: "unavailable", ambiguous: false });
    scene.heal();
    if (!isDeleted) scene.stop("n1");
    await create();
    await take(scene);
  }),
);

test("numbers rise after a deletion by 0.9.0, and the new group serves after a rollback", () =>
  inScene(new Scene(1, former), async (scene) => {
    await take(scene);
    for (const step of ["delete", "create"] as const) await scene.run((caller) => formerAdminOf(caller)[step]());
    const [before] = await take(scene);
    await scene.run((caller) => formerAdminOf(caller).delete());
    scene.deploy(present, [...ids, "_members"]);
    await scene.run((caller) => adminOf(caller).create());
    scene.deploy(former, [...ids, "_members"]);
    expect((await take(scene))[0]).toBeGreaterThan(before);
    await expectOneGroup(scene);
    for (const step of ["delete", "create"] as const) await scene.run((caller) => formerAdminOf(caller)[step]());
    await expectOneGroup(scene);
  }));

test("a creation that a Worker of 0.9.0 has begun is continued", () =>
  inScene(new Scene(1, present), async (scene) => {
    await take(scene);
    await scene.run((caller) => adminOf(caller).delete());
    const lost = { kind: "lost", noticedAfterMs: 30 } as const;
    // A caller that learns of the new group first leaves it to the founder to create the others.
    scene.network.lastingRules.add(({ from, what, way }) => {
      if (from !== "own/n1" || what === "/raft") return null;
      return way === "request" ? lost : { kind: "arrives", afterMs: 200 };
    });
    scene.network.rules.add(({ to, what }) =>
      what === "/found-group" && ["own/n2", "own/n3"].includes(to) ? lost : null,
    );
    await expect(scene.run((caller) => formerAdminOf(caller).create())).rejects.toHaveProperty("code");
    scene.heal();
    await scene.run((caller) => adminOf(caller).create());
    scene.network.lastingRules.clear();
    await expectOneGroup(scene);
  }));
