/** Tests requests that wait for the record of their token. */

import { expect, test } from "vitest";
import { begin } from "../benchmark/scenes.ts";
import { User } from "../user.ts";
import { inWorld, type World } from "../world.ts";

function silenceSystemGroup(world: World, forMs: number): void {
  const [deliveryOf, untilMs] = [world.network.deliveryOf.bind(world.network), world.nowMs + forMs];
  world.network.deliveryOf = (passage) =>
    passage.to.startsWith("_system/") && world.nowMs < untilMs
      ? { kind: "lost", noticedAfterMs: null }
      : deliveryOf(passage);
}

async function withToken(world: World): Promise<Record<string, string>> {
  const body = JSON.stringify({ name: "app", role: "writer", groups: ["default"] });
  const { text } = await new User(world, "eu").ask("POST", "tokens", { body });
  return { authorization: `Bearer ${(JSON.parse(text) as { token: string }).token}` };
}

test("a request waits for the system group within its timeout", async () => {
  await inWorld({ seed: 1, map: "A", commitMs: 15, keepLeader: true }, async (world) => {
    await begin(world);
    const headers = await withToken(world);
    silenceSystemGroup(world, 15_000);
    const answers = await Promise.all(
      ["60s", "2s", "soon"].map((timeout) => new User(world, "eu").put(`new?timeout=${timeout}`, headers)),
    );
    expect(answers.map(({ status }) => status)).toEqual([201, 503, 503]);
  });
});

test("so do the users of etcd's API, with a password or a token", async () => {
  await inWorld({ seed: 1, map: "A", commitMs: 15, keepLeader: true }, async (world) => {
    await begin(world);
    const call = (path: string, body: object, headers = {}) =>
      new User(world, "eu").ask("POST", `groups/default/v3/${path}`, { body: JSON.stringify(body), headers });
    const root = { name: "root", password: "a long password" };
    await call("auth/user/add", root);
    await call("auth/user/grant", { user: "root", role: "root" });
    await call("auth/enable", {});
    const { token } = JSON.parse((await call("auth/authenticate", root)).text) as { token: string };
    silenceSystemGroup(world, 5500);
    const answers = await Promise.all([
      call("auth/authenticate", root),
      call("kv/range", { key: "YQ==" }, { authorization: token }),
    ]);
    expect(answers.map(({ status }) => status)).toEqual([200, 200]);
  });
});

test("so does a later check of the token", async () => {
  await inWorld({ seed: 1, map: "A", commitMs: 15, keepLeader: true }, async (world) => {
    await begin(world);
    const [user, headers] = [new User(world, "eu"), await withToken(world)];
    await user.ask("POST", "locks/a?ttl=15s");
    const waiting = user.ask("POST", "locks/a?ttl=600s&wait=60s&timeout=60s", { headers });
    await world.sleep(3000);
    silenceSystemGroup(world, 30_000);
    expect((await waiting).status).toBe(201);
  });
});

test("requests that wait for their token count with their URLs", async () => {
  await inWorld({ seed: 1, map: "A", commitMs: 15, keepLeader: true }, async (world) => {
    await begin(world);
    const [user, headers] = [new User(world, "eu"), await withToken(world)];
    silenceSystemGroup(world, 60_000);
    const answers = await Promise.all(Array.from({ length: 800 }, () => user.put("k".repeat(15_000), headers)));
    expect(new Set(answers.map(({ status }) => status))).toEqual(new Set([429, 503]));
  });
});
