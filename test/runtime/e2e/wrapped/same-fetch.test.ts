/** Tests that requests, responses and results of wrapped and movable classes are those of a plain object. */

import { type IncomingMessage, request as send } from "node:http";
import { buffer } from "node:stream/consumers";
import { gunzipSync } from "node:zlib";
import * as fc from "fast-check";
import { afterAll, expect, test } from "vitest";
import { readDeployment } from "../../../harness/deployment.ts";
import { startWorkers } from "../../../../src/tools/local/local-worker.ts";
import { extent } from "../../../harness/extent.ts";
import { steady } from "../../../harness/steady-timing.ts";
import { type BodyPlan, bodyKinds, readings, type ResponsePlan } from "./same-fetch/plans.ts";
import type { Exchange, Story } from "./same-fetch/worker.ts";

const miniflare = await startWorkers([
  {
    name: "sites",
    entry: "test/runtime/e2e/wrapped/same-fetch/worker.ts",
    compatibilityDate: readDeployment().compatibilityDate,
    objects: { plain: "PlainSite", wrapped: "WrappedSite", movable: "MovableSite", moved: "MovedSite" },
    buckets: ["BUCKET"],
    variables: { ...steady, RAFT_PROFILE: "laptop" },
  },
]);
afterAll(() => miniflare.dispose());
const url = await miniflare.unsafeGetDirectURL("sites");

async function tell(kind: string, story: Story, argument: unknown = null): Promise<unknown> {
  return await (
    await fetch(new URL(`/${kind}/${story}`, url), {
      method: "POST",
      body: JSON.stringify(argument),
    })
  ).json();
}

/** Returns what the wrapped and the movable object have shown, and the same from the plain one. */
async function tellAll(story: (kind: string) => Promise<unknown>): Promise<readonly [found: unknown, wanted: unknown]> {
  const plain = await story("plain");
  expect(plain).not.toHaveProperty("threw");
  return [
    { wrapped: await story("wrapped"), movable: await story("movable") },
    { wrapped: plain, movable: plain },
  ];
}

const bodies = (...lengths: number[]): fc.Arbitrary<BodyPlan> =>
  fc.record({ kind: fc.constantFrom(...bodyKinds), length: fc.constantFrom(...lengths) });

const responses: fc.Arbitrary<ResponsePlan> = fc.record({
  status: fc.constantFrom(200, 201, 204, 302, 404, 500),
  statusText: fc.constantFrom(undefined, "Fine"),
  body: bodies(0, 1, 1000, 70_000, 1_100_000),
  encoding: fc.constantFrom("none", "none", "none", "gzip", "gzip by the class", "br", "unknown"),
  waits: fc.boolean(),
  redirect: fc.option(fc.tuple(fc.constantFrom(301, 302, 303, 307, 308), fc.boolean()), { freq: 2 }),
  reading: fc.constantFrom(...readings),
});

const exchanges: fc.Arbitrary<Exchange> = fc
  .record({
    method: fc.constantFrom("GET", "HEAD", "POST", "PUT", "PATCH", "DELETE"),
    body: bodies(0, 1, 1000, 70_000),
    init: fc.record(
      {
        redirect: fc.constantFrom("follow", "manual"),
        cf: fc.constant({ colo: "AMS" }),
        encodeResponseBody: fc.constantFrom("automatic", "manual"),
      },
      { requiredKeys: [] },
    ),
    response: responses,
    reading: fc.constantFrom(...readings),
  })
  .map((one) => (["GET", "HEAD"].includes(one.method) ? { ...one, body: { kind: "none", length: 0 } as const } : one))
  // The platform can't send a stream a second time, whereas the stub of a wrapped class can.
  .filter(({ body, response }) => response.redirect === null || ["none", "text", "bytes", "blob"].includes(body.kind))
  // workerd can't compress a body without any chunk.
  .filter(
    ({ response: { body, encoding } }) =>
      body.length > 0 || !["gzip", "br"].includes(encoding) || !["text", "bytes", "blob", "fixed"].includes(body.kind),
  )
  .filter(({ response: { body, encoding } }) => body.kind !== "none" || ["none", "unknown"].includes(encoding))
  // Compressed bytes depend on how the body was cut into chunks.
  .filter(({ init, response }) => init.encodeResponseBody !== "manual" || !["gzip", "br"].includes(response.encoding));

const simple: ResponsePlan = {
  status: 200,
  body: { kind: "bytes", length: 1000 },
  encoding: "none",
  waits: false,
  redirect: null,
  reading: "r2",
};

test("every member of a generated request and its response is as with a plain object", async () => {
  const empty: ResponsePlan = { ...simple, body: { kind: "strings", length: 0 }, encoding: "gzip" };
  const stored: Exchange = {
    method: "PUT",
    body: { kind: "text", length: 1000 },
    init: {},
    response: { ...simple, body: { kind: "bytes", length: 3_000_000 } },
    reading: "r2",
  };
  await fc.assert(
    fc.property(exchanges, async (exchange) => {
      const [found, wanted] = await tellAll((kind) => tell(kind, "exchange", exchange));
      expect(found).toEqual(wanted);
    }),
    {
      numRuns: extent({ share: 30, all: 1500 }),
      examples: [
        [stored],
        [{ ...stored, reading: "r2 of a clone" }],
        [{ ...stored, response: empty, reading: "text" }],
      ],
      endOnFailure: true,
      seed: 1,
    },
  );
});

test.for([
  ["an upload keeps its length", simple],
  ["a response of 3 MB keeps its length", { ...simple, body: { kind: "bytes", length: 3_000_000 } }],
  ["a body that the class has compressed is compressed once", { ...simple, encoding: "gzip by the class" }],
] as const)("between a client and the class, %s", async ([, plan]) => {
  const [found, wanted] = await tellAll(async (kind) => {
    const headers = { "x-plan": JSON.stringify(plan), "content-length": 3, "accept-encoding": "gzip" };
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      send(new URL(`/${kind}/forward`, url).href, { method: "PUT", headers }, resolve)
        .on("error", reject)
        .end("abc");
    });
    const isZipped = response.headers["content-encoding"] === "gzip";
    const bytes = await buffer(response);
    const [length, sent] = isZipped ? [gunzipSync(bytes).length] : [bytes.length, response.headers["content-length"]];
    const requests = JSON.stringify(await tell(kind, "taken", 1)).replaceAll(`/${kind}/`, "/");
    return { status: response.statusCode, length, sent, requests };
  });
  expect(found).toEqual(wanted);
});

test("a Worker can compress a long response of known length", async () => {
  const body = JSON.stringify({ ...simple, body: { kind: "bytes", length: 3_000_000 } });
  const response = await fetch(new URL("/wrapped/recompressed", url), { method: "POST", body });
  expect((await response.bytes()).length).toBe(3_000_000);
});

test("a request that a Worker passes on in waitUntil arrives although its client has left", async () => {
  const [found, wanted] = await tellAll(async (kind) => {
    const client = new AbortController();
    const headers = { "x-plan": JSON.stringify(simple), "accept-encoding": "identity" };
    await fetch(new URL(`/${kind}/afterwards`, url), { headers, signal: client.signal });
    client.abort();
    return JSON.stringify(await tell(kind, "taken", 1)).includes("/afterwards");
  });
  expect(found).toEqual(wanted);
});

test("a large result frees its memory, and only large ones fail while others fill it", async () => {
  expect(await tell("wrapped", "crowded")).toEqual([
    0,
    expect.stringContaining("other large results fill the memory"),
    1,
  ]);
});

test("a GET with an empty body reaches the class", async () => {
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    const headers = { "content-length": 0, "x-status": 202 };
    send(new URL("/wrapped/forward", url).href, { headers }, resolve).on("error", reject).end();
  });
  expect(response.resume().statusCode).toBe(202);
});

test.for([
  ["json(), formData() and Response.error()", "parsed"],
  ["the arguments that a mock of fetch gets", "ask"],
  ["the text of each status", "statuses"],
  ["a signal that has aborted before the call", "abortBefore"],
  ["a signal that aborts before the response", "abortHead"],
  ["a signal that aborts during the body", "abortBody"],
  ["request.signal after a complete body, and after a canceled one", "cancelBody"],
] as const)("as with a plain object: %s", async ([, story]) => {
  const [found, wanted] = await tellAll((kind) => tell(kind, story));
  expect(found).toEqual(wanted);
});

test.for([
  ["a streamed body of any type", "stream", "slow answer"],
  ["a fetch that no call awaits", "fetch", null],
] as const)("a move waits for %s, and takes the write after it along", async ([, work, text]) => {
  expect(await tell("movable", "moved", work)).toEqual(["replicated", text, true]);
});

test.for([
  ["of 1.8 MB", [[900_000, 900_000]]],
  ["of 32 MB", [[32_000_000]]],
  ["of 3 MB after a wait and a write", [[3_000_000], { waits: true, writes: true }]],
  ["above 32 MiB", [[20_000_000, 14_000_000]]],
] as const)("a result %s arrives or fails as that of a plain object", async ([, args]) => {
  expect(await tell("wrapped", "large", args)).toEqual(await tell("plain", "large", args));
});
