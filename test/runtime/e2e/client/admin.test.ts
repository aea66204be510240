/** Tests `RaftAdmin` against a local cluster. */

import { afterAll, beforeAll, expect, test } from "vitest";
import { type LocalCluster, startTestCluster } from "../../../harness/test-cluster.ts";
import { connect, RaftAdmin, type RaftClient } from "../../../../src/client/index.ts";

let cluster: LocalCluster;

beforeAll(async () => {
  cluster = await startTestCluster();
});

afterAll(() => cluster.stop());

function open(group?: string, token?: string): { readonly raft: RaftClient; readonly admin: RaftAdmin } {
  const raft = connect({ url: cluster.url, ...(group !== undefined && { group }), token });
  return { raft, admin: new RaftAdmin(raft) };
}

test("a token is created, changed, rotated and revoked", async () => {
  const { raft, admin } = open();
  const { id, token } = await admin.createToken({ name: "till", role: "reader", prefixes: ["a b+/"] });
  expect(await open(undefined, token).admin.whoAmI({ timeoutMs: 50_000 })).toMatchObject({ id, role: "reader" });
  await expect(open(undefined, token).admin.listTokens()).rejects.toMatchObject({ code: "forbidden" });

  await admin.updateToken(id, { quotas: { keys: 5 } });
  expect(await admin.getToken(id)).toMatchObject({ prefixes: ["a b+/"], quotas: { keys: 5, bytes: null } });
  await raft.put("a b+/1", "1");
  expect((await admin.usage(id)).keys).toBe(1);

  const rotated = await admin.rotateToken(id, { overlap: "0" });
  expect((await open(undefined, rotated.token).admin.whoAmI()).name).toBe("till");
  await expect(open(undefined, token).admin.whoAmI()).rejects.toMatchObject({ code: "unauthorized" });

  expect(await admin.revokeToken(id)).toEqual({ id, deleted: true, unreached: [] });
  expect(await admin.listTokens()).toEqual({ tokens: [], cursor: null });
});

test("a group is created, listed and deleted", async () => {
  const { admin } = open();
  await admin.putGroup("brief", { keep_revisions: 500, nodes: [{ id: "n1" }] });
  expect(await admin.getGroup("brief")).toMatchObject({ keep_revisions: 500, nodes: [{ id: "n1", role: "voter" }] });
  const first = await admin.listGroups({ limit: 1, cursor: null, status: true });
  expect(first.groups).toMatchObject([{ group: "brief", state: expect.any(String) as string }]);
  expect((await admin.listGroups({ cursor: first.cursor })).groups).toEqual([{ group: "default" }]);
  expect(await admin.deleteGroup("brief")).toMatchObject({ state: "deleted", remaining: [] });
  await expect(admin.getGroup("brief")).rejects.toMatchObject({ code: "group_deleted" });
});

test("members are added, promoted, demoted and removed", async () => {
  const { admin } = open("changing");
  const roleOfNew = ({ members }: { readonly members: readonly { id: string; role: string }[] }) =>
    members.find(({ id }) => id === "n4")?.role;
  const { leader } = await admin.ready();
  const to = leader === "n1" ? "n2" : "n1";
  expect((await admin.transferLeadership(to)).leader).toBe(to);
  expect(roleOfNew(await admin.addMember({ id: "n4", role: "learner" }))).toBe("learner");
  expect(roleOfNew(await admin.promoteMember("n4", { force: true }))).toBe("voter");
  expect(roleOfNew(await admin.demoteMember("n4", { force: true }))).toBe("learner");
  await admin.removeMember("n4");
  expect((await admin.listMembers()).members.map(({ id }) => id)).toEqual(["n1", "n2", "n3"]);
  expect((await admin.status()).nodes).toHaveLength(3);
  expect(await admin.metrics()).toContain("durable_raft_term");
  await expect(admin.recover("n1")).rejects.toMatchObject({ code: "group_alive", ambiguous: false });
});

test("a backup is restored, and an export is imported", async () => {
  const { raft, admin } = open("saved");
  await raft.put("menu/tea", "green");
  const { id } = await admin.createBackup();
  expect((await admin.listBackups()).backups).toMatchObject([{ id, keys: 1 }]);
  expect(await admin.restore({ into: "default", idempotencyKey: "once" })).toMatchObject({ created: 1, from: "saved" });
  expect(await open().raft.getText("menu/tea")).toBe("green");

  const { body } = await admin.exportKeys({ prefix: "menu/" });
  expect((await admin.importKeys(body ?? "", { prefix: "copy/" })).created).toBe(1);
  expect(await raft.getText("copy/tea")).toBe("green");
});

test("leases are listed with their keys, and the history is compacted", async () => {
  const { raft, admin } = open();
  const { id } = await raft.grantLease(60_000);
  const { revision } = await raft.put("leased", "1", { lease: id });
  expect((await admin.listLeases()).leases).toEqual([{ id }]);
  expect(await admin.getLease(id)).toMatchObject({ granted_ttl_ms: 60_000, keys: [{ key: "leased" }] });
  expect((await admin.compact(revision)).compact_revision).toBe(revision);
});

test("errors name fields and options as the caller wrote them", async () => {
  const { admin } = open();
  await expect(admin.putGroup("default", { keep_revisions: -1 })).rejects.toThrow("keep_revisions");
  await expect(admin.listMembers({ forse: true } as never)).rejects.toThrow("forse");
});

test("a list has the time of each change, and prefixes that are not UTF-8", async () => {
  const { raft } = open();
  const folder = Uint8Array.of(0x62, 0xff, 0x2f);
  await Promise.all([raft.put("b", "1"), raft.put(Uint8Array.of(...folder, 1), "2")]);
  const { entries, commonPrefixBytes } = await raft.list({ prefix: "b", delimiter: "/" });
  expect(commonPrefixBytes).toEqual([folder]);
  expect(entries.map(({ updatedAt }) => updatedAt)).toEqual([(await raft.history("b")).revisions[0]?.updatedAt]);
});
