/** Tests users and roles as etcd's clients meet them. */

import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { ClusterClient } from "../../../src/group/client/cluster-client.ts";
import { StoreClient } from "../../../src/store/service/store.ts";
import { usersKey } from "../../../src/store/service/system/users/user-record.ts";
import { systemGroup } from "../../../src/support/settings/env.ts";
import { oneKey, rangeOperation } from "../../../src/store/model/operations.ts";
import { differences } from "./auth-steps.ts";
import { base64, codes, EtcdApp, type Json, type Reply, told } from "./etcd-app.ts";

let log = vi.spyOn(console, "log");
beforeEach(() => (log = vi.spyOn(console, "log").mockReturnValue()));
afterEach(() => {
  vi.useRealTimers();
  log.mockRestore();
});

const closed = { API_TOKEN: "first-admin", RAFT_OPEN: "" };
const rangeOfA = { key: base64("a/"), range_end: base64("a0") };
const wrongToken = [401, 16, "etcdserver: invalid auth token"];

/** A deployment whose user `ann` may use `a/…`. */
class Deployment {
  readonly app: EtcdApp;
  private readonly path: string;
  private readonly admin: string;

  constructor(env: object = closed, path = "/v3", admin = "first-admin") {
    this.app = new EtcdApp(env);
    this.path = path;
    this.admin = admin;
  }

  static async withAnn(...inputs: ConstructorParameters<typeof Deployment>): Promise<Deployment> {
    const deployment = new Deployment(...inputs);
    await deployment.addAnn();
    return deployment;
  }

  async addAnn(): Promise<void> {
    await this.do("user/add", { name: "root", password: "r" });
    await this.do("user/grant", { user: "root", role: "root" });
    await this.do("role/add", { name: "a" });
    await this.do("role/grant", { name: "a", perm: { permType: "READWRITE", ...rangeOfA } });
    await this.do("user/add", { name: "ann", password: "pass word" });
    await this.do("user/grant", { user: "ann", role: "a" });
    await this.do("enable");
  }

  /** As the first admin. */
  async do(action: string, request: object = {}): Promise<void> {
    const { status, body } = await this.send(`auth/${action}`, request, this.admin);
    if (status !== 200) throw new Error(`${action}: ${JSON.stringify(body)}`);
  }

  async send(method: string, request: object, token: string, app = this.app): Promise<Reply> {
    const response = await app.fetch(`${this.path}/${method}`, request, { headers: { authorization: token } });
    return { status: response.status, body: await response.json<Json>() };
  }

  async login(name = "ann", password = "pass word"): Promise<string> {
    const { body } = await this.send("auth/authenticate", { name, password }, "");
    return String(body["token"]);
  }

  isolate(): EtcdApp {
    return new EtcdApp(closed, this.app.nodes);
  }
}

test("users, roles and rights get the responses of etcd", async () => {
  const app = new EtcdApp(closed);
  const ask = async (method: string, request: object, token: string | undefined) =>
    await app.call(method, request, token === undefined ? {} : { headers: { authorization: token } });
  expect(await differences(ask, "first-admin")).toEqual([]);
});

test("nested transactions need the rights for each operation, unlike in etcd 3.4", async () => {
  const deployment = await Deployment.withAnn();
  const read = { success: [{ request_range: { key: base64("b") } }] };
  const txn = { success: [{ request_txn: read }] };
  expect(codes(await deployment.send("kv/txn", txn, await deployment.login()))).toEqual([403, 7]);
});

test("a deployment without users behaves as before, and reads no records", async () => {
  const app = new EtcdApp(closed);
  const authorization = "first-admin";
  await app.call("kv/range", rangeOfA, { headers: { authorization } });
  const right = await app.call("auth/authenticate", { name: "x", password: "first-admin" });
  expect(right.body).toEqual({ token: "first-admin" });
  expect(app.nodes.requests.filter(({ group }) => group === systemGroup)).toEqual([]);
  const wrong = await app.call("auth/authenticate", { name: "x", password: "y" });
  expect(told(wrong)).toEqual([400, 3, "etcdserver: authentication failed, invalid user ID or password"]);
});

test("tokens of the deployment open the API to their holders all the same", async () => {
  const deployment = await Deployment.withAnn();
  expect((await deployment.send("kv/range", { key: base64("b") }, "first-admin")).status).toBe(200);
  expect(await deployment.login("ann", "first-admin")).toBe("first-admin");
});

test("a server that is open to this machine takes its tokens as passwords, too", async () => {
  const app = new EtcdApp();
  const created = await app.fetch("/v1/tokens", { name: "eve", role: "reader" });
  const { token } = await created.json<{ token: string }>();
  expect((await app.call("auth/authenticate", { name: "x", password: token })).body["token"]).toBe(token);
  const wrong = await app.call("auth/authenticate", { name: "x", password: `dr_${"0".repeat(16)}_${"0".repeat(40)}` });
  expect(told(wrong)).toEqual([400, 3, "etcdserver: authentication failed, invalid user ID or password"]);
});

test("a user's token is for etcd's API of its group alone", async () => {
  const deployment = await Deployment.withAnn();
  const token = await deployment.login();
  const headers = { authorization: `Bearer ${token}` };
  expect((await deployment.app.send("GET", "/v1/kv/a%2F1", { headers })).status).toBe(401);
  const path = "/v1/groups/other/v3/kv/range";
  expect((await deployment.app.fetch(path, rangeOfA, { headers })).status).toBe(401);
  expect((await deployment.app.fetch("/v3/kv/range", rangeOfA, { headers })).status).toBe(200);
});

test("a user is the author of what it writes", async () => {
  const deployment = await Deployment.withAnn();
  await deployment.send("kv/put", { key: base64("a/1"), value: base64("1") }, await deployment.login());
  const headers = { authorization: "Bearer first-admin" };
  const history = await deployment.app.send("GET", "/v1/kv/a%2F1?history=true", { headers });
  expect(await history.text()).toContain('"ann"');
});

test("on a server that is open to this machine, users have their rights and others have all", async () => {
  const app = new EtcdApp();
  const login = { name: "ann", password: "pass word" };
  expect(told(await app.call("auth/authenticate", login))).toEqual([
    412,
    9,
    "etcdserver: authentication is not enabled",
  ]);
  const deployment = await Deployment.withAnn({});
  const token = await deployment.login();
  expect((await deployment.send("kv/range", { key: base64("b") }, token)).status).toBe(403);
  expect((await deployment.app.call("kv/range", { key: base64("b") })).status).toBe(200);
});

test("another isolate knows a new user at once, and a former password for ten seconds at most", async () => {
  vi.useFakeTimers({ toFake: ["Date"] });
  const deployment = await Deployment.withAnn();
  const other = deployment.isolate();
  const ask = async (token: string) => told(await deployment.send("kv/range", rangeOfA, token, other));
  const token = await deployment.login();
  expect(await ask(token)).toEqual([200, undefined, undefined]);
  vi.setSystemTime(Date.now() + 1000);
  await deployment.do("user/add", { name: "bob", password: "b" });
  expect(await ask(await deployment.login("bob", "b"))).toEqual([403, 7, "etcdserver: permission denied"]);
  await deployment.do("user/changepw", { name: "ann", password: "other" });
  vi.setSystemTime(Date.now() + 9_999);
  expect(await ask(token)).toEqual([200, undefined, undefined]);
  vi.setSystemTime(Date.now() + 1);
  expect(await ask(token)).toEqual(wrongToken);
  expect(await ask(await deployment.login("ann", "other"))).toEqual([200, undefined, undefined]);
});

test("a disabled group refuses its users", async () => {
  const deployment = await Deployment.withAnn();
  const token = await deployment.login();
  await deployment.do("disable");
  expect(told(await deployment.send("kv/range", rangeOfA, token))).toEqual(wrongToken);
  expect(await deployment.login()).toBe("undefined");
});

test("the tokens of users stay invalid when a disabled group is enabled again", async () => {
  const deployment = await Deployment.withAnn();
  for (let round = 0; round < 2; round += 1) {
    const token = await deployment.login();
    expect((await deployment.send("kv/range", rangeOfA, token)).status).toBe(200);
    await deployment.do("disable");
    await deployment.do("enable");
    expect(told(await deployment.send("kv/range", rangeOfA, token))).toEqual(wrongToken);
  }
});

test("a new group of the same name has no users of the deleted one", async () => {
  const deployment = await Deployment.withAnn(closed, "/v1/groups/acme/v3");
  const token = await deployment.login();
  const headers = { authorization: "Bearer first-admin" };
  expect((await deployment.app.send("DELETE", "/v1/groups/acme?confirm=acme", { headers })).ok).toBe(true);
  await expect(deployment.do("user/add", { name: "eve", password: "e" })).rejects.toThrow("deleted");
  expect(codes(await deployment.send("kv/range", rangeOfA, token))).toEqual([404, 5]);
  const system = new StoreClient(new ClusterClient(), { ...deployment.app.nodes.target(), group: systemGroup });
  const { range } = await system.range(rangeOperation(oneKey(usersKey("acme"))));
  expect(range.items).toEqual([]);
});

test("a watch without the right is created and canceled, as in etcd", async () => {
  const deployment = await Deployment.withAnn();
  const headers = { authorization: await deployment.login() };
  const response = await deployment.app.fetch("/v3/watch", { create_request: { key: base64("b") } }, { headers });
  const reader = (response.body as ReadableStream<Uint8Array>).getReader();
  const { value } = await reader.read();
  await reader.cancel();
  expect(JSON.parse(new TextDecoder().decode(value))).toMatchObject({
    result: {
      watch_id: "-1",
      created: true,
      canceled: true,
      cancel_reason: "rpc error: code = PermissionDenied desc = etcdserver: permission denied",
    },
  });
});

test("neither the store nor the log has a password or a token", async () => {
  const deployment = await Deployment.withAnn();
  const token = await deployment.login();
  await deployment.login("ann", "wrong word");
  await deployment.send("kv/range", { key: base64("b") }, token);
  const stored = deployment.app.nodes.group(systemGroup).content();
  const logged = log.mock.calls.join("\n");
  for (const secret of ["pass word", "wrong word", token.slice(-64)]) {
    expect([stored.includes(secret), logged.includes(secret)]).toEqual([false, false]);
  }
  expect(log.mock.calls.map(([line]) => JSON.parse(String(line)) as object)).toContainEqual({
    event: "users_changed",
    name: "ann",
    action: "user/add",
    group: "default",
    by: "API_TOKEN",
    by_token: null,
  });
});

test.each([
  ["user/add", { name: "x" }, "password is empty"],
  ["user/add", { name: "x".repeat(257), password: "p" }, "a name has at most 256 characters"],
  ["role/grant", { name: "a" }, "permission not given"],
  ["role/grant", { name: "a", perm: { key: "" } }, "invalid auth management"],
  ["role/grant", { name: "a", perm: { key: base64("b"), range_end: base64("a") } }, "invalid auth management"],
])("%s of %j is refused", async (action, request, text) => {
  const reply = await new Deployment().send(`auth/${action}`, request, "first-admin");
  expect(told(reply)).toEqual([400, 3, `etcdserver: ${text}`]);
});

test("a group has a limit for its users and roles", async () => {
  const deployment = new Deployment();
  const key = base64("k".repeat(2000));
  await deployment.do("role/add", { name: "a" });
  const grant = (at: number): Promise<Reply> =>
    deployment.send("auth/role/grant", { name: "a", perm: { key, range_end: base64(`l${at}`) } }, "first-admin");
  for (let at = 0; at < 64; at += 1) expect((await grant(at)).status).toBe(200);
  expect(codes(await grant(64))).toEqual([429, 8]);
});
