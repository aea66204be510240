/** Tests concurrent calls of one request to one group. */

import { describe, expect, test } from "vitest";
import { minRequests } from "../../../../src/node/turn/admission.ts";
import { isLong } from "../../../harness/extent.ts";
import { begin, restMs } from "../benchmark/scenes.ts";
import { cartClass, User } from "../user.ts";
import { inWorld, type World } from "../world.ts";

const regions = ["weur", "enam", "eeur", "apac"] as const;
const members = Array.from({ length: 7 }, (_, at) => ({
  id: `n${at + 1}`,
  locationHint: regions[at % 4]!,
  role: "voter",
}));
const settings = { map: "A", commitMs: 21, keepLeader: true } as const;

/** The leader is only known while its object is in memory. */
function prepareHang(world: World, group: string): () => void {
  const hanging = [...new Set([world.leader(group), "n1", "n2", "n3"])].slice(0, 3);
  const deliveryOf = world.network.deliveryOf.bind(world.network);
  return () => {
    world.network.deliveryOf = (passage) =>
      hanging.some((id) => (passage.from + passage.to).includes(`/${id}`))
        ? { kind: "lost", noticedAfterMs: null }
        : deliveryOf(passage);
  };
}

function withSeven<Result>(
  more: { seed: number; nodeClass?: typeof cartClass },
  scene: (world: World) => Promise<Result>,
) {
  return inWorld({ ...settings, ...more, vars: { RAFT_MEMBERS: members } }, async (world) => {
    for (const { id, locationHint } of members) world.regions.set(id, locationHint);
    await begin(world);
    return await scene(world);
  });
}

const withContext = (user: User): User => Object.assign(user, { passesContext: () => true });

const crowds: Record<string, (user: User) => Promise<unknown[]>> = {
  "twenty calls that begin together": (user) => withContext(user).addToEach(1, 20),
  "as many calls as a leader always admits": (user) => withContext(user).addToEach(1, minRequests),
  "calls with an await between them": (user) => user.callOften("write"),
  "stale reads": (user) => user.callOften("stale read"),
  "ten calls of a Durable Object, which travel alone,": (user) => user.callOften("write", 10),
};

describe.each(isLong ? [1, 2, 5] : [5])("the leader and two others of seven voters hang, seed %i", (seed) => {
  test.each(Object.keys(crowds))("%s reach a resting object from a new isolate", async (name) => {
    const errors = await withSeven({ seed, nodeClass: cartClass }, async (world) => {
      await new User(world, "us").addToEach(1);
      const hang = prepareHang(world, "cart0");
      await world.sleep(restMs);
      hang();
      return await crowds[name]!(new User(world, "us"));
    });
    expect(errors).toEqual([]);
  });

  test("writes without a key free their calls for the search", async () => {
    const errors = await withSeven({ seed }, async (world) => {
      const user = new User(world, "us");
      await user.callOften("put");
      prepareHang(world, "default")();
      return await user.callOften("put");
    });
    expect(errors).toEqual([]);
  });
});

test("twenty calls get a resting object a new leader in one election, although that needs all four remaining voters", () =>
  withSeven({ seed: 2, nodeClass: cartClass }, async (world) => {
    await new User(world, "us").addToEach(1);
    const hang = prepareHang(world, "cart0");
    await world.sleep(restMs);
    hang();
    await withContext(new User(world, "us")).addToEach(1, 20);
    expect(world.leaders.get("cart0")?.map(({ term }) => term)).toEqual([1, 2]);
  }));
