/** Tests the simulated network between processes. */

import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { afterEach, beforeEach, expect, test } from "vitest";
import { type LinkRule, Network } from "./network.ts";
import { deliveryPath } from "./routed-namespace.ts";
import { Random } from "../../simulation/core/random.ts";
import { patience } from "../../harness/patience.ts";

let calls: { readonly path: string; readonly group: string; readonly body: string }[] = [];
let goOn: (text: string) => void = () => {};
let target: Server;
let network: Network;
let address = "";

beforeEach(async () => {
  calls = [];
  target = createServer((incoming, outgoing) => {
    let body = "";
    incoming.setEncoding("utf8").on("data", (text: string) => (body += text));
    incoming.on("end", () => {
      if (incoming.url?.endsWith("/subscribe") === true) {
        outgoing.write("first");
        goOn = (text) => outgoing.write(text);
        return;
      }
      calls.push({ path: incoming.url ?? "", group: String(incoming.headers["x-raft-group"]), body });
      outgoing.writeHead(503, { "x-raft-node": "n2" }).end(`heard ${body}`);
    });
  });
  await new Promise<void>((done) => target.listen(0, "127.0.0.1", done));
  const { port } = target.address() as AddressInfo;
  network = new Network(new Random(1), (node) => (node === "n2" ? `http://127.0.0.1:${port}` : null));
  address = await network.listen();
});

afterEach(async () => {
  await network.close();
  target.closeAllConnections();
  target.close();
});

const call = (to: string, path = "raft", signal = AbortSignal.timeout(patience.timeout)): Promise<Response> =>
  fetch(`${address}/n1/${encodeURIComponent(`default/${to}`)}/${path}`, {
    method: "POST",
    headers: { "x-raft-group": "default" },
    body: "frame",
    signal,
  });

/** Makes a call without a response, and gives it up when the network has counted it. */
async function callInVain(to: string, count: keyof Network["counts"]): Promise<void> {
  const [leaving, before] = [new AbortController(), network.counts[count]];
  const end = call(to, "raft", leaving.signal).catch((error: unknown) => error);
  await expect.poll(() => network.counts[count], patience).toBe(before + 1);
  leaving.abort();
  expect(await end).toMatchObject({ name: "AbortError" });
}

/** Applies a rule to one direction of a link. */
const impose = (from: string, to: string, rule: Partial<LinkRule>): (() => void) =>
  network.impose({ rule, applies: (one, other) => one === from && other === to });

test("delivers calls and responses unchanged", async () => {
  const response = await call("n2");
  expect([response.status, response.headers.get("x-raft-node"), await response.text()]).toEqual([
    503,
    "n2",
    "heard frame",
  ]);
  expect(calls).toEqual([{ path: `${deliveryPath}default%2Fn2/raft`, group: "default", body: "frame" }]);
});

test("breaks connections to a process that has ended", async () => {
  await expect(call("n3")).rejects.toThrow("fetch failed");
});

test("loses either the calls or the responses if one direction is cut", async () => {
  const heal = impose("n1", "n2", { blocked: true });
  await callInVain("n2", "blocked");
  expect(calls).toHaveLength(0);
  heal();
  impose("n2", "n1", { blocked: true });
  await callInVain("n2", "blocked");
  expect(calls).toHaveLength(1);
  expect(network.counts).toMatchObject({ blocked: 2, passed: 0 });
});

test("lets clients call nodes that are isolated from each other", async () => {
  impose("n1", "n2", { peersBlocked: true });
  await callInVain("n2", "blocked");
  expect((await call("n2", "propose")).status).toBe(503);
  expect(calls.map(({ path }) => path)).toEqual([`${deliveryPath}default%2Fn2/propose`]);
});

test("drops what is in transit when a link is cut", async () => {
  // The network reads its rules when the call begins its way.
  const cut = (): boolean => {
    queueMicrotask(() => impose("n1", "n2", { blocked: true }));
    return true;
  };
  network.impose({ rule: { delayMs: 10 }, applies: cut });
  await callInVain("n2", "blocked");
  expect(calls).toHaveLength(0);
  expect(network.counts.delayed).toBe(1);
});

test("delivers a stream as it is written, pauses it while the link is cut, and continues", async () => {
  const response = await call("n2", "subscribe");
  const reader = response.body!.getReader() as ReadableStreamDefaultReader<Uint8Array>;
  const next = async (): Promise<string> => new TextDecoder().decode((await reader.read()).value);
  expect(await next()).toBe("first");
  const heal = impose("n2", "n1", { blocked: true });
  goOn("second");
  const second = next();
  const early = await Promise.race([second, new Promise((done) => setTimeout(done, 200, "nothing yet"))]);
  expect(early).toBe("nothing yet");
  heal();
  expect(await second).toBe("second");
  await reader.cancel();
});

test("loses, repeats and delays calls", async () => {
  const loses = impose("n1", "n2", { lossRate: 1 });
  await callInVain("n2", "lost");
  loses();
  const repeats = impose("n1", "n2", { duplicateRate: 1 });
  await (await call("n2")).text();
  await expect.poll(() => calls.length, patience).toBe(2);
  // Writes are never repeated.
  await (await call("n2", "propose")).text();
  expect(calls).toHaveLength(3);
  repeats();
  impose("n2", "n1", { delayMs: 100, jitterMs: 10 });
  const startedAtMs = performance.now();
  await (await call("n2")).text();
  expect(performance.now() - startedAtMs).toBeGreaterThanOrEqual(88);
});

test("delivers calls over a slow link in sequence, and drops those beyond its queue", async () => {
  const startedAtMs = performance.now();
  // A call of five bytes takes half a second.
  const heal = impose("n1", "n2", { bytesPerMs: 0.01 });
  const took = async (): Promise<number> => {
    await (await call("n2")).text();
    return performance.now() - startedAtMs;
  };
  const [first = 0, second = 0] = (await Promise.all([took(), took()])).toSorted((one, other) => one - other);
  expect(first).toBeGreaterThan(480);
  expect(second).toBeGreaterThan(980);
  heal();
  // Ten seconds.
  impose("n1", "n2", { bytesPerMs: 0.0005 });
  await callInVain("n2", "delayed");
  await callInVain("n2", "lost");
});
