/** Proxies that break a deployment in the ways that `raftctl check` looks for. */

import type { VerdictId } from "../../../src/tools/cli/check/verdict.ts";
import { pause } from "../../../src/support/time/time.ts";
import { apiToken, type Proxy } from "./checked-deployment.ts";

export type Defect = readonly [what: string, failing: VerdictId, create: () => Proxy];

const bodyOf = ({ body }: RequestInit): string => (typeof body === "string" ? body : "");

export const refusal = (status: number, code: string, message = "No."): Response =>
  Response.json({ error: { code, message, ambiguous: false } }, { status });

/** Changes the text of the successful responses to some addresses. */
function rewriting(address: RegExp, change: (text: string) => string): Proxy {
  return async (url, init, forward) => {
    const response = await forward(url, init);
    if (!address.test(url) || !response.ok) return response;
    return new Response(change(await response.text()), response);
  };
}

const setting = (address: RegExp, field: string, value: unknown): Proxy =>
  rewriting(address, (text) =>
    JSON.stringify(JSON.parse(text, (name, old: unknown) => (name === field ? value : old))),
  );
export const inDataCenters = (centerOf: (id: string) => string): Proxy =>
  rewriting(/\/cluster\?/, (text) =>
    text.replaceAll(/"id":"(n\d)"/g, (field, id: string) => `${field},"data_center":"${centerOf(id)}"`),
  );

const reads = (url: string, init: RequestInit): boolean => /r1-k/.test(url + bodyOf(init)) && !/\/txn/.test(url);

function caching(): Proxy {
  const cache = new Map<string, string>();
  return async (url, init, forward) => {
    const response = await forward(url, init);
    if (!reads(url, init) || !response.ok) return response;
    const name = `${url.split("?")[0]} ${bodyOf(init)}`;
    cache.set(name, cache.get(name) ?? (await response.text()));
    return new Response(cache.get(name), response);
  };
}

const droppingPuts: Proxy = async (url, init, forward) => {
  const response = await forward(url, init);
  if (!url.includes("/watch") || response.body === null) return response;
  const transform: Transformer<Uint8Array, Uint8Array>["transform"] = (chunk, controller) => {
    if (!new TextDecoder().decode(chunk).includes('"c1-')) controller.enqueue(chunk);
  };
  return new Response(response.body.pipeThrough(new TransformStream({ transform })), response);
};

/** Each client gets a lock of its own. */
function splittingLocks(): Proxy {
  const names = new Map<string, string>();
  return async (url, init, forward) => {
    const token = /token=(\d+)/.exec(url)?.[1];
    const name = names.get(token ?? "") ?? `own${Math.random()}`;
    const response = await forward(url.replace("r1-lock", name), init);
    if (!url.includes("r1-lock")) return response;
    const text = await response.text();
    names.set(/"token":(\d+)/.exec(text)?.[1] ?? "", name);
    return new Response(text, response);
  };
}

export const refusing =
  (part: string, respond: () => Response): Proxy =>
  async (url, init, forward) =>
    url.includes(part) ? respond() : await forward(url, init);

export const addingToken: Proxy = (url, init, forward) => {
  const headers = { ...Object.fromEntries(new Headers(init.headers)), authorization: `Bearer ${apiToken}` };
  return forward(url, { ...init, headers });
};

const slowingWrites: Proxy = async (url, init, forward) => {
  if (bodyOf(init).includes("latency")) await pause(3000);
  return await forward(url, init);
};

/** The Worker does not notice that a waiting client has left. */
export const hidingDepartures: Proxy = (url, { signal, ...init }, forward) =>
  new Promise((resolve, reject) => {
    signal?.addEventListener("abort", () => reject(new Error("aborted")));
    const buffered = async (response: Response) => new Response(await response.text(), response);
    const response = forward(url, init);
    (url.includes("leaving") ? response.then(buffered) : response).then(resolve, reject);
  });

export const changingRuntime = setting(/\/probe/, "runtime", { next_event: false });

/** No defect hides another one, so a run can have all. They are in the order of the steps. */
export const defects: readonly Defect[] = [
  ["a proxy adds the token", "closed", () => addingToken],
  ["writes are slow", "latency", () => slowingWrites],
  ["all nodes are in one data center", "data_centers", () => inDataCenters(() => "AMS")],
  ["work in steps stops timers", "timers", () => setting(/\/probe/, "timer_fired", false)],
  ["fewer calls run at once", "calls", () => setting(/\/probe/, "calls_at_once", 2)],
  ["a restore changes a value", "backup", () => rewriting(/-restored\/kv/, (text) => text.replace("x-7", "x-8"))],
  ["a cache serves reads", "linearizable", caching],
  ["a watch loses changes", "watch", () => droppingPuts],
  ["two clients get a lock", "lock", splittingLocks],
];

export const otherDefects: readonly Defect[] = [
  ["a transfer has no effect", "faults", () => refusing("/transfer", () => Response.json({ leader: "n1" }))],
  ["a lock is lost", "lock", () => setting(/r1-anchor/, "holder", null)],
];

export const failingRestart: Defect = [
  "a node does not restart",
  "faults",
  () => refusing("/restart", () => refusal(503, "node_unreachable")),
];

export function inSeries(proxies: readonly Proxy[]): Proxy {
  return proxies.reduce(
    (outer, inner) => (url, init, forward) => outer(url, init, (next, nextInit) => inner(next, nextInit, forward)),
  );
}
