/** Tests requests that wait through a long loss of the majority. */

import { expect, test } from "vitest";
import { begin } from "../benchmark/scenes.ts";
import { User } from "../user.ts";
import { inWorld } from "../world.ts";

test.each([2, 3])("seed %i: a waiter gets its lock soon after a quarter of an hour", async (seed) => {
  await inWorld({ seed, map: "A", commitMs: 15, keepLeader: true }, async (world) => {
    await begin(world);
    const { token } = JSON.parse((await new User(world, "eu").ask("POST", "locks/a?ttl=1h")).text) as { token: number };
    const waiting = new User(world, "as").ask("POST", "locks/a?wait=60m", { headers: { accept: "text/event-stream" } });
    await world.sleep(3000);
    const [deliveryOf, untilMs] = [world.network.deliveryOf.bind(world.network), world.nowMs + 800_000 + seed * 70_000];
    world.network.deliveryOf = (passage) =>
      world.nowMs < untilMs && /default\/n[12]/.test(passage.from + passage.to)
        ? { kind: "lost", noticedAfterMs: null }
        : deliveryOf(passage);
    await world.sleep(untilMs + 15_000 - world.nowMs);
    expect((await new User(world, "eu").ask("DELETE", `locks/a?token=${token}`)).status).toBe(200);
    const releasedMs = world.nowMs;
    expect((await waiting).text).toContain("event: held");
    expect(world.nowMs - releasedMs).toBeLessThan(5000);
  });
});
