/** Tests that the short timeout of a distant caller is no evidence against a healthy leader. */

import { expect, test } from "vitest";
import { begin, every, restMs } from "./scenes.ts";
import { User } from "./user.ts";
import { inWorld } from "./world.ts";

function fromAsia(method: "get" | "put", timeoutMs: number, prepare: "healthy" | "hanging" = "healthy") {
  return inWorld({ seed: 1, map: "B", commitMs: 15, keepLeader: true }, async (world) => {
    world.timeline.isTracing = false;
    await begin(world);
    await world.sleep(restMs);
    if (prepare === "hanging") world.network.faults.set("enam", prepare);
    const before = world.leaders.get("default")!.length;
    const user = new User(world, "as");
    const ask = () => user[method](`${method === "put" ? "k" : ""}?timeout=${timeoutMs}ms`);
    const answers = await every(world, () => 15_000, 4, ask);
    return { elections: world.leaders.get("default")!.length - before, statuses: answers.map(({ status }) => status) };
  });
}

test.each([
  ["get", 100],
  ["put", 100],
  ["put", 200],
] as const)("a %s with a timeout of %i ms causes no election", async (method, timeoutMs) => {
  expect(await fromAsia(method, timeoutMs)).toMatchObject({ elections: 0 });
});

test("a read succeeds if the nearest majority responds within its timeout", async () => {
  expect(await fromAsia("get", 200)).toEqual({ elections: 0, statuses: [200, 200, 200, 200] });
});

test("a leader that hangs is replaced all the same", async () => {
  expect(await fromAsia("put", 200, "hanging")).toMatchObject({ elections: 1 });
});
