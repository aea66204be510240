/** Tests etcd's gateway: paths, methods, headers, tokens, and errors for invalid requests. */

import { describe, expect, test, vi } from "vitest";
import { methods } from "../../../src/store/etcd/methods.ts";
import { patience } from "../../harness/patience.ts";
import { codes, EtcdApp, LineReader, told } from "./etcd-app.ts";

const get = { key: "YQ==" };

describe("addresses", () => {
  test.each(["/v3", "/v3beta", "/v3alpha", "/v1/groups/g/v3", "/v1/groups/default/v3alpha"])(
    "begin with %s",
    async (prefix) => {
      const app = new EtcdApp();
      expect((await app.fetch(`${prefix}/kv/put`, { ...get, value: "MQ==" })).status).toBe(200);
      expect(await (await app.fetch(`${prefix}/kv/range`, get)).json()).toMatchObject({ count: "1" });
    },
  );

  test.each(["/v3/kv/nope", "/v3/kv/range/", "/v3/", "/v3/kv/lease/grant", "/v3/toString"])(
    "such as %s do not exist",
    async (path) => {
      const response = await new EtcdApp().fetch(path);
      const type = response.headers.get("content-type")?.split(";")[0];
      expect([response.status, await response.text(), type]).toEqual([404, "Not Found", "text/plain"]);
    },
  );

  test.each(["GET", "HEAD", "PUT", "DELETE"])("take no %s", async (method) => {
    const app = new EtcdApp();
    const response = await app.fetch("/v3/kv/range", {}, { method, ...(method !== "PUT" && { body: null }) });
    expect([response.status, app.nodes.calls]).toEqual([405, []]);
  });

  test("allow pages of other origins to call", async () => {
    const response = await new EtcdApp().fetch("/v3/kv/put", {}, { method: "OPTIONS", body: null });
    expect([response.status, await response.text()]).toEqual([200, ""]);
    expect(Object.fromEntries(response.headers)).toMatchObject({
      "access-control-allow-origin": "*",
      "access-control-allow-methods": "POST, GET, OPTIONS, PUT, DELETE",
      "access-control-allow-headers": "accept, content-type, authorization",
    });
  });

  test("accept group names by the rules of the REST API", async () => {
    const response = await new EtcdApp().fetch("/v1/groups/-g/v3/kv/range", get);
    expect([response.status, await response.json()]).toMatchObject([400, { code: 3 }]);
  });
});

describe("a body", () => {
  test.each(["application/json", "application/x-www-form-urlencoded", "text/plain", "image/png"])(
    "of %s is read as JSON",
    async (type) => {
      const app = new EtcdApp();
      const response = await app.fetch("/v3/kv/put", get, { headers: { "content-type": type } });
      expect([response.status, await app.revision()]).toEqual([200, 2]);
    },
  );

  test.each(["", " ", "{}", "null"])("%j is an empty object", async (body) => {
    expect(told(await new EtcdApp().call("kv/range", body))).toEqual([400, 3, "etcdserver: key is not provided"]);
    expect((await new EtcdApp().call("kv/txn", body)).body).toEqual({ succeeded: true });
  });

  test.each(['{"key":', "{bad", "[]", '"YQ=="', '{"key":"YQ=="}{}', '{"key":"YQ=="}x', "1"])(
    "%j is refused",
    async (body) => {
      const app = new EtcdApp();
      expect((await app.call("kv/put", body)).body).toMatchObject({ code: 3, error: expect.any(String) as string });
      expect([(await app.call("kv/put", body)).status, app.nodes.calls]).toEqual([400, []]);
    },
  );

  test("that comes in pieces is read completely, but never beyond the limit", async () => {
    const app = new EtcdApp();
    let sent = 0;
    const endless = new ReadableStream<Uint8Array>({
      pull(controller) {
        sent += 65_536;
        controller.enqueue(new Uint8Array(65_536).fill(0x20));
      },
    });
    const init = { body: endless, duplex: "half" } as RequestInit;
    expect(told(await app.call("kv/put", "", init))).toEqual([400, 3, "etcdserver: request is too large"]);
    expect(sent).toBeLessThan(3 * 1024 * 1024);
  });
});

describe("a deployment's token", () => {
  const app = (): EtcdApp => new EtcdApp({ API_TOKEN: "secret-1" });
  const range = async (headers: Record<string, string>): Promise<unknown[]> =>
    told(await app().call("kv/range", get, { headers }));

  test.each([
    { authorization: "secret-1" },
    { authorization: "Bearer secret-1" },
    { "sec-websocket-protocol": "Bearer, secret-1" },
  ])("is accepted as %j", async (headers) => {
    expect((await app().call("kv/range", get, { headers })).status).toBe(200);
  });

  test.each([{}, { authorization: "" }, { authorization: "Basic c2VjcmV0LTE=" }])(
    "is required if the header is %j",
    async (headers) => {
      expect(await range(headers)).toEqual([400, 3, "etcdserver: user name is empty"]);
    },
  );

  test.each(["secret-2", "Bearer secret-", "SECRET-1"])("is not %s", async (authorization) => {
    expect(await range({ authorization })).toEqual([401, 16, "etcdserver: invalid auth token"]);
  });

  test("is required for all methods except two, which reveal nothing about the group", async () => {
    const closed = app();
    for (const method of methods.keys()) await closed.call(method);
    const health = await closed.fetch("/health", "", { method: "GET", body: null });
    expect([health.status, closed.nodes.calls]).toEqual([400, []]);
    expect(await (await closed.fetch("/v3/cluster/member/list")).json()).toEqual({
      header: {},
      members: [{ clientURLs: ["http://localhost"] }],
    });
  });

  test("is returned for the right password", async () => {
    const closed = app();
    const headers = { authorization: "an old token" };
    const right = await closed.call("auth/authenticate", { name: "root", password: "secret-1" }, { headers });
    expect(right.body).toEqual({ token: "secret-1" });
    const wrong = await closed.call("auth/authenticate", { name: "root", password: "secret-2" });
    expect(told(wrong)).toEqual([400, 3, "etcdserver: authentication failed, invalid user ID or password"]);
  });

  test("that is not configured closes the API", async () => {
    const closed = new EtcdApp({ RAFT_OPEN: "" });
    expect(codes(await closed.call("kv/range", get))).toEqual([403, 7]);
    expect(codes(await closed.call("cluster/member/list"))).toEqual([403, 7]);
    expect(closed.nodes.calls).toEqual([]);
  });
});

describe("a user or role that does not exist", () => {
  test.each([
    ["auth/authenticate", { name: "x", password: "y" }, 412, 9, "etcdserver: authentication is not enabled"],
    ["auth/enable", {}, 412, 9, "etcdserver: root user does not exist"],
    ["auth/user/get", { name: "x" }, 412, 9, "etcdserver: user name not found"],
    ["auth/role/get", { role: "x" }, 412, 9, "etcdserver: role name not found"],
  ])("is an error of %s", async (method, request, ...error) => {
    expect(told(await new EtcdApp().call(method, request))).toEqual(error);
  });

  test.each(["auth/disable", "auth/user/list", "auth/role/list", "auth/status"])("is none of %s", async (method) => {
    expect(await new EtcdApp().call(method)).toEqual({ status: 200, body: {} });
  });
});

test("there is no earlier version to downgrade to", async () => {
  expect(codes(await new EtcdApp().call("maintenance/downgrade"))).toEqual([501, 12]);
});

test("a long answer is written in parts and complete", async () => {
  const app = new EtcdApp();
  const put = (from: number): object => ({
    success: Array.from({ length: 100 }, (_, at) => ({ requestPut: { key: btoa(`k${from + at}`), value: "MQ==" } })),
  });
  for (let from = 1000; from < 4000; from += 100) await app.fetch("/v3/kv/txn", put(from));
  const response = await app.fetch("/v3/kv/range", { key: "aw==", range_end: "bA==" });
  const body = response.clone().body as ReadableStream<Uint8Array>;
  const { value: first } = await body.getReader().read();
  expect(first?.length).toBeLessThan(200_000);
  const { kvs, count } = await response.json<{ kvs: { key: string }[]; count: string }>();
  expect([count, kvs.length, kvs.at(-1)?.key]).toEqual(["3000", 3000, btoa("k3999")]);
});

test("the version is one that clients support, and the server is healthy", async () => {
  const app = new EtcdApp();
  const ask = async (path: string): Promise<unknown> =>
    await (await app.fetch(path, "", { method: "GET", body: null })).json();
  expect(await ask("/version")).toEqual({ etcdserver: "3.5.30", etcdcluster: "3.5.0" });
  expect(await ask("/health")).toEqual({ health: "true", reason: "" });
});

describe("a stream", () => {
  test("sends each message as one chunk, however large, and forbids proxies to change it", async () => {
    const app = new EtcdApp();
    const watch = await app.stream("watch", { create_request: { key: "AA==", range_end: "AA==" } });
    expect(watch.response.headers.get("cache-control")).toBe("no-store, no-transform");
    expect(await watch.next()).toMatchObject({ created: true });
    await Promise.all(["a", "b", "c"].map((key) => app.put(key, "v".repeat(300_000))));
    let events = 0;
    while (events < 3) events += ((await watch.next()) as { events: unknown[] }).events.length;
    await watch.cancel();
    await vi.waitFor(() => expect(app.group.streams).toBe(0), patience);
  });

  test("replays past events, continues with new ones, and survives the failure of its node", async () => {
    const app = new EtcdApp();
    for (const value of ["1", "2", "3"]) await app.put("a", value);
    const watch = await app.stream("watch", { create_request: { ...get, start_revision: "3" } });
    const revisions: string[] = [];
    const read = async (count: number): Promise<void> => {
      while (revisions.length < count) {
        const { events = [] } = (await watch.next()) as { events?: { kv: { mod_revision: string } }[] };
        revisions.push(...events.map(({ kv }) => kv.mod_revision));
      }
    };
    await read(2);
    for (const id of ["n2", "n3"]) {
      app.group.crash(id);
      await app.put("a", "4");
      await read(revisions.length + 1);
      app.group.restart(id);
    }
    expect(revisions).toEqual(["3", "4", "5", "6"]);
    await watch.cancel();
  });

  test("of requests ends with an error line after an invalid request", async () => {
    const lines = await (await new EtcdApp().stream("lease/keepalive", '{"ID":7}{"ID":"x"}{"ID":8}')).all();
    expect(lines).toMatchObject([{ ID: "7" }, { error: { grpc_code: 2, http_code: 500 } }]);
    expect(lines).toHaveLength(2);
  });

  test.each(["{bad", "[]", '{"create_request":{"key":"@"}}'])(
    "of watches that begins with %s fails at once",
    async (body) => {
      const app = new EtcdApp();
      expect(codes(await app.call("watch", body))).toEqual([500, 2]);
      expect(app.nodes.calls).toEqual([]);
    },
  );

  test("of a snapshot contains all keys at one revision, page by page", async () => {
    const app = new EtcdApp();
    for (let at = 0; at < 50; at++) await app.put(`k${at}`, "v".repeat(50_000));
    const response = await app.fetch("/v3/maintenance/snapshot", "");
    const lines = new LineReader(response);
    const first = await lines.next();
    await app.put("later", "1");
    const pages = [first, ...(await lines.all())] as { blob: string; remaining_bytes?: string }[];
    const items = pages.flatMap(({ blob }) =>
      atob(blob)
        .trim()
        .split("\n")
        .map((line) => JSON.parse(line) as object),
    );
    expect(items).toHaveLength(50);
    expect(pages.length).toBeGreaterThan(2);
    expect(pages.map(({ remaining_bytes: left }) => left === undefined)).toEqual(
      pages.map((_, at) => at === pages.length - 1),
    );
  });
});

describe("maintenance", () => {
  test("returns the status even without a leader", async () => {
    const app = new EtcdApp();
    await app.put("a", "1");
    const { body } = await app.call("maintenance/status");
    expect(Object.keys(body)).toEqual([
      "version",
      "dbSize",
      "leader",
      "raftIndex",
      "raftTerm",
      "raftAppliedIndex",
      "dbSizeInUse",
      "dbSizeQuota",
    ]);
    expect(body).toMatchObject({ version: "3.5.30", raftTerm: "1", leader: (await app.header("kv/txn"))["member_id"] });
  });

  test("has no alarms and nothing to defragment", async () => {
    const app = new EtcdApp();
    expect(await (await app.fetch("/v3/maintenance/alarm")).json()).toEqual({});
    expect(await (await app.fetch("/v3/maintenance/alarm", { action: "DEACTIVATE", alarm: 1 })).json()).toEqual({});
    expect(await (await app.fetch("/v3/maintenance/defragment")).json()).toEqual({});
    expect(codes(await app.call("maintenance/alarm", { action: "ACTIVATE" }))).toEqual([501, 12]);
  });

  test("hashes the store at any revision that is kept", async () => {
    const app = new EtcdApp();
    await app.put("a", "1");
    const { body: before } = await app.call("maintenance/hash");
    await app.put("a", "2");
    const { body: after } = await app.call("maintenance/hashkv", { revision: "2" });
    expect(after).toEqual({ hash: before["hash"], hash_revision: "2" });
    expect((await app.call("maintenance/hashkv")).body["hash"]).not.toBe(before["hash"]);
    expect(codes(await app.call("maintenance/hashkv", { revision: 9 }))).toEqual([400, 11]);
  });
});

test("a watch stream refuses a long file without requests before its end", async () => {
  const response = await new EtcdApp().fetch("/v3/watch", '{"key":"a"}\n'.repeat(20_000));
  expect(await response.text()).toContain("10000 messages in a row");
});
