/** Tests the guards around groups: their creation, their tokens, the system group, and the log of administration. */

import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { ClusterClient } from "../../../src/group/client/cluster-client.ts";
import { StoreClient } from "../../../src/store/service/store.ts";
import { systemTarget } from "../../../src/store/service/store-target.ts";
import { type Env, systemGroup } from "../../../src/support/settings/env.ts";
import { monitorObject } from "../../../src/node/protocol/monitor.ts";
import { putOperation, single } from "../../../src/store/model/operations.ts";
import { FakeNamespace } from "../../group/fake-namespace.ts";
import { faults } from "../../group/faults.ts";
import { TestClient } from "./client.ts";

interface Reply {
  readonly status: number;
  /** The body, or its `error`. */
  readonly body: Record<string, unknown>;
}

class Deployment {
  readonly nodes = new FakeNamespace();
  readonly client: TestClient;

  constructor(env: Partial<Env> = {}) {
    this.client = new TestClient(this.nodes, { API_TOKEN: "first-admin", RAFT_OPEN: "", ...env });
  }

  async call(line: string, body?: object, token = "first-admin"): Promise<Reply> {
    const [method = "", path = ""] = line.split(" ");
    const init = { headers: { authorization: `Bearer ${token}` }, ...(body && { body: JSON.stringify(body) }) };
    const response = await this.client.send(method, path, init);
    const answer = await response.json<{ error?: Reply["body"] }>();
    return { status: response.status, body: answer.error ?? answer };
  }

  async token(rights: object): Promise<string> {
    return String(
      (await this.call("POST /v1/tokens", { name: "ann", role: "writer", groups: ["*"], ...rights })).body["token"],
    );
  }

  /** Writes to the system group, as an earlier release may have. */
  async store(key: string, value: object): Promise<void> {
    const encoder = new TextEncoder();
    const put = putOperation({ key: encoder.encode(key), value: encoder.encode(JSON.stringify(value)) });
    await new StoreClient(new ClusterClient(), systemTarget(this.nodes.env())).txn(single(put));
  }

  hasCalled(group: string): boolean {
    return this.nodes.calls.some((call) => call.group === group);
  }
}

let log = vi.spyOn(console, "log");
beforeEach(() => (log = vi.spyOn(console, "log").mockReturnValue()));
afterEach(() => log.mockRestore());

const logged = (event: string): unknown[] =>
  log.mock.calls.map(([line]) => JSON.parse(String(line)) as { event: string }).filter((line) => line.event === event);

test("a token of another group is no password for this one", async () => {
  const deployment = new Deployment();
  const password = await deployment.token({ groups: ["mine"] });
  const status = async (group: string, token = password): Promise<number> =>
    (await deployment.call(`POST /v1/groups/${group}/v3/auth/authenticate`, { name: "x", password: token }, "")).status;
  expect([await status("mine"), await status("other"), deployment.hasCalled("other")]).toEqual([200, 403, false]);
  expect(await status(systemGroup, await deployment.token({ role: "admin" }))).toBe(403);
});

test("a token with a lifetime is not made endless", async () => {
  const rights = { name: "ann", role: "reader", ttl: "1h", expires_at: "never" };
  expect((await new Deployment().call("POST /v1/tokens", rights)).status).toBe(400);
});

test("invalid names that an earlier release has registered are not listed", async () => {
  const deployment = new Deployment();
  await deployment.store("groups/present/not%20a%20name", {});
  expect((await deployment.call("GET /v1/groups")).body["groups"]).toEqual([{ group: "default" }]);
});

test("without creation by use, only PUT creates a group", async () => {
  const deployment = new Deployment({ RAFT_ACCESS: { createGroupsByUse: false } });
  const uses = [
    "GET kv/a",
    "GET kv/a?node=n9",
    "PUT kv/a",
    "GET cluster",
    "GET metrics",
    "GET watch?key=a",
    "GET export",
  ];
  for (const line of [
    ...uses.map((use) => use.replace(" ", " /v1/groups/typo/")),
    "DELETE /v1/groups/typo?confirm=typo",
  ]) {
    expect([line, (await deployment.call(line)).body["code"]]).toEqual([line, "group_not_found"]);
  }
  expect((await deployment.call("POST /v1/groups/typo/v3/kv/put", { key: "YQ==" })).status).toBe(404);
  expect(deployment.hasCalled("typo")).toBe(false);
  expect((await deployment.call("PUT /v1/kv/a")).status).toBe(201);
  expect((await deployment.call("PUT /v1/groups/typo", {})).status).toBe(200);
  expect((await deployment.call("PUT /v1/groups/typo/kv/a")).status).toBe(201);
});

test("the deletion of a group that was never used says so", async () => {
  const deployment = new Deployment();
  await deployment.call("PUT /v1/groups/prod/kv/a");
  expect((await deployment.call("DELETE /v1/groups/prodd?confirm=prodd")).body["warning"]).toMatch(/spelling/);
  expect((await deployment.call("DELETE /v1/groups/prod?confirm=prod")).body).not.toHaveProperty("warning");
});

test.each<[object, string]>([
  [{ RAFT_ACCESS: { createGroupByUse: false } }, "RAFT_ACCESS.createGroupByUse is unknown"],
  [{ RAFT_ACCESS: { createGroupsByUse: "false" } }, "createGroupsByUse must be"],
  [{ RAFT_ACCESS: { origins: ["*"] } }, "origins must be"],
  [{ RAFT_ACESS: { createGroupsByUse: false } }, "vars.RAFT_ACESS is unknown"],
])("the settings %j are refused by name", async (env, mistake) => {
  const { body } = await new Deployment(env).call("GET /v1/kv/a");
  expect([body["code"], body["message"]]).toEqual(["misconfigured", expect.stringContaining(mistake)]);
});

describe("the system group", () => {
  test("is open to API_TOKEN alone, and can't be deleted", async () => {
    const deployment = new Deployment();
    const admin = await deployment.token({ role: "admin" });
    for (const rest of ["", "/cluster", "/cluster/members", "/readyz", "/kv"]) {
      const line = `GET /v1/groups/${systemGroup}${rest}`;
      const statuses = [(await deployment.call(line)).status, (await deployment.call(line, undefined, admin)).status];
      expect([rest, statuses]).toEqual([rest, [200, 403]]);
    }
    expect((await deployment.call(`DELETE /v1/groups/${systemGroup}?confirm=${systemGroup}`)).status).toBe(400);
    expect((await deployment.call("GET /v1/groups")).body["groups"]).toEqual([{ group: "default" }]);
  });

  test("shows in /readyz and the metrics, which do not wake it", async () => {
    const deployment = new Deployment();
    const system = deployment.nodes.group(systemGroup);
    system.members = system.ids.map((id) => ({ id, role: "voter", promoting: false }));
    const metrics = async (): Promise<string[]> => {
      const response = await deployment.client.get("/metrics", { authorization: "Bearer first-admin" });
      return (await response.text()).split("\n").filter((line) => /^durable_raft_system_(?:ready|.*n3)/.test(line));
    };
    system.faults.set("n3", faults.throwing);
    expect((await deployment.call("GET /readyz")).status).toBe(200);
    expect(await metrics()).toEqual(['durable_raft_system_node_up{node="n3"} 0', "durable_raft_system_ready 1"]);
    const ofSystem = deployment.nodes.requests.filter(({ group }) => group === systemGroup);
    // The question for the class's kind starts no node.
    expect(ofSystem.filter(({ path }) => path !== monitorObject.path)).toEqual([]);
    system.faults.set("n2", faults.throwing);
    system.elect(null);
    const { status, body } = await deployment.call("GET /readyz?timeout=200ms");
    expect([status, body["message"]]).toEqual([503, expect.stringContaining(systemGroup)]);
    expect(await metrics()).toContain("durable_raft_system_ready 0");
    expect((await deployment.call("GET /v1/groups/default/readyz")).status).toBe(200);
  });
});

test("an act of administration is logged with its author, and without keys", async () => {
  const deployment = new Deployment();
  const token = await deployment.token({ role: "admin" });
  await deployment.call("PUT /v1/kv/a", {}, token);
  await deployment.call("POST /v1/import?prefix=secret", { key: "a", value: "1" }, token);
  await deployment.call("POST /v3/kv/compaction", { revision: 2 }, token);
  await deployment.call("PUT /v1/groups/eu", { keep_revisions: 500 });
  const by = { by: "ann", by_token: token.slice(3, 19), group: "default", status: 200 };
  expect(logged("administered")).toEqual([
    { event: "administered", action: "POST /v1/import", ...by },
    { event: "administered", action: "POST /v3/kv/compaction", ...by },
    { event: "administered", action: "PUT /v1/groups/eu", group: "eu", status: 200, by: "API_TOKEN", by_token: null },
  ]);
});

test("a request that can write keys of the system group is logged, without them", async () => {
  const deployment = new Deployment();
  const writes = ["PUT kv/secret", "DELETE kv?prefix=secret", "POST txn", "POST batch", "GET stream", "POST v3/kv/put"];
  for (const line of [...writes, "GET kv/secret", "POST get", "POST v3/kv/range"]) {
    for (const group of [systemGroup, "eu"]) await deployment.call(line.replace(" ", ` /v1/groups/${group}/`));
  }
  const actions = writes.map((line) => line.replace(/[/?](?:prefix=)?secret/, "").replace(" ", " /v1/groups/_system/"));
  expect(logged("system_write")).toEqual(
    actions.map((action) => ({ event: "system_write", action, by: "API_TOKEN", by_token: null })),
  );
});

test("the tokens and users that an admin has made can be found", async () => {
  const deployment = new Deployment();
  const token = await deployment.token({ role: "admin" });
  await deployment.call("POST /v1/groups/eu/v3/auth/user/add", { name: "root", options: { no_password: true } }, token);
  expect((await deployment.call("POST /v1/tokens", { name: "b", role: "reader" }, token)).body["created_by"]).toBe(
    "ann",
  );
  expect((await deployment.call("GET /v1/users")).body).toEqual({
    users: [{ group: "eu", name: "root", roles: [], enabled: false, created_by: "ann" }],
    cursor: null,
  });
});

test("rights that are seldom meant get a warning, and prefixes can be removed", async () => {
  const deployment = new Deployment();
  const make = async (rights: object): Promise<Reply["body"]> =>
    (await deployment.call("POST /v1/tokens", { name: "a", role: "writer", groups: ["*"], ...rights })).body;
  expect((await make({ quotas: { keys: 1 } }))["warning"]).toMatch(/per group/);
  expect(await make({ quotas: { keys: 1 }, groups: ["default"] })).not.toHaveProperty("warning");
  const { id, warning } = await make({ prefixes: ["shop/*/public/"] });
  expect(warning).toMatch(/not a pattern/);
  expect((await deployment.call(`PATCH /v1/tokens/${String(id)}`, { prefixes: "all" })).body["prefixes"]).toEqual([]);
});

test.each(["*", "shop*", "shop/*", "shop/**"])("the prefix %s is refused, and no token changes", async (prefix) => {
  const deployment = new Deployment();
  const rights = { name: "a", role: "writer", prefixes: ["shop/"] };
  const { id } = (await deployment.call("POST /v1/tokens", rights)).body;
  const before = await deployment.call("GET /v1/tokens");
  for (const line of ["POST /v1/tokens", `PATCH /v1/tokens/${String(id)}`]) {
    expect(await deployment.call(line, { ...rights, prefixes: ["a/", prefix] })).toMatchObject({
      status: 400,
      body: { message: "prefixes[1] is not a pattern: leave out the * at its end." },
    });
  }
  expect(await deployment.call("GET /v1/tokens")).toEqual(before);
});

describe.each<[string, string, string, object | undefined, number]>([
  ["revoked", "DELETE", "", undefined, 401],
  ["narrowed", "PATCH", "", { role: "reader" }, 403],
  ["rotated", "POST", "/rotate", { overlap: "0s" }, 401],
])("an admin that is %s while its body arrives", (_, method, action, change, status) => {
  test.each<[string, object]>([
    ["POST /v1/tokens", { name: "late", role: "admin" }],
    ["PATCH /v1/tokens/ID", { role: "admin" }],
    ["POST /v1/tokens/ID/rotate", {}],
    ["PUT /v1/groups/late", {}],
    ["POST /v3/auth/role/add", { name: "late" }],
  ])("can't %s", async (line, json) => {
    const deployment = new Deployment();
    const { id, token } = (await deployment.call("POST /v1/tokens", { name: "ann", role: "admin", groups: ["*"] }))
      .body;
    const keys = async (): Promise<unknown> =>
      (await deployment.call(`GET /v1/groups/${systemGroup}/kv`)).body["items"];
    // The first use of a group adds it to the list.
    await deployment.call("PUT /v1/groups/default", {});
    let before: unknown;
    const pull = async (controller: ReadableStreamDefaultController): Promise<void> => {
      await deployment.call(`${method} /v1/tokens/${String(id)}${action}`, change);
      before = await keys();
      controller.enqueue(new TextEncoder().encode(JSON.stringify(json)));
      controller.close();
    };
    const [verb = "", path = ""] = line.replace("ID", String(id)).split(" ");
    const body = new ReadableStream({ pull }, { highWaterMark: 0 });
    const init = { headers: { authorization: `Bearer ${String(token)}` }, body, duplex: "half" };
    expect((await deployment.client.send(verb, path, init)).status).toBe(status);
    expect(await keys()).toEqual(before);
  });
});

test.each([
  [["shop/"], [200, 201]],
  [
    ["shop/", "other/"],
    [403, 403],
  ],
  [["shop/a"], [403, 403]],
])("a token with the prefixes %j gets %j for the lease of one with shop/", async (prefixes, statuses) => {
  const deployment = new Deployment();
  const owner = await deployment.token({ prefixes: ["shop/"] });
  const other = await deployment.token({ name: "bob", prefixes });
  const id = String((await deployment.call("POST /v1/leases?ttl=1m", undefined, owner)).body["id"]);
  const renewed = await deployment.call(`POST /v1/leases/${id}/keepalive`, undefined, other);
  const attached = await deployment.call(`PUT /v1/kv/shop/a?lease=${id}`, {}, other);
  expect([renewed.status, attached.status]).toEqual(statuses);
});
