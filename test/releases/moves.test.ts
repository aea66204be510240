/** Moves a group whose state does not follow from its log alone, as under the rules of the former release. */

import { afterEach, beforeEach, expect, test } from "vitest";
import { KeyValueNode } from "../../src/store/node.ts";
import { drawSettings, ofEarlierProject } from "../simulation/system/settings.ts";
import { SimulatedSystem } from "../simulation/system/simulated-system.ts";
import { begin } from "../simulation/system/steps/step-kind.ts";
import { TraceHash } from "../simulation/system/trace-hash.ts";
import { loadRelease } from "./nodes.ts";

const ids = ["n1", "n2", "n3"];
let system: SimulatedSystem;

beforeEach(() => {
  const members = ids.map((id) => ({ id, role: "voter" }) as const);
  system = new SimulatedSystem({ ...drawSettings(1), ...ofEarlierProject, members }, new TraceHash());
  const fail = system.timeline.fail.bind(system.timeline);
  system.timeline.fail = (error) => (String(error).includes('"divergence"') ? undefined : fail(error));
});

afterEach(() => system.close());

const objectOf = (id: string) => system.deployment.object(`tenant/${id}`);

async function ask(method: string, path: string, body?: unknown) {
  const sent = body === undefined ? {} : { body: JSON.stringify(body) };
  const asked = system.clientOf(0).ask({ kind: "other" }, method, `groups/tenant${path}`, sent);
  await system.until(begin(asked), 60_000);
  return await asked;
}

function setValue(id: string, value: string): void {
  objectOf(id).crash();
  objectOf(id).sql.exec("UPDATE kv_revisions SET value = CAST(? AS BLOB)", value);
}

test("the new nodes of an upgraded group get the state of the former ones", async ({ task }) => {
  const release = await loadRelease("75fb1e0", task.id);
  for (const id of ids) objectOf(id).nodeClass = release.KeyValueNode;
  expect(await ask("PUT", "/kv/order", 1)).toMatchObject({ status: 201 });
  await system.pass(1000);
  for (const id of ids) {
    setValue(id, "acknowledged");
    objectOf(id).nodeClass = KeyValueNode;
  }
  const nodes = ["n4", "n5", "n6"].map((id) => ({ id }));
  expect(await ask("PUT", "?timeout=30s", { nodes })).toMatchObject({ status: 200 });
  expect(await ask("GET", "/kv/order")).toMatchObject({ text: "acknowledged" });
  for (const { id } of nodes) expect(objectOf(id).node?.driver.replica.divergence).toBeNull();
});

test("in a dispute a new node gets the state of the leader that the operator has chosen", async () => {
  expect(await ask("PUT", "/kv/order", 1)).toMatchObject({ status: 201 });
  await system.pass(1000);
  setValue("n1", "chosen");
  setValue("n2", "other");
  expect(await ask("POST", "/cluster/transfer", { to: "n1" })).toMatchObject({ status: 200 });
  for (let count = 0; count < 15; count += 1) {
    await ask("GET", "/kv/order");
    await system.pass(200);
  }
  expect(objectOf("n1").node?.driver.replica.divergence).toMatchObject({ state: "disputed" });
  expect(await ask("POST", "/cluster/members", { id: "n4", role: "learner" })).toMatchObject({ status: 200 });
  expect(await ask("GET", "/kv/order?node=n4")).toMatchObject({ text: "chosen" });
});
