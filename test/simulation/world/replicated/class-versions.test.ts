/** Tests calls of a replicated object whose nodes run two versions of its class. */

import { expect, test } from "vitest";
import { Replicated } from "../../../../src/classes/replicated.ts";
import { isLong, seeds } from "../../../harness/extent.ts";
import { served } from "../benchmark/scenes.ts";
import { type cartClass, User } from "../user.ts";
import { inWorld, type World } from "../world.ts";

class Noting extends Replicated {
  override onCreate(): void {
    this.sql.exec("CREATE TABLE calls (id INTEGER PRIMARY KEY, code, tables)");
  }

  add(id: number): void {
    const { version } = this.constructor as typeof Noting;
    this.sql.exec("INSERT INTO calls VALUES (?, ?, ?)", id, version, this.tableVersion);
  }
}

const nodeClass = Noting as unknown as typeof cartClass;
const someSeeds = seeds({ share: 1, all: 3 });

function deploy(world: World, version: number, ...nodes: readonly string[]): void {
  for (const node of nodes) {
    const object = world.object(`cart/${node}`);
    object.nodeClass = Object.assign(class extends nodeClass {}, { version });
    object.crash();
  }
}

/** Returns the versions of the code and of the tables in each call. */
function versionsAfter(
  seed: number,
  scene: (world: World, call: () => Promise<void>) => Promise<void>,
): Promise<unknown[]> {
  return inWorld({ seed, map: "A", commitMs: 15, keepLeader: true, nodeClass }, async (world) => {
    let id = 0;
    await scene(world, async () => {
      served(await new User(world, "eu").add((id += 1)));
      await world.sleep(12_000);
    });
    const rows = world.object(`cart/${world.leader("cart")}`).sql.exec("SELECT code, tables FROM calls");
    return rows.toArray().map(Object.values);
  });
}

test.each(someSeeds)("a leader with old code runs no call on new tables (seed %i)", async (seed) => {
  const versions = await versionsAfter(seed, async (world, call) => {
    await call();
    world.network.faults.set("eeur", "down");
    deploy(world, 2, "n1", "n2");
    await call();
    // Then only n3 has the log for an election.
    world.network.faults.clear();
    world.network.faults.set("enam", "down");
    await call();
    world.network.faults.clear();
    world.network.faults.set("weur", "down");
    await call();
    expect(world.leaders.get("cart")?.map(({ node }) => node)).toContain("n3");
  });
  expect(versions.join(" ")).toBe("1,1 2,2 2,2 2,2");
});

test.each(someSeeds)(
  "a minority with new code creates no tables that the others lack code for (seed %i)",
  async (seed) => {
    const versions = await versionsAfter(seed, async (world, call) => {
      deploy(world, 2, "n1");
      await call();
    });
    expect(versions).toEqual([[1, 1]]);
  },
);

test.each(someSeeds)("a majority that has gone back serves while a node is away (seed %i)", async (seed) => {
  const versions = await versionsAfter(seed, async (world, call) => {
    deploy(world, 2, "n1", "n2", "n3");
    await call();
    world.network.faults.set("enam", "down");
    deploy(world, 1, "n1", "n3");
    await call();
  });
  expect(versions.join(" ")).toBe("2,2 1,2");
});

test.each([
  [[2, 1], 200, "2,2 1,2 1,2"],
  [[2, 1, 2], 503, "2,2 1,2 2,2"],
])("after the deploys %j, voters that never had version 2 respond with %i", async (deploys, status, expected) => {
  const versions = await versionsAfter(1, async (world, call) => {
    world.regions.set("n4", "enam");
    for (const version of deploys) {
      deploy(world, version, "n1", "n2");
      await call();
    }
    await new User(world, "eu").replaceNode("n2", "n4");
    world.network.faults.set("weur", "down");
    expect((await new User(world, "eu").add(9)).status).toBe(status);
    await world.sleep(12_000);
  });
  expect(versions.join(" ")).toBe(expected);
});

test("a leader that waits for all voters notices one that returns during a rest", async () => {
  const versions = await versionsAfter(1, async (world, call) => {
    world.regions.set("n4", "enam");
    deploy(world, 2, "n1", "n2");
    await call();
    await new User(world, "eu").replaceNode("n2", "n4");
    await world.sleep(120_000);
    deploy(world, 1, "n1");
    world.network.faults.set("weur", "down");
    // The calls keep the leader in memory.
    for (const endMs = world.nowMs + 120_000; world.nowMs < endMs; await world.sleep(5000)) {
      expect((await new User(world, "eu").add(9)).status).toBe(503);
    }
    world.network.faults.clear();
    await call();
  });
  expect(versions.join(" ")).toBe("2,2 1,2");
});

test("a majority that the deploy has not reached waits for the node with the new code", async () => {
  const versions = await versionsAfter(1, async (world, call) => {
    world.regions.set("n4", "enam");
    deploy(world, 2, "n1", "n2");
    world.network.faults.set("eeur", "down");
    await call();
    world.network.faults.clear();
    await new User(world, "eu").replaceNode("n2", "n4");
    world.network.faults.set("weur", "down");
    expect((await new User(world, "eu").add(9)).status).toBe(503);
    world.network.faults.clear();
    await call();
  });
  expect(versions.join(" ")).toBe("2,2 2,2");
});

test.each([[["n1"]], [["n1", "n3"]]])(
  "an object that has slept through a deploy is migrated to its leader's version (%j)",
  async (reached) => {
    const versions = await versionsAfter(1, async (world, call) => {
      await call();
      deploy(world, 2, "n1", "n2", "n3");
      deploy(world, 3, ...reached);
      await call();
    });
    expect(["1,1 2,2", "1,1 3,3"]).toContain(versions.join(" "));
  },
);

test.each([
  [["n1"], "1,1"],
  [["n1", "n2"], "2,2"],
  [["n1", "n3"], "2,2"],
])("new code on %j runs no call on old tables", async (reached, during) => {
  const versions = await versionsAfter(1, async (world, call) => {
    await call();
    deploy(world, 2, ...reached);
    await call();
    deploy(world, 2, "n1", "n2", "n3");
    await call();
  });
  expect(versions.join(" ")).toBe(`1,1 ${during} 2,2`);
});

test("a majority that has gone back serves while the nearest node has the next deploy", async () => {
  const versions = await versionsAfter(1, async (world, call) => {
    deploy(world, 2, "n1", "n2", "n3");
    await call();
    deploy(world, 1, "n2", "n3");
    deploy(world, 4, "n1");
    await call();
  });
  expect(versions.join(" ")).toBe("2,2 1,2");
});

/** A quarter of them have each pair of versions on each pair of nodes. */
const mixes = [1, 2, 3, 4]
  .flatMap((one, _, all) => all.flatMap((two) => all.map((three) => [one, two, three] as const)))
  .filter(([one, two, three]) => isLong || (one + two + three) % 4 === 3);

test.each(mixes)("tables of version 2 get a leader among the versions %i, %i and %i", async (...mix) => {
  const versions = await versionsAfter(1, async (world, call) => {
    deploy(world, 2, "n1", "n2");
    await call();
    for (const [at, version] of mix.entries()) deploy(world, version, `n${at + 1}`);
    const before = world.leaders.get("cart")?.length ?? 0;
    served(await new User(world, "eu").add(9));
    expect(world.leaders.get("cart")?.length).toBeLessThanOrEqual(before + 3);
    await world.sleep(12_000);
  });
  const [code, tables] = versions[1] as [number, number];
  expect(tables).toBe(Math.max(code, 2));
  expect(code > 1 || mix.filter((version) => version === 1).length > 1).toBe(true);
});
