/** Tests in the real runtime that nothing leaves a class before its writes are committed, and that the ways out still work. */

import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import type { Plugin } from "esbuild";
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { readDeployment } from "../../../harness/deployment.ts";
import { bundle, bundleWorker } from "../../../../src/tools/local/bundle.ts";
import { startWorkers } from "../../../../src/tools/local/local-worker.ts";
import { places } from "../../../harness/places.ts";
import { steady } from "../../../harness/steady-timing.ts";
import type { Order, Turn } from "../../workers/ways-out-worker.ts";
import { patience } from "../patience.ts";

const heard: string[] = [];
const waiting = new Map<string, ServerResponse>();
const service = createServer((request, response) => {
  const path = request.url ?? "";
  const uploaded = (url: Buffer): void => {
    heard.push(new URL(String(url)).pathname);
    response.end();
  };
  heard.push(path);
  if (path.startsWith("/hold/")) waiting.set(path, response);
  else if (path === "/upload") request.once("data", uploaded);
  else response.end(path === "/length" ? request.headers["content-length"] : path);
});
let miniflare: Awaited<ReturnType<typeof startWorkers>>;

/** Builds the library without its wrappers, to show what the runtime does by itself. */
const withoutWrappers: Plugin = {
  name: "without wrappers",
  setup: (build) => build.onLoad({ filter: /ways-out\.ts$/ }, () => ({ contents: "export function holdWaysOut() {}" })),
};

beforeAll(async () => {
  await once(service.listen(0, "127.0.0.1"), "listening");
  const API = `http://127.0.0.1:${(service.address() as AddressInfo).port}`;
  const entry = "test/runtime/workers/ways-out-worker.ts";
  const unwrapped = (await bundle({ entryPoints: [entry], plugins: [withoutWrappers] })).script;
  miniflare = await startWorkers(
    Object.entries({ present: await bundleWorker(entry), unwrapped }).map(([name, script]) => ({
      name,
      entry,
      script,
      objects: { PLAIN: "Plain", WRAPPED: "WrappedPlain", EXTENDED: "Extended" },
      services: { MAIL: { worker: name, exportName: "Mail" } },
      buckets: ["BUCKET"],
      configured: { config: { env: { DB: { type: "d1", id: "db" } } } } as never,
      namespaces: ["KV"],
      variables: { API, ...steady },
      compatibilityDate: readDeployment().compatibilityDate,
    })),
  );
});

afterAll(async () => {
  await miniflare.dispose();
  service.close().closeAllConnections();
});

async function order(given: Order, worker = "present"): Promise<unknown> {
  const body = JSON.stringify(given);
  return await (await fetch(await miniflare.unsafeGetDirectURL(worker), { method: "POST", body })).json();
}

const heardBelow = (name: string): string[] => heard.flatMap((path) => path.split(`/${name}/`).slice(1)).toSorted();
let objects = 0;

/** Returns the ways that arrive while the followers are delayed, and waits for `awaited` of them. In the end each must arrive once. */
async function escapes(on: Order["on"], turn: Turn, ways: string[], worker?: string, awaited = 0): Promise<unknown[]> {
  const name = `object${(objects += 1)}`;
  const tell = (action: Order["action"]): Promise<unknown> => order({ on, name, action, ways, turn }, worker);
  const arrived = (): unknown[] => heardBelow(name);
  await order({ on, name, action: "use", ways: ["globals"] }, worker);
  if (turn === "first") await tell("delay");
  const acted = tell("act");
  if (turn !== "first") {
    await vi.waitUntil(() => waiting.has(`/hold/${name}`), patience);
    await tell("delay");
    waiting.get(`/hold/${name}`)?.end();
  }
  await expect.poll(() => tell("written"), patience).toBe(true);
  await sleep(300);
  await vi.waitUntil(() => arrived().length >= awaited, patience);
  const early = arrived();
  await tell("resume");
  expect(await acted).toBeNull();
  await expect.poll(arrived, patience).toEqual(ways.toSorted());
  return early;
}

const bindings = ["thisEnv", "importedEnv", "ctxExports", "importedExports"];
const unseen = ["keptFetch", "keptBinding", "connect", "nodeNet", "fetchInListener"];

test("nothing leaves a method of a Replicated class before its commit", async () => {
  expect(await escapes("EXTENDED", "first", [...bindings, ...unseen])).toEqual([]);
});

test("nothing leaves a method of a Replicated class that throws", async () => {
  const act = { on: "EXTENDED", action: "act", ways: [...bindings, ...unseen] } as const;
  expect(await order({ ...act, name: "undone", turn: "failing" })).toBe("Error: undone");
  await order({ ...act, name: "afterwards" });
  await expect.poll(() => heardBelow("afterwards"), patience).toHaveLength(act.ways.length);
  expect(heardBelow("undone")).toEqual([]);
});

test("without the wrappers, only the bindings of env and the exports are held back", async () => {
  expect(await escapes("EXTENDED", "first", [...bindings, ...unseen], "unwrapped", unseen.length)).toEqual(
    unseen.toSorted(),
  );
});

test("a method of a Replicated class can await its own streams, and is refused fetch and new sockets", async () => {
  const use = (way: string): Promise<unknown> => order({ on: "EXTENDED", name: "uses", action: "use", ways: [way] });
  expect(await use("ownStreams")).toEqual(["sink", "transform"]);
  for (const way of ["fetch", "newWebSocket"]) expect(await use(way)).toContain("can't be used in a replicated method");
});

const uses = [
  "globals",
  "ownStreams",
  "fetch",
  "rpc",
  "disposal",
  "callbacksThatCall",
  "r2",
  "kvAndCache",
  "tcp",
  "webSocket",
  "timers",
  "d1",
  "objects",
];

test.each(uses)("a plain object and a Worker in the same isolate see no difference: %s", async (way) => {
  const use = { on: "PLAIN", name: "uses", action: "use", ways: [way] } as const;
  const before = await order(use, "unwrapped");
  expect(JSON.stringify(before)).not.toMatch(/^"\w*Error/);
  expect([await order(use), await order({ ...use, action: "useInWorker" })]).toEqual([before, before]);
});

test.each(uses)("a wrapped class sees what a plain object does: %s", async (way) => {
  const use = { name: "uses", action: "use", ways: [way] } as const;
  expect(await order({ ...use, on: "WRAPPED" })).toEqual(await order({ ...use, on: "PLAIN" }, "unwrapped"));
});

test.each(["first", "later", "lazy", "timer", "synced"] as const)(
  "nothing leaves a wrapped class before the commit of a %s turn",
  async (turn) => {
    expect(await escapes("WRAPPED", turn, ["fetch", "nodeHttp", ...bindings, ...unseen])).toEqual([]);
  },
);

// An open upload takes one of three slots.
test.each([
  ["later", ["returnedStub", "nestedStub", "returnedFunction", "webSocket", "callback", "target", "pipe"]],
  ["later", ["upload", "fetchUpload"]],
  ["later", ["fixedUpload", "streamArgument"]],
  ["later", ["responseArgument"]],
  ["lazy", ["returnedStub", "webSocket", "callback", "upload"]],
] as const)(
  "channels that a wrapped class has opened earlier wait for the commit of a %s turn: %j",
  async (turn, ways) => {
    expect(await escapes("WRAPPED", turn, [...ways])).toEqual([]);
  },
);

test("the result of a callback waits for the commit, wherever the callback is within an argument", async () => {
  expect(await escapes("WRAPPED", "later", Object.keys(places))).toEqual([]);
});

test("new WebSocket() in a wrapped class throws, and names the remedy", async () => {
  expect(await order({ on: "WRAPPED", name: "uses", action: "use", ways: ["newWebSocket"] })).toContain("Use fetch()");
  expect(heard).not.toContain("/socket");
});

test("a dropped instance fails its callbacks, loses its timers and queued calls, and leaves its slots to the next one", async () => {
  const object = { on: "WRAPPED", name: "dropped" } as const;
  const aborted = order({ ...object, action: "abort" });
  await vi.waitUntil(() => waiting.has("/hold/dropped"), patience);
  await order({ ...object, name: "abort", action: "mark" });
  expect(await aborted).toContain("reset");
  expect(await order({ ...object, action: "use", ways: ["callbacksThatCall"] })).toHaveLength(5);
  await expect.poll(() => heardBelow("dropped"), patience).toEqual(["callback"]);
  expect(await order({ ...object, action: "written" })).toBe(false);
});
