/** Tests functions and `RpcTarget`s in the calls of a wrapped class, against a plain object and through lost leaders. */

import { afterAll, expect, test } from "vitest";
import { readDeployment } from "../../../harness/deployment.ts";
import { startWorkers } from "../../../../src/tools/local/local-worker.ts";
import { steady } from "../../../harness/steady-timing.ts";

const { compatibilityDate, compatibilityFlags } = readDeployment();
const miniflare = await startWorkers([
  {
    name: "ledgers",
    entry: "test/runtime/e2e/wrapped/references/worker.ts",
    objects: { plain: "Plain", wrapped: "Wrapped", movable: "Movable", moved: "Moved" },
    variables: steady,
    compatibilityDate,
    compatibilityFlags,
  },
]);
afterAll(() => miniflare.dispose());

async function tell(kind: string, story: string, name = `${story}-${kind}`): Promise<unknown> {
  const body = JSON.stringify({ kind, story, name });
  return await (await fetch(await miniflare.unsafeGetDirectURL("ledgers"), { method: "POST", body })).json();
}

test.each([
  ["callbacks", "wrapped", "a callback returns and throws"],
  ["argumentsAnywhere", "wrapped", "a callback works in any container"],
  ["resultsAnywhere", "wrapped", "a returned function works in any container"],
  ["unawaitedCallbacks", "wrapped", "unawaited callbacks arrive in order"],
  ["callbacksThatCall", "wrapped", "twelve callbacks wait for each other, and call the object"],
  ["lentTarget", "wrapped", "the object calls a target, and a callback calls a function of the object"],
  ["returnedTarget", "wrapped", "a returned target takes callbacks, returns targets and throws"],
  ["order", "wrapped", "calls keep their order, also during blockConcurrencyWhile"],
  ["disposal", "wrapped", "a disposer runs once, after the last duplicate and its pending call"],
  ["useAfterCall", "wrapped", "a callback fails after its call"],
  ["objectAsCaller", "wrapped", "an object lends a callback, and its reset disposes what it holds"],
  ["callbacks", "forwarded", "a callback passes the old binding of a moved object"],
  ["returnedTarget", "forwarded", "a returned target passes the old binding of a moved object"],
  ["returnedTarget", "emulated", "references pass the emulator's network"],
])("as with a plain object: %s, %s: %s", async (story, kind) => {
  const wanted = await tell("plain", story, `${story}-${kind}`);
  expect(wanted).not.toHaveProperty("threw");
  expect(await tell(kind, story)).toEqual(wanted);
});

test("a target is disposed when the request that holds it ends", async () => {
  expect(await tell("wrapped", "leave", "left")).toBe(1);
  expect(await tell("wrapped", "left", "left")).toEqual([1, "disposed"]);
});

test("a target works after its group has gone idle", async () => {
  expect(await tell("wrapped", "idle")).toBe(1);
});

test("a target fails after a restore, and writes nothing", async () => {
  expect(await tell("wrapped", "restore")).toEqual(["interrupted", [1]]);
});

test("what a target of a plain object reports while the object moves is kept", async () => {
  const { hasAdded, kept } = (await tell("wrapped", "move")) as { hasAdded: boolean; kept: unknown };
  expect(kept).toEqual(hasAdded ? [1, 2, 3] : [1, 2]);
});

test("a leader that is cut off does not call back with a write that the group then loses", async () => {
  expect(await tell("wrapped", "lostBeforeCallback")).toEqual({ outcome: "interrupted", heard: [1], kept: [1] });
});

test("a leader that is cut off reports no lost write through a byte stream that it has passed to a callback", async () => {
  const { heard, kept } = (await tell("wrapped", "lostDuringStream")) as { heard: number[]; kept: number[] };
  expect(heard[0]).toBe(1);
  expect(kept).toEqual(expect.arrayContaining(heard));
});

test("a call whose leader stops during a callback keeps what it has reported, and does not run again", async () => {
  expect(await tell("wrapped", "lostDuringCallback")).toEqual({ outcome: "interrupted", heard: [1], kept: [1] });
});

test("a target of a lost leader reports no lost write and fails, and a new one works", async () => {
  expect(await tell("wrapped", "lostWithReference")).toEqual({
    outcome: "interrupted",
    later: "interrupted",
    heard: [1],
    kept: [1],
    renewed: 2,
  });
});
