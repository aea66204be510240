/** Tests that the id of a change resumes a watch in its own store, and in no other. */

import { expect, test } from "vitest";
import type { WatchMessage } from "../../../../src/client/index.ts";
import { Random } from "../../core/random.ts";
import { loadBinding, overHttp, overRpc } from "../transports.ts";
import { inWorld, usualSettings, type World } from "../world.ts";

const doors = ["client", "binding"] as const;

async function inStore<Value>(seed: number, scene: (store: Store) => Promise<Value>): Promise<Value> {
  const Binding = await loadBinding();
  return await inWorld({ ...usualSettings, seed }, (world) => scene(storeIn(world, Binding)));
}

type Store = ReturnType<typeof storeIn>;

function storeIn(world: World, Binding: Parameters<typeof overRpc>[2]) {
  const [client, binding] = [overHttp(world, "eu"), overRpc(world, "eu", Binding)];
  return {
    /** Each revision has two changes. */
    async fill(revisions: number): Promise<void> {
      for (let at = 0; at < revisions; at += 1) {
        await client.txn({ success: ["a", "b"].map((end) => ({ put: { key: `k${at}${end}`, value: "" } })) });
      }
    },
    async changes(door: (typeof doors)[number], start: { from: number } | { after: string }, last: string) {
      const watch = await (door === "client" ? client : binding).watch({ prefix: "k", ...start });
      const seen: { readonly key: string; readonly id: string }[] = [];
      while (seen.at(-1)?.key !== last) {
        const message = (await watch.next()) as WatchMessage;
        if (message.type === "changes") seen.push(...message.changes.map(({ entry, id }) => ({ key: entry.key, id })));
      }
      watch.close();
      return seen;
    },
  };
}

test.each([1, 2, 3, 4])("seed %i: an id is valid at each door of its store, and at none of another", async (seed) => {
  const random = new Random(seed, "ids");
  const after = await inStore(seed, async (store) => {
    await store.fill(3);
    const all = await store.changes(doors[seed % 2]!, { from: 1 }, "k2b");
    const at = random.below(all.length - 1);
    const { id } = all[at]!;
    for (const door of doors) {
      // 0.10.0 had only the position in its ids.
      for (const given of [id, id.split(":")[1]!]) {
        expect(await store.changes(door, { after: given }, "k2b")).toEqual(all.slice(at + 1));
      }
    }
    return id;
  });
  await inStore(seed + 100, async (store) => {
    await store.fill(5);
    for (const door of doors) {
      await expect(store.changes(door, { after }, "k4b")).rejects.toThrow(/Read the keys again/);
    }
  });
});
