/** Tests each undocumented behaviour of the runtime that the library uses. */

import { runInDurableObject } from "cloudflare:test";
import { env, exports } from "cloudflare:workers";
import { expect, test } from "vitest";
import { blockEndsLater, knownLength } from "../../src/support/observed.ts";
import type { GateEnv, Gateless } from "./gate-objects.ts";

const { GATE } = env as unknown as GateEnv;
const worker = Reflect.get(exports, "Gateless") as Service<Gateless>;

test("an empty blockConcurrencyWhile ends in a later event, also within a transaction", async () => {
  const found = await runInDurableObject(GATE.getByName("events"), async (_, ctx) => [
    await blockEndsLater(ctx, 10_000),
    await ctx.storage.transaction(() => blockEndsLater(ctx, 10_000)),
  ]);
  expect(found).toEqual([true, true]);
});

test("only the context that the platform gives to a Worker proves one", async () => {
  expect(await worker.appVerdicts()).toEqual({ own: "together", copy: "alone" });
  expect(await GATE.getByName("app").appVerdicts()).toEqual({ own: "alone", copy: "alone" });
});

test("an object is recognized in its later events, and no other is taken for it", async () => {
  const [one, other] = [GATE.getByName("remembered"), GATE.getByName("stranger")];
  await one.remember();
  expect([await one.isRemembered(), await other.isRemembered()]).toEqual([true, false]);
});

test("a stream shows its length if the runtime knows it beforehand", () => {
  const streams = [new Blob(["abc"]).stream(), new FixedLengthStream(5).readable, new ReadableStream()];
  expect(streams.map(knownLength)).toEqual([3, 5, null]);
});

test("a request of a Worker is told from the one before it", async () => {
  await worker.tellsCallersApart();
  expect(await worker.tellsCallersApart()).toBe(true);
});
