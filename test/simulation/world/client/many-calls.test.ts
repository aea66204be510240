/** Tests requests that need a call for each of their many items. */

import { expect, test } from "vitest";
import { begin } from "../benchmark/scenes.ts";
import { User } from "../user.ts";
import { inWorld } from "../world.ts";

const options = { seed: 1, map: "A", commitMs: 15, keepLeader: true } as const;

test.each([1, 40, 1000])("a token with a prefix writes a batch of 1,000 keys on %i leases", async (leases) => {
  await inWorld(options, async (world) => {
    await begin(world);
    const user = new User(world, "as");
    const grant = JSON.stringify({ name: "app", role: "writer", groups: ["default"], prefixes: ["a/"] });
    const { token } = JSON.parse((await user.ask("POST", "tokens", { body: grant })).text) as { token: string };
    const headers = { authorization: `Bearer ${token}` };
    await Promise.all(
      Array.from({ length: leases }, (_, at) => user.ask("POST", `leases?ttl=1h&id=${at + 1}`, { headers })),
    );
    const line = (_: unknown, at: number) =>
      JSON.stringify({ put: { key: `a/${at}`, value: "v", lease: String(1 + (at % leases)) } });
    const { text } = await user.ask("POST", "batch", { headers, body: Array.from({ length: 1000 }, line).join("\n") });
    expect(
      text
        .trim()
        .split("\n")
        .filter((one) => !one.includes('"error"')),
    ).toHaveLength(1000);
  });
});

test.each([
  ["10s", false],
  ["2s", true],
])("a list with a timeout of %s has the state of each group while a region hangs", async (timeout, isCut) => {
  await inWorld(options, async (world) => {
    await begin(world);
    const user = new User(world, "as");
    const names = Array.from({ length: 40 }, (_, at) => `g${10 + at}`);
    await Promise.all(names.map((name) => user.ask("PUT", `groups/${name}`)));
    const deliveryOf = world.network.deliveryOf.bind(world.network);
    world.network.deliveryOf = (passage) =>
      /^g\d+\/n1/.test(passage.to) ? { kind: "lost", noticedAfterMs: null } : deliveryOf(passage);
    type Page = { groups: { group: string; state: string }[]; cursor: string | null };
    const pages: Page[] = [];
    while (pages.at(-1)?.cursor !== null) {
      const cursor = pages.length === 0 ? "" : `&cursor=${pages.at(-1)!.cursor}`;
      pages.push(JSON.parse((await user.ask("GET", `groups?status=true&timeout=${timeout}${cursor}`)).text) as Page);
    }
    const reached = pages.flatMap(({ groups }) => groups).filter(({ state }) => state !== "unreachable");
    expect(reached.map(({ group }) => group)).toEqual(["default", ...names]);
    expect(pages.length > 1).toBe(isCut);
  });
});
