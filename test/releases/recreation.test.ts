/** Creates a deleted group again after 0.2.0 has stored the beginning of that. */

import { afterEach, beforeEach, expect, test } from "vitest";
import { KeyValueNode } from "../../src/store/node.ts";
import { drawSettings, ofEarlierProject } from "../simulation/system/settings.ts";
import { SimulatedSystem } from "../simulation/system/simulated-system.ts";
import { begin } from "../simulation/system/steps/step-kind.ts";
import { TraceHash } from "../simulation/system/trace-hash.ts";
import { loadRelease, type Release } from "./nodes.ts";

const ids = ["n1", "n2", "n3"];
/** The positions of the isolates. */
const [former, present] = [0, 1];
const recreate = "?recreate=true&timeout=5s";

let release: Release;
let system: SimulatedSystem;

beforeEach(async ({ task }) => {
  // The former Worker remembers groups, which must not be those of another test.
  release = await loadRelease("75fb1e0", task.id);
  const members = ids.map((id) => ({ id, role: "voter" }) as const);
  system = new SimulatedSystem({ ...drawSettings(1), ...ofEarlierProject, members }, new TraceHash());
  Object.assign(system.deployment.isolates[former]!, { app: release.default });
  deploy(release.KeyValueNode, ...ids);
  const statuses = [await ask(former, "PUT", "/kv/old"), await ask(former, "DELETE", "?confirm=tenant")];
  if (statuses.join() !== "201,200") throw new Error(`no deleted group: ${statuses.join()}`);
});

afterEach(() => system.close());

function deploy(nodeClass: typeof KeyValueNode, ...nodes: readonly string[]): void {
  for (const id of nodes) Object.assign(system.deployment.object(`tenant/${id}`), { nodeClass }).crash();
}

function takeDown(id: string): void {
  Object.assign(system.deployment.object(`tenant/${id}`), { isDown: true }).crash();
}

async function ask(isolate: number, method: string, path: string): Promise<number | undefined> {
  const asked = system.clientOf(isolate).ask({ kind: "other" }, method, `groups/tenant${path}`);
  await system.until(begin(asked), 60_000);
  return (await asked)?.status;
}

/** Expects a new group with the key, which survives the loss of any one node. */
async function expectWhole(key: string): Promise<void> {
  for (const id of ids) {
    takeDown(id);
    expect([await ask(present, "GET", `/kv/${key}`), await ask(present, "GET", "/kv/old")]).toEqual([200, 404]);
    system.heal();
    await ask(present, "PUT", "/kv/other");
    await system.pass(2000);
  }
}

test("a group that the former release has begun on one node keeps its writes, also while that node is away", async () => {
  takeDown("n2");
  expect(await ask(former, "PUT", recreate)).toBe(503);
  expect(await ask(former, "PUT", "/kv/order")).toBe(201);
  system.heal();
  deploy(KeyValueNode, ...ids);
  takeDown("n1");
  expect(await ask(present, "PUT", recreate)).toBe(503);
  system.heal();
  expect(await ask(present, "PUT", recreate)).toBe(200);
  await expectWhole("order");
});

test("a creation that reached no node is completed", async () => {
  system.network.rules.add(({ what }) => (what === "/create-group" ? { kind: "lost", noticedAfterMs: 1 } : null));
  expect(await ask(former, "PUT", recreate)).toBe(503);
  deploy(KeyValueNode, ...ids);
  expect([await ask(present, "PUT", recreate), await ask(present, "PUT", "/kv/order")]).toEqual([200, 201]);
  await expectWhole("order");
});

test("a creation that reached no node is deleted if a node is gone for good", async () => {
  system.network.rules.add(({ what }) => (what === "/create-group" ? { kind: "lost", noticedAfterMs: 1 } : null));
  expect(await ask(former, "PUT", recreate)).toBe(503);
  deploy(KeyValueNode, ...ids);
  takeDown("n1");
  expect([await ask(present, "PUT", recreate), await ask(present, "DELETE", "?confirm=tenant")]).toEqual([503, 202]);
  expect([await ask(present, "PUT", recreate), await ask(present, "PUT", "/kv/order")]).toEqual([200, 201]);
});
