/** Tests that nodes which have missed a deletion or a move neither replace their group nor hide it. */

import { afterEach, beforeEach, expect, test } from "vitest";
import { recoveryConfirmation } from "../../src/protocol/membership.ts";
import { drawSettings } from "./settings.ts";
import { SimulatedSystem } from "./simulated-system.ts";
import { begin } from "./steps/step-kind.ts";
import { TraceHash } from "./trace-hash.ts";

const ids = ["n1", "n2", "n3"];
let system: SimulatedSystem;

beforeEach(() => {
  const members = ids.map((id) => ({ id, role: "voter" }) as const);
  system = new SimulatedSystem({ ...drawSettings(1), members }, new TraceHash());
  // An alarm starts an object although it is down.
  system.network.rules.add(({ from }) =>
    system.deployment.objects.get(from)?.isDown === true ? { kind: "lost", noticedAfterMs: 5 } : null,
  );
});

afterEach(() => system.close());

function setDown(isDown: boolean, ...nodes: readonly string[]): void {
  for (const id of nodes) Object.assign(system.deployment.objectNamed(`tenant/${id}`), { isDown }).crash();
}

async function ask(isolate: number, method: string, path: string, body?: object): Promise<number | undefined> {
  const sent = body === undefined ? {} : { body: JSON.stringify(body) };
  const asked = system.clientOf(isolate).ask({ kind: "other" }, method, `groups/tenant${path}`, sent);
  await system.until(begin(asked), 60_000);
  return (await asked)?.status;
}

const remove = () => ask(0, "DELETE", "?confirm=tenant");
const move = (...nodes: string[]) => ask(0, "PUT", "?timeout=30s", { nodes: nodes.map((id) => ({ id })) });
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
