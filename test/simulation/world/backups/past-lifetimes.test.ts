/** Tests the law that an export of a past revision has the TTLs that an export had at that revision. */

import { expect, test } from "vitest";
import { KeyValueNode } from "../../../../src/store/node.ts";
import { loadRelease, previousRelease } from "../../../releases/nodes.ts";
import { Random } from "../../core/random.ts";
import { isLong } from "../../../harness/extent.ts";
import { day, hour, inProject, minute, type World } from "../world.ts";

const previous = await loadRelease(previousRelease);

async function lifetimesAt(world: World, query: string): Promise<Record<string, number>> {
  const { text } = await world.ask("weur", "GET", `export${query}`);
  const lines = text
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line) as { key?: string; ttl_ms?: number });
  return Object.fromEntries(
    lines.flatMap(({ key = "", ttl_ms: ttlMs }) => (ttlMs === undefined ? [] : [[key, ttlMs]])),
  );
}

test("a group with notes of renewals can be rolled back, and its nodes of 0.10.0 export a past revision", () =>
  inProject({}, async (world) => {
    const { id } = (await world.ask("weur", "POST", "leases?ttl=1h")).json as { id: string };
    await world.ask("weur", "PUT", `kv/a?lease=${id}`, { body: "1" });
    for (const nodeClass of [previous.KeyValueNode, KeyValueNode]) {
      await world.sleep(minute);
      await world.ask("weur", "POST", `leases/${id}/keepalive`);
      for (const object of world.objects.values()) Object.assign(object, { nodeClass });
      world.updateObjects("immediate");
      await world.ask("weur", "PUT", "kv/b", { body: "1" });
      expect((await lifetimesAt(world, "?revision=2"))["a"]).toBeGreaterThan(hour - minute);
    }
  }));

test.each(isLong ? [1, 2, 3, 4, 5, 6] : [1])("later renewals do not change the TTLs of a revision (seed %i)", (seed) =>
  inProject({ seed }, async (world) => {
    const random = new Random(seed, "renewals");
    const leases: string[] = [];
    for (const ttlMs of [hour, day, 90 * day]) {
      leases.push(((await world.ask("weur", "POST", `leases?ttl=${ttlMs}ms`)).json as { id: string }).id);
    }
    const seen = new Map<number, Record<string, number>>();
    for (let step = 0; step < 12; step += 1) {
      await world.sleep(random.pick([3000, minute, 5 * minute]));
      for (const id of leases.filter(() => random.chance(0.5))) {
        await world.ask("weur", "POST", `leases/${id}/keepalive`);
      }
      await world.sleep(random.pick([0, minute]));
      const put = await world.ask("weur", "PUT", `kv/k${random.below(4)}?lease=${random.pick(leases)}`, { body: "1" });
      seen.set((put.json as { revision: number }).revision, await lifetimesAt(world, ""));
    }
    await world.ask("weur", "DELETE", `leases/${leases[0]}`);
    await world.deploy();
    await world.ask("weur", "PUT", "kv/last", { body: "1" });
    expect(seen.size).toBe(12);
    for (const [revision, then] of seen) {
      const now = await lifetimesAt(world, `?revision=${revision}`);
      const wrong = Object.entries(then).filter(([key, ttlMs]) => !(now[key]! >= ttlMs && now[key]! < ttlMs + 12_000));
      expect([revision, wrong]).toEqual([revision, []]);
    }
  }),
);
