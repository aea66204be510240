/** Repeated requests: each line of a sequence is decided once, and no check comes before the idempotency key. */

import { afterEach, describe, expect, test, vi } from "vitest";
import { ClusterClient } from "../../../src/group/client/cluster-client.ts";
import { GroupDirectory } from "../../../src/store/service/system/groups/directory.ts";
import { systemGroup } from "../../../src/support/settings/env.ts";
import { decodeParts } from "../../../src/support/bytes/parts.ts";
import { decodeCommand } from "../../../src/store/model/command-codec.ts";
import { internalPath } from "../../../src/node/protocol/calls.ts";
import { linesOf } from "../backup/backup-client.ts";
import type { FakeGroup } from "../../group/fake-group.ts";
import { FakeNamespace } from "../../group/fake-namespace.ts";
import { faults } from "../../group/faults.ts";
import { failure, TestClient } from "./client.ts";

afterEach(() => void vi.useRealTimers());

const once = { "idempotency-key": "once" };
const admin = { authorization: "Bearer first-admin" };

const textOf = (lines: readonly unknown[]): string => lines.map((line) => JSON.stringify(line)).join("\n");
const put = (key: string, value = "1"): object => ({ put: { key, value } });
const get = (key: string): object => ({ get: { key } });

async function batch(
  client: TestClient,
  lines: readonly object[],
  headers: Record<string, string> = once,
): Promise<unknown[]> {
  return linesOf(await (await client.send("POST", "/v1/batch", { headers, body: textOf(lines) })).text());
}

async function valueOf(client: TestClient, key: string, headers = {}): Promise<string | null> {
  const response = await client.get(`/v1/kv/${key}`, headers);
  return response.ok ? await response.text() : null;
}

/** Loses the answer to the next call of a path, after `meanwhile` has run. */
function loseOnce(group: FakeGroup, path: string, meanwhile: () => Promise<unknown> = async () => undefined): void {
  group.faults.set("n1", async (call, proceed) => {
    if (call.path !== path) return proceed();
    group.faults.delete("n1");
    proceed();
    await meanwhile();
    return faults.throwing();
  });
}

async function withToken(quotas: object): Promise<{ client: TestClient; id: string; headers: Record<string, string> }> {
  const client = new TestClient(new FakeNamespace(), { API_TOKEN: "first-admin", RAFT_OPEN: "" });
  const body = JSON.stringify({ name: "ann", role: "writer", quotas });
  const made = await client.send("POST", "/v1/tokens", { headers: admin, body });
  const { id, token } = await made.json<{ id: string; token: string }>();
  return { client, id, headers: { authorization: `Bearer ${token}` } };
}

describe("a line of a batch with an Idempotency-Key", () => {
  // oxlint-disable-next-line unicorn/no-thenable -- the field of a transaction
  const ifPresent = { txn: { if: [{ key: "x", exists: true }], then: [put("x", "destroyed")] } };

  test.each([
    ["a deletion of nothing", { delete: { prefix: "x" } }, { delete: { deleted: 0 } }],
    ["a failed compare", ifPresent, { txn: { succeeded: false } }],
    ["a refusal", { put: { key: "x", value: "destroyed", keep_lease: true } }, { error: { code: "key_not_found" } }],
    ["a read", get("x"), { get: { count: 0 } }],
  ])("is decided once if it is %s", async (_, line, result) => {
    const client = new TestClient();
    client.group.losses = 1;
    const expected = [result, { put: { created: true } }];
    expect(await batch(client, [line, put("x")])).toMatchObject(expected);
    expect(await batch(client, [line, put("x")])).toMatchObject(expected);
    expect(await valueOf(client, "x")).toBe("1");
  });

  test("that the node refuses stops the later ones, so that a repetition keeps their order", async () => {
    const client = new TestClient();
    client.group.refusals = 1;
    const lines = [put("x", "first"), put("x", "second")];
    const full = { error: { code: "store_full", ambiguous: false } };
    expect(await batch(client, lines)).toMatchObject([full, full]);
    await batch(client, lines);
    expect(await valueOf(client, "x")).toBe("second");
  });

  test("has the key and the fingerprint that released Workers give it", async () => {
    const client = new TestClient();
    await batch(client, [put("x"), get("x")]);
    const call = client.nodes.calls.find(({ path }) => path === internalPath.proposeAll);
    const keys = decodeParts(call?.body ?? new Uint8Array(0)).map((command) => {
      const { key, fingerprint = [] } = decodeCommand(command)?.idempotency ?? {};
      const digits = Array.from(fingerprint, (byte) => byte.toString(16).padStart(2, "0"));
      return `${key} ${digits.slice(0, 8).join("")}`;
    });
    expect(keys).toEqual(["once/1 b8057b2d6c4de34b", "once/2 fcf8e51c46d2af31"]);
  });
});

describe("a read of a batch whose revision is compacted", () => {
  function compactBeforeReads(client: TestClient): void {
    client.group.faults.set("n1", async (call, proceed) => {
      if (call.path !== internalPath.query) return proceed();
      client.group.faults.delete("n1");
      const { revision } = await (await client.put("/v1/kv/other", "1")).json<{ revision: number }>();
      await client.send("POST", "/v1/compact", { body: JSON.stringify({ revision }) });
      return proceed();
    });
  }

  const lines = [put("x", "first"), get("x"), put("x", "second"), get("x")];
  const compacted = { error: { code: "compacted", ambiguous: false } };

  test("fails if a write follows it, and otherwise reads the present", async () => {
    const client = new TestClient();
    compactBeforeReads(client);
    expect(await batch(client, lines, {})).toMatchObject([
      {},
      compacted,
      {},
      { get: { items: [{ value: "second" }] } },
    ]);
  });

  test("fails if it may be a repetition", async () => {
    const client = new TestClient();
    compactBeforeReads(client);
    expect(await batch(client, lines)).toMatchObject([{}, compacted, {}, compacted]);
  });
});

describe("a repeated import", () => {
  const others = Array.from({ length: 499 }, (_, at) => `other/${at}`);

  test("keeps what it has put after a deletion of nothing", async () => {
    const client = new TestClient();
    const deletions = ["x", ...others].map((key) => ({ key, deleted: true }));
    const body = textOf([...deletions, { key: "y", value: "1" }, { key: "x", value: "1" }]);
    for (const _ of [1, 2]) await client.send("POST", "/v1/import", { headers: once, body });
    expect(await valueOf(client, "x")).toBe("1");
  });

  test("does not put a key that it has skipped", async () => {
    const client = new TestClient();
    await client.put("/v1/kv/x", "own");
    const send = async (): Promise<unknown> => {
      const init = { headers: once, body: '{"key":"x","value":"imported"}' };
      return await (await client.send("POST", "/v1/import?if_absent=true", init)).json();
    };
    expect(await send()).toMatchObject({ skipped: 1, created: 0 });
    await client.delete("/v1/kv/x");
    expect(await send()).toMatchObject({ skipped: 1, created: 0 });
    expect(await valueOf(client, "x")).toBeNull();
  });

  test("says what it has written when a quota stops it, and continues after room was made", async () => {
    const { client, id, headers } = await withToken({ keys: 50 });
    const body = textOf(others.slice(0, 130).map((key) => ({ key, value: "1" })));
    const send = async (): Promise<unknown> =>
      await (await client.send("POST", "/v1/import", { headers: { ...headers, ...once }, body })).json();
    expect(await send()).toMatchObject({ error: { code: "quota_exceeded", ambiguous: true, imported: 30 } });
    expect(await (await client.get("/v1/usage", admin)).json()).toMatchObject({ keys: 30 });
    await client.send("PATCH", `/v1/tokens/${id}`, { headers: admin, body: '{"quotas":{"keys":200}}' });
    expect(await send()).toMatchObject({ created: 130, replaced: 0 });
  });

  test("continues after a full store has stopped it", async () => {
    const client = new TestClient();
    const init = { headers: once, body: textOf(others.map((key) => ({ key, value: "1" }))) };
    // The first call only asks what is written.
    client.group.faults.set("n1", (call, proceed) => {
      const response = proceed();
      if (call.path === internalPath.proposeAll) client.group.refusals = 1;
      return response;
    });
    expect(await failure(await client.send("POST", "/v1/import", init))).toMatchObject({
      status: 507,
      ambiguous: false,
    });
    client.group.faults.clear();
    client.group.refusals = 0;
    expect(await (await client.send("POST", "/v1/import", init)).json()).toMatchObject({ created: 499 });
  });
});

describe("a repeated request gets its first response", () => {
  const expiring = (atMs: number): object => ({ put: { key: "x", value: "1", expires_at: atMs } });
  const requests: readonly (readonly [string, (atMs: number) => readonly [string, string, string]])[] = [
    ["a put", (atMs) => ["PUT", `/v1/kv/x?expires_at=${atMs}`, "1"]],
    ["a transaction", (atMs) => ["POST", "/v1/txn", `{"then":[${textOf([expiring(atMs)])}]}`]],
    ["a batch", (atMs) => ["POST", "/v1/batch", textOf([{ delete: { key: "x" } }, expiring(atMs), get("x")])]],
  ];

  test.each(requests)("after the expires_at of %s, when a first attempt is refused", async (_, requestOf) => {
    vi.useFakeTimers({ toFake: ["Date"] });
    const client = new TestClient();
    const [method, path, body] = requestOf(Date.now() + 1000);
    const first = await client.send(method, path, { headers: once, body });
    vi.setSystemTime(Date.now() + 2000);
    const again = await client.send(method, path, { headers: once, body });
    expect([again.status, await again.text()]).toEqual([first.status, await first.text()]);
    const late = await client.send(method, path, { headers: { "idempotency-key": "late" }, body });
    expect(await failure(late)).toMatchObject({ status: 400, ambiguous: false });
    expect(client.group.revision).toBe(2);
  });

  test("after the revision of a revert was compacted", async () => {
    const client = new TestClient();
    for (const value of ["one", "two"]) await client.put("/v1/kv/x", value);
    const revert = (headers: Record<string, string>): Promise<Response> =>
      client.send("POST", "/v1/kv/x?revert=2", { headers });
    const first = await (await revert(once)).text();
    await client.send("POST", "/v1/compact", { body: '{"revision":4}' });
    expect(await (await revert(once)).text()).toBe(first);
    expect(await failure(await revert({ "idempotency-key": "late" }))).toEqual({
      status: 410,
      code: "compacted",
      ambiguous: false,
    });
  });

  test("after the leader that proclaimed has resigned", async () => {
    const client = new TestClient();
    const { token } = await (await client.send("POST", "/v1/elections/e/campaign")).json<{ token: number }>();
    const proclaim = (headers: Record<string, string>): Promise<Response> =>
      client.send("POST", `/v1/elections/e/proclaim?token=${token}`, { headers, body: "b" });
    const first = await (await proclaim(once)).text();
    await client.send("POST", `/v1/elections/e/resign?token=${token}`);
    expect(await (await proclaim(once)).text()).toBe(first);
    expect(await failure(await proclaim({ "idempotency-key": "late" }))).toMatchObject({
      status: 409,
      ambiguous: false,
    });
  });
});

describe("a command whose answer is lost does not meet a later use of its name", () => {
  test("a revocation", async () => {
    const client = new TestClient();
    await client.send("POST", "/v1/leases?ttl=1h&id=7");
    loseOnce(client.group, internalPath.propose, async () => {
      await client.send("POST", "/v1/leases?ttl=1h&id=7");
      await client.put("/v1/kv/worker?lease=7", "up");
    });
    expect((await client.delete("/v1/leases/7")).status).toBe(200);
    expect(await valueOf(client, "worker")).toBe("up");
  });

  test("the creation of a token", async () => {
    const client = new TestClient();
    const list = async (): Promise<readonly { id: string }[]> =>
      (await (await client.get("/v1/tokens")).json<{ tokens: { id: string }[] }>()).tokens;
    loseOnce(client.nodes.group(systemGroup), internalPath.propose, async () => {
      for (const { id } of await list()) await client.delete(`/v1/tokens/${id}`);
    });
    await client.send("POST", "/v1/tokens", { body: '{"name":"ann","role":"reader"}' });
    expect(await list()).toEqual([]);
  });

  test("the deletion of a group", async () => {
    const client = new TestClient();
    const directory = new GroupDirectory(new ClusterClient(), client.nodes.target());
    const present = { epoch: 5 };
    loseOnce(client.nodes.group(systemGroup), internalPath.propose, async () => {
      await directory.replace("acme", await directory.find("acme"), { present, deleted: null, unfinished: null });
    });
    await client.delete("/v1/groups/acme?confirm=acme");
    expect(await directory.find("acme")).toMatchObject({ present, deleted: null });
  });
});

test("a batch that has written is not refused as a whole for the rate of its token", async () => {
  vi.useFakeTimers({ toFake: ["Date"] });
  const { client, headers } = await withToken({ requests_per_second: 1 });
  loseOnce(client.group, internalPath.query);
  const lines = await batch(client, [{ increment: { key: "n" } }, get("n")], headers);
  expect(lines).toMatchObject([{ increment: { value: "1" } }, { get: { count: 1 } }]);
});
