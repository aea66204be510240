/** Tests requests that wait for the record of their token. */

import { expect, test } from "vitest";
import { begin } from "./scenes.ts";
import { User } from "./user.ts";
import { inWorld, type World } from "./world.ts";

function silenceSystemGroup(world: World, forMs: number): void {
  const [deliveryOf, untilMs] = [world.network.deliveryOf.bind(world.network), world.nowMs + forMs];
  world.network.deliveryOf = (passage) =>
    passage.to.startsWith("_system/") && world.nowMs < untilMs
      ? { kind: "lost", noticedAfterMs: null }
      : deliveryOf(passage);
}

test("a request waits for the system group within its timeout", async () => {
  await inWorld({ seed: 1, map: "A", commitMs: 15, keepLeader: true }, async (world) => {
    await begin(world);
    const body = JSON.stringify({ name: "app", role: "writer", groups: ["default"] });
    const { text } = await new User(world, "eu").ask("POST", "tokens", { body });
    const headers = { authorization: `Bearer ${(JSON.parse(text) as { token: string }).token}` };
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
