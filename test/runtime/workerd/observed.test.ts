/** Tests each undocumented behaviour of the runtime that the library uses. */

import { runInDurableObject } from "cloudflare:test";
import { env, exports } from "cloudflare:workers";
import { expect, test } from "vitest";
import { PlainInstance } from "../../../src/classes/movable/plain-instance.ts";
import { blockEndsLater, knownLength } from "../../../src/support/platform/observed.ts";
import type { GateEnv, Gateless } from "./gate-objects.ts";

const { GATE, RAFT_BACKUPS: bucket } = env as unknown as GateEnv & { readonly RAFT_BACKUPS: R2Bucket };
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

test("a stream shows the length that the runtime knows beforehand, and none with all autogates on", () => {
  const streams = [new Blob(["abc"]).stream(), new FixedLengthStream(5).readable, new ReadableStream()];
  const hasAutogates = process.env["WORKERD_ALL_AUTOGATES"] === "1";
  expect(streams.map(knownLength)).toEqual(hasAutogates ? [undefined, undefined, undefined] : [3, 5, null]);
});

test("R2 takes a short response of a movable class, whether or not the runtime shows lengths", async () => {
  const stored = await runInDurableObject(GATE.getByName("short response"), async (_, ctx) => {
    const instance = new PlainInstance(ctx, () => ({ fetch: () => new Response("abc") }));
    return await bucket.put("short response", (await instance.fetch(new Request("https://site.test/"))).body);
  });
  await bucket.delete("short response");
  expect(stored?.size).toBe(3);
});

test("a move waits for a slow response of a movable class, whether or not the runtime shows lengths", async () => {
  const seen = await runInDurableObject(GATE.getByName("slow response"), async (_, ctx) => {
    const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>();
    const instance = new PlainInstance(ctx, () => ({ fetch: () => new Response(readable) }));
    const text = (await instance.fetch(new Request("https://site.test/"))).text();
    const wasBusy = instance.isBusy;
    const writer = writable.getWriter();
    await writer.write(new TextEncoder().encode("late")).then(() => writer.close());
    return [wasBusy, await text, instance.isBusy];
  });
  expect(seen).toEqual([true, "late", false]);
});

test("a request of a Worker is told from the one before it", async () => {
  await worker.tellsCallersApart();
  expect(await worker.tellsCallersApart()).toBe(true);
});
