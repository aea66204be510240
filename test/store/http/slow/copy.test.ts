/** Copies and moves: a key travels whole, and none is lost or overwritten unasked. */

import { beforeEach, describe, expect, test } from "vitest";
import { maxCopiedKeys } from "../../../../src/store/service/copy/plan.ts";
import { maxKeyBytes, maxMetadataBytes, maxValueBytes } from "../../../../src/store/model/limits.ts";
import { trimRules } from "../../../../src/store/model/rules.ts";
import { maxCommandBytes } from "../../../../src/node/calls/client-requests.ts";
import { internalPath } from "../../../../src/node/protocol/calls.ts";
import { failure, TestClient } from "../client.ts";

let client: TestClient;
beforeEach(() => void (client = new TestClient()));

interface Page {
  readonly keys: number;
  readonly skipped: number;
  readonly cursor: string | null;
  readonly revision: number;
}

const hourMs = 3_600_000;
const metadata = '{ "id": 1234567890123456789, "share": 1.10 }';
const once = { "idempotency-key": "once" };

function send(verb: string, body: object, headers: Record<string, string> = {}): Promise<Response> {
  return client.send("POST", `/v1/${verb}`, { body: JSON.stringify(body), headers });
}

async function page(verb: string, body: object, headers: Record<string, string> = {}): Promise<Page> {
  const response = await send(verb, body, headers);
  if (!response.ok) throw new Error(await response.text());
  return await response.json<Page>();
}

async function allPages(verb: string, body: object): Promise<Page[]> {
  const pages = [await page(verb, body)];
  for (let at = 0; pages[at]?.cursor !== null; at += 1) {
    pages.push(await page(verb, { ...body, cursor: pages[at]?.cursor }));
  }
  return pages;
}

async function fill(values: Readonly<Record<string, string>>, more: object = {}): Promise<void> {
  const lines = Object.entries(values).map(([key, value]) => JSON.stringify({ put: { key, value, ...more } }));
  expect(await (await client.send("POST", "/v1/batch", { body: lines.join("\n") })).text()).not.toContain("error");
}

function numbered(prefix: string, count: number): Record<string, string> {
  return Object.fromEntries(Array.from({ length: count }, (_, at) => [`${prefix}${1000 + at}`, String(at)]));
}

async function state(): Promise<Record<string, string>> {
  const { items } = await (await client.get("/v1/kv?limit=1000")).json<{ items: { key: string; value: string }[] }>();
  return Object.fromEntries(items.map(({ key, value }) => [key, value]));
}

async function lifetimeOf(key: string): Promise<{ readonly id: string; readonly remaining_ms: number } | null> {
  const lease = (await client.get(`/v1/kv/${key}`)).headers.get("x-raft-lease");
  return lease === null ? null : await (await client.get(`/v1/leases/${lease}`)).json();
}

/** Runs between the reads of a request and its next writes. */
function beforeWrites(times: number, meanwhile: () => Promise<unknown>): void {
  let [left, isInside] = [times, false];
  client.group.faults.set("n1", async (call, proceed) => {
    if (call.path !== internalPath.propose || isInside || left === 0) return proceed();
    [left, isInside] = [left - 1, true];
    await meanwhile();
    isInside = false;
    return proceed();
  });
}

describe.each(["copy", "move"])("a %s", (verb) => {
  test.each([
    { key: "a/1", to: "b/1" },
    { prefix: "a/", to: "b/" },
    { prefix: btoa("a/"), to: btoa("b/"), key_encoding: "base64" },
  ])("of %j keeps value, type, exact metadata and the time left", async (body) => {
    const value = Uint8Array.of(0, 255, 10);
    await client.put("/v1/kv/a/1?ttl=3h", value, { "content-type": "image/png", "x-raft-metadata": metadata });
    client.group.advance(hourMs);
    await client.put("/v1/kv/other", "tells the nodes the time");
    expect(await page(verb, body)).toEqual({ keys: 1, skipped: 0, expired: 0, cursor: null, revision: 4 });
    const read = await client.get("/v1/kv/b/1");
    expect([read.headers.get("content-type"), read.headers.get("x-raft-metadata")]).toEqual(["image/png", metadata]);
    expect(new Uint8Array(await read.arrayBuffer())).toEqual(value);
    expect(await lifetimeOf("b/1")).toMatchObject({ remaining_ms: 2 * hourMs });
    expect((await client.get("/v1/kv/a/1")).status).toBe(verb === "move" ? 404 : 200);
  });

  test("keeps a key on its granted lease", async () => {
    await client.send("POST", "/v1/leases?ttl=1h&id=7");
    await fill({ a: "1" }, { lease: "7" });
    await page(verb, { key: "a", to: "b" });
    expect(await lifetimeOf("b")).toMatchObject({ id: "7" });
  });

  test("refuses a taken name and changes nothing, unless it is to skip or to replace", async () => {
    const before = { "a/1": "1", "a/2": "2", "b/2": "x" };
    await fill(before);
    const body = { prefix: "a/", to: "b/" };
    const error = { code: "precondition_failed", key: "b/2", ambiguous: false };
    expect(await (await send(verb, body)).json()).toMatchObject({ error });
    expect(await state()).toEqual(before);
    expect(await page(verb, { ...body, existing: "skip" })).toMatchObject({ keys: 1, skipped: 1 });
    expect(await state()).toMatchObject({ "a/2": "2", "b/1": "1", "b/2": "x" });
    await page(verb, { ...body, existing: "replace" });
    expect(await state()).toMatchObject({ "b/1": "1", "b/2": "2" });
  });

  test("overwrites no key that is created after its reads", async () => {
    await fill({ "a/1": "1", "a/2": "2" });
    beforeWrites(1, () => client.put("/v1/kv/b/2", "late"));
    expect(await failure(await send(verb, { prefix: "a/", to: "b/" }))).toMatchObject({ status: 412 });
    expect(await state()).toEqual({ "a/1": "1", "a/2": "2", "b/2": "late" });
  });

  test("takes a large prefix in pages of one revision each, and can be started again", async () => {
    const count = maxCopiedKeys + 20;
    await fill(numbered("a/", count), { ttl: "1h" });
    const body = { prefix: "a/", to: "b/" };
    const before = client.group.revision;
    expect(await page(verb, body)).toMatchObject({ keys: maxCopiedKeys, revision: before + 1 });
    expect((await allPages(verb, body)).at(-1)).toMatchObject({ keys: 20, revision: before + 2 });
    expect(await state()).toEqual({ ...(verb === "copy" && numbered("a/", count)), ...numbered("b/", count) });
  });

  test("gives a repeated request its first response, whatever has happened since", async () => {
    await fill(numbered("a/", maxCopiedKeys + 1));
    const body = { prefix: "a/", to: "b/" };
    client.group.losses = 1;
    const first = await page(verb, body, once);
    expect(first).toMatchObject({ keys: maxCopiedKeys, cursor: expect.any(String) as string });
    expect(await page(verb, body, once)).toEqual(first);
    await client.put("/v1/kv/b/1250", "taken");
    await client.put("/v1/kv/b/1000", "changed");
    await client.send("POST", "/v1/compact", { body: JSON.stringify({ revision: client.group.revision }) });
    expect(await page(verb, body, once)).toEqual(first);
    const other = await send(verb, { ...body, existing: "replace" }, once);
    expect(await failure(other)).toMatchObject({ code: "idempotency_key_reused" });
    expect(await state()).toMatchObject({ "b/1000": "changed", "b/1250": "taken" });
  });

  test.each([
    [{ to: "b" }, "invalid_body"],
    [{ key: "a/1", prefix: "a/", to: "b" }, "invalid_body"],
    [{ prefix: "", to: "b" }, "invalid_body"],
    [{ prefix: "a/", to: "" }, "invalid_body"],
    [{ key: "a/1", to: "a/1", existing: "replace" }, "invalid_body"],
    [{ prefix: "a/", to: "a/old/" }, "invalid_body"],
    [{ prefix: "a/", to: "b/", cursor: "AXg" }, "invalid_body"],
    [{ prefix: "a/", to: "b/", cursor: "AXg.0" }, "invalid_body"],
    [{ prefix: "a/", to: "b/", revision: 0 }, "invalid_body"],
    [{ prefix: "a/a/", to: "a/" }, "invalid_key"],
    [{ prefix: "a/", to: "b".repeat(maxKeyBytes) }, "invalid_key"],
    [{ key: "missing", to: "b" }, "key_not_found"],
  ])("refuses request %#", async (body, code) => {
    await fill({ "a/1": "1", "a/a/a/2": "2" });
    expect(await failure(await send(verb, body))).toMatchObject({ code, ambiguous: false });
    expect(await state()).toEqual({ "a/1": "1", "a/a/a/2": "2" });
  });
});

test("a copy puts no older value over a later write", async () => {
  await fill({ draft: "1", live: "0" });
  beforeWrites(1, () => fill({ draft: "2", live: "2" }));
  await page("copy", { key: "draft", to: "live", existing: "replace" });
  expect(await state()).toEqual({ draft: "2", live: "2" });
});

describe("a move", () => {
  test("takes along what was written after its reads, and brings back no key that was deleted", async () => {
    await fill({ "a/1": "1", "a/2": "2" });
    const changes = [() => client.put("/v1/kv/a/1", "new"), () => client.delete("/v1/kv/a/2")];
    beforeWrites(2, async () => await changes.shift()?.());
    await page("move", { prefix: "a/", to: "b/" });
    expect(await state()).toEqual({ "b/1": "new" });
  });

  test("does not begin if a name on a later page is taken", async () => {
    await fill({ ...numbered("a/", maxCopiedKeys + 1), "b/1250": "taken" });
    const { revision } = client.group;
    expect(await (await send("move", { prefix: "a/", to: "b/" })).json()).toMatchObject({ error: { key: "b/1250" } });
    expect(client.group.revision).toBe(revision);
  });

  test("gives up on a key that never stops changing", async () => {
    await fill({ a: "1" });
    beforeWrites(100, () => client.put("/v1/kv/a", "2"));
    expect(await failure(await send("move", { key: "a", to: "b" }))).toMatchObject({ status: 412, ambiguous: false });
    expect(await state()).toEqual({ a: "2" });
  });

  test("keeps each command within an entry of the log", async () => {
    const headers = { "x-raft-metadata": JSON.stringify("m".repeat(maxMetadataBytes - 2)) };
    for (const key of ["a/0", "a/1"]) await client.put(`/v1/kv/${key}`, new Uint8Array(maxValueBytes), headers);
    await fill(numbered(`a/${"k".repeat(maxKeyBytes - 6)}`, 200));
    const pages = await allPages("move", { prefix: "a/", to: "b/" });
    expect(pages.reduce((sum, { keys }) => sum + keys, 0)).toBe(202);
    const commands = client.nodes.calls.filter(({ path }) => path === internalPath.propose);
    expect(Math.max(...commands.map(({ body }) => body.length))).toBeLessThan(maxCommandBytes);
  });
});

test("a moved key has the renewal that its own lease got during the move", async () => {
  await client.put("/v1/kv/a?ttl=3h", "1", { "x-raft-metadata": metadata });
  const { id } = (await lifetimeOf("a"))!;
  client.group.advance(2 * hourMs);
  await client.put("/v1/kv/other", "tells the nodes the time");
  beforeWrites(1, () => client.send("POST", `/v1/leases/${id}/keepalive`));
  await page("move", { key: "a", to: "b" });
  expect(await lifetimeOf("b")).toMatchObject({ remaining_ms: 3 * hourMs });
  const read = await client.get("/v1/kv/b");
  expect([await read.text(), read.headers.get("x-raft-metadata")]).toEqual(["1", metadata]);
});

describe("a copy from a past revision", () => {
  test("or a revert brings back the largest value with its lifetime", async () => {
    await client.put("/v1/kv/a?ttl=3h", new Uint8Array(1024 * 1024));
    const { revision } = client.group;
    await client.delete("/v1/kv/a");
    expect((await client.send("POST", `/v1/kv/a?revert=${revision}`)).status).toBe(201);
    expect(await lifetimeOf("a")).toMatchObject({ remaining_ms: 3 * hourMs });
  });

  test.each(["copy", "revert"])("or a revert joins no later lease with the same id: %s", async (verb) => {
    await client.send("POST", "/v1/leases?ttl=5h&id=7");
    await fill({ a: "1" }, { lease: "7" });
    const { revision } = client.group;
    await client.delete("/v1/leases/7");
    await client.send("POST", "/v1/leases?ttl=5h&id=7");
    if (verb === "copy") await page("copy", { key: "a", to: "a", revision });
    else await client.send("POST", `/v1/kv/a?revert=${revision}`);
    expect(await lifetimeOf("a")).toMatchObject({ remaining_ms: 5 * hourMs });
    await client.delete("/v1/leases/7");
    expect(await state()).toEqual({ a: "1" });
  });

  test("puts back a deleted folder with the lifetimes of then", async () => {
    for (const id of [7, 8]) await client.send("POST", `/v1/leases?ttl=5h&id=${id}`);
    await fill({ "a/own": "1" }, { ttl: "3h" });
    await fill({ "a/kept": "2" }, { lease: "7" });
    await fill({ "a/revoked": "3" }, { lease: "8" });
    client.group.advance(hourMs);
    await fill({ "a/plain": "4" });
    const [before, { revision }] = [await state(), client.group];
    await client.delete("/v1/kv?prefix=a/");
    await client.delete("/v1/leases/8");
    expect(await page("copy", { prefix: "a/", to: "a/", revision })).toMatchObject({ keys: 4 });
    expect(await state()).toEqual(before);
    expect(await Promise.all(["a/own", "a/kept", "a/revoked", "a/plain"].map(lifetimeOf))).toMatchObject([
      { remaining_ms: 2 * hourMs },
      { id: "7" },
      { remaining_ms: 4 * hourMs },
      null,
    ]);
  });

  test("leaves out and counts a key whose lifetime the store has not kept", async () => {
    client.group.rules = trimRules;
    await fill({ "a/1": "1" }, { ttl: "1h" });
    await client.delete("/v1/kv/a/1");
    expect(await page("copy", { prefix: "a/", to: "a/", revision: 2 })).toMatchObject({ keys: 0, expired: 1 });
  });

  test("says that the revision is not there", async () => {
    await fill({ a: "1", b: "2" });
    await client.send("POST", "/v1/compact", { body: '{"revision":3}' });
    const codeAt = async (revision: number): Promise<string> =>
      (await failure(await send("copy", { prefix: "a", to: "c", revision }))).code;
    expect([await codeAt(2), await codeAt(9)]).toEqual(["compacted", "future_revision"]);
  });
});

test("a token stays within its prefixes and its quota, in which a move takes no room", async () => {
  client = new TestClient(undefined, { API_TOKEN: "first-admin", RAFT_OPEN: "" });
  const rights = { name: "ann", role: "writer", prefixes: ["a/"], quotas: { keys: 1 } };
  const { token } = await (
    await send("tokens", rights, { authorization: "Bearer first-admin" })
  ).json<{ token: string }>();
  const ann = { authorization: `Bearer ${token}` };
  await client.put("/v1/kv/a/1?ttl=1h", "1", ann);
  const refusals = [
    { key: "a/1", to: "b/1" },
    { prefix: "b/", to: "a/" },
    { prefix: "a/none", to: "b/" },
    { key: "a/1", to: "a/2" },
  ].map(async (body) => (await failure(await send("copy", body, ann))).code);
  expect(await Promise.all(refusals)).toEqual(["forbidden", "forbidden", "forbidden", "quota_exceeded"]);
  expect(await page("move", { key: "a/1", to: "a/2" }, ann)).toMatchObject({ keys: 1 });
});
