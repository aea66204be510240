/** Tests that a class does in a replicated object what it does in a plain one, or fails a call with the cause. */

import { afterAll, expect, onTestFinished, test } from "vitest";
import { readDeployment } from "../../../harness/deployment.ts";
import { startWorkers } from "../../../../src/tools/local/local-worker.ts";
import { steady } from "../../../harness/steady-timing.ts";
import type { stories } from "./twins/stories.ts";

const classes = [
  "Auction",
  "Meter",
  "Tags",
  "Trial",
  "Courier",
  "Site",
  "Hibernating",
  "Configured",
  "Board",
  "Traced",
  "Numbering",
];
const objects = Object.fromEntries(
  ["Recorder", ...classes.flatMap((name) => [name, `Plain${name}`])].map((name) => [name, name]),
);

async function start(more: object) {
  const { compatibilityDate, compatibilityFlags } = readDeployment();
  const variables = { RAFT_PROFILE: "laptop", ...more };
  const worker = {
    name: "twins",
    entry: "test/runtime/e2e/wrapped/twins/worker.ts",
    compatibilityDate,
    compatibilityFlags,
  };
  const miniflare = await startWorkers([{ ...worker, objects, variables }]);
  const url = await miniflare.unsafeGetDirectURL("twins");
  const tell = async (story: keyof typeof stories, kind = "replicated"): Promise<unknown> =>
    await (await fetch(new URL(`/${kind}/${story}`, url))).json();
  return { tell, stop: () => miniflare.dispose() };
}

const { tell, stop } = await start(steady);
afterAll(stop);

const naming = (text: string): unknown => expect.stringContaining(text);
const noFetch = naming("fetch() can't be used");

test.each([
  ["fields that the constructor loads, after restarts and on all nodes", "loaded"],
  ["a constructor that defines, writes and reads", "written"],
  ["a callback that updates a value", "byKey"],
  ["a callback that updates a listed value", "byList"],
  ["a callback that updates a selected row", "bySelect"],
  ["a callback that updates and returns a row", "byReturning"],
  ["a callback that keeps the id of a new row", "byInsert"],
  ["a class that a tracer wraps", "wrapped"],
  ["a migrator that runs again after deleteAll()", "reset"],
  ["the cache of a follower that is elected", "follower"],
  ["a cache after a restore", "restored"],
  ["a cache after a call that threw", "retried"],
  ["a limit in a field, with reads between its calls", "limit"],
  ["ctx.id through a lost leader", "id"],
  ["real random values", "random"],
  ["deleteAll() in the alarm", "expired"],
  ["a write after deleteAll()", "handedOver"],
  ["calls of bindings, however they were found", "bindings"],
  ["requests with a body, with an error, and with SQL", "requests"],
  ["a broadcast to the sockets of all regions", "broadcast"],
] as const)("as in a plain object: %s", async (_, story) => {
  const plain = await tell(story, "plain");
  expect(plain).not.toBeTypeOf("string");
  expect(await tell(story)).toEqual(plain);
});

test.each([
  ["a refusal that the method catches", "caught", noFetch],
  ["a refusal in the imported waitUntil", "background", noFetch],
  ["a write that waits for a binding", "late", naming("Make the call without await or then()")],
  ["a getter", "getter", naming("can't read the property title")],
  ["a constructor that throws", "unstarted", naming("ctx.getWebSockets can't be used")],
] as const)("the call names its cause: %s", async (_, story, error) => expect(await tell(story)).toEqual(error));

test("a refusal without a caller is in the status, and fails no other call", async () => {
  expect(await tell("alarm")).toMatchObject([{ method: "alarm", reason: noFetch }, false, false]);
});

test("an error undoes the writes before it", async () => {
  expect([await tell("thrown", "plain"), await tell("thrown")]).toEqual([
    ["Error: busy", ["failure"]],
    ["Error: busy", []],
  ]);
});

test("the sockets of onRequest close with their instance", async () => {
  expect(await tell("closed")).toEqual(["Error: busy", 1012]);
});

test("a class with onCreate can await the outside in its constructor for longer than an election", async () => {
  const brisk = await start({});
  onTestFinished(brisk.stop);
  expect(await brisk.tell("slowStart")).toEqual(["no.2", "no.3"]);
});
