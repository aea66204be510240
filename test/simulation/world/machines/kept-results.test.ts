/** Tests that the results of `exactlyOnce` expire by time, and leave a full group a way out. */

import { expect, test } from "vitest";
import type { ApiError } from "../../../../src/group/base/errors.ts";
import { exactlyOnce } from "../../../../src/machines/exactly-once/exactly-once.ts";
import type { Sql } from "../../../../src/support/sql/sql.ts";
import type { StateMachine } from "../../../../src/node/state-machine.ts";
import { previous } from "./released.ts";
import { decode, encode, ids, inScene, journal, nodeClassOf, Scene } from "./scene.ts";

const day = 86_400_000;
const wrapping = (create: (sql: Sql) => StateMachine) => nodeClassOf((sql) => exactlyOnce(sql, create(sql)));
const propose = (scene: Scene, text: string, options: { key?: string; frees?: boolean } = {}): Promise<string> =>
  scene.run(async (caller) => decode(await caller.group().propose(text, options)).trim());

async function expectEqualNodes(scene: Scene): Promise<void> {
  await scene.pass(5000);
  for (const table of ["journal", "replicated_calls"]) {
    for (const id of ids) expect(scene.rows(id, table)).toEqual(scene.rows("n1", table));
  }
}

test.each([0, 2, 3, 4, 5, 6, 7, 900])(
  "a key expires after a day with %i results before it, also on a follower of the previous release",
  (earlier) =>
    inScene(new Scene(1, wrapping(journal)), async (scene) => {
      const caller = scene.caller();
      const orders = () =>
        Array.from({ length: earlier }, (_, at) => caller.group().propose("order", { key: `${at}` }));
      await scene.run(() => Promise.all(orders()), caller);
      const first = await propose(scene, "fee", { key: "monthly" });
      await scene.pass(day - 60_000);
      expect(await propose(scene, "fee", { key: "monthly" })).toBe(first);
      scene.deploy(previous.wrapping(journal), ids.filter((id) => id !== scene.leader()).slice(0, 1));
      await scene.pass(120_000);
      const twice = () => Promise.all([1, 2].map(() => caller.group().propose("other fee", { key: "monthly" })));
      expect((await scene.run(twice, caller)).map(decode)).toEqual([1, 2].map(() => String(earlier + 2)));
      await expectEqualNodes(scene);
      expect(scene.rows("n1")).toHaveLength(earlier + 2);
    }),
);

test("no sweep reaches apply while other commands delete results too", () =>
  inScene(new Scene(1, wrapping(journal)), async (scene) => {
    const caller = scene.caller();
    const send = (key: string) => scene.begin(caller, () => caller.group().propose("order", { key }));
    for (let at = 0; at < 40; at += 1) await scene.finish(send(`${at}`));
    await scene.pass(2 * day);
    await scene.run(() => caller.group().query(), caller);
    const calls = ["a", "b", "c", "d", "e", "f"].map(send);
    await scene.pass(25);
    await scene.finish(Promise.all([...calls, send("39")]));
    await expectEqualNodes(scene);
    expect(scene.rows("n1").map(([, text]) => text)).toEqual(Array.from({ length: 47 }, () => "order"));
  }));

/** A journal whose results have this many bytes. `clear` empties it. */
const padded =
  (bytes: number, hooks: Partial<StateMachine> = {}) =>
  (sql: Sql): StateMachine => {
    const inner = journal(sql);
    const apply: StateMachine["apply"] = (commands) => {
      if (decode(commands[0]!.command).startsWith("clear")) sql.exec("DELETE FROM journal");
      return inner.apply(commands).map((result) => encode(decode(result).padEnd(bytes)));
    };
    return { ...inner, apply, ...hooks };
  };

const maxBytes = 4_000_000;
const small = (create: (sql: Sql) => StateMachine) => new Scene(1, wrapping(create), { RAFT_STORE: { maxBytes } });

async function fill(scene: Scene, text: string): Promise<ApiError> {
  for (let count = 0; count < 1000; count += 1) {
    const error = await propose(scene, text, { key: `${text.length} ${count}` }).then(
      () => null,
      (error_: unknown) => error_ as ApiError,
    );
    if (error !== null) return error;
  }
  throw new Error("the group does not fill");
}

test.each([10_000, 1_200_000])("results of %i bytes fill a group only until they expire", (bytes) =>
  inScene(small(padded(bytes)), async (scene) => {
    const long = "x".repeat(20_000);
    expect(await propose(scene, long, { key: "order" })).toBe("1");
    expect(await fill(scene, "add")).toMatchObject({ code: "store_full", ambiguous: false });
    expect(await propose(scene, long, { key: "order" })).toBe("1");
    await expect(propose(scene, "other", { key: "order" })).rejects.toMatchObject({ code: "idempotency_key_reused" });
    await scene.pass(2 * day);
    const count = scene.rows("n1").length;
    expect(await propose(scene, bytes > 20_000 ? "add" : "x".repeat(500_000))).toBe(String(count + 1));
    await expectEqualNodes(scene);
  }),
);

test("a full group takes the command that its error advises", () =>
  inScene(small(padded(0)), async (scene) => {
    for (const length of [100_000, 5000]) await fill(scene, "x".repeat(length));
    await fill(scene, "x".repeat(2000));
    expect((await fill(scene, "")).message).toContain("propose(command, { frees: true })");
    expect(await propose(scene, "clear".padEnd(4000), { frees: true })).toBe("1");
    await scene.pass(3000);
    expect(await propose(scene, "x".repeat(100_000))).toBe("2");
  }));

test("the results of commands that do not grow the state stay within the limit", () =>
  inScene(small(padded(50_000, { grows: () => false })), async (scene) => {
    expect(await fill(scene, "add")).toMatchObject({ code: "store_full" });
    expect(scene.node("n1").sql.databaseSize).toBeLessThan(maxBytes);
  }));
