/** Tests crowds of short requests that hold much memory because of their caller's rights, or of the records that they change. */

import { expect, test } from "vitest";
import { begin } from "../benchmark/scenes.ts";
import { User } from "../user.ts";
import { inWorld, type World } from "../world.ts";

const options = { seed: 1, map: "A", commitMs: 15, keepLeader: true } as const;
const prefixes = ["a/", ...Array.from({ length: 15 }, (_, at) => String(at).padEnd(256, "p"))];

function silence(world: World, objects: RegExp): void {
  const deliveryOf = world.network.deliveryOf.bind(world.network);
  world.network.deliveryOf = (passage) =>
    objects.test(passage.to) ? { kind: "lost", noticedAfterMs: null } : deliveryOf(passage);
}

async function withToken(world: World, rights: object) {
  await begin(world);
  const user = new User(world, "as");
  const body = JSON.stringify({ name: "app", role: "writer", groups: ["*"], ...rights });
  const { token, id } = JSON.parse((await user.ask("POST", "tokens", { body })).text) as { token: string; id: string };
  return { user, id, headers: { authorization: `Bearer ${token}` } };
}

test.each([
  ["kv/a/1", prefixes, true],
  ["groups/default/health", prefixes, true],
  ["kv/a/1", ["a/"], false],
])("case %#: open requests to %s count with their rights", async (path, given, isRefused) => {
  await inWorld(options, async (world) => {
    const { user, headers } = await withToken(world, { prefixes: given });
    await user.put("a/1", headers);
    const answers = await Promise.all(Array.from({ length: 1000 }, () => user.ask("GET", path, { headers })));
    expect(new Set(answers.map(({ status }) => status))).toEqual(new Set(isRefused ? [200, 429] : [200]));
  });
});

test("batches take turns for the memory of their quotas", async () => {
  await inWorld(options, async (world) => {
    const { user, headers } = await withToken(world, { prefixes, quotas: { keys: 1000 } });
    const body = '{"put":{"key":"a/1","value":"v"}}\n'.repeat(200);
    const both = async () =>
      (await Promise.all([1, 2].map(() => user.ask("POST", "batch", { headers, body })))).map(({ text }) => text);
    expect((await both()).join()).not.toContain("error");
    silence(world, /^default\//);
    expect((await both()).filter((text) => text.includes("overloaded"))).toHaveLength(1);
  });
});

test("of a crowd of new roles, exactly those with a success exist", async () => {
  await inWorld(options, async (world) => {
    await begin(world);
    const user = new User(world, "eu");
    const call = (path: string, body: object) =>
      user.ask("POST", `groups/default/v3/auth/role/${path}`, { body: JSON.stringify(body) });
    const names = Array.from({ length: 150 }, (_, at) => `r${100 + at}`);
    const statuses = await Promise.all(names.map(async (name) => (await call("add", { name })).status));
    expect(new Set(statuses)).toEqual(new Set([200, 429]));
    const roles = names.filter((_, at) => statuses[at] === 200);
    expect(JSON.parse((await call("list", {})).text)).toMatchObject({ roles });
  });
});

test("a revocation disconnects at all healthy nodes while a region hangs", async () => {
  await inWorld(options, async (world) => {
    const { user, id } = await withToken(world, {});
    const groups = Array.from({ length: 20 }, (_, at) => `g${10 + at}`);
    await Promise.all(groups.map((group) => user.ask("PUT", `groups/${group}`)));
    silence(world, /^g\d+\/n3/);
    const { text } = await user.ask("DELETE", `tokens/${id}?timeout=60s`);
    expect(JSON.parse(text)).toMatchObject({ unreached: groups.map((group) => `${group}/n3`) });
  });
});
