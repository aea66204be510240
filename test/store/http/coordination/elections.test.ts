/** Elections over the REST API. */

import { expect, test, vi } from "vitest";
import { internalPath } from "../../../../src/node/protocol/calls.ts";
import { type Fault, on } from "../../../group/faults.ts";
import { StoreApp } from "../store-client.ts";
import { patience } from "../../../harness/patience.ts";

const shown = async (app: StoreApp) => (await app.call("GET", "elections/primary")).body;

async function candidates(app: StoreApp, count: number): Promise<void> {
  await vi.waitFor(async () => expect((await shown(app))["candidates"]).toBe(count), patience);
}

test("the first candidate leads, the next one when the first has resigned", async () => {
  const app = new StoreApp();
  expect(await shown(app)).toEqual({ name: "primary", leader: null, candidates: 0, revision: 1 });
  const first = await app.call("POST", "elections/primary/campaign?ttl=60s", "one");
  expect(first).toMatchObject({ status: 201, body: { name: "primary", token: 2 } });
  expect(await app.call("POST", "elections/primary/campaign", "two")).toMatchObject({
    status: 409,
    body: { code: "not_elected", ahead: 1 },
  });
  const second = app.call("POST", "elections/primary/campaign?wait=30s", "two");
  await candidates(app, 2);
  expect(await shown(app)).toMatchObject({ leader: { token: 2, value: "one", revision: 2 } });
  expect(await app.call("POST", "elections/primary/resign?token=2")).toMatchObject({
    status: 200,
    body: { resigned: true, token: 2 },
  });
  const elected = await second;
  expect(elected.status).toBe(201);
  expect(await shown(app)).toMatchObject({ candidates: 1, leader: { token: elected.body["token"], value: "two" } });
});

test("the leader can change its value, and other candidates can't", async () => {
  const app = new StoreApp();
  await app.call("POST", "elections/primary/campaign", "one");
  const { id } = (await app.call("POST", "leases?ttl=60s")).body;
  const refused = await app.call("POST", `elections/primary/campaign?wait=10ms&lease=${String(id)}`, "two");
  const { token } = refused.body["place"] as { token: number };
  expect(await app.call("POST", "elections/primary/proclaim?token=2", "uno")).toMatchObject({
    status: 200,
    body: { token: 2, value: "uno", revision: 4 },
  });
  expect(await shown(app)).toMatchObject({ leader: { token: 2, value: "uno", revision: 4 } });
  expect(await app.call("POST", `elections/primary/proclaim?token=${token}`, "dos")).toMatchObject({
    status: 409,
    body: { code: "not_elected", ahead: 1 },
  });
  await app.call("POST", "elections/primary/resign?token=2");
  expect(await app.call("POST", "elections/primary/proclaim?token=2", "late")).toMatchObject({
    status: 409,
    body: { code: "not_elected" },
  });
  expect(await shown(app)).toMatchObject({ leader: { token, value: "two" } });
  // The lease's own time goes on, as does its place with the new value.
  expect(await app.call("POST", `elections/primary/campaign?lease=${String(id)}`, "dos")).toMatchObject({
    status: 201,
    body: { token },
  });
  expect(await shown(app)).toMatchObject({ leader: { token, value: "dos" } });
  expect(await app.call("POST", `elections/primary/renew?token=${token}`)).toMatchObject({
    status: 200,
    body: { leads: true, ahead: 0, ttl_ms: 60_000 },
  });
});

test("a proclamation takes effect once under its key when its response is lost", async () => {
  const app = new StoreApp();
  await app.call("POST", "elections/primary/campaign", "one");
  app.group.losses = 1;
  const headers = { "idempotency-key": "p1" };
  const first = await app.call("POST", "elections/primary/proclaim?token=2", "uno", { headers });
  expect(first).toMatchObject({ status: 200, body: { value: "uno", revision: 3 } });
  await app.call("POST", "elections/primary/proclaim?token=2", "due");
  expect(await app.call("POST", "elections/primary/proclaim?token=2", "uno", { headers })).toEqual(first);
  expect(await shown(app)).toMatchObject({ leader: { value: "due", revision: 4 } });
  app.group.losses = 1;
  expect(await app.call("POST", "elections/primary/proclaim?token=2", "tre")).toMatchObject({
    status: 200,
    body: { value: "tre", revision: 5 },
  });
});

test("observers get every leader and every value, and an event when there is no leader", async () => {
  const app = new StoreApp();
  const observer = await app.events("elections/primary/observe");
  expect(observer.response.headers.get("content-type")).toBe("text/event-stream; charset=utf-8");
  expect(await observer.take(1)).toMatchObject([{ event: "vacant", id: "1" }]);
  await app.call("POST", "elections/primary/campaign", "one");
  expect(await observer.take(1)).toMatchObject([{ event: "leader", id: "2", data: { token: 2, value: "one" } }]);
  for (const value of ["a", "b", "c"]) await app.call("POST", "elections/primary/proclaim?token=2", value);
  const told = await observer.take(3);
  expect(told.map(({ id, data }) => [id, data["value"]])).toEqual([
    ["3", "a"],
    ["4", "b"],
    ["5", "c"],
  ]);
  void app.call("POST", "elections/primary/campaign?wait=30s", "two");
  await candidates(app, 2);
  await app.call("POST", "elections/primary/resign?token=2");
  expect(await observer.take(1)).toMatchObject([{ event: "leader", id: "6", data: { token: 6, value: "two" } }]);
  // A client that reconnects does not get its last event again.
  const back = await app.events("elections/primary/observe", { "last-event-id": "6" });
  const emulated = await app.events("elections/primary/observe?lastEventId=6");
  await app.call("POST", "elections/primary/resign?token=6");
  for (const stream of [observer, back, emulated]) {
    expect(await stream.take(1)).toMatchObject([{ event: "vacant" }]);
    await stream.cancel();
  }
  await vi.waitFor(() => expect(app.group.streams).toBe(0), patience);
});

test("observers continue without repetition when the node that serves them crashes", async () => {
  const app = new StoreApp();
  await app.call("POST", "elections/primary/campaign?ttl=1000s", "one");
  const observer = await app.events("elections/primary/observe");
  await observer.take(1);
  await vi.waitFor(() => expect(app.group.streams).toBe(1), patience);
  for (const [round, id] of ["n2", "n3", "n1"].entries()) {
    app.group.crash(id);
    await app.call("POST", "elections/primary/proclaim?token=2", `value ${round}`);
    expect(await observer.take(1)).toMatchObject([{ event: "leader", data: { value: `value ${round}` } }]);
    app.group.restart(id);
  }
  await observer.cancel();
});

test.each([
  ["POST", "elections/%ff/campaign", 400, "invalid_name"],
  ["POST", "elections/a/campaign?wait=2m", 400, "invalid_parameter"],
  ["POST", "elections/a/campaign?lease=3", 404, "lease_not_found"],
  ["POST", "elections/a/proclaim", 400, "invalid_parameter"],
  ["POST", "elections/a/proclaim?token=5", 409, "not_elected"],
  ["POST", "elections/a/resign?token=x", 400, "invalid_parameter"],
  ["POST", "elections/a/resign?lease=5", 409, "not_elected"],
  ["POST", "elections/a/renew?token=5", 409, "not_elected"],
  ["POST", "elections/a", 405, "method_not_allowed"],
  ["GET", "elections/a/campaign", 405, "method_not_allowed"],
  ["GET", "elections/a/observe?from=1", 400, "invalid_parameter"],
  ["POST", "elections/a/elect", 404, "not_found"],
])("%s %s returns %i %s and changes nothing", async (method, path, status, code) => {
  const app = new StoreApp();
  expect(await app.call(method, path)).toMatchObject({ status, body: { code } });
  expect((await app.store.query("status", { kind: "status" })).revision).toBe(1);
});

/** Does something just before a group is sent its command number `count` from now on. */
function beforeCommand(app: StoreApp, count: number, interfere: () => Promise<unknown>): void {
  let commands = 0;
  const fault: Fault = async (_, proceed) => {
    commands += 1;
    if (commands === count) await interfere();
    return proceed();
  };
  app.group.fail(on(internalPath.propose, fault));
}

test("a candidate whose place is deleted before its value changes does not lead", async () => {
  const app = new StoreApp();
  await app.call("POST", "leases?ttl=60s&id=7");
  await app.call("POST", "elections/primary/campaign?lease=7", "10.0.0.1");
  beforeCommand(app, 2, async () => {
    app.group.advance(61_000);
    await new StoreApp(app.nodes).call("POST", "elections/primary/campaign?ttl=60s", "10.0.0.2");
  });
  expect(await app.call("POST", "elections/primary/campaign?lease=7", "10.0.0.3")).toMatchObject({
    status: 404,
    body: { code: "lease_not_found", ambiguous: false },
  });
  expect(await app.call("GET", "elections/primary")).toMatchObject({ body: { leader: { value: "10.0.0.2" } } });
});

test("a candidate that resigns during a new campaign joins the end of the queue", async () => {
  const app = new StoreApp();
  await app.call("POST", "leases?ttl=60s&id=7");
  await app.call("POST", "elections/primary/campaign?lease=7", "10.0.0.1");
  beforeCommand(app, 2, async () => {
    await app.call("POST", "elections/primary/resign?lease=7");
    await app.call("POST", "elections/primary/campaign?ttl=60s", "10.0.0.2");
  });
  expect(await app.call("POST", "elections/primary/campaign?lease=7", "10.0.0.3")).toMatchObject({
    status: 409,
    body: { code: "not_elected", ahead: 1 },
  });
});

test.each([
  ["locks/a", '{"ttl":"30m","wait":"10s"}', "ttl and wait"],
  ["locks/a", '{"TTL":"30m"}', "ttl"],
  ["elections/a/campaign?ttl=30m", "ttl=30m&wait=10s", "wait"],
  ["locks/a?wait=1s", '{"ttl_ms":5000}', "ttl"],
  ["locks/a", '{"lease":"7"}', "lease"],
  ["locks/a?ttl=30m", '{"ttl":"30m","host":"wait"}', undefined],
  ["locks/a?ttl=30m&wait=0s", '{"lease":"of a flat","wait":true}', undefined],
  ["locks/a", '{"dns":{"ttl":60}}', undefined],
])("%s with the body %s is refused for the parameters that only the body has", async (path, value, names) => {
  const app = new StoreApp();
  const { status, body } = await app.call("POST", path, value);
  const named = /its (.+) would have no effect/.exec(String(body["message"]))?.[1];
  expect([status, named]).toEqual([names === undefined ? 201 : 400, names]);
  expect((await app.call("POST", path.replace(/\?.*/, ""))).status).toBe(names === undefined ? 409 : 201);
});
