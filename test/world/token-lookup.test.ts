/** Tests requests that wait for the record of their token. */

import { expect, test } from "vitest";
import { begin } from "./scenes.ts";
import { User } from "./user.ts";
import { inWorld } from "./world.ts";

test("a request waits for the system group within its timeout", async () => {
  await inWorld({ seed: 1, map: "A", commitMs: 15, keepLeader: true }, async (world) => {
    await begin(world);
    const body = JSON.stringify({ name: "app", role: "writer", groups: ["default"] });
    const { text } = await new User(world, "eu").ask("POST", "tokens", { body });
    const headers = { authorization: `Bearer ${(JSON.parse(text) as { token: string }).token}` };
    const [deliveryOf, untilMs] = [world.network.deliveryOf.bind(world.network), world.nowMs + 15_000];
    world.network.deliveryOf = (passage) =>
      passage.to.startsWith("_system/") && world.nowMs < untilMs
        ? { kind: "lost", noticedAfterMs: null }
        : deliveryOf(passage);
    const answers = await Promise.all(
      ["60s", "2s", "soon"].map((timeout) => new User(world, "eu").put(`new?timeout=${timeout}`, headers)),
    );
    expect(answers.map(({ status }) => status)).toEqual([201, 503, 503]);
  });
});
