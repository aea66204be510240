/** Tests that nodes which have missed a deletion or a move neither replace their group nor hide it. */

import { afterEach, beforeEach, expect, test } from "vitest";
import { internalPath } from "../../../src/node/protocol/calls.ts";
import { recoveryConfirmation } from "../../../src/node/protocol/membership.ts";
import { drawSettings } from "./settings.ts";
import { SimulatedSystem } from "./simulated-system.ts";
import { begin } from "./steps/step-kind.ts";
import { TraceHash } from "./trace-hash.ts";

const ids = ["n1", "n2", "n3"];
const hourMs = 3_600_000;
let system: SimulatedSystem;

function start(founders: readonly string[]): void {
  const members = founders.map((id) => ({ id, role: "voter" }) as const);
  system = new SimulatedSystem({ ...drawSettings(1), members }, new TraceHash());
  // An alarm starts an object although it is down.
  system.network.rules.add(({ from }) =>
    system.deployment.objects.get(from)?.isDown === true ? { kind: "lost", noticedAfterMs: 5 } : null,
  );
}

beforeEach(() => start(ids));

afterEach(() => system.close());

function setDown(isDown: boolean, ...nodes: readonly string[]): void {
  for (const id of nodes) Object.assign(system.deployment.object(`tenant/${id}`), { isDown }).crash();
}

function wipe(...nodes: readonly string[]): void {
  for (const id of nodes) system.deployment.object(`tenant/${id}`).wipe();
}

async function countRequests(durationMs: number): Promise<number> {
  const count = (): number => [...system.deployment.objects.values()].reduce((sum, one) => sum + one.requests, 0);
  const before = count();
  await system.pass(durationMs);
  return count() - before;
}

async function ask(isolate: number, method: string, path: string, body?: object): Promise<number | undefined> {
  const sent = body === undefined ? {} : { body: JSON.stringify(body) };
  const asked = system.clientOf(isolate).ask({ kind: "other" }, method, `groups/tenant${path}`, sent);
  await system.until(begin(asked), 60_000);
  return (await asked)?.status;
}

const remove = () => ask(0, "DELETE", "?confirm=tenant");
const move = (...nodes: string[]) => ask(0, "PUT", "?timeout=30s", { nodes: nodes.map((id) => ({ id })) });
const recover = (node: string, more = "") =>
  ask(system.deployment.isolates.length - 1, "POST", `/cluster/recover${more}`, {
    node,
    confirm: recoveryConfirmation,
  });
const recreate = () => ask(0, "PUT", "?recreate=true&timeout=30s");

test.each([
  ["its only node", ["n3"], ["n3"]],
  ["two of its three nodes", ids, ["n2", "n3"]],
])("no new group begins while the deletion has not reached %s", async (_, nodes, away) => {
  expect(await move(...nodes)).toBe(200);
  expect(await ask(1, "PUT", "/kv/old")).toBe(201);
  setDown(true, ...away);
  expect([await remove(), await recreate(), await ask(0, "GET", "")]).toEqual([202, 503, 410]);
  setDown(false, ...away);
  expect([await recreate(), await ask(1, "GET", "/kv/old")]).toEqual([200, 404]);
});

test.each(["have lost their storage", "are joining again"])("nor if the founders that respond %s", async (state) => {
  expect([await move("n1"), await ask(1, "PUT", "/kv/old")]).toEqual([200, 201]);
  if (state === "are joining again") {
    system.network.rules.add(({ what, way }) =>
      what === internalPath.join && way === "answer" ? { kind: "lost", noticedAfterMs: 5 } : null,
    );
    await move(...ids);
  } else wipe("n2", "n3");
  setDown(true, "n1");
  system.newIsolate();
  expect([await ask(2, "DELETE", "?confirm=tenant"), await recreate()]).toEqual([202, 503]);
  setDown(false, "n1");
  expect([await recreate(), await ask(1, "GET", "/kv/old")]).toEqual([200, 404]);
});

test("nor if the majority that a recovery has given up responds in place of the recovered group", async () => {
  expect(await ask(0, "PUT", "/kv/old")).toBe(201);
  await system.pass(1000);
  setDown(true, "n2", "n3");
  expect(await recover("n1")).toBe(200);
  setDown(true, "n1");
  setDown(false, "n2", "n3");
  system.newIsolate();
  expect([await ask(2, "DELETE", "?confirm=tenant"), await recreate()]).toEqual([202, 503]);
  setDown(false, "n1");
  expect([await recreate(), await ask(1, "GET", "/kv/old")]).toEqual([200, 404]);
});

test.each(["n1 n4 n5", "n4 n5 n6"])("a new RAFT_MEMBERS of %s founds no second group", async (listed) => {
  expect(await ask(0, "PUT", "/kv/old")).toBe(201);
  await system.pass(20_000);
  const { deployment } = system;
  const members = listed.split(" ").map((id) => ({ id, role: "voter" }) as const);
  deployment.variables["RAFT_MEMBERS"] = members;
  system.newIsolate();
  expect(await ask(2, "GET", "/kv/old")).toBe(200);
  await system.pass(8000);
  system.newIsolate();
  expect([await ask(3, "PUT", "/kv/new"), await ask(0, "GET", "/kv/new")]).toEqual([201, 200]);
  expect(deployment.object("tenant/n4").node?.membership.status).toBe("fenced");
});

test.each([
  { before: "n1 n2 n3", after: "n4 n5 n6", down: "n1 n2 n3" },
  { before: "n1 n2 n3", after: "n1 n4 n5", down: "n1 _members" },
  { before: "n1 n2 n3", after: "n4 n5 n6", down: "n1 n2 n3 _members" },
  { before: "n1 n2 n3", after: "n1 n2 n3 n4 n5 n6 n7", down: "n1 n2 n3" },
  { before: "n1 n2 n3", after: "n4", down: "n1 n2 n3" },
  { before: "n1", after: "n1 n2 n3", down: "n1" },
  { before: "n1", after: "n4", down: "n1" },
])("nor does an edit from $before to $after while $down are down", async ({ before, after, down }) => {
  system.close();
  start(before.split(" "));
  expect(await ask(0, "PUT", "/kv/old")).toBe(201);
  await system.pass(20_000);
  setDown(true, ...down.split(" "));
  const members = after.split(" ").map((id) => ({ id, role: "voter" }) as const);
  system.deployment.variables["RAFT_MEMBERS"] = members;
  system.newIsolate();
  expect([200, 503]).toContain(await ask(2, "GET", "/kv/old?timeout=20s"));
  setDown(false, ...down.split(" "));
  await system.pass(20_000);
  system.newIsolate();
  expect(await ask(3, "GET", "/kv/old")).toBe(200);
});

test("a node that has missed the deletion holds up no new group, and is no survivor of it", async () => {
  expect(await ask(0, "PUT", "/kv/old")).toBe(201);
  await system.pass(1000);
  setDown(true, "n3");
  expect([await remove(), await recreate()]).toEqual([202, 200]);
  setDown(true, "n1", "n2");
  setDown(false, "n3");
  expect(await ask(0, "POST", "/cluster/recover?force=true", { node: "n3", confirm: recoveryConfirmation })).toBe(410);
});

test("a new isolate finds a moved group whose first nodes no longer point to it", async () => {
  expect([await move("n4", "n5", "n6"), await ask(0, "PUT", "/kv/order")]).toEqual([200, 201]);
  setDown(true, "n1");
  // This empties n2 and n3.
  expect(await move(...ids)).toBe(503);
  expect(await ask(1, "GET", "/kv/order")).toBe(200);
});

test("members that the survivor of a recovery has never heard of stop when they return", async () => {
  expect(await ask(0, "PUT", "/kv/old")).toBe(201);
  await system.pass(500);
  setDown(true, "n1");
  expect(await move("n2", "n4", "n5")).toBe(200);
  setDown(true, "n2", "n3", "n4", "n5");
  setDown(false, "n1");
  expect(await ask(1, "POST", "/cluster/recover", { node: "n1", confirm: recoveryConfirmation })).toBe(200);
  setDown(false, "n4", "n5");
  await system.pass(2000);
  expect(await ask(1, "PUT", "/kv/order")).toBe(201);
  await system.pass(2000);
  expect(await ask(0, "GET", "/kv/order")).toBe(200);
});

test("a former majority that has removed the survivor stops, although no client calls the recovered group", async () => {
  expect(await ask(0, "PUT", "/kv/old")).toBe(201);
  await system.pass(500);
  setDown(true, "n1", "n2");
  expect(await recover("n3")).toBe(200);
  let isCut = true;
  system.network.rules.add(({ from, to }) =>
    isCut && [from, to].includes("tenant/n3") ? { kind: "lost", noticedAfterMs: 5 } : null,
  );
  setDown(false, "n1", "n2");
  system.newIsolate();
  expect(await ask(2, "DELETE", "/cluster/members/n3?force=true")).toBe(200);
  await system.pass(8 * 60_000);
  isCut = false;
  await system.pass(61_000);
  const standings = ["n1", "n2"].map((id) =>
    system.deployment.object(`tenant/${id}`).sql.exec("SELECT * FROM raft_membership").toArray(),
  );
  expect(standings.map((rows) => JSON.stringify(rows).includes("superseded"))).toEqual([true, true]);
  await system.pass(hourMs);
  expect(await countRequests(10 * hourMs)).toBe(0);
});

test("former members that never return cost an idle group a call an hour, and after a month one wake a day", async () => {
  expect(await ask(0, "PUT", "/kv/old")).toBe(201);
  await system.pass(500);
  setDown(true, "n1", "n2");
  expect(await recover("n3")).toBe(200);
  let calls = 0;
  system.network.rules.add(({ from, to }) => {
    if (from === "tenant/n3" && to === "tenant/n1") calls += 1;
    return null;
  });
  await system.pass(24 * hourMs);
  calls = 0;
  await system.pass(10 * hourMs);
  // Ten notices of the recovery, and the daily attempt to erase the data that the node may still have.
  expect(calls).toBe(11);
  await system.pass(30 * 24 * hourMs);
  calls = 0;
  await system.pass(10 * 24 * hourMs);
  // The group wakes every 22 hours, and calls the node three times.
  expect(calls).toBe(33);
});

/** Moves the group to n4, n5 and n6. n1 misses that, and the last write. */
async function leaveFirstNodeBehind(): Promise<void> {
  expect(await ask(0, "PUT", "/kv/old")).toBe(201);
  await system.pass(500);
  setDown(true, "n1");
  expect([await move("n4", "n5", "n6"), await ask(0, "PUT", "/kv/order")]).toEqual([200, 201]);
  await system.pass(5000);
}

test("the record learns of nodes that joined while it was away, from an idle group that has restarted", async () => {
  setDown(true, "_members");
  await leaveFirstNodeBehind();
  setDown(true, "n2", "n3", "n4", "n5");
  setDown(false, "n6");
  await system.pass(24 * hourMs);
  expect(await countRequests(10 * hourMs)).toBeLessThan(100);
  setDown(false, "_members", "n6");
  await system.pass(2 * hourMs);
  setDown(false, "n1");
  expect([await recover("n1"), await recover("n6"), await ask(1, "GET", "/kv/order")]).toEqual([503, 200, 200]);
});

test("a group is found although its listed nodes and its record are lost, and its deletion leaves no record", async () => {
  const nodes = ["wnam", "oc", "apac"].map((region) => ({ id: `n-${region}`, location_hint: region }));
  expect([await ask(0, "PUT", "/kv/order"), await ask(0, "PUT", "?timeout=30s", { nodes })]).toEqual([201, 200]);
  await system.pass(5000);
  const lost = [...ids, "_members", "n-wnam", "_members-wnam"];
  setDown(true, ...lost);
  system.newIsolate();
  expect(await ask(system.deployment.isolates.length - 1, "GET", "/kv/order?timeout=30s")).toBe(200);
  expect(system.deployment.hints.get("tenant/_members-oc")).toBe("oc");
  setDown(false, ...lost);
  expect(await remove()).toBe(200);
  const { sql } = system.deployment.object("tenant/_members-oc");
  expect(sql.exec("SELECT name FROM sqlite_schema").toArray()).toEqual([]);
});

test("a survivor is found that only the record of its region names", async () => {
  expect(await ask(0, "PUT", "/kv/old")).toBe(201);
  setDown(true, "n1");
  system.network.rules.add(({ from, to }) =>
    from.startsWith("tenant/") && to === "tenant/_members" ? { kind: "lost", noticedAfterMs: 5 } : null,
  );
  const nodes = [{ id: "n2" }, { id: "n3" }, { id: "n4", location_hint: "oc" }];
  expect([await ask(0, "PUT", "?timeout=30s", { nodes }), await ask(0, "PUT", "/kv/order")]).toEqual([200, 201]);
  await system.pass(1000);
  setDown(true, "n2", "n3");
  setDown(false, "n1");
  expect(await recover("n1", "?timeout=2s")).toBe(503);
  setDown(true, "n1");
  system.newIsolate();
  expect(await ask(2, "GET", "/cluster")).toBe(200);
  expect([await ask(2, "GET", "/kv/order?consistency=stale"), await recover("n4", "?timeout=2s")]).toEqual([200, 200]);
});

test("nodes and records that hang do not delay the search for those that respond", async () => {
  const nodes = ["wnam", "oc", "apac"].map((region) => ({ id: `n-${region}`, location_hint: region }));
  expect([await ask(0, "PUT", "/kv/order"), await ask(0, "PUT", "?timeout=30s", { nodes })]).toEqual([201, 200]);
  await system.pass(5000);
  const silent = [...ids, "_members", "n-wnam", "_members-weur"].map((id) => `tenant/${id}`);
  system.network.rules.add(({ from, to }) =>
    silent.includes(from) || silent.includes(to) ? { kind: "lost", noticedAfterMs: null } : null,
  );
  expect(await ask(1, "PUT", "/kv/other?timeout=4s")).toBe(201);
});

test("a group costs nothing once the record has confirmed its nodes", async () => {
  await leaveFirstNodeBehind();
  await system.pass(60_000);
  const { requests } = system.deployment.object("tenant/_members");
  setDown(false, "n4", "n5", "n6");
  expect(await ask(0, "GET", "/kv/order")).toBe(200);
  await system.pass(hourMs);
  expect(system.deployment.object("tenant/_members").requests).toBe(requests);
});

test("a recovery asks the record although the isolate has just failed to read it", async () => {
  await leaveFirstNodeBehind();
  setDown(true, "n2", "n3", "n4", "n5", "_members");
  setDown(false, "n1");
  expect(await ask(1, "GET", "/cluster")).toBe(200);
  setDown(false, "_members");
  expect([await recover("n1", "?timeout=2s"), await recover("n6")]).toEqual([503, 200]);
});

test("a recovery takes a node that a former member knows to be removed only by force", async () => {
  await leaveFirstNodeBehind();
  wipe("n2");
  // This starts n2, which learns the members but gets no log.
  expect(await recover("n2")).toBe(409);
  system.newIsolate();
  await system.pass(1000);
  setDown(true, "n3", "n4", "n5", "n6");
  setDown(false, "n1");
  expect([await recover("n1"), await recover("n1", "?force=true")]).toEqual([409, 200]);
});

test("the founders of a moved group do not found another one when they lose their storage", async () => {
  await leaveFirstNodeBehind();
  wipe(...ids);
  setDown(false, "n1");
  expect(await ask(1, "GET", "/kv/order")).toBe(200);
});

test("nor do they while the group is away", async () => {
  await leaveFirstNodeBehind();
  wipe(...ids);
  setDown(false, "n1");
  setDown(true, "n4", "n5", "n6");
  expect(await ask(1, "PUT", "/kv/other")).toBe(503);
  setDown(false, "n4", "n5", "n6");
  await system.pass(10_000);
  expect([await countRequests(10_000), await ask(1, "GET", "/kv/order")]).toEqual([0, 200]);
});

test("nor do two founders of a group that has never moved, while the third is away", async () => {
  expect(await ask(0, "PUT", "/kv/order")).toBe(201);
  await system.pass(5000);
  setDown(true, "n3");
  wipe("n1", "n2");
  expect(await ask(1, "PUT", "/kv/other?timeout=5s")).toBe(503);
  setDown(false, "n3");
  await system.pass(5000);
  expect([await recover("n3", "?timeout=2s"), await ask(1, "GET", "/kv/order")]).toEqual([200, 200]);
});

test("nor does one emptied founder with another one that has never started", async () => {
  setDown(true, "n2");
  expect(await ask(0, "PUT", "/kv/order")).toBe(201);
  await system.pass(5000);
  setDown(true, "n3");
  wipe("n1");
  setDown(false, "n2");
  expect(await ask(1, "PUT", "/kv/other?timeout=5s")).toBe(503);
  setDown(false, "n3");
  expect(await ask(1, "GET", "/kv/order?timeout=10s")).toBe(200);
});

test.each([
  ["a complete deletion", []],
  ["a deletion that has kept the record", ["_members"]],
])("nor do such founders of a group that was created again after %s", async (_, away) => {
  expect(await ask(0, "PUT", "/kv/old")).toBe(201);
  setDown(true, ...away);
  await remove();
  setDown(false, ...away);
  for (const id of ["n1", "n3"]) {
    system.network.cut("tenant/n2", `tenant/${id}`, false);
    system.network.cut(`tenant/${id}`, "tenant/n2", false);
  }
  expect([await recreate(), await ask(0, "PUT", "/kv/order")]).toEqual([200, 201]);
  await system.pass(5000);
  setDown(true, "n3");
  wipe("n1");
  for (const id of ["n1", "n3"]) {
    system.network.mend("tenant/n2", `tenant/${id}`);
    system.network.mend(`tenant/${id}`, "tenant/n2");
  }
  expect(await ask(1, "PUT", "/kv/other?timeout=8s")).toBe(503);
  setDown(false, "n3");
  expect(await ask(1, "GET", "/kv/order?timeout=10s")).toBe(200);
});

test("nor does the only founder of a successor when an unfinished creation is repeated", async () => {
  system.close();
  start(["n1"]);
  expect([await ask(0, "PUT", "/kv/old"), await remove()]).toEqual([201, 200]);
  const creator = system.deployment.isolates[0]!;
  void system.clientOf(0).ask({ kind: "other" }, "PUT", "groups/tenant?recreate=true");
  await system.until(() => system.deployment.object("tenant/n1").node !== null, 10_000);
  creator.end();
  const changes = ["n2", "n3"].map((id) => ({ add: { id } }));
  expect(await ask(1, "PUT", "/kv/order")).toBe(201);
  expect(await ask(1, "POST", "/cluster/members?force=true", { changes })).toBe(200);
  await system.pass(1000);
  wipe("n1");
  system.newIsolate();
  expect([await ask(2, "PUT", ""), await ask(2, "GET", "/kv/order")]).toEqual([200, 200]);
});

test("founders of a successor wait for no node that only the former group has recorded", async () => {
  expect([await move("n1", "n2", "n4"), await move(...ids)]).toEqual([200, 200]);
  setDown(true, "n3", "n4");
  expect([await remove(), await recreate(), await ask(1, "PUT", "/kv/order")]).toEqual([202, 200, 201]);
});

test("a group begins although one founder is lost before the first election, and the others restart", async () => {
  system.network.rules.add(({ what }) => (what === internalPath.raft ? { kind: "lost", noticedAfterMs: 5 } : null));
  expect(await ask(0, "PUT", "/kv/order?timeout=1s")).toBe(503);
  setDown(true, "n3");
  setDown(false, "n1", "n2");
  system.network.rules.delete([...system.network.rules].at(-1)!);
  expect(await ask(0, "PUT", "/kv/order?timeout=5s")).toBe(201);
});

test("the first request of a deployment finds it healthy", async () => {
  const asked = system.clientOf(0).ask({ kind: "other" }, "GET", "deployment/health");
  await system.until(begin(asked), 60_000);
  expect((await asked)?.body["level"]).toBe("ok");
});

test("a group begins although its record and one founder never respond", async () => {
  const silent = ["tenant/_members", "tenant/n3"];
  system.network.rules.add(({ to }) => (silent.includes(to) ? { kind: "lost", noticedAfterMs: null } : null));
  expect(await ask(0, "PUT", "/kv/order?timeout=5s")).toBe(201);
});

test("a group becomes idle after a replaced node has returned that does not know the leader", async () => {
  expect(await ask(0, "PUT", "/kv/old")).toBe(201);
  setDown(true, "n1");
  expect([await move("n2", "n3", "n4"), await ask(0, "POST", "/cluster/transfer", { to: "n4" })]).toEqual([200, 200]);
  setDown(false, "n1");
  expect(await ask(1, "GET", "/kv/old")).toBe(200);
  const former = system.deployment.object("tenant/n1").node!;
  former.driver.wakeGroup(former.driver.raft.leader, former.nowMs());
  await system.pass(5000);
  expect([former.membership.status, await countRequests(10_000)]).toEqual(["removed", 0]);
});

test("a node that never became a member holds up no new group, and a member does", async () => {
  expect(await move("n1", "n2", "n4")).toBe(200);
  setDown(true, "n5");
  expect(await ask(0, "POST", "/cluster/members", { id: "n5", role: "learner" })).toBe(503);
  setDown(true, "n4");
  expect([await remove(), await recreate()]).toEqual([202, 503]);
  setDown(false, "n4");
  expect([await recreate(), await ask(1, "PUT", "/kv/order")]).toEqual([200, 201]);
});

test("a removed node is not emptied while other voters may still need its vote", async () => {
  const change = (body: object) => ask(0, "POST", "/cluster/members?timeout=1s", body);
  expect(await change({ id: "n4", role: "learner" })).toBe(200);
  expect(await ask(0, "POST", "/cluster/transfer", { to: "n2" })).toBe(200);
  await system.pass(1000);
  const { membership } = system.deployment.object("tenant/n2").node!;
  // Only n1 hears that its removal is committed.
  system.network.rules.add(({ from, to }) => {
    const isCut = from === "tenant/n2" && ["tenant/n3", "tenant/n4"].includes(to) && membership.members.length === 3;
    return isCut ? { kind: "lost", noticedAfterMs: 5 } : null;
  });
  const before = system.deployment.object("tenant/n1").node!.stored.identity;
  const client = system.clientOf(0);
  const send = (body: object) =>
    client.ask({ kind: "other" }, "POST", "groups/tenant/cluster/members?timeout=1s", { body: JSON.stringify(body) });
  void send({ changes: [{ promote: "n4" }, { remove: "n1" }] });
  await system.until(() => membership.members.length === 3, 1000);
  void send({ id: "n1", role: "learner" });
  await system.pass(50);
  setDown(true, "n2");
  expect(system.deployment.object("tenant/n1").node!.stored.identity).toEqual(before);
  expect(await ask(1, "GET", "/kv/order")).toBe(404);
});

test.each([[["n4", "n5", "n6"]], [["n3"]]])("a deletion follows a group that moves to %s meanwhile", async (nodes) => {
  expect(await ask(0, "PUT", "/kv/old")).toBe(201);
  await system.pass(500);
  // The deletion has the nodes' statuses, and waits for the record.
  let isSlow = true;
  system.network.rules.add(({ from, to }) =>
    isSlow && from === "worker2" && to === "tenant/_members" ? { kind: "arrives", afterMs: 4000 } : null,
  );
  const removal = system.clientOf(1).ask({ kind: "other" }, "DELETE", "groups/tenant?confirm=tenant");
  await system.pass(500);
  isSlow = false;
  expect(await move(...nodes)).toBe(200);
  setDown(true, ...nodes);
  await system.until(begin(removal), 60_000);
  expect([(await removal)?.status, await recreate()]).toEqual([202, 503]);
  setDown(false, ...nodes);
  expect([await recreate(), await ask(0, "GET", "/kv/old")]).toEqual([200, 404]);
});

test("a deletion finds members that only the deleted nodes knew", async () => {
  setDown(true, "_members");
  expect([await move("n4", "n5", "n6"), await ask(0, "PUT", "/kv/old")]).toEqual([200, 201]);
  setDown(true, ...ids, "n4", "n5", "n6");
  expect(await ask(1, "DELETE", "?confirm=tenant")).toBe(202);
  setDown(false, ...ids, "_members");
  expect(await recreate()).toBe(503);
  setDown(false, "n4", "n5", "n6");
  expect([await recreate(), await ask(0, "GET", "/kv/old")]).toEqual([200, 404]);
});

test("a former majority that returns while the survivor is away ends, although the recovered group is idle", async () => {
  expect(await ask(0, "PUT", "/kv/old")).toBe(201);
  setDown(true, "n1", "n2");
  const changes = ["n4", "n5"].map((id) => ({ add: { id, promote: true } }));
  const confirmed = { node: "n3", confirm: recoveryConfirmation };
  expect(await ask(0, "POST", "/cluster/recover", confirmed)).toBe(200);
  expect([await ask(0, "POST", "/cluster/members", { changes }), await ask(0, "PUT", "/kv/new")]).toEqual([200, 201]);
  await system.pass(60_000);
  setDown(true, "n3");
  setDown(false, "n1", "n2");
  await ask(1, "GET", "/cluster");
  await system.pass(30_000);
  expect(await ask(1, "GET", "/kv/new")).toBe(200);
});

test.each([[[]], [["n2"]]])("founders that know only of a deletion hide no successor (down: %j)", async (down) => {
  expect(await ask(0, "PUT", "/kv/old")).toBe(201);
  setDown(true, "n1");
  expect([await remove(), await recreate(), await ask(0, "PUT", "/kv/new")]).toEqual([202, 200, 201]);
  setDown(true, "n3");
  expect([await recover("n2"), await move("n2", "n4", "n5")]).toEqual([200, 200]);
  wipe("n3");
  setDown(false, "n1", "n3");
  expect(await ask(0, "PUT", "")).toBe(200);
  await system.pass(30_000);
  setDown(true, ...down);
  for (const path of ["/kv/new", "/cluster"]) {
    system.newIsolate();
    expect(await ask(system.deployment.isolates.length - 1, "GET", path)).toBe(200);
  }
});

test.each(["n1 n4 n5", "n4 n5 n6"])("a deleted name stays closed after an edit to %s", async (after) => {
  expect(await ask(0, "PUT", "/kv/old")).toBe(201);
  expect(await remove()).toBe(200);
  await system.pass(20_000);
  const members = after.split(" ").map((id) => ({ id, role: "voter" }) as const);
  system.deployment.variables["RAFT_MEMBERS"] = members;
  system.newIsolate();
  expect(await ask(2, "PUT", "/kv/new")).toBe(410);
  expect(await ask(2, "PUT", "?recreate=true")).toBe(200);
  expect(await ask(2, "PUT", "/kv/new")).toBe(201);
});
