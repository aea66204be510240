/** Tests tokens: their administration, what they allow, and how soon a change takes effect. */

import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { systemGroup } from "../../../src/support/settings/env.ts";
import { FakeNamespace } from "../../group/fake-namespace.ts";
import { faults } from "../../group/faults.ts";
import { failure, TestClient } from "./client.ts";

const first = { authorization: "Bearer first-admin" };

interface Token {
  readonly id: string;
  readonly token: string;
}

/** A deployment with several isolates. */
class Deployment {
  readonly nodes = new FakeNamespace();
  readonly admin = this.isolate();

  isolate(): TestClient {
    return new TestClient(this.nodes, { API_TOKEN: "first-admin", RAFT_OPEN: "" });
  }

  async create(rights: object): Promise<Token> {
    const response = await this.call("POST", "/v1/tokens", { name: "ann", role: "writer", groups: ["*"], ...rights });
    if (response.status !== 201) throw new Error(await response.text());
    return await response.json<Token>();
  }

  call(method: string, path: string, body?: object, headers: Record<string, string> = first): Promise<Response> {
    return this.admin.send(method, path, { headers, ...(body !== undefined && { body: JSON.stringify(body) }) });
  }

  /** The calls for records of tokens. */
  /** A lookup calls all voters, or the leader n1 alone. */
  get lookups(): number {
    return this.nodes.requests.filter(({ group, node }) => group === systemGroup && node === "n1").length;
  }
}

const as = ({ token }: Pick<Token, "token">): Record<string, string> => ({ authorization: `Bearer ${token}` });

let log = vi.spyOn(console, "log");
beforeEach(() => (log = vi.spyOn(console, "log").mockReturnValue()));
afterEach(() => {
  vi.useRealTimers();
  log.mockRestore();
});

test("a token is created, shown, changed, rotated and deleted", async () => {
  const deployment = new Deployment();
  const made = await deployment.create({
    groups: ["default"],
    prefixes: ["a/"],
    quotas: { keys: 5 },
    expires_at: "2090-01-01T00:00:00Z",
  });
  const { token, id, ...rights } = made;
  expect(token).toMatch(new RegExp(`^dr_${id}_[0-9a-f]{40}$`));
  expect(rights).toEqual({
    name: "ann",
    role: "writer",
    groups: ["default"],
    prefixes: ["a/"],
    expires_at: "2090-01-01T00:00:00.000Z",
    quotas: { keys: 5, bytes: null, requests_per_second: null },
    created_at: expect.any(String) as string,
  });
  expect(await (await deployment.call("GET", `/v1/tokens/${id}`)).json()).toEqual({ id, ...rights });
  expect(await (await deployment.call("GET", "/v1/tokens")).json()).toEqual({
    tokens: [{ id, ...rights }],
    cursor: null,
  });
  const { created_at: _, ...own } = rights as Record<string, unknown>;
  expect(await (await deployment.call("GET", "/v1/token", undefined, as(made))).json()).toEqual({ id, ...own });

  const change = await deployment.call("PATCH", `/v1/tokens/${id}`, { role: "reader", expires_at: "never" });
  expect(await change.json()).toEqual({ id, ...rights, role: "reader", expires_at: null, unreached: [] });
  const rotated = await (await deployment.call("POST", `/v1/tokens/${id}/rotate`)).json<Token>();
  for (const one of [made, rotated]) expect((await deployment.admin.get("/v1/token", as(one))).status).toBe(200);
  expect((await deployment.call("DELETE", `/v1/tokens/${id}`)).status).toBe(200);
  for (const one of [made, rotated]) expect((await deployment.admin.get("/v1/token", as(one))).status).toBe(401);
  expect((await deployment.call("DELETE", `/v1/tokens/${id}`)).status).toBe(404);

  const stored = deployment.nodes.group(systemGroup).content();
  const logged = log.mock.calls.join("\n");
  for (const { token: text } of [made, rotated]) {
    const secret = text.slice(-40);
    expect([stored.includes(secret), logged.includes(secret)]).toEqual([false, false]);
  }
  const events = log.mock.calls.map(([line]) => (JSON.parse(String(line)) as { event: string }).event);
  expect(events).toEqual(["token_created", "token_changed", "token_rotated", "token_deleted"]);
});

test("an error has the position of a group only for those who may use the group", async () => {
  const deployment = new Deployment();
  await deployment.call("PUT", "/v1/kv/a");
  const other = as(await deployment.create({ groups: ["other"] }));
  const ask = async (path: string, headers: Record<string, string>): Promise<unknown> => {
    const response = await deployment.call("GET", path, undefined, headers);
    return [response.status, response.headers.has("x-raft-index")];
  };
  expect(await ask("/v1/kv/a?unknown=1", first)).toEqual([400, true]);
  expect(await ask("/v1/kv/a?unknown=1", other)).toEqual([400, false]);
  expect(await ask("/elsewhere/v1/kv/a", {})).toEqual([404, false]);
});

test("a list has pages", async () => {
  const deployment = new Deployment();
  const ids = (await Promise.all([1, 2, 3].map(() => deployment.create({})))).map(({ id }) => id).toSorted();
  const page = async (cursor: string): Promise<{ tokens: Token[]; cursor: string }> => {
    return await (await deployment.call("GET", `/v1/tokens?limit=2&cursor=${cursor}`)).json();
  };
  const one = await page("");
  const two = await page(one.cursor);
  expect([...one.tokens, ...two.tokens].map(({ id }) => id)).toEqual(ids);
  expect([one.tokens.length, two.cursor]).toEqual([2, null]);
});

test.each([
  {},
  { name: "x" },
  { name: "x", role: "root" },
  { name: "", role: "reader" },
  { name: "x", role: "reader", prefixes: [] },
  { name: "x", role: "reader", prefixes: [""] },
  { name: "x", role: "reader", prefixes: null },
  { name: "x", role: "reader", groups: [] },
  { name: "x", role: "reader", groups: [""] },
  { name: "x", role: "reader", groups: ["_system"] },
  { name: "x", role: "reader", groups: ["a*b"] },
  { name: "x", role: "reader", groups: ["_*"] },
  { name: "x", role: "reader", expires_at: null },
  { name: "x", role: "reader", expires_at: "2001-01-01T00:00:00Z" },
  { name: "x", role: "reader", quotas: null },
  { name: "x", role: "reader", quotas: { keys: -1 } },
  { name: "x", role: "admin", prefixes: ["a/"] },
  { name: "x", role: "reader", prefix: "a/" },
])("%j is refused", async (rights) => {
  const deployment = new Deployment();
  const response = await deployment.call("POST", "/v1/tokens", rights);
  expect(await failure(response)).toEqual({ status: 400, code: "invalid_body", ambiguous: false });
  expect(deployment.lookups).toBe(0);
});

test("only an admin of the whole deployment administers tokens", async () => {
  const deployment = new Deployment();
  const all = await deployment.create({ role: "admin" });
  const limited = [{ role: "writer" }, { role: "admin", groups: ["default"] }];
  expect((await deployment.call("GET", "/v1/tokens", undefined, as(all))).status).toBe(200);
  for (const rights of limited) {
    const token = as(await deployment.create(rights));
    for (const [method, path] of [
      ["GET", "/v1/tokens"],
      ["POST", "/v1/tokens"],
      ["GET", `/v1/tokens/${all.id}`],
      ["PATCH", `/v1/tokens/${all.id}`],
      ["DELETE", `/v1/tokens/${all.id}`],
      ["POST", `/v1/tokens/${all.id}/rotate`],
    ] as const) {
      expect(await failure(await deployment.call(method, path, undefined, token))).toMatchObject({ code: "forbidden" });
    }
  }
});

test("the first admin, and tokens of another form, cost no lookup", async () => {
  const { admin, nodes, lookups } = new Deployment();
  expect((await admin.get("/v1/kv", first)).status).toBe(200);
  const before = nodes.calls.length;
  for (const token of ["dr_", "dr_1_2", `dr_${"a".repeat(16)}_${"A".repeat(40)}`, `dr_${"a".repeat(16)}_`, "x"]) {
    expect((await admin.get("/v1/kv", as({ token }))).status).toBe(401);
  }
  expect([nodes.calls.length, lookups]).toEqual([before, 0]);
});

test("without API_TOKEN a deployment stays closed for tokens, too", async () => {
  const deployment = new Deployment();
  const token = await deployment.create({});
  const closed = new TestClient(deployment.nodes, { RAFT_OPEN: "" });
  const before = deployment.lookups;
  expect(await failure(await closed.get("/v1/kv", as(token)))).toMatchObject({ code: "no_token_configured" });
  expect(deployment.lookups).toBe(before);
});

test("a server that is open to this machine limits a token to its rights", async () => {
  const nodes = new FakeNamespace();
  const open = new TestClient(nodes);
  const body = JSON.stringify({ name: "ann", role: "reader" });
  const token = await (await open.send("POST", "/v1/tokens", { body })).json<Token>();
  expect((await open.put("/v1/kv/a", "1")).status).toBe(201);
  expect((await open.put("/v1/kv/a", "1", as(token))).status).toBe(403);
  expect((await open.get("/v1/kv/a", as(token))).status).toBe(200);
  expect((await open.get("/v1/kv/a", as({ token: token.token.replace(/.$/, "x") }))).status).toBe(401);
  const wrong = token.token.slice(0, -1) + (token.token.endsWith("0") ? "1" : "0");
  expect((await open.get("/v1/kv/a", as({ token: wrong }))).status).toBe(401);
});

describe("another isolate", () => {
  test("goes on serving a changed or deleted token for ten seconds at most", async () => {
    vi.useFakeTimers({ toFake: ["Date"] });
    const deployment = new Deployment();
    const [narrowed, revoked] = [await deployment.create({}), await deployment.create({})];
    const other = deployment.isolate();
    const statuses = async (): Promise<number[]> => {
      const answers = [narrowed, revoked].map((token) => other.put("/v1/kv/a", "1", as(token)));
      return (await Promise.all(answers)).map(({ status }) => status);
    };
    expect((await statuses()).every((status) => status < 300)).toBe(true);
    await deployment.call("PATCH", `/v1/tokens/${narrowed.id}`, { prefixes: ["b/"] });
    await deployment.call("DELETE", `/v1/tokens/${revoked.id}`);
    vi.setSystemTime(Date.now() + 9_999);
    expect(await statuses()).toEqual([200, 200]);
    vi.setSystemTime(Date.now() + 1);
    expect(await statuses()).toEqual([403, 401]);
  });

  test("lets nobody in when the records can't be read", async () => {
    vi.useFakeTimers({ toFake: ["Date"], shouldAdvanceTime: true });
    const deployment = new Deployment();
    const token = await deployment.create({});
    const other = deployment.isolate();
    expect((await other.get("/v1/kv", as(token))).status).toBe(200);
    deployment.nodes.group(systemGroup).fail(faults.overloaded);
    expect((await other.get("/v1/kv", as(token))).status).toBe(200);
    vi.setSystemTime(Date.now() + 10_000);
    expect((await other.get("/v1/kv?timeout=1s", as(token))).status).toBe(429);
    expect((await other.get("/v1/kv", first)).status).toBe(200);
  });

  test("reads a record once for many requests, and an unknown id as well", async () => {
    const deployment = new Deployment();
    const token = await deployment.create({});
    const guess = { token: `dr_${"0".repeat(16)}_${"0".repeat(40)}` };
    const other = deployment.isolate();
    const before = deployment.lookups;
    for (let time = 0; time < 5; time += 1) {
      expect((await other.get("/v1/kv", as(token))).status).toBe(200);
      expect((await other.get("/v1/kv", as(guess))).status).toBe(401);
    }
    expect(deployment.lookups - before).toBe(2);
  });
});

test("a rotated secret works until the overlap is over", async () => {
  vi.useFakeTimers({ toFake: ["Date"] });
  const deployment = new Deployment();
  const before = await deployment.create({});
  const path = `/v1/tokens/${before.id}/rotate`;
  const after = await (await deployment.call("POST", path, { overlap: "30s" })).json<Token>();
  const statuses = async (): Promise<number[]> => {
    const answers = [before, after].map((token) => deployment.admin.get("/v1/kv", as(token)));
    return (await Promise.all(answers)).map(({ status }) => status);
  };
  expect(await statuses()).toEqual([200, 200]);
  vi.setSystemTime(Date.now() + 30_000);
  expect(await statuses()).toEqual([401, 200]);
  await deployment.call("POST", path, { overlap: "0s" });
  expect(await statuses()).toEqual([401, 401]);
});

describe("a token with a rate", () => {
  const setUp = async (): Promise<{ deployment: Deployment; limited: Token }> => {
    vi.useFakeTimers({ toFake: ["Date"] });
    const deployment = new Deployment();
    return { deployment, limited: await deployment.create({ quotas: { requests_per_second: 2 } }) };
  };

  test("is refused beyond it, whichever isolates it uses, and other tokens are not", async () => {
    const { deployment, limited } = await setUp();
    const other = await deployment.create({});
    const send = (token: Token): Promise<Response> => deployment.isolate().get("/v1/kv", as(token));
    expect([(await send(limited)).status, (await send(limited)).status]).toEqual([200, 200]);
    const refused = await send(limited);
    expect(refused.headers.get("retry-after")).toBe("1");
    expect(await failure(refused)).toEqual({ status: 429, code: "quota_exceeded", ambiguous: false });
    expect((await send(other)).status).toBe(200);
    vi.setSystemTime(Date.now() + 500);
    expect([(await send(limited)).status, (await send(limited)).status]).toEqual([200, 429]);
  });

  test.each([
    ["PUT", "/v1/kv/a", "1"],
    ["POST", "/v1/txn", '{"then":[{"put":{"key":"a","value":"1"}}]}'],
    ["POST", "/v1/batch", '{"put":{"key":"a","value":"1"}}'],
    ["POST", "/v1/batch", '{"get":{"key":"a"}}'],
    ["GET", "/v1/kv/a?consistency=stale", undefined],
    ["POST", "/v3/kv/put", '{"key":"YQ==","value":"YQ=="}'],
    ["POST", "/v3/kv/range", '{"key":"YQ=="}'],
  ])("is refused without effect: %s %s %s", async (method, path, body) => {
    const { deployment, limited } = await setUp();
    for (const _ of [1, 2]) await deployment.admin.get("/v1/kv", as(limited));
    // A stale read is answered by the first node, which is the leader here.
    const refused = await deployment
      .isolate()
      .send(method, path, { headers: as(limited), ...(body !== undefined && { body }) });
    expect([refused.status, refused.headers.get("retry-after")]).toEqual([429, "1"]);
    const { keys } = await (await deployment.call("GET", "/v1/usage")).json<{ keys: number }>();
    expect(keys).toBe(0);
  });

  test("is refused with that cause if its prefixes make it look a lease up first", async () => {
    const { deployment } = await setUp();
    const limited = await deployment.create({ prefixes: ["r/"], quotas: { requests_per_second: 2 } });
    const granted = await deployment.call("POST", "/v1/leases?ttl=1h", undefined, as(limited));
    const { id } = await granted.json<{ id: string }>();
    await deployment.admin.get("/v1/kv?prefix=r/", as(limited));
    const refused = await deployment.call("PUT", `/v1/kv/r/a?lease=${id}`, {}, as(limited));
    expect(await failure(refused)).toEqual({ status: 429, code: "quota_exceeded", ambiguous: false });
  });

  test("has each request counted once, however many calls the request takes", async () => {
    const { deployment, limited } = await setUp();
    deployment.nodes.group().elect("n2");
    const lines = '{"get":{"key":"a"}}\n{"put":{"key":"a","value":"1"}}\n{"get":{"key":"a"}}';
    const send = (): Promise<Response> => {
      return deployment.admin.send("POST", "/v1/batch", { headers: as(limited), body: lines });
    };
    for (const _ of [1, 2]) expect(await (await send()).text()).not.toContain("error");
    expect((await send()).status).toBe(429);
  });
});

test("what the keys of a token use is shown with its quotas", async () => {
  const deployment = new Deployment();
  const { admin } = deployment;
  const token = as(await deployment.create({ prefixes: ["a/"], quotas: { keys: 2 } }));
  expect((await admin.put("/v1/kv/a%2F1", "123", token)).status).toBe(201);
  expect((await admin.put("/v1/kv/b", "1", first)).status).toBe(201);
  const usage = async (headers: Record<string, string>): Promise<unknown> => {
    return await (await admin.get("/v1/usage", headers)).json();
  };
  expect(await usage(token)).toMatchObject({ group: "default", keys: 1, bytes: 6, quotas: { keys: 2, bytes: null } });
  expect(await usage(first)).toMatchObject({ keys: 2, quotas: { keys: null } });
});

test("an admin sees what another token uses", async () => {
  const deployment = new Deployment();
  const { admin } = deployment;
  const created = await deployment.create({ prefixes: ["a/"], quotas: { keys: 2 } });
  const { id } = created;
  await admin.put("/v1/kv/a%2F1", "123", first);
  const usage = (token: string, headers: Record<string, string> = first): Promise<Response> =>
    admin.get(`/v1/usage?token=${token}`, headers);
  expect(await (await usage(id)).json()).toMatchObject({ keys: 1, bytes: 6, quotas: { keys: 2 } });
  expect((await usage("0000000000000000")).status).toBe(404);
  expect((await usage("nobody's")).status).toBe(404);
  expect((await usage(id, as(created))).status).toBe(403);
});

test("a write beyond the quota of a token is refused, and a deletion makes room", async () => {
  const deployment = new Deployment();
  const { admin } = deployment;
  const token = as(await deployment.create({ prefixes: ["a/"], quotas: { keys: 2, bytes: 20 } }));
  const put = async (key: string, value: string): Promise<unknown> => {
    const response = await admin.put(`/v1/kv/a%2F${key}`, value, token);
    if (response.ok) return response.status;
    const { error } = await response.json<{ error: Record<string, unknown> }>();
    return [response.status, error["code"], error["unit"], error["limit"]];
  };
  expect([await put("1", "1"), await put("2", "2")]).toEqual([201, 201]);
  expect(await put("3", "3")).toEqual([429, "quota_exceeded", "keys", 2]);
  expect(await put("1", "x".repeat(20))).toEqual([429, "quota_exceeded", "bytes", 20]);
  // The quota counts keys of every author.
  expect((await admin.delete("/v1/kv/a%2F2", first)).status).toBe(200);
  expect([await put("3", "3"), await put("2", "2")]).toEqual([201, [429, "quota_exceeded", "keys", 2]]);
  expect(await (await admin.get("/v1/usage", token)).json()).toMatchObject({ keys: 2, bytes: 8 });
});

test("a session takes writes of its own token alone, and of the first admin", async () => {
  const deployment = new Deployment();
  const { admin } = deployment;
  const [ann, bob] = [as(await deployment.create({})), as(await deployment.create({ name: "bob — ☃-1" }))];
  // The first writes of a group may come before its leader knows that all nodes remember authors.
  await admin.put("/v1/kv/a", "1", ann);
  const open = async (headers: Record<string, string>): Promise<string> => {
    return (await (await admin.send("POST", "/v1/sessions", { headers })).json<{ id: string }>()).id;
  };
  const put = async (token: Record<string, string>, session: string): Promise<number> => {
    const once = { "idempotency-key": crypto.randomUUID(), "idempotency-session": session };
    return (await admin.put("/v1/kv/a", "1", { ...token, ...once })).status;
  };
  const [ofAnn, ofBob, ofFirst] = [await open(ann), await open(bob), await open(first)];
  expect([await put(ann, ofAnn), await put(bob, ofBob), await put(first, ofAnn)]).toEqual([200, 200, 200]);
  expect([await put(bob, ofAnn), await put(ann, ofBob)]).toEqual([409, 409]);
  expect([await put(first, ofFirst), await put(ann, ofFirst)]).toEqual([200, 409]);
});
