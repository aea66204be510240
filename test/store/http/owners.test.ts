/** Tests that tokens which share a group can't take each other's leases and sessions, nor all of them. */

import { beforeEach, expect, test, vi } from "vitest";
import { minOwnedLimit } from "../../../src/store/model/limits.ts";
import { trimRules } from "../../../src/store/model/rules.ts";
import { patience } from "../../harness/patience.ts";
import { TestClient } from "./client.ts";

interface Reply {
  readonly status: number;
  /** The body, or its `error`. */
  readonly body: Record<string, unknown>;
}

type Caller = (line: string, body?: object) => Promise<Reply>;

let client: TestClient;
beforeEach(() => {
  vi.spyOn(console, "log").mockReturnValue();
  client = new TestClient(undefined, { API_TOKEN: "first-admin", RAFT_OPEN: "" });
});

function callerWith(token: string): Caller {
  return async (line, body) => {
    const [method = "", path = ""] = line.split(" ");
    const init = { headers: { authorization: `Bearer ${token}` }, ...(body && { body: JSON.stringify(body) }) };
    const response = await client.send(method, `/v1/${path}`, init);
    const answer = await response.json<{ error?: Reply["body"] }>();
    return { status: response.status, body: answer.error ?? answer };
  };
}

const admin = callerWith("first-admin");

async function tenant(name: string, more: object = {}): Promise<Caller> {
  const { body } = await admin("POST tokens", { name, role: "writer", prefixes: [`${name}/`, "shared/"], ...more });
  return callerWith(String(body["token"]));
}

async function statuses(caller: Caller, ...lines: readonly string[]): Promise<number[]> {
  const all: number[] = [];
  for (const line of lines) all.push((await caller(line)).status);
  return all;
}

test("a lease of another token takes no key, and is neither renewed nor revoked", async () => {
  const [a, b] = [await tenant("a"), await tenant("b")];
  await b("POST leases?ttl=1h&id=7");
  const attempts = ["PUT kv/a/x?lease=7", "POST locks/a%2Fl?lease=7", "POST leases/7/keepalive", "DELETE leases/7"];
  expect(await statuses(a, ...attempts)).toEqual([403, 403, 403, 403]);
  // A caller that may write all its keys may renew it, but still not add a key that would lock the owner out.
  expect(await statuses(b, "PUT kv/shared/x?lease=7")).toEqual([201]);
  expect(await statuses(a, "PUT kv/shared/x?lease=7", "POST leases/7/keepalive", "PUT kv/a/x?lease=7")).toEqual([
    200, 200, 403,
  ]);
  // The owner ends with the lease.
  expect(await statuses(b, "DELETE leases/7")).toEqual([200]);
  expect(await statuses(admin, "POST leases?ttl=1h&id=7")).toEqual([201]);
  expect(await statuses(a, "PUT kv/a/x?lease=7")).toEqual([201]);
});

test("the owner renews its lease whatever keys others attach, and can't delete those", async () => {
  const a = await tenant("a");
  await a("POST leases?ttl=1h&id=7");
  await a("PUT kv/a/x?lease=7");
  await admin("PUT kv/archive/x?lease=7");
  expect(await statuses(a, "POST leases/7/keepalive", "DELETE leases/7")).toEqual([200, 403]);
});

test("a lease from before the owners goes on as it did", async () => {
  const [a, b] = [await tenant("a"), await tenant("b")];
  client.group.rules = trimRules;
  await b("POST leases?ttl=1h&id=7");
  client.group.rules = undefined;
  expect(await statuses(a, "PUT kv/a/x?lease=7", "DELETE leases/7")).toEqual([201, 200]);
});

test.each([
  ["leases", "POST leases?ttl=1m"],
  ["sessions", "POST sessions"],
])("a token with a quota has a limited number of %s, and gets room when they end", async (unit, line) => {
  const [a, b] = [await tenant("a", { quotas: { keys: 1 } }), await tenant("b", { quotas: { keys: 1 } })];
  const [first] = await Promise.all(Array.from({ length: minOwnedLimit }, () => a(line)));
  expect((await a(line)).body).toMatchObject({ code: "quota_exceeded", unit, used: minOwnedLimit });
  expect([await statuses(b, line), await statuses(admin, line)]).toEqual([[201], [201]]);
  expect(await statuses(a, `DELETE ${unit}/${String(first?.body["id"])}`, line, line)).toEqual([200, 201, 429]);
  client.group.advance(2 * 60 * 60 * 1000);
  expect(await statuses(a, line)).toEqual([201]);
});

test.each([
  ["ann@example.com", "b"],
  [`${"\u044F".repeat(34)}1`, `${"\u044F".repeat(34)}2`],
])("a session is listed and closed by its owner %s and by an admin alone", async (owner, stranger) => {
  const [a, b] = [await tenant(owner), await tenant(stranger)];
  const open = async (): Promise<string> => String((await a("POST sessions")).body["id"]);
  const [one, other] = [await open(), await open()];
  const listed = async (caller: Caller): Promise<unknown> => (await caller("GET sessions")).body["sessions"];
  const both = [{ id: one, ttl_ms: 3_600_000 }, { id: other }];
  expect([await listed(a), await listed(b), await listed(admin)]).toMatchObject([both, [], both]);
  expect(await statuses(b, `DELETE sessions/${one}`)).toEqual([404]);
  expect(await statuses(a, `DELETE sessions/${one}`, `DELETE sessions/${one}`)).toEqual([200, 404]);
  expect(await statuses(admin, `DELETE sessions/${encodeURIComponent(other)}`)).toEqual([200]);
  expect(await listed(admin)).toEqual([]);
});

test.each([
  ["revoked", "DELETE", undefined, 401],
  ["narrowed", "PATCH", { prefixes: ["other/"] }, 403],
])("a waiter whose token is %s leaves the queue, unless it has its client's lease", async (_, method, change, code) => {
  const { body: token } = await admin("POST tokens", { name: "a", role: "writer" });
  const caller = callerWith(String(token["token"]));
  const queue = async (): Promise<Reply["body"]> => (await admin("GET locks/l")).body;
  const { body: holder } = await admin("POST locks/l");
  const own = caller("POST locks/l?ttl=1h&wait=60s");
  await vi.waitFor(async () => expect(await queue()).toHaveProperty("waiting", 1), patience);
  await caller("POST leases?ttl=1h&id=7");
  const leased = caller("POST locks/l?lease=7&wait=60s");
  await vi.waitFor(async () => expect(await queue()).toHaveProperty("waiting", 2), patience);
  await admin(`${method} tokens/${String(token["id"])}`, change);
  await admin(`DELETE locks/l?token=${String(holder["token"])}`);
  expect((await own).status).toBe(code);
  await vi.waitFor(async () => expect(await queue()).toMatchObject({ holder: { lease: "7" }, waiting: 0 }), patience);
  expect((await leased).status).toBe(code);
  expect(await queue()).toHaveProperty("holder.lease", "7");
});

test("a waiter whose token is revoked leaves at its next renewal", async () => {
  const { body: token } = await admin("POST tokens", { name: "a", role: "writer" });
  await admin("POST locks/l?ttl=1h");
  const waiter = callerWith(String(token["token"]))("POST locks/l?ttl=2s&wait=60s");
  await vi.waitFor(async () => expect((await admin("GET locks/l")).body).toHaveProperty("waiting", 1), patience);
  await admin(`DELETE tokens/${String(token["id"])}`);
  expect((await waiter).status).toBe(401);
});
