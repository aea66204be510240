/** Tests what clients and operators learn when Cloudflare refuses the calls to nodes, with the platform's own texts. */

import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { nodesWithout } from "./fake-namespace.ts";
import { errors, platformError } from "../../src/tools/emulator/network/rules.ts";
import { refuse } from "../../src/node/base/answers.ts";
import { failedRead } from "../../src/node/base/refusals.ts";
import { recoveryConfirmation } from "../../src/node/protocol/membership.ts";
import { TestClient } from "../store/http/client.ts";

let logged: string[] = [];
beforeEach(() => {
  logged = [];
  vi.spyOn(console, "log").mockImplementation((line: string) => void logged.push(line));
});
afterEach(() => void vi.restoreAllMocks());

const failedRequest: unknown = expect.stringContaining('"event":"request_failed"');

function refuseAll({ group }: TestClient, error: () => Error): void {
  for (const id of ["n1", "n2", "n3"]) group.faults.set(id, () => Promise.reject(error()));
}

async function errorOf(sent: Promise<Response>): Promise<object> {
  const response = await sent;
  return { status: response.status, ...(await response.json<{ error: object }>()).error };
}

test.each([
  ["spendingLimit", "spending_limit"],
  ["quota", "quota"],
  ["subrequests", "subrequests"],
  ["depth", "depth"],
  ["memory", "memory"],
] as const)("%s is named in each 503 and in the status, and logged once", async (name, platform) => {
  const client = new TestClient();
  refuseAll(client, () => platformError(name));
  const named = { status: 503, code: "unavailable", ambiguous: false, platform };
  expect(await errorOf(client.put("/v1/kv/a?timeout=100ms", "1"))).toMatchObject(named);
  const reads = ["kv/a?", "kv/a?consistency=stale&", "kv/a?node=n4&", "watch?prefix=a&"];
  for (const path of [...reads, "cluster/members?", "cluster/members?consistency=stale&"]) {
    expect(await errorOf(client.get(`/v1/${path}timeout=100ms`))).toMatchObject(named);
  }
  expect(await (await client.get("/v1/cluster")).json()).toMatchObject({
    nodes: [1, 2, 3].map(() => ({ reason: platform })),
  });
  const line = { event: "call_failed", group: "default", reason: errors[name].value.message, platform };
  expect(logged).toEqual([JSON.stringify(line), failedRequest]);
});

test.each(["maintenance/status", "cluster/member/list"])("etcd's %s names a refusal", async (path) => {
  const client = new TestClient();
  refuseAll(client, () => platformError("spendingLimit"));
  expect(await (await client.send("POST", `/v3/${path}`, { body: "{}" })).text()).toContain("spending limit");
});

test("a recovery names a refusal", async () => {
  const client = new TestClient();
  refuseAll(client, () => platformError("spendingLimit"));
  const body = JSON.stringify({ node: "n1", confirm: recoveryConfirmation });
  const error = await errorOf(client.send("POST", "/v1/cluster/recover", { body }));
  expect(error).toMatchObject({ status: 503, code: "node_unreachable", platform: "spending_limit" });
});

test("a limit of the account ends a request after one call to each node", async () => {
  const client = new TestClient();
  refuseAll(client, () => platformError("spendingLimit"));
  await client.put("/v1/kv/a?timeout=60s", "1");
  await client.get("/v1/kv/a?consistency=stale&timeout=60s");
  expect(client.nodes.calls.length).toBeLessThanOrEqual(6);
});

test("a reset for memory is no overload: a write may have taken effect, and a read is retried", async () => {
  const client = new TestClient(nodesWithout("repeatWrites"));
  await client.put("/v1/kv/a", "1");
  const resetOnce = (): unknown =>
    client.group.faults.set("n1", (_, proceed) => {
      client.group.faults.clear();
      proceed();
      throw platformError("memory");
    });
  resetOnce();
  expect(await errorOf(client.put("/v1/kv/a", "2"))).toMatchObject({
    status: 503,
    ambiguous: true,
    platform: "memory",
  });
  resetOnce();
  expect(await (await client.get("/v1/kv/a")).text()).toBe("2");
});

test("any other error is logged once, and its text reaches no client", async () => {
  const client = new TestClient();
  let count = 0;
  refuseAll(client, () => new Error(`internal error; reference = r${(count += 1)}`));
  expect(JSON.stringify(await errorOf(client.get("/v1/kv/a?timeout=100ms")))).not.toMatch(/reference|platform/);
  expect(logged).toEqual([
    expect.stringContaining('"reason":"internal error; reference = r1","platform":null'),
    failedRequest,
  ]);
});

test("a quota that meets a read inside its node is named too", async () => {
  const client = new TestClient();
  await client.put("/v1/kv/a", "1");
  client.group.fail((_, proceed) => {
    const { body, status } = refuse(failedRead(platformError("quota")), null);
    return new Response(body, { status, headers: proceed().headers });
  });
  expect(await errorOf(client.get("/v1/kv/a"))).toMatchObject({ status: 503, code: "unavailable", platform: "quota" });
});
