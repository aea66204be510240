/** Tests requests that a stub passes on to a node. */

import { expect, test } from "vitest";
import { groupTarget } from "../../src/cluster/target.ts";
import { forward } from "../../src/replicated/forward.ts";
import { begin } from "./scenes.ts";
import { cartClass } from "./user.ts";
import { inWorld, type World } from "./world.ts";

/** Returns the status or the error, and the time. `answer` stands for `onRequest`. */
function pass(
  method: string,
  answer: (world: World, node: string, init?: RequestInit) => Promise<Response>,
  isLeft = false,
) {
  return inWorld({ seed: 1, map: "A", commitMs: 15, keepLeader: true, nodeClass: cartClass }, async (world) => {
    await begin(world);
    const env = world.envOf(world.nameIsolate("eu"));
    const getByName = (name: string) => ({
      fetch: (url: unknown, init: never) =>
        typeof url === "string" ? env.RAFT_NODE.getByName(name).fetch(url, init) : answer(world, name, init),
    });
    const target = groupTarget({ ...env, RAFT_NODE: { getByName } as never }, "default");
    const startMs = world.nowMs;
    const outcome = await forward(target, new Request("http://example.com/", { method }), isLeft).then(
      ({ status }) => status,
      (error: unknown) => error,
    );
    return [outcome, Math.round((world.nowMs - startMs) / 1000)];
  });
}

test.each([
  ["GET", 200],
  ["POST", { code: "timeout", ambiguous: true }],
])("a %s leaves a node that hangs", async (method, outcome) => {
  const seen = await pass(method, async (world, node) => {
    world.network.faults.set("weur", "hanging");
    return node === "default/n1" ? await new Promise(() => undefined) : new Response();
  });
  expect(seen).toMatchObject([outcome, 10]);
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
