/** Tests long writes in a group whose near voters commit faster than its far one receives. */

import { expect, test } from "vitest";
import { begin, served } from "./scenes.ts";
import type { User } from "./user.ts";
import { inWorld, type World } from "./world.ts";

const settings = { seed: 1, map: "A", commitMs: 15, keepLeader: true } as const;
const body = "x".repeat(1_000_000);

function delayFarVoter({ network }: World, delayMs: number): void {
  const deliveryOf = network.deliveryOf.bind(network);
  network.deliveryOf = (passage) => {
    const delivery = deliveryOf(passage);
    const isFar = delivery.kind === "arrives" && passage.to.startsWith("default/n2") && passage.way === "request";
    return isFar ? { ...delivery, afterMs: delivery.afterMs + delayMs } : delivery;
  };
}

/** Returns the time of each write. */
async function writeLong(user: User, count: number, query = ""): Promise<number[]> {
  const times = [];
  for (let at = 0; at < count; at += 1) times.push(served(await user.ask("PUT", `kv/long${query}`, { body })).ms);
  return times;
}

test("the far voter stays close enough to serve when the leader's region hangs", async () => {
  const written = await inWorld(settings, async (world) => {
    const user = await begin(world);
    delayFarVoter(world, 700);
    await Promise.all([1, 2, 3, 4].map(() => writeLong(user, 10)));
    world.network.faults.set("weur", "hanging");
    return await user.put();
  });
  expect(written.status).toBe(200);
});

test("a voter that hangs holds up long writes for a few seconds, fails none, and holds up no short one", async () => {
  const [long, short] = await inWorld(settings, async (world) => {
    const user = await begin(world);
    world.network.faults.set("enam", "hanging");
    return await Promise.all([writeLong(user, 16, "?timeout=3s"), world.sleep(1500).then(() => user.put())]);
  });
  expect(Math.max(...long)).toBeGreaterThan(1000);
  expect(Math.max(...long.slice(-4), served(short).ms)).toBeLessThan(200);
});
