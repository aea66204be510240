/** Tests what health and errors say about formats and settings around an upgrade. */

import { expect, test } from "vitest";
import { KeyValueNode } from "../../../src/kv-node.ts";
import type { Sql } from "../../../src/state-machine.ts";
import { loadRelease } from "../../released/nodes.ts";
import { monitored, type Operator } from "../monitored.ts";
import { served } from "../benchmark/scenes.ts";

const former = await loadRelease("05641c9");
/** A deployment that began before there was such a setting. */
const unraised = { RAFT_FORMAT: undefined };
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

test("the format can be raised once no node runs the former release, and that is no warning", () =>
  monitored(unraised, async (operator) => {
    const healthWith = async (nodeClass: typeof KeyValueNode) => {
      Object.assign(objectsOf(operator)[2]!, { nodeClass }).crash();
      await operator.world.sleep(3000);
      return await operator.health("?fresh=true");
    };
    expect((await healthWith(former.KeyValueNode)).format?.can_raise).toBe(false);
    const format = { written: "0.3", stored: "0.3", newest: "0.8", can_raise: true };
    expect(await healthWith(KeyValueNode)).toMatchObject({ level: "ok", format });
  }));

test.each([
  ["0.4", (await loadRelease("d354855a")).KeyValueNode],
  ["0.5", KeyValueNode],
  ["0.8", KeyValueNode],
])("health reports the format %s that a group has stored, after the setting is removed", (stored, Node) =>
  monitored(unraised, async (operator) => {
    class RaisedNode extends Node {
      constructor(...[ctx, env]: ConstructorParameters<typeof KeyValueNode>) {
        super(ctx, { ...env, RAFT_FORMAT: stored });
      }
    }
    for (const object of objectsOf(operator)) Object.assign(object, { nodeClass: RaisedNode }).crash();
    for (let write = 0; write < 3; write += 1) await operator.write();
    await operator.world.sleep(60_000);
    for (const object of objectsOf(operator)) Object.assign(object, { nodeClass: KeyValueNode }).crash();
    // The second report on the idle group comes from the monitor.
    for (const query of ["?fresh=true", ""]) {
      expect((await operator.health(query)).format).toMatchObject({ written: stored, stored, allowed: "0.3" });
    }
  }),
);

test("idempotency keys share rows only once all nodes allow it, and hold through each change of the format", () =>
  monitored(unraised, async (operator) => {
    class RaisedNode extends KeyValueNode {
      constructor(...[ctx, env]: ConstructorParameters<typeof KeyValueNode>) {
        super(ctx, { ...env, RAFT_FORMAT: "0.4" });
      }
    }
    const deploy = (...classes: (typeof KeyValueNode)[]): void => {
      for (const [at, object] of objectsOf(operator).entries()) {
        Object.assign(object, { nodeClass: classes[at] ?? classes[0] }).crash();
      }
    };
    const answers: string[] = [];
    const put = async (at: number) =>
      served(await operator.user.put("k", { "idempotency-key": `client-${at + 1}` })).text;
    const sharesRows = async (): Promise<boolean> => {
      for (let left = 4; left > 0; left -= 1) answers.push(await put(answers.length));
      for (const [at, answer] of answers.entries()) expect(await put(at)).toBe(answer);
      return objectsOf(operator)[0]!.sql.exec("SELECT slot FROM kv_remembered").toArray().length < answers.length;
    };
    expect(await sharesRows()).toBe(false);
    deploy(former.KeyValueNode);
    expect(await sharesRows()).toBe(false);
    deploy(RaisedNode, RaisedNode, former.KeyValueNode);
    expect(await sharesRows()).toBe(false);
    deploy(RaisedNode);
    expect(await sharesRows()).toBe(true);
    await operator.world.sleep(60_000);
    deploy(former.KeyValueNode);
    expect((await operator.user.put()).status).toBe(503);
    deploy(KeyValueNode);
    expect(await sharesRows()).toBe(true);
  }));

const durations = { heartbeatMs: 500, electionMinMs: 2500, electionMaxMs: 5000 };

test.each([
  [{ RAFT_APP: { colour: "red" } }, "RAFT_APP is unknown"],
  [{ RAFT_MEMBERS: [{ id: "n1", note: "first" }, { id: "n2" }, { id: "n3" }] }, "RAFT_MEMBERS[0].note is unknown"],
  [{ RAFT_MEMBERS: [{ id: "n1" }, { id: "n2" }, { id: "n3", locationHint: "weu" }] }, "locationHint must be one of"],
  [{ RAFT_TIMINGS: { world: { extends: "world", leaseRead: true } } }, "world.leaseRead is unknown"],
  [{ RAFT_TIMINGS: { world: durations } }, "lacks keepLeader, quorumReads, repeatWrites"],
])("the store serves with %j, and health names it", (vars, text) =>
  monitored(vars as object, async (operator) => {
    await operator.write();
    const { findings } = await operator.health();
    expect(findings.map((one) => [one.code, one.text])).toEqual([["misconfigured", expect.stringContaining(text)]]);
  }),
);

test("nodes of 0.3.0 apply concurrent writes with and without a key once each", () =>
  monitored(unraised, async (operator) => {
    for (const object of objectsOf(operator)) Object.assign(object, { nodeClass: former.KeyValueNode }).crash();
    const put = async (at: number): Promise<number> => {
      const { text } = await operator.user.put("k", at % 2 === 0 ? { "idempotency-key": `key-${at}` } : {});
      return (JSON.parse(text) as { revision: number }).revision;
    };
    const [before, steps] = [await put(0), [1, 2, 3, 4, 5, 6, 7, 8]];
    const revisions = await Promise.all(steps.map(put));
    expect(new Set(revisions)).toEqual(new Set(steps.map((step) => before + step)));
    expect([await put(2), await put(9)]).toEqual([revisions[1], before + 9]);
  }));
