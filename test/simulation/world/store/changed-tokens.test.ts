/** Tests that an open watch follows the rights of its token, from the moment at which their change has returned. */

import { expect, test } from "vitest";
import { connect, RaftAdmin, type TokenChange } from "../../../../src/client/index.ts";
import { Random } from "../../core/random.ts";
import { fetchOfIsolate } from "../transports.ts";
import { inWorld, minute, usualSettings, type World } from "../world.ts";

const settings = { ...usualSettings, vars: { API_TOKEN: "root" } };
const groups = ["default", "shop"];
const keys = ["a/1/k", "b/k"];

const clientOf = (world: World, token: string, group = "default") =>
  connect({ url: "http://localhost", fetch: fetchOfIsolate(world, "eu"), token, group });

function drawChange(random: Random): TokenChange {
  return random.pick<TokenChange>([
    { groups: random.pick([["default"], ["shop"], ["sh*"], ["*"], groups]) },
    { prefixes: random.pick<readonly string[] | "all">([["a/"], ["a/1/"], ["a/2/"], ["b/"], ["a/", "b/"], "all"]) },
    { role: random.pick(["reader", "writer"]) },
    { quotas: { keys: random.pick([0, 10, 20]) } },
    { ttl: random.pick(["1h", "1d"]) },
  ]);
}

test.each([1, 2, 3, 4, 5, 6, 7, 8])("seed %i: a watch gets exactly the changes that its token may read", (seed) =>
  inWorld({ ...settings, seed }, async (world) => {
    const random = new Random(seed, "rights");
    const admin = new RaftAdmin(clientOf(world, "root"));
    const { id, token } = await admin.createToken({ name: "app", role: "writer", groups: ["*"] });
    const end = new AbortController();
    const open = async (group: string, key: string) => {
      const [seen, expected] = [[] as string[], [] as string[]];
      const watch = await clientOf(world, token, group).watch({ key, signal: end.signal });
      void (async () => {
        for await (const message of watch) {
          if (message.type === "changes") seen.push(...message.changes.map(({ entry }) => entry.text()));
        }
      })().catch(() => undefined);
      return { group, key, seen, expected, isValid: true, writer: clientOf(world, "root", group) };
    };
    const watches = await Promise.all(groups.flatMap((group) => keys.map((key) => open(group, key))));
    const write = async (value: string, { writer, key, expected, isValid }: (typeof watches)[number]) => {
      await writer.put(key, value);
      if (isValid) expected.push(value);
    };
    const last = random.between(1, 4);
    for (let step = 0; step <= last; step += 1) {
      if (random.chance(0.3)) await world.sleep(random.pick([2, 11]) * minute);
      // The isolates of the watches then have the record that is about to change.
      await Promise.all(watches.map((watch) => write(`before step ${step}`, watch)));
      await world.sleep(500);
      if (step < last) {
        const now = await admin.updateToken(id, drawChange(random));
        for (const watch of watches) {
          const hasGroup = now.groups.some((name) => watch.group.startsWith(name.replace("*", "")));
          const hasKey = now.prefixes.length === 0 || now.prefixes.some((prefix) => watch.key.startsWith(prefix));
          watch.isValid &&= hasGroup && hasKey;
        }
      } else {
        await (random.chance(0.5) ? admin.revokeToken(id) : admin.rotateToken(id, { overlap: "0s" }));
        for (const watch of watches) watch.isValid = false;
      }
      await Promise.all(watches.map((watch) => write(`step ${step}`, watch)));
      await world.sleep(5000);
    }
    end.abort();
    expect(watches.map(({ seen }) => seen)).toEqual(watches.map(({ expected }) => expected));
  }),
);

test("a change calls only the groups in which the token has lost a right", () =>
  inWorld(settings, async (world) => {
    const admin = new RaftAdmin(clientOf(world, "root"));
    for (const group of ["a", "b", "c"]) await admin.putGroup(group);
    const { id } = await admin.createToken({ name: "app", role: "reader", groups: ["a"] });
    const calledBy = async (change: () => Promise<unknown>): Promise<string> => {
      const called = new Set<string>();
      world.onCall = (from, to) => void (from.includes("/") || called.add(to.slice(0, to.indexOf("/"))));
      await change();
      return [...called]
        .filter((group) => group.length === 1)
        .toSorted()
        .join();
    };
    expect(await calledBy(() => admin.updateToken(id, { role: "writer", ttl: "1d" }))).toBe("");
    expect(await calledBy(() => admin.rotateToken(id))).toBe("");
    expect(await calledBy(() => admin.updateToken(id, { groups: ["b"] }))).toBe("a");
    // A repetition completes an earlier attempt.
    expect(await calledBy(() => admin.updateToken(id, { groups: ["b"] }))).toBe("a");
    await world.sleep(11 * minute);
    expect(await calledBy(() => admin.revokeToken(id))).toBe("b");
  }));

test("an admin that revokes its own token ends its connections", () =>
  inWorld(settings, async (world) => {
    const rights = { name: "ann", role: "admin", groups: ["*"] } as const;
    const { id, token } = await new RaftAdmin(clientOf(world, "root")).createToken(rights);
    expect(await new RaftAdmin(clientOf(world, token)).revokeToken(id)).toMatchObject({ unreached: [] });
  }));

test("a token without groups gets the group of the call", () =>
  inWorld(settings, async (world) => {
    const fetch = fetchOfIsolate(world, "eu");
    const groupsOf = async (options: object): Promise<readonly string[]> => {
      const admin = new RaftAdmin(connect({ url: "http://localhost", fetch, token: "root", ...options }));
      return (await admin.createToken({ name: "app", role: "writer" })).groups;
    };
    expect(await groupsOf({})).toEqual(["default"]);
    expect(await groupsOf({ group: "acme" })).toEqual(["acme"]);
    expect(await groupsOf({ group: "orders", partitions: 4 })).toEqual(["orders._p4.*"]);
    const init = { method: "POST", headers: { authorization: "Bearer root" }, body: '{"name":"a","role":"reader"}' };
    expect(await (await fetch("http://localhost/v1/tokens", init)).json()).toMatchObject({ groups: ["default"] });
  }));
