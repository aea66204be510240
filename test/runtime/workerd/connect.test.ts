/** Tests `connect` with a binding, under Cloudflare's vitest plugin as an application's tests run. */

import { exports } from "cloudflare:workers";
import { expect, test } from "vitest";
import type { Raft } from "../../../src/store/binding/entrypoint.ts";
import type { BindingProps } from "../../../src/store/binding/session.ts";
import { connect, RaftAdmin, RaftError } from "../../../src/client/index.ts";
import { transcript, useClient } from "../../harness/client-scenario.ts";

const binding = Reflect.get(exports, "Raft") as LoopbackForExport<typeof Raft>;
const withProps = (props: BindingProps): Service<typeof Raft> => binding({ props });
const group = "connected";
const raft = connect(binding, { group });
const forbidden = { code: "forbidden", ambiguous: false };

function together<Result>(count: number, work: () => Promise<Result>): Promise<Result[]> {
  return Promise.all(Array.from({ length: count }, work));
}

test("concurrent requests succeed at their first attempt", async () => {
  await raft.put("count", "0");
  const once = connect(binding, { group, attempts: 1 });
  await together(20, () => once.increment("count"));
  expect(new Set(await together(20, () => once.getText("count")))).toEqual(new Set(["20"]));
});

test("concurrent requests take a lock in turn", async () => {
  const add = async (): Promise<unknown> => await raft.putJson("sum", ((await raft.getJson<number>("sum")) ?? 0) + 1);
  await together(5, () => raft.withLock("sum", add));
  expect(await raft.getJson("sum")).toBe(5);
});

test("the client does the same as over a URL", async () => {
  expect(await useClient(connect(binding, { group }), "scenario")).toEqual(transcript);
});

test("a refusal is a RaftError with its facts", async () => {
  const { modRevision } = await raft.put("seat", "alice");
  const error: unknown = await raft.put("seat", "bob", { ifAbsent: true }).catch((error_: unknown) => error_);
  expect(error).toBeInstanceOf(RaftError);
  expect(error).toMatchObject({ code: "precondition_failed", facts: { mod_revision: modRevision } });
});

test.each([false, true])("props select the group and limit the keys, with stream: %s", async (stream) => {
  const shop = connect(withProps({ group, prefixes: ["shop/"], author: "till" }), { stream });
  using watch = await shop.watch({ prefix: "shop/" });
  await shop.put("shop/a", "1");
  expect(await watch.next()).toMatchObject({ changes: [{ entry: { key: "shop/a" } }] });
  expect((await raft.history("shop/a")).revisions[0]?.updatedBy).toBe("till");
  await expect(shop.put("other", "1")).rejects.toMatchObject(forbidden);
  await expect(shop.watch({ all: true })).rejects.toThrow(/^forbidden: You may not [^.]+\.$/);
  shop.close();
});

test.each<BindingProps>([{ group: "own" }, { role: "reader" }, { prefixes: ["s"] }])(
  "%j keeps a binding in its group",
  async (props) => {
    const client = connect(withProps(props), { group });
    const admin = new RaftAdmin(client);
    await expect(client.get("seat")).rejects.toMatchObject(forbidden);
    await expect(client.watch({ key: "seat" })).rejects.toMatchObject(forbidden);
    await expect(admin.listGroups()).rejects.toMatchObject(forbidden);
    await expect(admin.deleteGroup("own")).rejects.toMatchObject(forbidden);
  },
);

test("a binding without limits manages groups, but neither tokens nor members", async () => {
  const admin = new RaftAdmin(raft);
  expect(await admin.putGroup(group)).toMatchObject({ group });
  await expect(admin.listTokens()).rejects.toMatchObject({ code: "not_found" });
  await expect(admin.listMembers()).rejects.toMatchObject({ code: "not_found" });
  await expect(connect(binding, { group: "_system" }).list()).rejects.toThrow("can't use the system group");
});

test("a public request that a Worker passes to the binding is refused", async () => {
  const response = await binding.fetch(`http://localhost/v1/groups/${group}/kv/seat`);
  expect(await response.json()).toMatchObject({ error: forbidden });
});

test("a missing revision writes nothing, and a missing bound deletes nothing", async () => {
  const rpc = withProps({ group });
  await raft.put("z/1", "3", { ifRevision: undefined as never, ifAbsent: true });
  await expect(raft.put("z/1", "4", { ifRevision: undefined as never })).rejects.toThrow("`ifRevision` is undefined");
  for (const ifRevision of [undefined, null] as never[]) {
    await expect(async () => await rpc.put("z/1", "4", { ifRevision })).rejects.toThrow("`ifRevision` is");
  }
  await expect(async () => await rpc.deleteMany({ start: "z/", end: undefined as never })).rejects.toThrow(/\bend\b/);
  expect(await raft.getText("z/1")).toBe("3");
});

test("concurrent requests start a group, and follow its changes", async () => {
  const cold = connect(binding, { group: "connected-cold" });
  await together(20, () => cold.increment("count"));
  const watches = await together(3, () => cold.watch({ key: "count" }));
  const observers = await together(3, () => cold.observe("chair"));
  await Promise.all(observers.map((observer) => observer.next()));
  await cold.increment("count");
  await cold.campaign("chair");
  for (using watch of watches) expect(await watch.next()).toMatchObject({ changes: [{ entry: { version: 21 } }] });
  for (using observer of observers) expect((await observer.next())?.leader).toHaveProperty("token");
});
