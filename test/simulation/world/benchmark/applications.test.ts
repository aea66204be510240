/** Tests that the client and the binding stay at the limits of distance. */

import { expect, test } from "vitest";
import { applications } from "./applications.ts";
import { begin, tokenIn } from "./scenes.ts";
import { overHttp } from "../transports.ts";
import { inWorld } from "../world.ts";

const conditions = { map: "C", commitMs: 32, keepLeader: true, scale: 1 } as const;
const chosen = /client: (?!put)|binding: (?:second|put a minute)|RPC: put after/;

test.each(applications.filter(({ name }) => chosen.test(name)))("$name", async (figure) => {
  const { values } = await figure.measure(conditions);
  for (const [at, bound] of figure.targetsOn!(conditions).entries()) expect(values[at]).toBeLessThanOrEqual(bound);
});

test("a token with prefixes releases its lock, and learns of a loss", async () => {
  await inWorld({ ...conditions, seed: 1 }, async (world) => {
    const body = JSON.stringify({ name: "app", role: "writer", prefixes: ["a/"] });
    const raft = overHttp(world, "la", tokenIn(await (await begin(world)).ask("POST", "tokens", { body })));
    const other = overHttp(world, "la");
    await raft.withLock("a/l", ({ lease }) => raft.put("a/k", "", { lease }));
    expect(await other.get("a/k")).toBeNull();
    await expect(raft.withLock("a/l", ({ token }) => other.unlock("a/l", { token }))).rejects.toThrow("lock_not_held");
  });
});
