/** Tests calls to single nodes: retries of the platform make nothing take effect twice. */

import { expect, test } from "vitest";
import { createApp } from "../../../../src/deployment/app.ts";
import { internalPath } from "../../../../src/node/protocol/calls.ts";
import { type Loss, withPlatformRetries } from "../../platform-retries.ts";
import { FakeNamespace } from "../../fake-namespace.ts";

const increment = { path: "kv/n/increment", called: internalPath.propose, body: null };
const batch = { path: "batch", called: internalPath.proposeAll, body: '{"increment":{"key":"n"}}\n' };

interface Outcome {
  readonly isDone: boolean;
  readonly isAmbiguous: boolean;
  /** How often the write took effect. */
  readonly count: number;
}

/** Sends a write while these attempts of its call get lost. */
async function send({ path, called, body }: typeof increment | typeof batch, key: string | null, losses: Loss[]) {
  const nodes = new FakeNamespace();
  const app = createApp();
  const env = withPlatformRetries(nodes.env(), called, losses);
  const headers = { ...(key !== null && { "idempotency-key": key }) };
  const url = `http://localhost/v1/${path}?timeout=60s`;
  const text = await (await app.fetch(new Request(url, { method: "POST", headers, body }), env)).text();
  const read = await app.fetch(new Request("http://localhost/v1/kv/n"), nodes.env());
  const count = read.status === 404 ? 0 : Number(await read.text());
  return { isDone: !text.includes('"error"'), isAmbiguous: text.includes('"ambiguous":true'), count } satisfies Outcome;
}

const done = { isDone: true, isAmbiguous: false, count: 1 };
const unknown = { isDone: false, isAmbiguous: true };

test.for([increment, batch])("POST $path succeeds if its call reaches the node at last", async (write) => {
  for (const key of [null, "once"]) {
    expect(await send(write, key, ["request"])).toEqual(done);
    expect(await send(write, key, ["request", "request", "request", "request"])).toEqual(done);
  }
});

test.for([increment, batch])("POST $path takes effect once if the response is lost", async (write) => {
  for (const losses of [["response"], ["request", "response"]] as const) {
    expect(await send(write, null, [...losses])).toEqual(write === batch ? { ...unknown, count: 1 } : done);
    // The Worker repeats this one, and the store returns the first result.
    expect(await send(write, "once", [...losses])).toEqual(done);
  }
});

test("if the platform gives up, the Worker repeats a single write, and a batch is ambiguous", async () => {
  const losses: Loss[] = Array.from({ length: 5 }, () => "request");
  expect(await send(increment, null, [...losses])).toEqual(done);
  expect(await send(batch, null, losses)).toEqual({ ...unknown, count: 0 });
});

test("a read is not retried by the platform but by the Worker, which can ask another node", async () => {
  const nodes = new FakeNamespace();
  const losses: Loss[] = ["request", "request"];
  const env = withPlatformRetries(nodes.env(), internalPath.query, losses);
  const response = await createApp().fetch(new Request("http://localhost/v1/kv/n?consistency=stale"), env);
  expect([response.status, losses]).toEqual([404, []]);
  expect(nodes.requests.map(({ node, path }) => [node, path])).toEqual([["n3", internalPath.query]]);
});
