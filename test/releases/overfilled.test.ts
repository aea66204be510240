/** Brings back groups whose disks 75fb1e0 has overfilled, in the ways that the manual describes. */

import { afterEach, expect, test, vi } from "vitest";
import { createApp } from "../../src/deployment/app.ts";
import { KeyValueNode } from "../../src/store/node.ts";
import { KeyValueMachine } from "../../src/store/machine/machine.ts";
import { recoveryConfirmation } from "../../src/node/protocol/membership.ts";
import type { SqlCursor, SqlRow, SqlValue } from "../../src/support/sql/sql.ts";
import { JournaledSql } from "../simulation/system/journaled-sql.ts";
import type { Reply } from "../simulation/system/record.ts";
import { ids, SmallGroup } from "../simulation/system/small-group.ts";
import { loadRelease, type Release } from "./nodes.ts";

const diskBytes = 1_500_000;
const document = "x".repeat(100_000);
let group: SmallGroup;
let isolates = 0;

afterEach(() => group.system.close());

/** As on the platform, the writes up to the next `await` are one transaction, which an abort undoes. */
class EventSql extends JournaledSql {
  override exec<Row extends SqlRow>(text: string, ...bindings: (SqlValue | Uint8Array)[]): SqlCursor<Row> {
    if (!this["database"].isTransaction && !text.startsWith("SELECT")) {
      this["database"].exec("BEGIN");
      queueMicrotask(() => this.end("COMMIT"));
    }
    return super.exec(text, ...bindings);
  }

  abort(): void {
    this.end("ROLLBACK");
  }

  private end(statement: string): void {
    if (this["database"].isOpen && this["database"].isTransaction) this["database"].exec(statement);
  }
}

function deploy({ default: app, KeyValueNode: nodeClass }: Release): void {
  Object.assign(group.system.deployment.isolates[0]!, { app });
  for (const id of ids) Object.assign(group.object(id), { nodeClass }).crash();
}

function createGroup(): void {
  group = new SmallGroup(diskBytes);
  for (const id of ids) {
    group.object(id).sql.close();
    Object.assign(group.object(id), { sql: new EventSql() }).resize(diskBytes);
  }
  const { timeline } = group.system;
  const fail = timeline.fail.bind(timeline);
  timeline.fail = (error) => {
    const id = /(n\d) ended itself.*SQLITE_FULL/.exec(String(error))?.[1];
    if (id === undefined) return String(error).includes("SQLITE_FULL") ? undefined : fail(error);
    (group.object(id).sql as EventSql).abort();
    group.object(id).replace();
  };
}

/** Stops a released group by the given requests, and upgrades it. */
async function overfill(requests: () => Promise<unknown>): Promise<void> {
  createGroup();
  isolates += 1;
  deploy(await loadRelease("75fb1e0", `overfilled${isolates}`));
  expect(await group.ask("PUT", "kv/document", document)).toMatchObject({ status: 201 });
  await requests();
  deploy({ default: createApp(), KeyValueNode });
  expect(await group.ask("PUT", "kv/stuck?timeout=20s", "1")).toMatchObject({ status: 503 });
}

function copyOften(): Promise<unknown> {
  const line = JSON.stringify({ put: { key: "document", keep_value: true, ttl: "1h" } });
  return group.ask("POST", "batch?timeout=1s", Array.from({ length: 40 }, () => line).join("\n"));
}

interface NodeJson {
  readonly id: string;
  readonly failed?: { readonly entry: number };
}

async function nodesOf(wanted: readonly string[]): Promise<readonly NodeJson[]> {
  return ((await group.ask("GET", "cluster")).body["nodes"] as NodeJson[]).filter(({ id }) => wanted.includes(id));
}

/** Skips from the lowest entry at which one of these nodes has failed. */
async function skipOnward(failing: readonly string[]): Promise<Reply> {
  const entry = Math.min(...(await nodesOf(failing)).flatMap(({ failed }) => failed?.entry ?? []));
  return await group.ask("POST", "cluster/skip", { entry, onward: true });
}

function recover(): Promise<Reply> {
  return group.ask("POST", "cluster/recover?force=true&timeout=2s", { node: "n2", confirm: recoveryConfirmation });
}

async function skipAndRecover(): Promise<Reply> {
  const entry = (await nodesOf(["n2"]))[0]?.failed?.entry;
  expect(await group.ask("POST", "cluster/skip?force=true", { entry })).toMatchObject({ status: 200 });
  return await recover();
}

async function expectService(nodes: readonly string[]): Promise<void> {
  expect(await group.ask("GET", "kv/document?timeout=30s")).toMatchObject({ status: 200 });
  expect((await group.ask("PUT", "kv/after?timeout=30s", document)).text).toContain('"version":1');
  for (const id of nodes) {
    for (const key of ["document", "after"]) {
      expect((await group.ask("GET", `kv/${key}?node=${id}`)).text === document).toBe(true);
    }
  }
}

test("one request takes a group past copies of a value that fit on no disk, also if its nodes fail at different ones", async () => {
  await overfill(async () => {
    group.object("n2").resize(diskBytes + 100_000);
    await copyOften();
  });
  const { status, body } = await skipOnward(ids);
  expect([status, body["through"]]).toEqual([200, expect.any(Number)]);
  expect((await group.ask("POST", "cluster/skip", { entry: body["entry"], onward: true })).body).toEqual(body);
  await expectService(ids);
});

test("a group applies all of them by itself when its disks have grown", async () => {
  await overfill(copyOften);
  for (const id of ids) group.object(id).resize(8_000_000);
  await expectService(ids);
  expect((await group.ask("GET", "kv?prefix=document&keys_only=true")).text).toContain('"version":41');
});

test("nothing is skipped onward while a member is away that may have acknowledged it", async () => {
  await overfill(async () => {
    group.object("n2").resize(8_000_000);
    expect(await group.ask("POST", "cluster/transfer", { to: "n2" })).toMatchObject({ status: 200 });
    expect(JSON.stringify(await copyOften())).toContain(":41");
  });
  group.stop("n2");
  const refusal = await skipOnward(["n1", "n3"]);
  expect(refusal).toMatchObject({ status: 503, body: { code: "node_unreachable", ambiguous: false } });
  expect(refusal.text).toContain("n2");
  group.resume("n2");
  expect(await skipOnward(["n1", "n3"])).toMatchObject({ status: 409, body: { code: "not_skippable" } });
});

test("a node that has applied more than the others can is recovered without a loss", async () => {
  await overfill(async () => {
    group.object("n2").resize(2 * diskBytes);
    await copyOften();
  });
  await group.system.pass(20_000);
  // It meets its own limit only at a commit, which needs a peer between two of its pauses.
  for (let left = 300; left > 0 && (await nodesOf(["n2"]))[0]?.failed === undefined; left -= 1) {
    await group.system.pass(1000);
  }
  expect(await skipOnward(ids)).toMatchObject({ status: 409, body: { code: "not_skippable" } });
  // Otherwise chance decides whether it commits the remaining copy before its recovery.
  for (const id of ["n1", "n3"]) {
    group.system.network.cut("default/n2", `default/${id}`, true);
    group.system.network.cut(`default/${id}`, "default/n2", true);
  }
  expect(await skipOnward(["n2"])).toMatchObject({ status: 200 });
  for (const id of ["n1", "n3"]) group.stop(id);
  // There is space for the recovery only if the node has led since it became full, and has logged a compaction.
  const first = await recover();
  expect(first.status === 503 ? await skipAndRecover() : first).toMatchObject({ status: 200 });
  await expectService(["n2"]);
});

test("a recovery that has no space left names the last entry, so that it can be skipped", async () => {
  createGroup();
  expect(await group.ask("PUT", "kv/document", document)).toMatchObject({ status: 201 });
  expect(await group.ask("POST", "cluster/transfer", { to: "n2" })).toMatchObject({ status: 200 });
  expect(await group.ask("PUT", "kv/first", "1")).toMatchObject({ status: 201 });
  for (const id of ["n1", "n3"]) group.stop(id);
  expect(await group.ask("PUT", "kv/last?timeout=1s", "1")).toMatchObject({ status: 503 });
  using recovered = vi.spyOn(KeyValueMachine.prototype, "recovered");
  recovered.mockImplementationOnce(() => {
    throw new Error("database or disk is full: SQLITE_FULL");
  });
  expect(await recover()).toMatchObject({ status: 503 });
  expect(await skipAndRecover()).toMatchObject({ status: 200 });
  await expectService(["n2"]);
  expect(await group.ask("GET", "kv/last")).toMatchObject({ status: 404 });
});
