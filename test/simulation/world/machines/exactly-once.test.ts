/** Tests commands of `raftGroup` in a state machine that `exactlyOnce` wraps. */

import { expect, test } from "vitest";
import type { NodeAnswer } from "../../../../src/group/client/cluster-client.ts";
import { readMembers } from "../../../../src/support/settings/env.ts";
import { allTables, exactlyOnce } from "../../../../src/machines/exactly-once/exactly-once.ts";
import { raftGroup } from "../../../../src/machines/caller/group.ts";
import type { Sql } from "../../../../src/support/sql/sql.ts";
import type { CommittedCommand, StateMachine } from "../../../../src/node/state-machine.ts";
import { previousRelease } from "../../../releases/nodes.ts";
import { playStories } from "./ledger.ts";
import { type Caller, decode, encode, ids, inScene, journal, nodeClassOf, releasedBase, Scene } from "./scene.ts";

const wrapped = nodeClassOf((sql) => exactlyOnce(sql, journal(sql)));
const former = await releasedBase(previousRelease);

function propose(scene: Scene, text: string, key?: string): Promise<string> {
  return scene.run(async (caller) => decode(await caller.group().propose(text, { key })));
}

test("under drawn faults each command is applied at most once, and hardly any call fails", async () => {
  const send = async (caller: Caller, text: string) => decode(await caller.group().propose(text));
  const { calls, failed, snapshots } = await playStories({ classes: [wrapped], send });
  expect(snapshots).toBeGreaterThan(0);
  // These have met a group without a majority, or ten seconds of lost calls.
  expect(failed / calls).toBeLessThan(0.03);
});

test("under drawn faults a caller that repeats its key has each command applied exactly once", async () => {
  const send = async (caller: Caller, text: string, key: string): Promise<string> => {
    const attempt = (): Promise<Uint8Array> => caller.group("own", 700).propose(text, { key }).catch(attempt);
    const [first, again] = [await attempt(), await attempt()];
    expect(again).toEqual(first);
    return decode(first);
  };
  expect(await playStories({ classes: [wrapped], send })).toMatchObject({ failed: 0 });
});

test("a key gets its first result from a node that has it from a snapshot, after a deploy", () =>
  inScene(new Scene(1, wrapped, { RAFT_LOG: { keepEntries: 4, maxEntries: 8 } }), async (scene) => {
    await propose(scene, "first");
    const away = ids.find((id) => id !== scene.leader())!;
    scene.stop(away);
    expect(await propose(scene, "paid", "order 17")).toBe("2");
    for (let count = 0; count < 30; count += 1) await propose(scene, "other");
    scene.heal();
    await propose(scene, "other");
    await scene.pass(10_000);
    expect(scene.logs.join()).toContain('"result":"installed"');
    scene.deploy(wrapped);
    await scene.run((caller) => caller.group().$admin.setNodes([{ id: away }]));
    expect(await propose(scene, "paid", "order 17")).toBe("2");
    await expect(propose(scene, "refunded", "order 17")).rejects.toMatchObject({
      code: "idempotency_key_reused",
      ambiguous: false,
    });
    expect(scene.rows(away)).toHaveLength(33);
  }));

test("the table of results has the commands of the last minutes and the keys of the last day, at any age", () =>
  inScene(new Scene(1, wrapped), async (scene) => {
    const sizes: number[] = [];
    for (let hour = 0; hour < 96; hour += 1) {
      await propose(scene, "keyed", `hour ${hour}`);
      for (const _ of [1, 2, 3]) await propose(scene, "plain");
      sizes.push(scene.rows(scene.leader()!, "replicated_calls").length);
      await scene.pass(3_600_000);
    }
    expect(Math.max(...sizes)).toBeLessThanOrEqual(25 + 3);
    expect(await propose(scene, "keyed", "hour 73")).toBe(String(4 * 73 + 1));
  }));

test("each limit and each invalid argument is named before anything is applied", () =>
  inScene(new Scene(1, wrapped), async (scene) => {
    const refusal = (command: unknown, key?: unknown) =>
      scene.run((caller) => caller.group().propose(command as string, { key: key as string })).catch(String);
    expect(await refusal("x".repeat(1_799_001))).toContain("1799000 bytes, and this one has 1799001");
    expect(await refusal({ add: 1 })).toContain("JSON.stringify");
    expect(await refusal("a", "")).toContain("not empty");
    expect(await refusal("a", "\ud800")).toContain("lone surrogate");
    await expect(scene.run((caller) => caller.group().query("x".repeat(1_799_001)))).rejects.toThrow(
      "A query can have",
    );
    expect(() => scene.caller().group("own", Number.MAX_SAFE_INTEGER)).toThrow("from 1 to 2147483647");
    expect(await refusal("a", 17)).toContain("must be a string");
    expect(await propose(scene, "x".repeat(1_799_000), "k".repeat(10_000))).toBe("1");
  }));

test("a mistyped option and a missing name are refused before anything is applied", () =>
  inScene(new Scene(1, wrapped), async (scene) => {
    const refusal = (options: unknown) =>
      scene.run((caller) => caller.group().propose("a", options as object)).catch(String);
    expect(await refusal({ idempotencyKey: "k" })).toContain("idempotencyKey is unknown. Use key or frees");
    expect(await refusal("k")).toContain("must be an object with key or frees");
    const { env } = scene.caller();
    expect(() => raftGroup(env.RAFT_NODE, "own", { env, timeout: 5 } as object)).toThrow("timeout is unknown");
    expect(() => raftGroup(env.RAFT_NODE, undefined as never, { env })).toThrow("and a name");
    expect(await propose(scene, "a")).toBe("1");
  }));

test("a caller of ClusterClient may reuse its buffer as soon as a call has begun", () => {
  const echoing = (sql: Sql): StateMachine => ({
    ...journal(sql),
    apply: (commands) => commands.map(({ command }) => command),
    query: (query) => query,
  });
  return inScene(new Scene(1, nodeClassOf(echoing)), async (scene) => {
    const echoes = await scene.run(({ cluster, env }) => {
      const target = { env, group: "own", members: readMembers(env), timeoutMs: 10_000 };
      const buffer = new Uint8Array(1);
      const calls = [
        () => cluster.propose(target, buffer, false),
        () => cluster.proposeAll(target, [buffer], false).then(({ answers }) => answers[0] as NodeAnswer),
        () => cluster.query(target, buffer),
        () => cluster.queryQuorum(target, buffer),
        () => cluster.queryNodes(target, { query: buffer, consistency: "linearizable" }),
      ].map((call, at) => {
        buffer[0] = at + 1;
        return call();
      });
      buffer[0] = 0;
      return Promise.all(calls);
    });
    expect(echoes.map(({ body }) => body[0])).toEqual([1, 2, 3, 4, 5]);
  });
});

test("a result that is too long to keep reaches the first call, and its repetition is told so", () => {
  const echoing = (sql: Sql): StateMachine => ({
    ...journal(sql),
    apply: (commands) => commands.map(({ command }) => new Uint8Array(Number(decode(command)))),
  });
  return inScene(
    new Scene(
      1,
      nodeClassOf((sql) => exactlyOnce(sql, echoing(sql))),
    ),
    async (scene) => {
      for (const _ of [1, 2]) expect(await propose(scene, "1900000", "fits")).toHaveLength(1_900_000);
      expect(await propose(scene, "1900001", "long")).toHaveLength(1_900_001);
      await expect(propose(scene, "1900001", "long")).rejects.toMatchObject({ code: "result_forgotten" });
    },
  );
});

test("a state machine without the wrapper gets no command of raftGroup, and still answers its queries", () =>
  inScene(new Scene(1, nodeClassOf(journal)), async (scene) => {
    const proposing = propose(scene, "a");
    await expect(proposing).rejects.toThrow("exactlyOnce(sql, machine)");
    await expect(proposing).rejects.toMatchObject({ code: "misconfigured", ambiguous: false });
    expect(decode(await scene.run((caller) => caller.group().query()))).toBe("0");
  }));

test("a group of the previous release adopts the wrapper by the guide's steps while its earlier callers write", () =>
  inScene(new Scene(1, nodeClassOf(journal, former)), async (scene) => {
    const adopting = nodeClassOf((sql) => exactlyOnce(sql, { ...journal(sql), rules: 6 }));
    const written: string[] = [];
    const write = async (send: (text: string) => Promise<unknown>): Promise<void> => {
      await send(`command ${written.length}`);
      written.push(`command ${written.length}`);
      await scene.pass(3000);
    };
    const plainly = (text: string) => scene.run((caller) => caller.propose(text));
    const rules = async () =>
      (await scene.run((caller) => caller.group().$admin.status())).nodes.map(({ status }) => status?.storedRules);
    await write(plainly);
    for (const id of ids) {
      expect(await rules()).toEqual([0, 0, 0]);
      scene.deploy(adopting, [id]);
      await write(plainly);
    }
    await write(plainly);
    expect(await rules()).toEqual([6, 6, 6]);
    await write((text) => propose(scene, text, "key"));
    await write(plainly);
    for (const id of ids) expect(scene.rows(id).map(([, text]) => text)).toEqual(written);
    // A node that is rolled back too far stops, instead of taking an envelope for a command.
    scene.deploy(nodeClassOf(journal, former), ["n3"]);
    await write((text) => propose(scene, text));
    expect(scene.rows("n3")).toHaveLength(written.length - 1);
  }));

test("the hooks of a class see commands without their envelopes, and its timers and tables work", () => {
  const seen = new Set<string>();
  class Hooked implements StateMachine {
    readonly #sql: Sql;
    readonly #journal: StateMachine;
    constructor(sql: Sql) {
      [this.#sql, this.#journal] = [sql, journal(sql)];
    }
    get tables() {
      return allTables(this.#sql);
    }
    apply(commands: readonly CommittedCommand[]) {
      if (commands.some(({ command }) => decode(command) === "create")) this.#sql.exec("CREATE TABLE later (a, b)");
      return this.#journal.apply(commands);
    }
    query() {
      return encode(this.tables.join());
    }
    workOf(command: Uint8Array) {
      return Number(seen.add(`workOf ${decode(command)}`).size < 0);
    }
    predictResult(): never {
      seen.add("predictResult");
      throw new Error("it is not called");
    }
    nextTimerMs() {
      return decode(this.#journal.query(encode(""), 0)) === "1" ? 0 : null;
    }
    timerCommand() {
      return encode("timer");
    }
  }
  return inScene(
    new Scene(
      1,
      nodeClassOf((sql) => exactlyOnce(sql, new Hooked(sql))),
    ),
    async (scene) => {
      await propose(scene, "create");
      await scene.pass(3000);
      expect(decode(await scene.run((caller) => caller.group().query()))).toBe("journal,later");
      expect(scene.rows("n2").join(" ")).toBe("1,create 2,timer");
      expect([...seen].toSorted().join()).toBe("workOf create,workOf timer");
    },
  );
});

test("a state machine with prepare is refused", () => {
  const preparing = { prepare: () => [] } as unknown as StateMachine;
  expect(() => exactlyOnce({} as Sql, preparing)).toThrow("prepare()");
});
