/** Tests faults between callers and one node, of which its peers notice nothing. */

import { expect, test } from "vitest";
import { isLong } from "../../../harness/extent.ts";
import type { Place } from "../map.ts";
import { begin, every } from "../benchmark/scenes.ts";
import { User } from "../user.ts";
import { inWorld, type World } from "../world.ts";

/** Loses a share of the responses of these nodes to Workers, and returns the function that ends that. */
function loseResponses(world: World, nodes: RegExp, share: number, callers = "worker"): () => void {
  const deliveryOf = world.network.deliveryOf.bind(world.network);
  world.network.deliveryOf = (passage) =>
    nodes.test(passage.from) && passage.to.includes(callers) && world.random.next() < share
      ? { kind: "lost", noticedAfterMs: 20 }
      : deliveryOf(passage);
  return () => void (world.network.deliveryOf = deliveryOf);
}

function play<Value>(scene: (world: World) => Promise<Value>): Promise<Value> {
  return inWorld({ seed: 1, map: "A", commitMs: 15, keepLeader: true }, async (world) => {
    world.timeline.isTracing = false;
    await begin(world);
    return await scene(world);
  });
}

/** Writes from new isolates, and returns the nodes that have responded. A failed write counts as its status. */
async function writeFor(
  world: World,
  seconds: number,
  pauseMs: number,
  places: readonly Place[] = ["eu"],
): Promise<readonly string[]> {
  const answers = await every(
    world,
    () => pauseMs,
    (1000 * seconds) / pauseMs,
    (number) => new User(world, places[number % places.length]!).put(),
  );
  return [...new Set(answers.map(({ status, node }) => String(status < 300 ? node : status)))];
}

test.each([2000, 30_000])(
  "the chosen leader returns only when callers hear it, with a write each %i ms",
  async (pauseMs) => {
    const [during, after] = await play(async (world) => {
      const heal = loseResponses(world, /n1$/, 1);
      await writeFor(world, 20, 1000);
      await world.sleep(600_000);
      const terms = world.leaders.get("default");
      const sick = await writeFor(world, 120, pauseMs);
      expect(world.leaders.get("default")).toEqual(terms);
      heal();
      return [sick, await writeFor(world, 90, pauseMs)];
    });
    expect(during).toEqual([expect.stringMatching(/^n[23]$/)]);
    expect(after.at(-1)).toBe("n1");
  },
);

test.each([
  ["hands over if callers lose half of its responses", /n1$/, "n3"],
  ["passes over a follower that has the same fault", /n[13]$/, "n2"],
  ["stays if callers lose half of all responses", /default/, "n1"],
])("a leader %s", async (_, nodes, leader) => {
  const seen = await play(async (world) => {
    const heal = loseResponses(world, nodes, 0.5);
    await writeFor(world, 40, 250);
    heal();
    return await writeFor(world, 2, 250);
  });
  expect(seen).toEqual([leader]);
});

test.each(isLong ? [1, 0.2] : [0.2])(
  "the leadership does not move to a voter of whose responses one region loses %d",
  async (share) => {
    const places = ["eu", "eu", "eu", "us"] as const;
    const [during, after] = await play(async (world) => {
      const healAll = loseResponses(world, /n1$/, 1);
      await writeFor(world, 20, 1000);
      healAll();
      const heal = loseResponses(world, /n1$/, share, "us.worker");
      await world.sleep(570_000);
      const sick = await writeFor(world, 80, 500, places);
      heal();
      return [sick, await writeFor(world, 30, 500, places)];
    });
    expect(during).toEqual([expect.stringMatching(/^n[23]$/)]);
    expect(after.at(-1)).toBe("n1");
  },
);

test("a region that hears all nodes badly does not hold the leadership back", async () => {
  const seen = await play(async (world) => {
    const heal = loseResponses(world, /n1$/, 1);
    await writeFor(world, 20, 1000);
    heal();
    await world.sleep(600_000);
    loseResponses(world, /default/, 0.3, "us.worker");
    await writeFor(world, 60, 250, ["us", "eu", "eu", "eu", "eu", "eu", "eu", "eu"]);
    return await writeFor(world, 1, 250);
  });
  expect(seen).toEqual(["n1"]);
});

test("a region that loses half of its responses from all nodes does not move the leadership", async () => {
  const leaders = await play(async (world) => {
    loseResponses(world, /n\d$/, 0.5, "as.worker");
    const users = (["eu", "as", "as"] as const).map((place) => new User(world, place));
    const answers = await every(
      world,
      () => 500,
      180,
      (number) => users[number % 3]!.put(),
    );
    return [...new Set(answers.flatMap(({ status, node }) => (status < 300 ? node : [])))];
  });
  expect(leaders).toEqual(["n1"]);
});
