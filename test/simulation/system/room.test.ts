/** What only one node stores gives way on a small disk: snapshots in transfer, the log, and a state that is behind. */

import { afterEach, expect, test, vi } from "vitest";
import { RaftClient } from "../../../src/client/index.ts";
import { SqlSnapshots } from "../../../src/node/snapshot/sql-snapshots.ts";
import { recoveryConfirmation } from "../../../src/node/protocol/membership.ts";
import { ids, SmallGroup } from "./small-group.ts";

let group: SmallGroup;

afterEach(() => group.system.close());

const addLearner = { changes: [{ add: { id: "n4", promote: false } }] };
const hasRows = (id: string, table: string): boolean =>
  group.object(id).sql.exec(`SELECT 1 FROM ${table}`).toArray().length > 0;
const isEmptied = (id: string): boolean => group.system.node(id)?.driver.replica.isEmptied === true;

/** Puts values that just exceed what a page of an index holds, so their copies take the most room. */
async function putAwkwardValues(txns: number): Promise<void> {
  for (let txn = 0; txn < txns; txn += 1) {
    const put = (at: number): object => ({ put: { key: `rows/${txn}/${at}`, value: "x".repeat(1050) } });
    await group.txn(Array.from({ length: 20 }, (_, at) => put(at)));
  }
}

test("a leader that is too full to send a snapshot says so, and sends it when there is room", async () => {
  group = new SmallGroup(1_250_000);
  await group.ask("PUT", "kv/kept?ttl=1h", "1");
  await group.fill("fill/", 30_000);
  await group.system.pass(100);
  for (const id of ids) group.object(id).resize(group.object(id).sql.databaseSize + 30_000);
  await group.ask("POST", "cluster/members", addLearner);
  // Later the leader frees enough by itself.
  await group.system.pass(500);
  expect((await group.ask("GET", "cluster")).text).toContain("too full to send one");
  expect(await group.ask("DELETE", "kv?prefix=fill/")).toMatchObject({ status: 200 });
  await group.system.pass(4000);
  expect(await group.ask("GET", "kv/kept?node=n4")).toMatchObject({ status: 200, text: "1" });
});

test("the log follows a limit that is lowered while the group runs", async () => {
  group = new SmallGroup(9_000_000_000);
  const put = () => group.ask("PUT", "kv/k", "x".repeat(20_000));
  for (let count = 0; count < 100; count += 1) await put();
  await group.ask("PUT", "groups/default", { max_bytes: 2_000_000 });
  await group.system.pass(3000);
  for (let count = 0; count < 150; count += 1) expect((await put()).status).toBe(200);
});

test("a node that has missed a raise of the limit gets its snapshot", async () => {
  group = new SmallGroup(9_000_000_000);
  await group.ask("PUT", "groups/default", { max_bytes: 2_000_000 });
  await group.fill("before/", 50_000);
  const away = group.follower;
  group.stop(away);
  await group.ask("PUT", "groups/default", { max_bytes: 20_000_000 });
  await group.system.pass(61_000);
  await group.fill("after/", 50_000, 60);
  group.resume(away);
  group.stop(group.system.leader!);
  expect(await group.ask("PUT", "kv/k?timeout=60s", "1", { "idempotency-key": "k" })).toMatchObject({ status: 201 });
});

test("a node gets its snapshot although the limit was lowered below the state", async () => {
  group = new SmallGroup(9_000_000_000);
  await group.fill("fill/", 50_000, 50);
  await group.ask("PUT", "groups/default", { max_bytes: 2_000_000 });
  await group.system.pass(1000);
  const away = group.follower;
  group.stop(away);
  await group.system.pass(4000);
  for (let at = 0; at < 100; at += 1) await group.txn([{ delete: { key: `${"k".repeat(2000)}${at}` } }]);
  group.resume(away);
  group.stop(group.system.leader!);
  expect(await group.ask("GET", "kv/fill/0?timeout=60s")).toMatchObject({ status: 200 });
});

test("one large command without an effect does not leave the store full", async () => {
  group = new SmallGroup(9_000_000_000);
  await group.ask("PUT", "groups/default", { max_bytes: 2_000_000 });
  const puts = ["a", "b"].map((key) => ({ put: { key, value: "x".repeat(860_000) } }));
  const refused = await group.ask("POST", "txn", `{"if":[{"key":"a","exists":true}],"then":${JSON.stringify(puts)}}`);
  expect(refused.body).toMatchObject({ succeeded: false });
  await group.system.pass(2000);
  expect(await group.ask("PUT", "kv/small", "1")).toMatchObject({ status: 201 });
});

test("a lease can be ended in the reserve", async () => {
  group = new SmallGroup(1_250_000);
  await group.ask("POST", "leases?ttl=1h&id=7");
  await group.fill("fill/", 30_000);
  await group.system.pass(5000);
  for (const id of ids) group.object(id).resize(group.object(id).sql.databaseSize + 30_000);
  await group.system.pass(1000);
  expect(await group.ask("POST", "sessions", {})).toMatchObject({ status: 507 });
  expect(await group.ask("DELETE", "leases/7")).toMatchObject({ status: 200 });
});

/** Lets the only follower that runs need a snapshot from a leader without room for a cut. Returns both followers. */
async function stallFullLeader(): Promise<{ readonly behind: string; readonly third: string }> {
  group = new SmallGroup(1_250_000);
  await group.ask("PUT", "kv/kept?ttl=1h", "1");
  const behind = group.follower;
  group.stop(behind);
  await group.fill("fill/", 30_000);
  await group.system.pass(100);
  const [leader = "", third = ""] = ids.filter((id) => id !== behind);
  group.stop(third);
  group.object(leader).resize(group.object(leader).sql.databaseSize + 30_000);
  group.resume(behind);
  return { behind, third };
}

test("a full leader that needs a follower for its majority sends it a snapshot without room for a cut", async () => {
  const { behind } = await stallFullLeader();
  expect(await group.ask("GET", `kv/kept?node=${behind}&timeout=20s`)).toMatchObject({ status: 200, text: "1" });
  expect(await group.ask("DELETE", "kv?prefix=fill/")).toMatchObject({ status: 200 });
});

test("such a transfer ends when the state changes, so no snapshot mixes two states", async () => {
  const { behind, third } = await stallFullLeader();
  void group.system.clientOf(0).ask({ kind: "other" }, "DELETE", "kv/kept?timeout=20s");
  await group.until(() => hasRows(behind, "raft_staging"));
  group.stop(behind);
  group.resume(third);
  const installed = vi.spyOn(SqlSnapshots.prototype, "installStaging");
  expect(await group.ask("DELETE", "kv/fill/0?timeout=20s")).toMatchObject({ status: 200 });
  group.resume(behind);
  await group.until(() => installed.mock.calls.length > 0);
  installed.mockRestore();
  const lists = [];
  for (const id of ids) lists.push((await group.ask("GET", `kv?keys_only=true&node=${id}`)).text);
  expect(new Set(lists).size).toBe(1);
});

test("a snapshot in transfer gives way to a compaction whose rows it would keep", async () => {
  group = new SmallGroup(1_200_000);
  await putAwkwardValues(18);
  await group.ask("POST", "cluster/members", addLearner);
  const leader = group.system.leader!;
  await group.until(() => hasRows(leader, "raft_cut"));
  group.stop("n4");
  await group.ask("DELETE", "kv?prefix=rows/");
  const { revision } = (await group.ask("PUT", "kv/last", "1")).body;
  expect(await group.ask("POST", "compact", { revision })).toMatchObject({ status: 200 });
  group.resume("n4");
  await group.system.pass(2000);
  expect(await group.ask("GET", "kv/last?node=n4")).toMatchObject({ text: "1" });
});

test("a follower catches up through the largest state with a long log still ahead", async () => {
  group = new SmallGroup(2_000_000);
  await group.fill("fill/", 100_000, 4);
  const away = group.follower;
  group.stop(away);
  const copy = [{ put: { key: "fill/0", keep_value: true } }];
  for (let count = 0; count < 11; count += 1) await group.txn(copy);
  const { revision } = (await group.ask("DELETE", "kv?prefix=fill/")).body;
  await group.ask("POST", "compact", { revision });
  await group.fill("later/", 60_000, 7);
  group.resume(away);
  await group.system.pass(2000);
  expect(await group.ask("GET", `kv/later/6?node=${away}`)).toMatchObject({ status: 200 });
});

/** Returns a follower that has just deleted its state, because the snapshot does not fit beside it. */
async function emptiedFollower(): Promise<string> {
  group = new SmallGroup(1_500_000);
  await group.fill("fill/", 50_000, 14);
  const away = group.follower;
  group.stop(away);
  await group.system.pass(3500);
  await group.fill("later/", 50_000, 4);
  group.resume(away);
  await group.until(() => isEmptied(away));
  return away;
}

test("a follower that is behind gives up its state for a snapshot, and then counts for a majority", async () => {
  const away = await emptiedFollower();
  await group.until(() => !isEmptied(away));
  group.stop(group.system.leader!);
  await group.ask("GET", "kv/fill/0?timeout=20s");
  expect(await group.ask("PUT", "kv/after?timeout=20s", "1")).toMatchObject({ status: 201 });
  expect(await group.ask("GET", `kv/fill/0?node=${away}`)).toMatchObject({ status: 200 });
});

test("a follower without a state serves nothing, and helps to elect the leader that sends it one", async () => {
  const away = await emptiedFollower();
  const leader = group.system.leader!;
  const third = ids.find((id) => id !== away && id !== leader)!;
  for (const id of [leader, third]) group.stop(id);
  group.object(away).crash();
  expect(await group.ask("GET", `kv/fill/0?node=${away}&consistency=stale&timeout=1s`)).toMatchObject({ status: 503 });
  expect((await group.ask("GET", "cluster")).text).toContain("deleted its state");
  const recovery = { node: away, confirm: recoveryConfirmation };
  expect((await group.ask("POST", "cluster/recover?force=true", recovery)).text).toContain("deleted its data");
  group.resume(third);
  expect(await group.ask("PUT", "kv/after?timeout=20s", "1")).toMatchObject({ status: 201 });
  expect(isEmptied(away)).toBe(false);
  expect(await group.ask("GET", `kv/later/3?node=${away}`)).toMatchObject({ status: 200 });
});

test("a full member that calls but can't be called holds up writes for a minute only", async () => {
  group = new SmallGroup(1_000_000);
  await group.fill("fill/", 30_000);
  Object.assign(group.object(group.follower), { isDown: true });
  await group.ask("DELETE", "kv?prefix=fill/");
  const put = () => group.ask("PUT", "kv/after?timeout=1s", "x".repeat(50_000));
  expect(await put()).toMatchObject({ status: 507 });
  await group.system.pass(61_000);
  expect(await put()).toMatchObject({ status: 201 });
});

test("puts that shorten values and free no page do not overfill a full store", async () => {
  group = new SmallGroup(1_150_000);
  // Two such values share a page.
  await group.fill("fill/", 1900);
  let status = 200;
  for (let at = 0; status === 200; at += 2) ({ status } = await group.ask("PUT", `kv/fill/${at}`, "x".repeat(800)));
  expect(status).toBe(507);
  expect(await group.ask("DELETE", "kv?prefix=fill/")).toMatchObject({ status: 200 });
  expect(await group.ask("PUT", "kv/again", "1")).toMatchObject({ status: 201 });
});

/** Returns a client of a full store whose disks are used to this share. */
async function clientAt(share: number): Promise<RaftClient> {
  group = new SmallGroup(4_000_000);
  await group.fill("small/", 10, 5);
  await group.fill("fill/", 100_000);
  await group.system.pass(3000);
  for (const id of ids) group.object(id).resize(Math.round(group.object(id).sql.databaseSize / share));
  await group.ask("GET", "kv/small/0?timeout=20s");
  const fetch = async (url: string, { method = "GET", body, headers }: RequestInit): Promise<Response> => {
    const key = new Headers(headers).get("idempotency-key") ?? "";
    const { text, status } = await group.ask(method, url.split("/v1/")[1]!, body as string, { "idempotency-key": key });
    return new Response(text, { status, headers: { "content-type": "application/json" } });
  };
  return new RaftClient({ fetch, timeoutMs: Infinity });
}

test("the client, which adds idempotency keys, deletes small keys from a store that is 96% full", async () => {
  const client = await clientAt(0.96);
  expect(await client.delete("small/0")).toMatchObject({ deleted: 1 });
  expect(await client.take("small/1")).toMatchObject({ key: "small/1" });
  expect(await client.deleteMany({ prefix: "small/" })).toMatchObject({ deleted: 3 });
});

test("in the reserve the client is told to delete more at once, and that makes room", async () => {
  const client = await clientAt(0.98);
  await expect(client.delete("small/0")).rejects.toThrow("Delete more keys at once");
  await client.deleteMany({ prefix: "fill/" });
  await client.put("again", "1");
});

test("a leader that leaves memory between writes does not overfill followers with smaller disks", async () => {
  group = new SmallGroup(4_000_000);
  await group.ask("PUT", "kv/a", "1");
  const { leader } = group.system;
  for (const id of ids.filter((other) => other !== leader)) group.object(id).resize(1_500_000);
  await group.ask("PUT", "kv/a", "2");
  let status = 201;
  for (let count = 0; status === 201; count += 1) {
    await group.system.pass(30_000);
    ({ status } = await group.ask("PUT", `kv/fill/${count}`, "x".repeat(150_000)));
  }
  expect(status).toBe(507);
});
