/** A group keeps its rules when no entry names them: by earlier ones, a repeated batch deletes what it has written. */

import { afterEach, expect, test } from "vitest";
import { recoveryConfirmation } from "../../../src/node/protocol/membership.ts";
import { ids, SmallGroup } from "./small-group.ts";
import { begin } from "./steps/step-kind.ts";

let group: SmallGroup;

afterEach(() => group.system.close());

/** Returns the status of a read of the key that the batch writes. */
async function repeatBatch(): Promise<number> {
  const batch = '{"delete":{"prefix":"cart/"}}\n{"put":{"key":"cart/tea","value":"1"}}';
  for (let count = 0; count < 2; count += 1) await group.ask("POST", "batch", batch, { "idempotency-key": "once" });
  return (await group.ask("GET", "kv/cart/tea")).status;
}

function hasEmptyLog(id: string): boolean {
  const log = group.system.node(id)?.driver.raft.log;
  return log !== undefined && log.firstIndex > log.lastIndex;
}

test("a recovered node that rests before its first write", async () => {
  group = new SmallGroup(9_000_000_000);
  await group.ask("PUT", "kv/a", "1");
  for (const id of ids) group.stop(id);
  group.resume("n1");
  const recovery = { node: "n1", confirm: recoveryConfirmation };
  expect(await group.ask("POST", "cluster/recover", recovery)).toMatchObject({ status: 200 });
  await group.system.pass(60_000);
  expect(await repeatBatch()).toBe(200);
});

test("nodes that have deleted their whole logs, and restart without their leader", async () => {
  group = new SmallGroup(3_000_000);
  await group.ask("PUT", "kv/large", "x".repeat(800_000));
  await group.until(() => ids.every(hasEmptyLog));
  group.stop(group.system.leader!);
  for (const id of ids) group.object(id).crash();
  expect(await repeatBatch()).toBe(200);
});

test("a node that has nothing but a snapshot", async () => {
  group = new SmallGroup(3_000_000);
  await group.ask("PUT", "kv/large", "x".repeat(800_000));
  await group.until(() => ids.every(hasEmptyLog));
  await group.ask("POST", "cluster/members", { changes: [{ add: { id: "n4", promote: false } }] });
  await group.until(() => (group.system.node("n4")?.driver.raft.log.firstIndex ?? 0) > 1);
  expect(hasEmptyLog("n4")).toBe(true);
  expect(group.system.node("n4")?.driver.raft.log.lastRules).toBe(group.system.node("n4")?.rules);
});

test("a new group whose founder responds once, and is gone before the first election", async () => {
  group = new SmallGroup(9_000_000_000);
  const { system } = group;
  const first = system.clientOf(0).ask({ kind: "other" }, "GET", "kv/a");
  const hasHeard = (id: string): boolean => (system.node(id)?.environment.calls.rulesOf("n3") ?? 0) > 0;
  expect(await system.until(() => hasHeard("n1") && hasHeard("n2"), 5000)).toBe(true);
  expect(system.leader).toBeNull();
  group.stop("n3");
  system.network.rules.add(({ to }) => (to === "default/n3" ? { kind: "lost", noticedAfterMs: 0 } : null));
  await system.until(begin(first), 20_000);
  expect(await repeatBatch()).toBe(200);
});
