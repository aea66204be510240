/** What very many clients cost that wait for one lock. */

import { setTimeout as sleep } from "node:timers/promises";
import { expect, test, vi } from "vitest";
import { internalPath } from "../../../../src/node/protocol/calls.ts";
import { faults, on } from "../../../group/faults.ts";
import { NodeSql } from "../../../harness/node-sql.ts";
import { StoreApp } from "../store-client.ts";
import { patience } from "../../../harness/patience.ts";

/** Returns the number of statements, their parameters in units of 16 characters, and their rows, while `work` is done. */
async function databaseWork(work: () => Promise<void>): Promise<number> {
  let sum = 0;
  const { exec } = NodeSql.prototype;
  const spy = vi.spyOn(NodeSql.prototype, "exec").mockImplementation(function (this: NodeSql, text, ...bindings) {
    const cursor = exec.call(this, text, ...bindings);
    const lengths = bindings.map((value) => (typeof value === "string" ? value.length : 1));
    sum += 1 + cursor.toArray().length + lengths.reduce((total, length) => total + length, 0) / 16;
    return cursor;
  });
  await work();
  spy.mockRestore();
  return sum;
}

async function workOfBeginning(clients: number): Promise<number> {
  const app = new StoreApp();
  await app.call("POST", "locks/busy");
  const ended = new AbortController();
  const work = await databaseWork(async () => {
    for (let client = 0; client < clients; client += 1) {
      void app.call("POST", "locks/busy?wait=60s", "", { signal: ended.signal }).catch(() => undefined);
    }
    await vi.waitFor(() => expect(app.group.streams).toBe(clients), patience);
  });
  ended.abort();
  return work / clients;
}

async function workOfEnd(clients: number): Promise<number> {
  const app = new StoreApp();
  await app.call("POST", "locks/busy");
  const statuses: number[] = [];
  const work = await databaseWork(async () => {
    // Long enough for each to look at its place: with less, it depends on the machine how many do.
    const waiting = Array.from({ length: clients }, () => app.call("POST", "locks/busy?wait=100ms"));
    for (const { status } of await Promise.all(waiting)) statuses.push(status);
    // They leave their places after their answers.
    await sleep(200);
  });
  expect(new Set(statuses)).toEqual(new Set([409]));
  return work / clients;
}

test("a client that begins to wait costs the nodes as much behind very many others", async () => {
  const alone = await workOfBeginning(10);
  expect(await workOfBeginning(500)).toBeLessThan(1.5 * alone);
}, 40_000);

test("so does a client that has waited in vain", async () => {
  const alone = await workOfEnd(10);
  expect(await workOfEnd(500)).toBeLessThan(1.5 * alone);
}, 40_000);

test("a busy group need not say how many clients are still ahead", async () => {
  const app = new StoreApp();
  await app.call("POST", "locks/busy");
  const late = app.call("POST", "locks/busy?wait=300ms");
  await vi.waitFor(() => expect(app.group.streams).toBe(1), patience);
  app.group.fail(on(internalPath.query, faults.overloaded));
  expect(await late).toMatchObject({ status: 409, body: { code: "lock_held", ahead: 1, ambiguous: false } });
});
