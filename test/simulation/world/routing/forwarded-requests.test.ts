/** Tests requests that a stub passes on to a node. */

import { expect, test } from "vitest";
import { groupTarget } from "../../../../src/group/base/target.ts";
import { forward } from "../../../../src/classes/caller/forward.ts";
import { begin } from "../benchmark/scenes.ts";
import { cartClass } from "../user.ts";
import { inWorld, type World } from "../world.ts";

/** Returns the status or the error, and the time. `answer` stands for `onRequest`. */
function pass(
  method: string,
  answer: (world: World, node: string, init?: RequestInit) => Promise<Response>,
  isLeft = false,
  before?: (world: World) => void,
) {
  return inWorld({ seed: 1, map: "A", commitMs: 15, keepLeader: true, nodeClass: cartClass }, async (world) => {
    await begin(world);
    before?.(world);
    const env = world.envOf(world.nameIsolate("eu"));
    const getByName = (name: string, options: never) => ({
      fetch: (url: unknown, init: never) =>
        typeof url === "string" ? env.RAFT_NODE.getByName(name, options).fetch(url, init) : answer(world, name, init),
    });
    const target = groupTarget({ ...env, RAFT_NODE: { getByName } as never }, "default");
    const startMs = world.nowMs;
    const outcome = await forward(target, new Request("http://example.com/", { method }), {
      isLeft,
      mustHaveMoved: false,
      prepare: () => Promise.resolve(),
      onSent: () => undefined,
    }).then(
      (response) => response?.status,
      (error: unknown) => error,
    );
    // The search for another node has pauses of random length, and ends between 10.4 and 10.7 s.
    return [outcome, Math.floor((world.nowMs - startMs) / 1000)];
  });
}

test.each([
  ["GET", 200, 10],
  ["POST", { code: "timeout", ambiguous: true }, 10],
])("a %s leaves a node that hangs", async (method, outcome, seconds) => {
  const seen = await pass(method, async (world, node) => {
    world.network.faults.set("weur", "hanging");
    return node === "default/n1" ? await new Promise(() => undefined) : new Response();
  });
  expect(seen).toMatchObject([outcome, seconds]);
});

test("a node that responds can take any time", async () => {
  expect(await pass("POST", (world) => world.sleep(25_000).then(() => new Response()))).toEqual([200, 25]);
});

test("a request that a method has left is aborted after 30 seconds, and not repeated", async () => {
  const untilAborted = (_world: World, _node: string, init?: RequestInit): Promise<Response> =>
    new Promise((_, reject) => {
      init?.signal?.addEventListener("abort", () => reject(init.signal?.reason as Error));
    });
  expect(await pass("GET", untilAborted, true)).toMatchObject([{ code: "timeout", ambiguous: true }, 30]);
});

test.each([
  ["leaves a node that is cut off from its peers", /^default\/n1/, 200],
  ["reaches a node without a majority", /^default\//, 201],
])("a request %s", async (_, isolated, status) => {
  const isolate = ({ network }: World): void => {
    const deliveryOf = network.deliveryOf.bind(network);
    network.deliveryOf = (passage) => {
      const ends = [passage.from, passage.to];
      const isCut = ends.every((end) => end.includes("/")) && ends.some((end) => isolated.test(end));
      return isCut ? { kind: "lost", noticedAfterMs: null } : deliveryOf(passage);
    };
  };
  const answer = (_world: World, node: string) =>
    Promise.resolve(new Response(null, { status: isolated.test(node) ? 201 : 200 }));
  expect((await pass("POST", answer, false, isolate))[0]).toBe(status);
});
