/** Tests what health and errors say about formats and settings around an upgrade. */

import { expect, test } from "vitest";
import { KeyValueNode } from "../../../../src/store/node.ts";
import type { Sql } from "../../../../src/support/sql/sql.ts";
import { monitored, type Operator } from "../monitored.ts";

const objectsOf = ({ world }: Operator) => ["n1", "n2", "n3"].map((id) => world.object(`default/${id}`));

async function expectLaterFormat(operator: Operator): Promise<void> {
  const { status, text } = await operator.user.put();
  expect([status, text]).toEqual([503, expect.stringContaining("written by a later release")]);
  expect((await operator.cluster()).health?.findings.map(({ code }) => code)).toEqual(["later_format"]);
}

test.each(["raft_state", "kv_meta"])("nodes name a later version of %s, and lose nothing", (table) =>
  monitored({}, async (operator) => {
    const raise = (by: number): void => {
      for (const object of objectsOf(operator)) {
        object.crash();
        object.sql.exec(`UPDATE ${table} SET schema_version = schema_version + ?`, by);
      }
    };
    await operator.write();
    await operator.world.sleep(60_000);
    raise(1000);
    await expectLaterFormat(operator);
    expect((await operator.user.get("?consistency=stale")).text).toContain("written by a later release");
    raise(-1000);
    expect((await operator.user.get()).text).toBe("v");
  }),
);

class LaterNode extends KeyValueNode {
  protected override createStateMachine(sql: Sql) {
    return Object.defineProperty(super.createStateMachine(sql), "rules", { value: 99 });
  }
}

test("nodes name entries with later rules", () =>
  monitored({}, async (operator) => {
    const deploy = (nodeClass: typeof KeyValueNode): void => {
      for (const object of objectsOf(operator)) Object.assign(object, { nodeClass }).crash();
    };
    deploy(LaterNode);
    for (let write = 0; write < 5; write += 1) await operator.write();
    deploy(KeyValueNode);
    await expectLaterFormat(operator);
    deploy(LaterNode);
    expect((await operator.user.get()).status).toBe(200);
  }));

const durations = { heartbeatMs: 500, electionMinMs: 2500, electionMaxMs: 5000 };

test.each([
  [{ RAFT_APP: { colour: "red" } }, "RAFT_APP is unknown"],
  [{ RAFT_MEMBERS: [{ id: "n1", note: "first" }, { id: "n2" }, { id: "n3" }] }, "RAFT_MEMBERS[0].note is unknown"],
  [{ RAFT_TIMINGS: { world: { extends: "world", leaseRead: true } } }, "world.leaseRead is unknown"],
  [{ RAFT_TIMINGS: { world: durations } }, "lacks keepLeader, quorumReads, repeatWrites"],
])("the store serves with %j, and health names it", (vars, text) =>
  monitored(vars as object, async (operator) => {
    await operator.write();
    const { findings } = await operator.health();
    expect(findings.map((one) => [one.code, one.text])).toEqual([["misconfigured", expect.stringContaining(text)]]);
  }),
);
