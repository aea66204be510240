/** Tests the walk over nodes that name each other. */

import { expect, test } from "vitest";
import { walkMembers } from "../../../../src/group/routing/health/member-walk.ts";

test("each node that a seed, a record or a response names is called once", async () => {
  const called: string[] = [];
  const ask = async (node: string, follow: (nodes: string[]) => void) => {
    called.push(node);
    follow(await Promise.resolve(node === "b" ? ["a", "c", "d"] : []));
  };
  const results = await walkMembers({ seeds: ["a"], records: [Promise.resolve(["a", "b"])], skipped: ["d"], ask });
  expect([called, results.size]).toEqual([["a", "b", "c"], 3]);
});

test("a node or a record that hangs does not delay a sufficient result", async () => {
  const never = new Promise<never>(() => {});
  const ask = (node: string) => (node === "a" ? never : Promise.resolve(true));
  const results = await walkMembers({ seeds: ["a"], records: [never, Promise.resolve(["b"])], ask, until: Boolean });
  expect([...results.keys()]).toEqual(["b"]);
});

test("an error ends the walk", async () => {
  await expect(walkMembers({ seeds: ["a"], ask: () => Promise.reject(new Error("revoked")) })).rejects.toThrow(
    "revoked",
  );
});
