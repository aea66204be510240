/** Stories in which a fault, a full store or a pause meets a request at one particular moment. */

import { afterEach, beforeEach, expect, test } from "vitest";
import { deployedProtocol } from "../../../src/support/settings/timing.ts";
import { internalPath } from "../../../src/node/protocol/calls.ts";
import type { Sent } from "./client.ts";
import type { Passage } from "./network.ts";
import { drawSettings } from "./settings.ts";
import { SimulatedSystem } from "./simulated-system.ts";
import { begin } from "./steps/step-kind.ts";
import { TraceHash } from "./trace-hash.ts";

const ids = ["n1", "n2", "n3"];
let system: SimulatedSystem;

beforeEach(() => {
  const members = ids.map((id) => ({ id, role: "voter" }) as const);
  const timing = { ...deployedProtocol, heartbeatMs: 50, electionMinMs: 150, electionMaxMs: 300, idleAfterMs: 400 };
  const network = { latencyMs: 2, jitterMs: 1, slowShare: 0 };
  system = new SimulatedSystem({ ...drawSettings(1), members, timing, network }, new TraceHash());
});

afterEach(() => system.close());

async function wait<Result>(work: Promise<Result>): Promise<Result> {
  if (!(await system.until(begin(work), 200_000))) throw new Error("there is no answer");
  return await work;
}

function send(method: string, path: string, sent: Sent = {}, isolate = 0) {
  return system.clientOf(isolate).ask({ kind: "other" }, method, path, sent);
}

async function ask(...request: Parameters<typeof send>) {
  return (await wait(send(...request)))!;
}

function stop(...names: readonly string[]): void {
  for (const name of names) Object.assign(system.deployment["object"](name), { isDown: true }).crash();
}

const large = "x".repeat(30_000);
const linesOf = (...lines: readonly object[]): string => lines.map((line) => JSON.stringify(line)).join("\n");

/** Writes to small disks until they have this many values, or are full. */
async function fill(most = Infinity): Promise<void> {
  for (const id of ids) system.deployment.object(id).resize(2_000_000);
  for (let count = 0; count < most; count += 1) {
    if ((await ask("PUT", `kv/fill/${count}`, { body: large })).status === 507) return;
  }
}

test("a group is not created again by the leader of the deleted one", async () => {
  await ask("PUT", "groups/t/kv/old", { body: "1" });
  stop(...ids.map((id) => `t/${id}`));
  expect(await ask("DELETE", "groups/t?confirm=t")).toMatchObject({ status: 202 });
  const creation = send("PUT", "groups/t?recreate=true");
  await system.pass(500);
  system.heal();
  if ((await wait(creation))?.status !== 200) await ask("PUT", "groups/t?recreate=true");
  expect(await ask("GET", "groups/t/kv/old", {}, 1)).toMatchObject({ status: 404 });
});

test("a deletion reaches the nodes of a moved group, although their record was away at first", async () => {
  await ask("PUT", "groups/t/kv/old", { body: "1" });
  await ask("PUT", "groups/t", { body: JSON.stringify({ nodes: ["n4", "n5", "n6"].map((id) => ({ id })) }) });
  expect(await ask("GET", "groups/t/kv/old")).toMatchObject({ status: 200 });
  stop(...[...ids, "_members"].map((id) => `t/${id}`));
  expect(await ask("DELETE", "groups/t?confirm=t", {}, 1)).toMatchObject({ status: 202 });
  system.heal();
  expect(await ask("DELETE", "groups/t?confirm=t", {}, 1)).toMatchObject({ status: 200 });
  expect(await ask("GET", "groups/t/kv/old")).toMatchObject({ status: 410 });
});

test("a group is not created again while the nodes of the deleted one may serve beside it", async () => {
  const moved = ["n4", "n5", "n6"];
  await ask("PUT", "groups/t", { body: JSON.stringify({ nodes: moved.map((id) => ({ id })) }) });
  expect(await ask("PUT", "groups/t/kv/old")).toMatchObject({ status: 201 });
  stop(...moved.map((id) => `t/${id}`));
  expect(await ask("DELETE", "groups/t?confirm=t", {}, 1)).toMatchObject({ status: 202 });
  expect(await ask("PUT", "groups/t?recreate=true", {}, 1)).toMatchObject({ status: 503 });
  system.heal();
  expect(await ask("PUT", "groups/t?recreate=true", {}, 1)).toMatchObject({ status: 200 });
  expect(await ask("GET", "groups/t/kv/old")).toMatchObject({ status: 404 });
});

test("a refused write of a stream does not follow later ones, also if its node has left memory in between", async () => {
  const { body: session } = await ask("POST", "sessions");
  await fill();
  const open = () => wait(system.clientOf(0).openSocket(`stream?session=${String(session["id"])}`));
  const messages = [
    linesOf({ id: 1, put: { key: "k", value: large } }),
    linesOf({ id: 2, delete: { prefix: "fill/" } }),
    linesOf({ id: 3, put: { key: "k", value: "second" } }),
  ];
  // The client gets no answer over the first connection, and repeats everything.
  for (const pauseMs of [15_000, 3000]) {
    const socket = await open();
    for (const message of messages) {
      socket.send(message);
      await system.pass(pauseMs);
    }
    socket.breakOff();
  }
  expect(await ask("GET", "kv/k")).toMatchObject({ text: "second" });
});

test.each([
  ["short", 0],
  ["long", 1_500_000],
])(
  "a batch whose first line is %s and forgotten does not delete what its later lines have written",
  async (_, blanks) => {
    await fill();
    const lines = linesOf({ delete: { prefix: "cart/" } }, { put: { key: "cart/tea", value: large } });
    const body = lines.replace("{", `{${" ".repeat(blanks)}`);
    const repeat = () => ask("POST", "batch", { headers: { "idempotency-key": "once" }, body });
    expect((await repeat()).text).toContain("store_full");
    await ask("DELETE", "kv?prefix=fill/");
    await system.pass(3 * 3_600_000);
    await repeat();
    await system.pass(22 * 3_600_000);
    expect((await repeat()).text).toMatch(/result_forgotten.*\n.*"created":true/);
    expect(await ask("GET", "kv/cart/tea")).toMatchObject({ status: 200 });
  },
);

test("a batch whose first line is forbidden knows its forgotten lines all the same", async () => {
  const { body: made } = await ask("POST", "tokens", { body: '{"name":"t","role":"writer","prefixes":["cart/"]}' });
  const headers = { authorization: `Bearer ${String(made["token"])}`, "idempotency-key": "once" };
  await fill();
  const body = linesOf(
    { delete: { key: "other" } },
    { delete: { prefix: "cart/" } },
    { put: { key: "cart/tea", value: large } },
  );
  expect((await ask("POST", "batch", { headers, body })).text).toMatch(/forbidden.*\n.*\n.*store_full/);
  await ask("DELETE", "kv?prefix=fill/");
  for (const hours of [3, 22]) {
    await system.pass(hours * 3_600_000);
    await ask("POST", "batch", { headers, body });
    expect(await ask("GET", "kv/cart/tea")).toMatchObject({ status: 200 });
  }
});

test("a read of a batch that a full store refuses to repeat does not see the later lines", async () => {
  await fill(20);
  const body = linesOf(
    { put: { key: "blob", value: large.repeat(10) } },
    { get: { key: "k" } },
    { put: { key: "k", value: "later" } },
  );
  const repeat = () => ask("POST", "batch", { headers: { "idempotency-key": "once" }, body });
  expect((await repeat()).text).not.toContain("error");
  await fill();
  expect((await repeat()).text).toMatch(/^(?:.*"store_full".*"ambiguous":true.*\n){3}$/);
});

test.each(["txn", "batch"])(
  "a repeated %s does not pass its first attempt, which waits at the leader",
  async (path) => {
    await ask("PUT", "kv/other", {}, 1);
    await ask("PUT", "kv/other");
    const heavy = { get: { prefix: "other", revision: 2 } };
    const txnOf = (put: object): string => `{"then":${JSON.stringify([heavy, { put }])}}`;
    for (let count = 0; count < 40; count += 1) void send("POST", "txn", { body: txnOf({ key: "other", value: "" }) });
    await system.pass(30);
    const txn = txnOf({ key: "k", value: "first", expires_at: Date.now() + 30 });
    const sent = { headers: { "idempotency-key": "once" }, body: path === "txn" ? txn : `{"txn":${txn}}` };
    void send("POST", path, sent, 1);
    await system.pass(50);
    expect(await ask("POST", path, sent)).toMatchObject({ status: 200 });
    await ask("PUT", "kv/k", { body: "later" });
    await system.pass(3000);
    expect(await ask("GET", "kv/k")).toMatchObject({ text: "later" });
  },
);

test("a stream does not pass a command of the one that it has replaced, which waits at the leader", async () => {
  const { body: session } = await ask("POST", "sessions");
  await ask("PUT", "kv/other");
  await ask("PUT", "kv/other");
  const open = () => wait(system.clientOf(0).openSocket(`stream?session=${String(session["id"])}`));
  const first = await open();
  const heavy = '{"then":[{"get":{"prefix":"other","revision":2}},{"put":{"key":"other","value":""}}]}';
  for (let count = 0; count < 40; count += 1) void send("POST", "txn", { body: heavy });
  await system.pass(30);
  first.send(linesOf({ id: 1, delete: { prefix: "k" } }));
  await system.pass(10);
  // The client has given up on the deletion, and does not repeat it.
  (await open()).send(linesOf({ id: 2, put: { key: "k", value: "later" } }));
  await system.pass(3000);
  expect(await ask("GET", "kv/k")).toMatchObject({ text: "later" });
});

test("a member that is too small for its snapshot does not keep the others from writing", async () => {
  await fill();
  const away = system.deployment.object(ids.find((id) => id !== system.leader)!);
  await system.pass(5000);
  Object.assign(away, { isDown: true, alarmLagMs: 200_000 }).crash();
  for (const prefix of ["fill/1", "fill/2"]) await ask("DELETE", `kv?prefix=${prefix}`);
  await system.pass(70_000);
  for (let count = 0; count < 30; count += 1) await ask("PUT", "kv/k", { body: large });
  Object.assign(away, { isDown: false, alarmLagMs: 0 }).resize(1_000_000);
  await ask("PUT", "kv/k");
  await system.pass(3000);
  expect((await ask("GET", "cluster")).text).toContain("no space for a snapshot");
  expect(await ask("PUT", "kv/new", { body: "1" })).toMatchObject({ status: 201 });
});

test("a node whose data differs is rebuilt although its disk has no room for two states", async () => {
  const fail = system.timeline.fail.bind(system.timeline);
  // In any other run, a difference is a failure.
  system.timeline.fail = (error) => (String(error).includes('"divergence"') ? undefined : fail(error));
  await fill(35);
  await ask("PUT", "kv/a", { body: "right" });
  // The followers of a busy group hold the put for half a second.
  await system.pass(700);
  const odd = ids.find((id) => id !== system.leader)!;
  const object = system.deployment.object(odd);
  object.sql.exec("UPDATE kv_revisions SET value = CAST('wrong' AS BLOB) WHERE key = CAST('a' AS BLOB)");
  object.crash();
  // Among so few writes, the nodes compare their data every five seconds.
  for (let count = 0; count < 35; count += 1) {
    await ask("PUT", "kv/tick", { body: "1" });
    await system.pass(200);
  }
  expect(system.node(odd)?.driver.replica.divergence).toMatchObject({ state: "rebuilt" });
  expect(await ask("GET", `kv/a?node=${odd}`)).toMatchObject({ text: "right" });
});

test("the last voter that can lead is not removed while the other one is being rebuilt", async () => {
  const fail = system.timeline.fail.bind(system.timeline);
  system.timeline.fail = (error) => (String(error).includes('"divergence"') ? undefined : fail(error));
  await ask("PUT", "kv/a", { body: "right" });
  await system.pass(200);
  const leader = system.leader!;
  const [odd, other] = ids.filter((id) => id !== leader) as [string, string];
  system.network.rules.add(({ what }) => (what === internalPath.snapshot ? { kind: "lost", noticedAfterMs: 5 } : null));
  system.deployment.object(odd).sql.exec("UPDATE kv_revisions SET value = CAST('wrong' AS BLOB)");
  await system.pass(2500);
  expect(system.node(odd)?.driver.replica.isDivergent).toBe(true);
  expect(await ask("DELETE", `cluster/members/${other}?force=true`)).toMatchObject({ status: 200 });
  expect((await ask("DELETE", `cluster/members/${leader}?force=true`)).text).toContain("no_voters");
});

test("a leader that differs goes on serving if it finds that while the other voters are being removed", async () => {
  const fail = system.timeline.fail.bind(system.timeline);
  system.timeline.fail = (error) => (String(error).includes('"divergence"') ? undefined : fail(error));
  await ask("PUT", "kv/a", { body: "right" });
  await system.pass(200);
  const leader = system.leader!;
  const { driver } = system.node(leader)!;
  const others = ids.filter((id) => id !== leader);
  system.network.rules.add(({ what }) => (what === internalPath.snapshot ? { kind: "lost", noticedAfterMs: 5 } : null));
  const isChecking = (): boolean => others.every((id) => driver.replica.noteFor(id).includes("check"));
  await system.until(() => !isChecking(), 5000);
  system.deployment.object(leader).sql.exec("UPDATE kv_revisions SET value = CAST('wrong' AS BLOB)");
  // The reports are on their way when the change arrives, and the change is committed after them.
  const isSlow = ({ from, to }: Passage): boolean => [from, to].every((name) => name.startsWith("default/"));
  system.network.rules.add((passage) => (isSlow(passage) ? { kind: "arrives", afterMs: 25 } : null));
  expect(await system.until(isChecking, 5000)).toBe(true);
  await ask("POST", "cluster/members", { body: JSON.stringify({ changes: others.map((remove) => ({ remove })) }) });
  await system.pass(1000);
  expect(await ask("PUT", "kv/b")).toMatchObject({ status: 201 });
});
