/** Tests that Cloudflare's test functions reach the objects of `durable-raft/plain`. */

import { evictDurableObject, runDurableObjectAlarm, runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { afterEach, expect, test } from "vitest";
import type * as library from "../../../src/index.ts";
import * as plain from "../../../src/plain.ts";
import { Notes, textsIn } from "./movable-objects.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

const { replicas } = plain as unknown as typeof library;
const { NOTES, UNMOVABLE_NOTES: PLAIN } = env as unknown as Record<
  "NOTES" | "UNMOVABLE_NOTES",
  DurableObjectNamespace<Notes>
>;

afterEach(() => reset());

test("each way to a stub leads to the object that the test reaches through the bare binding", async () => {
  const [notes, moving] = [replicas(PLAIN), replicas(NOTES).movingFrom(PLAIN)];
  await notes.getByName("a", { watchesSockets: false }).add("name");
  await notes.get("a").add("text");
  await notes.get(notes.idFromString(String(notes.idFromName("a")))).add("id");
  await moving.getByName("a").add("moving");
  expect(await moving.move("a")).toBe("plain");
  const texts = await runInDurableObject(PLAIN.getByName("a"), (_, ctx) => textsIn(ctx));
  expect(texts).toEqual(["name", "text", "id", "moving"]);
});

test("a test can look into the object of a stub, run its alarm and evict it", async () => {
  const stub = replicas(PLAIN).getByName("b");
  await stub.ringIn(3_600_000);
  expect(await runInDurableObject(stub, (object) => object instanceof Notes)).toBe(true);
  expect(await runDurableObjectAlarm(stub)).toBe(true);
  await evictDurableObject(stub);
  expect(await stub.list()).toEqual(["rang"]);
});
