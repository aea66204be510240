/** Tests the store on real nodes: cold caches, equal values, compactions and lost responses. */

import { abortAllDurableObjects, runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { afterEach, expect, test } from "vitest";
import { createApp } from "../../../src/deployment/app.ts";
import type { Env } from "../../../src/support/settings/env.ts";
import { ApiClient } from "./api-client.ts";
import { faults } from "./faults.ts";
import { TestGroup, eventually } from "./test-group.ts";
import { internalPath } from "../../../src/node/protocol/calls.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

afterEach(async () => {
  faults.clear();
  await reset();
});

/** A request from an isolate that does not know the group. */
async function send(group: TestGroup, method: string, path: string, body?: string): Promise<Response> {
  const url = `http://localhost/v1/groups/${group.name}/kv/${path}`;
  const request = new Request(url, { method, ...(body === undefined ? {} : { body }) });
  return await createApp().fetch(request, { ...(env as unknown as Env), RAFT_OPEN: "loopback" });
}

test("hazard-46 a new leader reads and replaces another leader's writes from its disk alone", async () => {
  const group = new TestGroup();
  const keys = ["a", "a/b", "%00", "ä"];
  const first = await group.leader();
  for (const key of keys) expect((await send(group, "PUT", key, `first ${key}`)).status).toBe(201);
  await new ApiClient(group).call("POST", "cluster/transfer", { to: group.followers(first)[0] });
  await abortAllDurableObjects();
  const second = await group.leader();
  for (const key of keys) {
    const read = await send(group, "GET", key);
    expect(await read.text()).toBe(`first ${key}`);
    const replaced = await send(group, "PUT", key, `second ${key}`);
    expect([replaced.status, await replaced.json()]).toMatchObject([200, { version: 2 }]);
  }
  await new ApiClient(group).call("POST", "cluster/transfer", { to: group.followers(second)[0] });
  await abortAllDurableObjects();
  await group.leader();
  for (const id of group.ids) {
    for (const key of keys) expect(await (await send(group, "GET", `${key}?node=${id}`)).text()).toBe(`second ${key}`);
  }
});

test("hazard-47 a put of the same value creates a revision, for watchers and preconditions", async () => {
  const group = new TestGroup();
  await group.leader();
  const revisions: string[] = [];
  for (let count = 0; count < 3; count += 1) {
    const answer = await send(group, "PUT", "key", "the same");
    revisions.push(answer.headers.get("etag") ?? "");
  }
  expect(new Set(revisions).size).toBe(3);
  const request = new Request(`http://localhost/v1/groups/${group.name}/kv/key`, {
    method: "PUT",
    body: "the same",
    headers: { "if-match": revisions[1] ?? "" },
  });
  const late = await createApp().fetch(request, { ...(env as unknown as Env), RAFT_OPEN: "loopback" });
  expect(late.status).toBe(412);
  expect((await send(group, "GET", "key")).headers.get("etag")).toBe(revisions[2]);
});

interface Kept {
  compact_revision: number;
  revision: number;
  rows: number;
}

async function keptBy(group: TestGroup, id: string): Promise<Kept> {
  const statement = "SELECT compact_revision, revision, (SELECT count(*) FROM kv_revisions) AS rows FROM kv_meta";
  return await runInDurableObject(group.stub(id), (_, { storage }) => {
    const [row] = storage.sql.exec<Kept & Record<string, number>>(statement).toArray();
    if (row === undefined) throw new Error("the node has no store");
    return row;
  });
}

test("the leader starts compactions, and all nodes delete the same revisions", async () => {
  const group = new TestGroup();
  for (const id of group.ids) faults.configure(group.object(id), { RAFT_HISTORY: { keepRevisions: 10 } });
  const leader = await group.leader();
  for (let number = 0; number < 60; number += 1) await group.put(leader.id, `key${number % 3}`, `value ${number}`);
  const kept = await eventually("a short history", async () => {
    const all = await Promise.all(group.ids.map((id) => keptBy(group, id)));
    // The last compaction follows the last write after a few milliseconds.
    const isShort = all.every((one) => one.revision === 61 && one.compact_revision >= 61 - 12);
    // Each node deletes the compacted rows in later steps.
    return isShort && all.every(({ rows }) => rows <= 12 + 3) && equal(all) ? all[0] : null;
  });
  expect(kept?.rows).toBeGreaterThanOrEqual(10);
});

function equal(all: readonly Kept[]): boolean {
  return new Set(all.map((one) => JSON.stringify(one))).size === 1;
}

const bindings = env as unknown as Env;
type Forward = () => Promise<Response>;

/** A Worker whose calls to the group pass through `intercept`. */
class Front {
  intercept: (path: string, forward: Forward) => Promise<Response> = (_, forward) => forward();
  private readonly group: TestGroup;
  private readonly app = createApp();

  constructor(group: TestGroup) {
    this.group = group;
  }

  async send(method: string, path: string, init: RequestInit = {}): Promise<Response> {
    const getByName = (name: string, options?: DurableObjectNamespaceGetDurableObjectOptions) => ({
      fetch: (url: string, call: RequestInit) =>
        this.intercept(new URL(url).pathname, () => bindings.RAFT_NODE.getByName(name, options).fetch(url, call)),
    });
    const RAFT_NODE = { getByName } as unknown as Env["RAFT_NODE"];
    const request = new Request(`http://localhost/v1/groups/${this.group.name}/${path}`, { ...init, method });
    return await this.app.fetch(request, { ...bindings, RAFT_NODE, RAFT_OPEN: "loopback" });
  }
}

async function newFront(): Promise<Front> {
  const group = new TestGroup();
  await group.leader();
  return new Front(group);
}

test("a batch in a session takes effect once, however large its responses are", async () => {
  const front = await newFront();
  const { id } = await (await front.send("POST", "sessions")).json<{ id: string }>();
  const puts = (value: string, more = ""): string =>
    Array.from({ length: 500 }, (_, at) => `{"put":{"key":"k${at}","value":"${value}"${more}}}`).join("\n");
  expect((await front.send("POST", "batch?timeout=50s", { body: puts("x".repeat(16_700)) })).status).toBe(200);
  let losses = 1;
  front.intercept = async (path, forward) => {
    const response = await forward();
    if (path !== internalPath.proposeAll || losses === 0) return response;
    losses -= 1;
    await response.arrayBuffer();
    throw new Error("Network connection lost.");
  };
  const headers = { "idempotency-key": "once", "idempotency-session": id };
  const body = `{"increment":{"key":"counter"}}\n${puts("new", ',"previous":true')}`;
  const told = await (await front.send("POST", "batch?timeout=50s", { body, headers })).text();
  expect(losses).toBe(0);
  expect(JSON.parse(told.slice(0, told.indexOf("\n")))).toMatchObject({ error: { code: "result_forgotten" } });
  expect(await (await front.send("GET", "kv/counter")).text()).toBe("1");
});

test("a transaction that was reported as not executed stays so when its first attempt arrives", async () => {
  const front = await newFront();
  await front.send("PUT", "kv/owner", { body: "another" });
  let late: Forward | null = null;
  front.intercept = (path, forward) => {
    if (path !== internalPath.propose || late !== null) return forward();
    late = forward;
    return Promise.reject(new Error("Network connection lost."));
  };
  const body = '{"if":[{"key":"owner","exists":false}],"then":[{"put":{"key":"owner","value":"me"}}]}';
  const response = await front.send("POST", "txn", { body, headers: { "idempotency-key": "once" } });
  expect(await response.json()).toMatchObject({ succeeded: false });
  await front.send("DELETE", "kv/owner");
  expect(await (await late!()).json()).toMatchObject({ code: "superseded", ambiguous: false });
  expect((await front.send("GET", "kv/owner")).status).toBe(404);
});
