/** Tests single tries of effects, without any network. */

import { afterEach, expect, test, vi } from "vitest";
import type { PlainEffect } from "../../../src/classes/effects/effect.ts";
import { causeIn } from "../../../src/classes/effects/attempts.ts";
import { responseCause } from "../../../src/classes/effects/failure-causes.ts";
import { tryEffect } from "../../../src/classes/effects/effect-maker.ts";
import { decodeValue } from "../../../src/classes/codec/values.ts";

afterEach(() => vi.unstubAllGlobals());

const id = "5e1f0e57-0000-4000-8000-000000000000";
/** Returns the kind of the result or of the cause, and the value or the reason. */
async function attempt(effect: PlainEffect, env: object, tries = 1): Promise<readonly [string, unknown]> {
  const due = { target: "t", number: 1, id, effect, endsMs: Date.now() + 1000, tries, terms: {}, method: "got" };
  const { kind, value } = await tryEffect(due, env);
  if (kind !== "failed") return [kind, decodeValue(value)];
  const cause = causeIn(kind, decodeValue(value));
  return [cause.kind, cause.reason];
}

/** Answers all requests in place of the network, and keeps them. */
function answerWith(...answers: readonly (() => Response)[]): Request[] {
  const requests: Request[] = [];
  vi.stubGlobal("fetch", (input: string, init: RequestInit) => {
    requests.push(new Request(input, init));
    const answer = answers[Math.min(requests.length, answers.length) - 1];
    return answer === undefined ? Promise.reject(new TypeError("no network")) : Promise.resolve(answer());
  });
  return requests;
}

const env = { RAFT_EFFECT_HOSTS: ["api.example.com"], API_KEY: "Bearer secret" };
const url = "https://api.example.com/charges";

test("a request carries the id, the headers and the secrets, and its answer is the value", async () => {
  const requests = answerWith(() => new Response("done", { status: 402, headers: { "x-charge": "7" } }));
  const secretHeaders = { authorization: "API_KEY" };
  const effect: PlainEffect = { fetch: url, method: "POST", headers: { "x-shop": "1" }, secretHeaders, body: "5 EUR" };
  const value = { status: 402, headers: { "x-charge": "7", "content-type": "text/plain;charset=UTF-8" }, body: "done" };
  expect(await attempt(effect, env)).toEqual(["returned", value]);
  const [request] = requests;
  expect(Object.fromEntries(request?.headers ?? [])).toMatchObject({
    "idempotency-key": id,
    authorization: "Bearer secret",
    "x-shop": "1",
  });
  expect([request?.method, await request?.text()]).toEqual(["POST", "5 EUR"]);
});

test("a redirect is an answer, and is not followed", async () => {
  const requests = answerWith(() => new Response(null, { status: 302, headers: { location: "https://example.org/" } }));
  expect(await attempt({ fetch: url }, env)).toMatchObject(["returned", { status: 302 }]);
  expect(requests.map(({ redirect }) => redirect)).toEqual(["manual"]);
});

test.each([408, 409, 425, 429, 500, 503])("status %d is tried again", async (status) => {
  answerWith(() => new Response("", { status }));
  const kind = status === 409 || status === 500 ? "error" : "outage";
  expect(await attempt({ fetch: url }, env)).toMatchObject([kind, expect.stringContaining(String(status))]);
});

test("Retry-After has seconds or a date, and is ignored if it has neither", () => {
  const waitMs = (value: string) =>
    responseCause(new Response(null, { status: 503, headers: { "retry-after": value } }), 1)?.retryAfterMs;
  expect(["600", "0", "soon", "", "9".repeat(400)].map(waitMs)).toEqual([
    600_000,
    0,
    undefined,
    undefined,
    604_800_000,
  ]);
  expect(waitMs(new Date(Date.now() + 3_600_000).toUTCString())).toBeGreaterThan(3_000_000);
  expect(waitMs(new Date(0).toUTCString())).toBe(0);
});

test("the error of a request shows no path, which can be a secret", async () => {
  vi.stubGlobal("fetch", () => Promise.reject(new TypeError(`cannot load: ${url}?key=secret`)));
  expect(await attempt({ fetch: url }, env)).toEqual(["outage", "TypeError: cannot load: https://api.example.com"]);
});

test("a conflict that lasts is an answer", async () => {
  answerWith(() => new Response("", { status: 409 }));
  expect(await attempt({ fetch: url }, env, 6)).toMatchObject(["returned", { status: 409 }]);
});

test("a request without an answer is tried again, and too long an answer is none", async () => {
  answerWith();
  expect(await attempt({ fetch: url }, env)).toEqual(["outage", "TypeError: no network"]);
  answerWith(() => new Response("x".repeat(1_000_001)));
  expect(await attempt({ fetch: url }, env)).toMatchObject(["threw", { name: "RangeError" }]);
});

test("the leader asks its own deployment, too, whether a host is allowed", async () => {
  const requests = answerWith(() => new Response("done"));
  expect(await attempt({ fetch: url }, {})).toMatchObject(["outage", expect.stringContaining("RAFT_EFFECT_HOSTS")]);
  expect(await attempt({ fetch: url, secretHeaders: { authorization: "OTHER" } }, env)).toMatchObject(["outage", {}]);
  expect(requests).toEqual([]);
});

test("queues and services are called by their bindings", async () => {
  const sent: unknown[] = [];
  const bindings = {
    QUEUE: { send: (message: unknown) => Promise.resolve(void sent.push(message)) },
    MAIL: { send: (to: string) => Promise.resolve({ to }), fail: () => Promise.reject(new Error("later")) },
  };
  expect(await attempt({ queue: "QUEUE", message: { sku: "book" } }, bindings)).toEqual(["returned", undefined]);
  expect(sent).toEqual([{ sku: "book" }]);
  expect(await attempt({ service: "MAIL", call: "send", args: ["a"] }, bindings)).toEqual(["returned", { to: "a" }]);
  expect(await attempt({ service: "MAIL", call: "fail" }, bindings)).toEqual(["error", "Error: later"]);
  expect(await attempt({ queue: "toString", message: 1 }, bindings)).toMatchObject(["outage", {}]);
  expect(await attempt({ service: "OTHER", call: "send" }, bindings)).toMatchObject(["outage", {}]);
  expect(await attempt({ object: "OTHER", name: "a", call: "send" }, bindings)).toMatchObject(["outage", {}]);
});

test("another object is not called any more when it may have forgotten the first try", async () => {
  const called: string[] = [];
  const OBJECT = {
    getByName: (name: string) => {
      called.push(name);
      throw new Error("unreachable");
    },
  };
  const effect: PlainEffect = { object: "OBJECT", name: "a", call: "add" };
  const endsMs = Date.now() - 3_600_000;
  const due = { target: "t", number: 1, id, effect, endsMs, tries: 2, terms: {}, method: null };
  const { kind, value } = await tryEffect(due, { OBJECT });
  expect([causeIn(kind, decodeValue(value)).kind, called]).toEqual(["final", []]);
});

test.each([
  [198, "returned"],
  [199, "threw"],
])("an answer of %i levels counts as %s, because a method has to get it", async (levels, kind) => {
  const tree = (): unknown => JSON.parse("[".repeat(levels) + "]".repeat(levels));
  expect((await attempt({ service: "S", call: "tree", args: [] }, { S: { tree } }))[0]).toBe(kind);
});
