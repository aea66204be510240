/** Tests the group in which a deployment keeps its own data. */

import { evictDurableObject, runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { afterEach, expect, test } from "vitest";
import { createApp } from "../../../src/deployment/app.ts";
import { ClusterClient } from "../../../src/group/client/cluster-client.ts";
import { StoreClient } from "../../../src/store/service/store.ts";
import { systemTarget } from "../../../src/store/service/store-target.ts";
import type { Env } from "../../../src/support/settings/env.ts";
import { oneKey, putOperation, rangeOperation, single } from "../../../src/store/model/operations.ts";
import { recoveryConfirmation } from "../../../src/node/protocol/membership.ts";
import { faults } from "./faults.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

afterEach(async () => {
  faults.clear();
  await reset();
});

const firstNode = (): DurableObjectStub => (env as unknown as Env).RAFT_NODE.getByName("_system/n1");
const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

test("the deployment's own group stores data, which a caller without limits can read", async () => {
  const store = new StoreClient(new ClusterClient(), systemTarget(env as unknown as Env));
  await store.txn(single(putOperation({ key: bytes("a"), value: bytes("1") })));
  const { range } = await store.range(rangeOperation(oneKey(bytes("a"))));
  expect(range.items.map(({ value }) => value)).toEqual([bytes("1")]);
  const request = new Request("http://localhost/v1/groups/_system/kv/a");
  const answer = await createApp().fetch(request, { ...(env as unknown as Env), RAFT_OPEN: "loopback" });
  expect([answer.status, await answer.text()]).toEqual([200, "1"]);
});

test("a node of it that has left memory keeps no storage beyond the reset between tests", async () => {
  const store = new StoreClient(new ClusterClient(), systemTarget(env as unknown as Env));
  await store.txn(single(putOperation({ key: bytes("a"), value: bytes("1") })));
  await evictDurableObject(firstNode());
  await reset();
  const tables = await runInDurableObject(firstNode(), (_, { storage }) =>
    storage.sql.exec("SELECT name FROM sqlite_schema WHERE name = 'raft_state'").toArray(),
  );
  expect(tables).toEqual([]);
});

test("after the loss of its majority it is recovered like any group, and tokens work again", async () => {
  const call = async (line: string, body?: object, token = "first-admin"): Promise<Response> => {
    const [method = "", path = ""] = line.split(" ");
    const init = { method, headers: { authorization: `Bearer ${token}` }, ...(body && { body: JSON.stringify(body) }) };
    const request = new Request(`http://localhost${path}`, init);
    return await createApp().fetch(request, { ...(env as unknown as Env), API_TOKEN: "first-admin" });
  };
  const { token } = await (await call("POST /v1/tokens", { name: "app", role: "writer" })).json<{ token: string }>();
  const { leader } = await (await call("GET /v1/groups/_system/readyz")).json<{ leader: string }>();
  expect((await call("GET /readyz")).status).toBe(200);
  const lost = ["n1", "n2", "n3"].filter((id) => id !== leader).map((id) => `_system/${id}`);
  for (const object of lost) {
    faults.cut(`_system/${leader}`, object);
    faults.silent.add(object);
  }
  const unready = await call("GET /readyz?timeout=1500ms");
  expect([unready.status, await unready.text()]).toEqual([503, expect.stringContaining("_system")]);
  const recovery = { node: leader, confirm: recoveryConfirmation };
  const recovered = await call("POST /v1/groups/_system/cluster/recover?timeout=2s", recovery);
  expect([recovered.status, await recovered.text()]).toEqual([200, expect.stringContaining("can be valid again")]);
  expect((await call("PUT /v1/kv/a", {}, token)).status).toBe(201);
  expect((await call("GET /readyz")).status).toBe(200);
});

test("a token of a group that no directory lists does not reach its successor", async () => {
  const app = createApp();
  const call = async (method: string, path: string, body: string | null = null): Promise<Response> => {
    const request = new Request(`http://localhost/v1/${path}`, {
      method,
      body,
      headers: { authorization: "Bearer admin" },
    });
    return await app.fetch(request, { ...(env as unknown as Env), API_TOKEN: "admin" });
  };
  await call("POST", "tokens", JSON.stringify({ name: "early", role: "writer", groups: ["later"] }));
  const dump = await (await call("GET", "groups/_system/export")).text();
  await call("PUT", "groups/later");
  await call("DELETE", "groups/later?confirm=later");
  await call("PUT", "groups/later?recreate=true");
  expect((await call("DELETE", "groups/_system/kv/groups/present/later")).status).toBe(200);
  expect(await (await call("POST", "groups/_system/import", dump)).json()).toHaveProperty("deleted_groups", ["later"]);
});
