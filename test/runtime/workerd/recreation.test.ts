/** Tests a group that takes the name of a deleted one: it keeps what it acknowledges, and inherits nothing. */

import { env } from "cloudflare:workers";
import { afterEach, expect, test, vi } from "vitest";
import { RequestMemory } from "../../../src/store/http/body/request-memory.ts";
import { createApp } from "../../../src/deployment/app.ts";
import { Archive } from "../../../src/store/backup/archive/archive.ts";
import { ClusterClient } from "../../../src/group/client/cluster-client.ts";
import { TokenStore } from "../../../src/store/service/system/tokens/token-store.ts";
import type { Env } from "../../../src/support/settings/env.ts";
import { crashes } from "../../../src/node/capacity/crash-history.ts";
import { ApiClient } from "./api-client.ts";
import { faults } from "./faults.ts";
import { TestGroup } from "./test-group.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

afterEach(async () => {
  vi.restoreAllMocks();
  faults.clear();
  await reset();
});

/** Each call is made by a new isolate. */
async function administer(group: TestGroup, method: string, query: string, body?: object): Promise<number> {
  const init = { method, body: body === undefined ? null : JSON.stringify(body) };
  const request = new Request(`http://localhost/v1/groups/${group.name}?${query}`, init);
  return (await createApp().fetch(request, { ...(env as unknown as Env), RAFT_OPEN: "loopback" })).status;
}

const remove = (group: TestGroup): Promise<number> => administer(group, "DELETE", `confirm=${group.name}`);

async function read(client: ApiClient, key: string): Promise<string> {
  const response = await client.fetch("GET", `kv/${key}`);
  return `${response.status} ${await response.text()}`;
}

test.each(["n1", "n2"])(
  "a write stays if %s takes the first call late, and another node the repetition",
  async (first) => {
    const group = new TestGroup();
    await new ApiClient(group).put("old", "1");
    expect(await remove(group)).toBe(200);
    faults.silent.add(group.object(first));
    expect(await administer(group, "PUT", "recreate=true&timeout=2500ms")).toBe(503);
    expect(await new ApiClient(group).put("order", "paid")).toBe(201);
    // This needs the newest rules.
    expect(await new ApiClient(group).call("POST", "kv/hits/increment?ttl=1m&max=100")).toMatchObject({ status: 201 });
    const { id: leader } = await group.leader(group.ids.filter((id) => id !== first));
    faults.silent.clear();
    // A silent leader would keep its followers, and serve no request.
    for (const id of group.ids) if (id !== first && id !== leader) faults.silent.add(group.object(id));
    expect(await administer(group, "PUT", "recreate=true&timeout=20s")).toBe(200);
    faults.silent.clear();
    expect(await read(new ApiClient(group), "order")).toBe("200 paid");
  },
);

test("an isolate that knew a moved group finds the new group of the same name", async () => {
  const group = new TestGroup();
  const client = new ApiClient(group);
  await client.put("old", "1");
  expect(await administer(group, "PUT", "timeout=20s", { nodes: ["n4", "n5", "n6"].map((id) => ({ id })) })).toBe(200);
  expect(await read(client, "old")).toBe("200 1");
  expect([await remove(group), await administer(group, "PUT", "recreate=true&timeout=20s")]).toEqual([200, 200]);
  expect([await client.put("new", "1"), await read(client, "new")]).toEqual([201, "200 1"]);
});

test("a creation that a deletion overtakes is refused, because tokens still name the group", async () => {
  const group = new TestGroup();
  await new ApiClient(group).put("old", "1");
  const removal = vi.spyOn(TokenStore.prototype, "removeGroup");
  removal.mockImplementationOnce(async () => {
    // As a deletion that has not reached all nodes, it leaves the tokens alone.
    removal.mockResolvedValueOnce(null);
    await remove(group);
    return null;
  });
  expect(await administer(group, "PUT", "recreate=true")).toBe(410);
});

test.each([
  ["a restore", "proposeLines", "restore?into=NAME&accept_loss=true", ""],
  ["an import", "proposeLines", "import", "EXPORT"],
  ["a copy", "propose", "copy", '{"key":"a","to":"b"}'],
  ["a revert", "propose", "kv/a?revert=2", ""],
] as const)("%s does not go on in the successor of its group", async (_, method, path, body) => {
  const group = new TestGroup();
  const client = new ApiClient(group);
  await client.put("a", "1");
  const saved = new TextDecoder().decode(await (await client.fetch("GET", "export")).arrayBuffer());
  await client.call("POST", "backups");
  await client.put("a", "2");
  const write = ClusterClient.prototype[method] as (...call: unknown[]) => Promise<never>;
  const spy = vi.spyOn(ClusterClient.prototype, method).mockImplementation(async function (
    this: unknown,
    ...call: unknown[]
  ) {
    spy.mockRestore();
    expect([await remove(group), await administer(group, "PUT", "recreate=true")]).toEqual([200, 200]);
    return await write.apply(this, call);
  });
  const answer = await client.call(
    "POST",
    path.replace("NAME", group.name),
    body === "EXPORT" ? saved : body || undefined,
  );
  expect(answer).toMatchObject({ status: 410 });
  expect((await client.call("GET", "kv")).body).toMatchObject({ items: [] });
});

async function recreateWithKey(group: TestGroup): Promise<void> {
  expect([await remove(group), await administer(group, "PUT", "recreate=true")]).toEqual([200, 200]);
  await new ApiClient(group).put("a", "new");
}

test("a restore that still reads its source does not reach the successor of its target", async () => {
  const [source, target] = [new ApiClient(new TestGroup()), new TestGroup()];
  await source.put("b", "1");
  await source.call("POST", "backups");
  await new ApiClient(target).put("a", "old");
  const list = vi.spyOn(Archive.prototype, "list").mockImplementation(async function (this: Archive) {
    list.mockRestore();
    await recreateWithKey(target);
    return await this.list();
  });
  expect(await source.call("POST", `restore?into=${target.name}&exact=true`)).toMatchObject({ status: 410 });
  expect(await read(new ApiClient(target), "a")).toBe("200 new");
});

test("a repeated rollback deletes no key of the successor of its target", async () => {
  const [source, target] = [new ApiClient(new TestGroup()), new TestGroup()];
  await source.put("b", "1");
  await source.call("POST", "backups");
  const restore = async (exact: boolean): Promise<number> => {
    const headers = { "idempotency-key": "r" };
    const response = await source.fetch("POST", `restore?into=${target.name}&exact=${exact}`, { headers });
    await response.text();
    return response.status;
  };
  expect([await restore(true), await restore(true), await restore(false)]).toEqual([200, 200, 200]);
  await recreateWithKey(target);
  expect([await restore(true), await restore(false)]).toEqual([409, 200]);
  expect(await Promise.all(["a", "b"].map((key) => read(new ApiClient(target), key)))).toEqual(["200 new", "200 1"]);
});

test("an import that still reads its body does not reach the successor of its group", async () => {
  const group = new TestGroup();
  const client = new ApiClient(group);
  await client.put("a", "old");
  const pull = async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
    await recreateWithKey(group);
    controller.enqueue(new TextEncoder().encode('{"key":"a","value":"old"}\n'));
    controller.close();
  };
  const response = await client.fetch("POST", "import", { body: new ReadableStream({ pull }, { highWaterMark: 0 }) });
  expect([response.status, await read(client, "a")]).toEqual([410, "200 new"]);
});

test("an import that still waits for memory does not reach the successor of its group", async () => {
  const group = new TestGroup();
  const client = new ApiClient(group);
  await client.put("a", "old");
  vi.spyOn(RequestMemory.prototype, "reserve").mockImplementationOnce(() => recreateWithKey(group));
  const response = await client.fetch("POST", "import", {
    body: JSON.stringify({ key: "a", value: "x".repeat(20_000) }),
  });
  expect([response.status, await read(client, "a")]).toEqual([410, "200 new"]);
});

test("the nodes of a new group do not inherit the pauses of the deleted one", async () => {
  const group = new TestGroup();
  const client = new ApiClient(group);
  const pausedMs = async (): Promise<number> => {
    const { nodes } = (await client.call("GET", "cluster")).body as { nodes: { paused?: { remaining_ms: number } }[] };
    return Math.max(0, ...nodes.map(({ paused }) => paused?.remaining_ms ?? 0));
  };
  await client.put("first", "1");
  // As with an entry that no node can apply.
  for (const id of group.ids) faults.broken.add(group.object(id));
  while ((await pausedMs()) === 0) await client.call("PUT", "kv/poison?timeout=500ms", "1");
  faults.broken.clear();
  const names = group.ids.map((id) => group.object(id));
  const remembered = (): unknown[] => names.flatMap((name) => crashes.of(name, Date.now()) ?? []);
  expect(remembered()).not.toEqual([]);
  expect([await remove(group), await administer(group, "PUT", "recreate=true&timeout=20s")]).toEqual([200, 200]);
  expect([await pausedMs(), remembered()]).toEqual([0, []]);
});
