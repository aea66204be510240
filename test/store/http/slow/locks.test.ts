/** Locks over the REST API: one holder, a fair order and increasing tokens. */

import { expect, test, vi } from "vitest";
import { nameOf } from "../../../../src/store/http/routes/queues.ts";
import { drawLeaseId } from "../../../../src/store/service/lease-id.ts";
import { internalPath } from "../../../../src/node/protocol/calls.ts";
import { faults, on } from "../../../group/faults.ts";
import { StoreApp } from "../store-client.ts";
import { patience } from "../../../harness/patience.ts";

const held = async (app: StoreApp, name = "deploy") => (await app.call("GET", `locks/${name}`)).body;

/** Waits until `count` clients wait for the lock. */
async function waiting(app: StoreApp, count: number): Promise<void> {
  await vi.waitFor(async () => expect((await held(app))["waiting"]).toBe(count), patience);
}

test("a free lock is acquired at once, a held one is refused, and a released one is free", async () => {
  const app = new StoreApp();
  const taken = await app.call("POST", "locks/deploy?ttl=30s", "worker 1");
  expect(taken).toMatchObject({ status: 201, body: { name: "deploy", token: 2, ttl_ms: 30_000 } });
  expect(await app.call("POST", "locks/deploy?ttl=30s")).toMatchObject({
    status: 409,
    body: { code: "lock_held", ahead: 1, ambiguous: false },
  });
  expect(await held(app)).toMatchObject({ held: true, holder: { token: 2, value: "worker 1" }, waiting: 0 });
  const { lease, token } = taken.body;
  expect(await app.call("DELETE", `locks/deploy?token=${String(token)}`)).toMatchObject({
    status: 200,
    body: { released: true, lease },
  });
  expect(await held(app)).toMatchObject({ held: false, holder: null, waiting: 0, queue: [] });
  expect(await app.call("GET", `leases/${String(lease)}`)).toMatchObject({ status: 404 });
  const again = await app.call("POST", "locks/deploy");
  expect(again).toMatchObject({ status: 201, body: { ttl_ms: 60_000 } });
  expect(again.body["token"]).toBeGreaterThan(Number(token));
});

test("a renewal and a release by token each take one call", async () => {
  const app = new StoreApp();
  const { token, lease, key } = (await app.call("POST", "locks/deploy?ttl=30s")).body;
  const counted = async (method: string, path: string) => {
    const before = app.nodes.asked().length;
    const { body } = await app.call(method, `${path}?token=${String(token)}`);
    return { ...body, calls: app.nodes.asked().length - before };
  };
  const renewed = { token, lease, key, ttl_ms: 30_000, held: true, ahead: 0, calls: 1 };
  expect(await counted("POST", "locks/deploy/renew")).toMatchObject(renewed);
  expect(await counted("POST", "locks/other/renew")).toMatchObject({ code: "lock_not_held", ambiguous: false });
  expect(await counted("DELETE", "locks/deploy")).toMatchObject({ token, lease, key, released: true, calls: 1 });
  expect(await counted("DELETE", "locks/deploy")).toMatchObject({ code: "lock_not_held", ambiguous: false });
});

test.each(["", "&wait=100ms"])("of waiters that were written together one holds it at a time %s", async (wait) => {
  const app = new StoreApp();
  for (const id of [1, 2, 3]) await app.call("POST", `leases?ttl=1h&id=${id}`);
  const puts = ["1", "2", "3"].map((lease) => ({ put: { key: `locks/deploy/${lease}`, value: "", lease } }));
  expect(await app.call("POST", "txn", `{"then":${JSON.stringify(puts)}}`)).toMatchObject({ status: 200 });
  const statuses = [];
  for (const id of [1, 2, 3]) statuses.push((await app.call("POST", `locks/deploy?lease=${id}${wait}`)).status);
  expect(statuses).toEqual([409, 409, 201]);
  await app.call("DELETE", "locks/deploy?lease=3");
  expect((await app.call("POST", "locks/deploy?lease=1")).body["token"]).toBeGreaterThan(2);
});

test("a key with the name of a lease, but with another lease, is not that client's waiter", async () => {
  const app = new StoreApp();
  for (const id of [1, 2]) await app.call("POST", `leases?ttl=1h&id=${id}`);
  await app.put("locks/deploy/1", "", "2");
  expect(await app.call("POST", "locks/deploy?lease=1&wait=20ms")).toMatchObject({ status: 409 });
  await app.call("DELETE", "leases/2");
  const { body } = await app.call("POST", "locks/deploy?lease=1");
  expect(body).toHaveProperty("token");
  expect((await app.call("POST", "locks/deploy?lease=1")).body["token"]).toBe(body["token"]);
});

test("waiting clients get it in their order of arrival, with increasing tokens", async () => {
  const app = new StoreApp();
  const first = await app.call("POST", "locks/deploy");
  const order: number[] = [];
  const tokens: number[] = [Number(first.body["token"])];
  const waiters: Promise<void>[] = [];
  for (const client of [1, 2, 3, 4, 5]) {
    const turn = app.call("POST", "locks/deploy?wait=30s", `client ${client}`).then(async ({ status, body }) => {
      expect(status).toBe(201);
      order.push(client);
      tokens.push(Number(body["token"]));
      // A client that got the lock is shown to others as its holder.
      expect((await held(app))["holder"]).toMatchObject({ value: `client ${client}`, token: body["token"] });
      await app.call("DELETE", `locks/deploy?lease=${String(body["lease"])}`);
    });
    waiters.push(turn);
    await waiting(app, client);
  }
  await app.call("DELETE", `locks/deploy?token=${String(first.body["token"])}`);
  await Promise.all(waiters);
  expect(order).toEqual([1, 2, 3, 4, 5]);
  expect(tokens).toEqual(tokens.toSorted((one, other) => one - other));
  expect(new Set(tokens).size).toBe(6);
  expect(await held(app)).toMatchObject({ held: false, waiting: 0 });
});

test("a client that leaves the end of the queue wakes no other client", async () => {
  const app = new StoreApp();
  await app.call("POST", "locks/deploy");
  for (const client of [1, 2, 3]) {
    void app.call("POST", "locks/deploy?wait=60s");
    await waiting(app, client);
  }
  await vi.waitFor(() => expect(app.group.streams).toBe(3), patience);
  const [, , last] = (await held(app))["queue"] as { token: number }[];
  await app.call("DELETE", `locks/deploy?token=${last?.token}`);
  app.nodes.calls.length = 0;
  await new Promise((resolve) => setTimeout(resolve, 200));
  expect(app.nodes.calls.filter(({ path }) => path !== internalPath.propose)).toEqual([]);
});

test("a client that times out gets the number of clients ahead, and leaves no place behind", async () => {
  const app = new StoreApp();
  await app.call("POST", "locks/deploy");
  const patient = app.call("POST", "locks/deploy?wait=30s");
  await waiting(app, 1);
  const answer = await app.call("POST", "locks/deploy?wait=50ms");
  expect(answer).toMatchObject({ status: 409, body: { code: "lock_held", ahead: 2 } });
  expect(answer.body).not.toHaveProperty("place");
  await waiting(app, 1);
  await app.call("DELETE", "locks/deploy?token=2");
  expect(await patient).toMatchObject({ status: 201 });
});

test("a client that disconnects while waiting leaves no place behind", async () => {
  const app = new StoreApp();
  const first = await app.call("POST", "locks/deploy");
  const gone = new AbortController();
  const waiter = app.call("POST", "locks/deploy?wait=30s", "gone", { signal: gone.signal });
  await waiting(app, 1);
  const next = app.call("POST", "locks/deploy?wait=30s", "next");
  await waiting(app, 2);
  gone.abort();
  await waiter.catch(() => undefined);
  await waiting(app, 1);
  await app.call("DELETE", `locks/deploy?token=${String(first.body["token"])}`);
  expect(await next).toMatchObject({ status: 201 });
  expect(await held(app)).toMatchObject({ waiting: 0 });
});

test("a client that waits on a stream gets its result there, and leaves no place behind when it disconnects", async () => {
  const app = new StoreApp();
  const stream = { accept: "text/event-stream" };
  const free = await app.events("locks/other?ttl=30s", stream, "POST");
  expect(await free.next()).toMatchObject({ event: "held", data: { name: "other", token: 2, ttl_ms: 30_000 } });
  expect(await free.next()).toBeUndefined();
  const first = await app.call("POST", "locks/deploy");
  const gone = await app.events("locks/deploy?wait=1m", stream, "POST");
  const reading = gone.next();
  await waiting(app, 1);
  const next = await app.events("locks/deploy?wait=60m", stream, "POST");
  const told = next.next();
  await waiting(app, 2);
  const late = await app.events("locks/deploy?wait=10ms", stream, "POST");
  expect(await late.next()).toMatchObject({ event: "failure", data: { code: "lock_held", ahead: 3 } });
  await gone.cancel();
  expect(await reading).toBeUndefined();
  await waiting(app, 1);
  await app.call("DELETE", `locks/deploy?token=${String(first.body["token"])}`);
  expect(await told).toMatchObject({ event: "held", data: { name: "deploy" } });
  const unknown = await app.events("locks/deploy?lease=7&wait=1s", stream, "POST");
  expect(await unknown.next()).toMatchObject({ event: "failure", data: { code: "lease_not_found" } });
  expect(await app.call("POST", "locks/deploy?wait=61m", undefined, { headers: stream })).toMatchObject({
    status: 400,
  });
});

test("the next client gets the lock with a greater token when the holder's lease ends", async () => {
  const app = new StoreApp();
  const first = await app.call("POST", "locks/deploy?ttl=5s", "slow");
  const next = app.call("POST", "locks/deploy?ttl=60s&wait=30s", "next");
  await waiting(app, 1);
  app.group.advance(4000);
  expect(await app.call("POST", `locks/deploy/renew?token=${String(first.body["token"])}`)).toMatchObject({
    status: 200,
    body: { held: true, ahead: 0, ttl_ms: 5000 },
  });
  app.group.advance(4000);
  expect(await held(app)).toMatchObject({ holder: { value: "slow" } });
  app.group.advance(2000);
  const second = await next;
  expect(second.status).toBe(201);
  expect(second.body["token"]).toBeGreaterThan(Number(first.body["token"]));
  for (const path of ["locks/deploy/renew", "locks/deploy"]) {
    const method = path.endsWith("renew") ? "POST" : "DELETE";
    expect(await app.call(method, `${path}?token=${String(first.body["token"])}`)).toMatchObject({
      status: 409,
      body: { code: "lock_not_held" },
    });
  }
  expect(await held(app)).toMatchObject({ holder: { value: "next" } });
});

test("a place with the client's own lease survives a timeout, and a retry finds it again", async () => {
  const app = new StoreApp();
  const first = await app.call("POST", "locks/deploy");
  const { id } = (await app.call("POST", "leases?ttl=60s")).body;
  const lease = String(id);
  const refused = await app.call("POST", `locks/deploy?lease=${lease}&wait=20ms`);
  expect(refused).toMatchObject({ status: 409, body: { code: "lock_held", ahead: 1, place: { lease } } });
  const later = await app.call("POST", "locks/deploy?wait=20ms");
  expect(later.body).toMatchObject({ ahead: 2 });
  const tried = await app.call("POST", `locks/deploy?lease=${lease}`);
  expect(tried).toMatchObject({ status: 409, body: { ahead: 1, place: { lease } } });
  const again = app.call("POST", `locks/deploy?lease=${lease}&wait=30s`);
  await vi.waitFor(() => expect(app.group.streams).toBe(1), patience);
  await app.call("DELETE", `locks/deploy?token=${String(first.body["token"])}`);
  const taken = await again;
  const { token } = refused.body["place"] as { token: number };
  expect(taken).toMatchObject({ status: 201, body: { token, lease } });
  // A retry finds the same place.
  expect(await app.call("POST", `locks/deploy?lease=${lease}`)).toMatchObject({ status: 201, body: { token } });
  // Giving it up leaves the lease, which may have other keys.
  await app.call("DELETE", `locks/deploy?lease=${lease}`);
  expect(await app.call("GET", `leases/${lease}`)).toMatchObject({ status: 200 });
});

test("a client that asks again for the lock that it holds does not wait because of others behind it", async () => {
  const app = new StoreApp();
  const lease = String((await app.call("POST", "leases?ttl=60s")).body["id"]);
  const { body } = await app.call("POST", `locks/deploy?lease=${lease}`);
  const others = Array.from({ length: 900 }, (_, place) => ({ put: { key: `locks/deploy/other${place}`, value: "" } }));
  await app.fetch("POST", "batch", { body: others.map((line) => JSON.stringify(line)).join("\n") });
  expect(await held(app)).toMatchObject({ waiting: 900 });
  const [timeouts, cleared] = [vi.spyOn(globalThis, "setTimeout"), vi.spyOn(globalThis, "clearTimeout")];
  const again = await app.call("POST", `locks/deploy?lease=${lease}&wait=30s`);
  // The timeouts of calls are cleared, and a pause runs out.
  const ranOut = (at: number): boolean => !cleared.mock.calls.some(([id]) => id === timeouts.mock.results[at]!.value);
  const pauses = timeouts.mock.calls.filter(([, ms = 0], at) => ms > 1000 && ms <= 3000 && ranOut(at));
  timeouts.mockRestore();
  cleared.mockRestore();
  expect(again).toMatchObject({ status: 201, body: { token: body["token"] } });
  expect(pauses).toEqual([]);
});

test("a lease that ends during the wait is an error", async () => {
  const app = new StoreApp();
  await app.call("POST", "locks/deploy?ttl=1000s");
  const { id } = (await app.call("POST", "leases?ttl=5s")).body;
  const waiter = app.call("POST", `locks/deploy?lease=${String(id)}&wait=30s`);
  await waiting(app, 1);
  app.group.advance(6000);
  await app.call("DELETE", "locks/deploy?token=2");
  expect(await waiter).toMatchObject({ status: 404, body: { code: "lease_not_found" } });
});

test("a retry after a lost response takes no second place", async () => {
  const app = new StoreApp();
  app.group.losses = 1;
  const taken = await app.call("POST", "locks/deploy", "once");
  expect(taken).toMatchObject({ status: 201, body: { token: 2 } });
  app.group.losses = 1;
  const { id } = (await app.call("POST", "leases?ttl=60s")).body;
  expect((await app.call("GET", "leases")).body["leases"]).toEqual([{ id }]);
  app.group.losses = 1;
  const refused = await app.call("POST", `locks/deploy?lease=${String(id)}&wait=1ms`);
  expect(refused).toMatchObject({ status: 409, body: { ahead: 1 } });
  expect(await held(app)).toMatchObject({ waiting: 1 });
  app.group.losses = 1;
  expect(await app.call("DELETE", "locks/deploy?token=2")).toMatchObject({ status: 200 });
});

test("waiting continues when the watched node or the leader crashes", async () => {
  const app = new StoreApp();
  const first = await app.call("POST", "locks/deploy?ttl=1000s");
  const waiter = app.call("POST", "locks/deploy?ttl=1000s&wait=30s", "patient");
  await waiting(app, 1);
  await vi.waitFor(() => expect(app.group.streams).toBe(1), patience);
  for (const id of ["n2", "n3", "n1"]) {
    app.group.crash(id);
    await vi.waitFor(() => expect(app.group.streams).toBe(1), patience);
    app.group.restart(id);
  }
  await app.call("DELETE", `locks/deploy?token=${String(first.body["token"])}`);
  expect(await waiter).toMatchObject({ status: 201 });
});

test("no two clients hold it at the same time", async () => {
  const app = new StoreApp();
  let holders = 0;
  const tokens: number[] = [];
  const clients = Array.from({ length: 12 }, async () => {
    const client = new StoreApp(app.nodes);
    for (let round = 0; round < 3; round += 1) {
      const { status, body } = await client.call("POST", "locks/shared?wait=60s");
      expect(status).toBe(201);
      holders += 1;
      expect(holders).toBe(1);
      tokens.push(Number(body["token"]));
      await new Promise((resolve) => setImmediate(resolve));
      holders -= 1;
      await client.call("DELETE", `locks/shared?token=${String(body["token"])}`);
    }
  });
  await Promise.all(clients);
  expect(tokens).toHaveLength(36);
  expect(tokens).toEqual(tokens.toSorted((one, other) => one - other));
  expect(await held(app, "shared")).toMatchObject({ held: false, waiting: 0 });
});

test("a client whose turn comes exactly at its timeout gets the lock", async () => {
  const app = new StoreApp();
  await app.call("POST", "leases?ttl=600s&id=7");
  const first = await app.call("POST", "locks/deploy?ttl=600s");
  // The watch of the place before it tells nothing any more.
  app.group.fail(on(internalPath.subscribe, () => new Promise<never>(() => undefined)));
  const waiter = app.call("POST", "locks/deploy?lease=7&wait=300ms");
  await waiting(app, 1);
  await app.call("DELETE", `locks/deploy?token=${String(first.body["token"])}`);
  expect(await waiter).toMatchObject({ status: 201, body: { lease: "7" } });
});

test("a place that remains is reported when no node responds any more", async () => {
  const app = new StoreApp();
  await app.call("POST", "leases?ttl=600s&id=7");
  await app.call("POST", "locks/deploy?ttl=600s", "holder");
  const waiter = app.call("POST", "locks/deploy?lease=7&wait=1s&timeout=500ms", "waiter");
  await waiting(app, 1);
  app.group.fail(faults.throwing);
  expect(await waiter).toMatchObject({ status: 503, body: { ambiguous: true } });
});

test("different names are different locks", async () => {
  const app = new StoreApp();
  const names = ["a", "a%2Fb", "a%252Fb", "%C3%BC", "a%20b", "A"];
  for (const name of names) expect(await app.call("POST", `locks/${name}`)).toMatchObject({ status: 201 });
  expect(await app.call("GET", "locks/a%2Fb")).toMatchObject({ body: { name: "a/b", held: true, waiting: 0 } });
  expect(await app.call("GET", "locks/a")).toMatchObject({ body: { name: "a", waiting: 0 } });
});

test.each([
  ["POST", "locks/%ff", 400, "invalid_name"],
  ["POST", `locks/${"x".repeat(257)}`, 400, "invalid_name"],
  ["POST", "locks/%", 400, "invalid_name"],
  ["POST", "locks/a?ttl=0s", 400, "invalid_parameter"],
  ["POST", "locks/a?ttl=999ms", 400, "invalid_parameter"],
  ["POST", "locks/a?ttl=5x", 400, "invalid_parameter"],
  ["POST", "locks/a?ttl=9000000001s", 400, "invalid_parameter"],
  ["POST", "locks/a?wait=61s", 400, "invalid_parameter"],
  ["POST", "locks/a?lease=0", 400, "invalid_parameter"],
  ["POST", "locks/a?lease=9223372036854775808", 400, "invalid_parameter"],
  ["POST", "locks/a?lease=7&ttl=5s", 400, "invalid_parameter"],
  ["POST", "locks/a?lease=7", 404, "lease_not_found"],
  ["POST", "locks/a?lease=-9223372036854775808&wait=1s", 404, "lease_not_found"],
  ["DELETE", "locks/a", 400, "invalid_parameter"],
  ["DELETE", "locks/a?token=0", 400, "invalid_parameter"],
  ["DELETE", "locks/a?token=1&lease=7", 400, "invalid_parameter"],
  ["DELETE", "locks/a?token=1", 409, "lock_not_held"],
  ["POST", "locks/a/renew?lease=7", 409, "lock_not_held"],
  ["PUT", "locks/a", 405, "method_not_allowed"],
  ["GET", "locks/a/renew", 405, "method_not_allowed"],
  ["GET", "locks", 404, "not_found"],
])("%s %s returns %i %s and changes nothing", async (method, path, status, code) => {
  const app = new StoreApp();
  const before = app.group.index;
  expect(await app.call(method, path)).toMatchObject({ status, body: { code } });
  expect((await app.store.query("status", { kind: "status" })).revision).toBe(1);
  expect(app.group.index - before).toBeLessThanOrEqual(1);
});

test("a request with an unknown lease learns that, also while another client has the lock", async () => {
  const app = new StoreApp();
  await app.call("POST", "locks/deploy");
  expect(await app.call("POST", "locks/deploy?lease=7")).toMatchObject({
    status: 404,
    body: { code: "lease_not_found" },
  });
  await app.call("POST", "leases?ttl=60s&id=7");
  expect(await app.call("POST", "locks/deploy?lease=7")).toMatchObject({ status: 409, body: { code: "lock_held" } });
});

test.each([".", "..", "%2e", ".%2E"])("the name %s is refused, because a URL can lose it", (segment) => {
  expect(() => nameOf(segment)).toThrow('A URL cannot contain the names "." and ".."');
});

test("random ids fit into a double", () => {
  const ids = Array.from({ length: 1000 }, drawLeaseId);
  expect(new Set(ids).size).toBe(1000);
  expect(ids.every((id) => Number.isSafeInteger(Number(id)) && String(Number(id)) === id)).toBe(true);
});

test.each(["locks/deploy?ttl=30s", "elections/deploy/campaign?ttl=30s"])(
  "what could not be kept is refused, not ignored: %s",
  async (path) => {
    const app = new StoreApp();
    for (const [name, value, reason] of [
      ["idempotency-key", "one", "lease="],
      ["idempotency-session", "s", "lease="],
      ["if-match", '"7"', "single keys"],
      ["if-none-match", "*", "single keys"],
    ] as const) {
      const refused = await app.call("POST", path, "", { headers: { [name]: value } });
      expect(refused).toMatchObject({ status: 400, body: { code: "invalid_header" } });
      expect(refused.body["message"]).toContain(reason);
    }
    expect(await app.call("POST", path)).toMatchObject({ status: 201 });
  },
);
