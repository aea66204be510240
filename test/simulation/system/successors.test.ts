/** Repeated requests that were meant for a deleted group, and meet its successor. */

import { afterEach, beforeEach, expect, test } from "vitest";
import { deployedProtocol } from "../../../src/support/settings/timing.ts";
import { internalPath } from "../../../src/node/protocol/calls.ts";
import type { Sent } from "./client.ts";
import { drawSettings } from "./settings.ts";
import { SimulatedSystem } from "./simulated-system.ts";
import { begin } from "./steps/step-kind.ts";
import { TraceHash } from "./trace-hash.ts";

let system: SimulatedSystem;

beforeEach(async () => {
  const members = ["n1", "n2", "n3"].map((id) => ({ id, role: "voter" }) as const);
  const timing = { ...deployedProtocol, heartbeatMs: 50, electionMinMs: 150, electionMaxMs: 300, idleAfterMs: 400 };
  const network = { latencyMs: 2, jitterMs: 1, slowShare: 0 };
  system = new SimulatedSystem({ ...drawSettings(1), members, timing, network }, new TraceHash());
  await ask("PUT", "/kv/old");
});

afterEach(() => system.close());

function send(method: string, path: string, sent: Sent = {}, isolate = 0) {
  return system.clientOf(isolate).ask({ kind: "other" }, method, `groups/t${path}`, sent);
}

async function wait<Value>(asked: Promise<Value>): Promise<Value> {
  await system.until(begin(asked), 60_000);
  return await asked;
}

const ask = (...request: Parameters<typeof send>) => wait(send(...request));
const remove = (more = "", headers = {}) => ask("DELETE", `?confirm=t${more}`, { headers });

async function recreate(): Promise<void> {
  expect(await ask("PUT", "?recreate=true")).toMatchObject({ status: 200 });
  expect(await ask("PUT", "/kv/order")).toMatchObject({ status: 201 });
}

async function expectOrder(): Promise<void> {
  expect(await ask("GET", "/kv/order")).toMatchObject({ status: 200 });
}

test.each([true, false])("a deletion with 202 is repeated in vain (its node is back: %s)", async (isBack) => {
  Object.assign(system.deployment.object("t/n3"), { isDown: true }).crash();
  expect(await remove()).toMatchObject({ status: 202 });
  if (isBack) system.heal();
  await recreate();
  const refusal = await remove();
  expect([refusal?.body["code"], (await remove("&epoch=0"))?.body["code"]]).toEqual(["not_confirmed", "not_confirmed"]);
  await expectOrder();
  system.heal();
  const epoch = `&epoch=${String(refusal?.body["epoch"])}`;
  expect(await remove(epoch)).toMatchObject({ status: 200 });
  await recreate();
  expect(await remove(epoch)).toMatchObject({ status: 400 });
  expect(await remove()).toMatchObject({ status: 200 });
});

test("so is one with an Idempotency-Key", async () => {
  const once = { "idempotency-key": "first" };
  const both = await wait(Promise.all([0, 1].map((at) => send("DELETE", "?confirm=t", { headers: once }, at))));
  expect([...both, await remove("", once)].map((reply) => reply?.status)).toEqual([200, 200, 200]);
  await recreate();
  expect(await remove("", once)).toMatchObject({ status: 409 });
  await expectOrder();
  expect(await remove("", { "idempotency-key": "second" })).toMatchObject({ status: 200 });
});

test("the retry of a client reaches the successor only if its first attempt did", async () => {
  const retry = (firstMs: number) => {
    const headers = { "idempotency-key": "clear", "x-raft-retry-ms": String(Math.ceil(Date.now() - firstMs)) };
    return ask("DELETE", "/kv?all=true", { headers }, 1);
  };
  const firstMs = Date.now();
  await remove();
  await recreate();
  expect(await retry(firstMs)).toMatchObject({ status: 410 });
  await expectOrder();
  expect(await retry(Date.now())).toMatchObject({ status: 200 });
});

test("the retry of the Worker does not reach it", async () => {
  const { name } = system.clientOf(1).isolate;
  await ask("GET", "/kv/old", {}, 1);
  let isLost = true;
  system.network.rules.add(({ from, what }) =>
    isLost && from === name && what === internalPath.propose ? { kind: "lost", noticedAfterMs: 2400 } : null,
  );
  const clearing = send("DELETE", "/kv?all=true&timeout=30s", { headers: { "idempotency-key": "clear" } }, 1);
  await system.pass(20);
  await remove();
  await recreate();
  isLost = false;
  expect(await wait(clearing)).toMatchObject({ status: 410, body: { ambiguous: true } });
  await expectOrder();
});
