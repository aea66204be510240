/** Repeated commands: how long their results are kept, in and outside sessions. */

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { encodeCommand } from "../../../../src/store/model/command-codec.ts";
import {
  type Command,
  type CommandResult,
  fingerprintBytes,
  type Idempotency,
} from "../../../../src/store/model/model.ts";
import { trimRules } from "../../../../src/store/model/rules.ts";
import { deletedResult, IdempotencyTable } from "../../../../src/store/machine/idempotency/idempotency-table.ts";
import { openStore } from "../../../../src/store/machine/schema.ts";
import { NodeSql } from "../../../harness/node-sql.ts";
import { TestStore } from "../harness.ts";
import { increment, put, range, text, txn } from "../requests.ts";

/** Nodes of the first release apply these entries too. They delete a key with its result. */
const firstRules = 0;
const day = 24 * 60 * 60 * 1000;

function idempotency(key: string, more: { fingerprint?: number; session?: string } = {}): Idempotency {
  const { fingerprint = 1, session = "" } = more;
  return { key, fingerprint: new Uint8Array(fingerprintBytes).fill(fingerprint), session };
}

function reasonOf(result: CommandResult): string {
  return result.status === "refused" ? result.refusal.reason : result.status;
}

function valueOf(store: TestStore, key: string): string {
  const answer = store.query(range(key));
  return answer.status === "range" ? text(answer.range.items[0]?.value ?? null) : answer.status;
}

const increase = txn([increment("n", "1")]);

describe("an idempotency key", () => {
  test("returns the first result again, even after a restart", () => {
    const store = new TestStore();
    const first = store.run(increase, 0, idempotency("k"));
    store.run(txn([put("other", "")]));
    store.restart();
    expect(store.run(increase, 1000, idempotency("k"))).toEqual(first);
    expect(valueOf(store, "n")).toBe("1");
  });

  test("belongs to one request", () => {
    const store = new TestStore();
    store.run(increase, 0, idempotency("k"));
    expect(reasonOf(store.run(increase, 0, idempotency("k", { fingerprint: 2 })))).toBe("idempotency_key_reused");
    expect(valueOf(store, "n")).toBe("1");
  });

  test("is stored only for commands with an effect", () => {
    const store = new TestStore();
    const unless = txn(
      [put("n", "x")],
      [{ key: put("n", "").key, rangeEnd: null, target: "version", result: "equal", operand: 1 }],
    );
    expect(store.run(unless, 0, idempotency("k"))).toMatchObject({ txn: { succeeded: false } });
    store.run(increase);
    expect(store.run(unless, 0, idempotency("k"))).toMatchObject({ txn: { succeeded: true } });
    expect(reasonOf(store.run({ kind: "leaseRevoke", id: "7" }, 0, idempotency("l")))).toBe("lease_not_found");
    const granted = store.run({ kind: "leaseGrant", id: "0", ttlMs: 5000 }, 0, idempotency("l"));
    expect(store.run({ kind: "leaseGrant", id: "0", ttlMs: 5000 }, 0, idempotency("l"))).toEqual(granted);
    expect(store.storedLeases().length).toBe(1);
  });

  test("expires after its window in log time, to the millisecond", () => {
    const store = new TestStore();
    store.run(increase, 0, idempotency("k"));
    store.run(increase, day - 1, idempotency("k"));
    expect(valueOf(store, "n")).toBe("1");
    store.run(increase, 1, idempotency("k"));
    expect(valueOf(store, "n")).toBe("2");
    store.run(increase, 1, idempotency("k"));
    expect(valueOf(store, "n")).toBe("2");
  });

  test("is replaced by newer ones, the oldest first", () => {
    const store = new TestStore({ idempotencyKeys: 3 });
    store.rules = firstRules;
    for (const key of "abcd") store.run(increase, 0, idempotency(key));
    for (const key of "bcd") store.run(increase, 0, idempotency(key));
    expect(valueOf(store, "n")).toBe("4");
    store.run(increase, 0, idempotency("a"));
    expect([valueOf(store, "n"), store.rows("kv_remembered")]).toEqual(["5", 3]);
  });

  test("is deleted when all results together are too large", () => {
    const store = new TestStore({ rememberedBytes: 5000 });
    store.rules = firstRules;
    const large = (key: string): ReturnType<typeof txn> => txn([put(key, "x".repeat(1500), { previous: "values" })]);
    for (const key of ["a", "b", "c", "d", "e"]) store.run(large(key));
    for (const key of ["a", "b", "c", "d", "e"]) store.run(large(key), 0, idempotency(key));
    expect(store.rows("kv_remembered")).toBe(3);
    const versions = ["a", "e"].map((key) => store.run(large(key), 0, idempotency(key)));
    expect(versions).toMatchObject([{ txn: { results: [{ version: 3 }] } }, { txn: { results: [{ version: 2 }] } }]);
  });

  test("requires a result that fits into a row", () => {
    const store = new TestStore();
    const value = new Uint8Array(1024 * 1024);
    store.run(txn([put("a", "", { value })]));
    store.run(txn([put("b", "", { value })]));
    const one = txn([put("a", "1", { previous: "values" })]);
    const both = txn([put("a", "2"), put("b", "2"), range("a", "c", { revision: 3 })]);
    expect(reasonOf(store.run(both, 0, idempotency("k")))).toBe("answer_too_large");
    expect(store.query({ kind: "status" })).toMatchObject({ revision: 3 });
    expect(reasonOf(store.run(one, 0, idempotency("k")))).toBe("txn");
    expect(reasonOf(store.run(both))).toBe("txn");
  });
});

test("a forgotten line in the middle of a sequence does not run again, although the first one is known", () => {
  const store = new TestStore();
  const line = (key: string, timeMs: number, laterKeys: string[] = []): CommandResult => {
    const command = { body: increase, idempotency: idempotency(key), isLine: true, laterKeys } as const;
    return store.apply([{ command, timeMs: store.nowMs + timeMs }])[0]!;
  };
  line("middle", 0);
  line("last", day / 2);
  line("first", 0);
  line("first", 0.75 * day, ["middle", "last"]);
  expect([reasonOf(line("middle", 0)), valueOf(store, "n")]).toEqual(["result_forgotten", "3"]);
});

test.each([1, 3, 5])("no line runs again after other keys have replaced the first %i of a sequence", (replaced) => {
  // The table has 20 slots.
  const store = new TestStore({ idempotencyKeys: 2 });
  const keys = ["1", "2", "3", "4", "5", "6"];
  const send = (): string[] =>
    keys.map((key, at) => {
      const laterKeys = at === 0 ? keys.slice(1) : [];
      const command = { body: increase, idempotency: idempotency(key), isLine: true, laterKeys } as const;
      return reasonOf(store.apply([{ command, timeMs: store.nowMs + 200_000 }])[0]!);
    });
  send();
  for (let at = keys.length; at < 20 + replaced; at += 1) store.run(txn([put("a", "")]), 0, idempotency(`other ${at}`));
  for (const reasons of [send(), send()]) expect(reasons).toEqual(keys.map(() => "result_forgotten"));
  expect(valueOf(store, "n")).toBe("6");
});

test.each(["replaced", "expired"])("no line runs again that would be %s while its sequence is repeated", (end) => {
  // The table has 40 slots.
  const store = new TestStore({ idempotencyKeys: 4 });
  const keys = ["1", "2", "3"];
  const line = (at: number, afterMs: number): string => {
    const laterKeys = at === 0 ? keys.slice(1) : [];
    const command = { body: increase, idempotency: idempotency(keys[at]!), isLine: true, laterKeys } as const;
    return reasonOf(store.apply([{ command, timeMs: store.nowMs + afterMs }])[0]!);
  };
  const writeOthers = (name: string, count: number): void => {
    for (let at = 0; at < count; at += 1) store.run(txn([put("a", "")]), 0, idempotency(`${name} ${at}`));
  };
  for (const at of keys.keys()) line(at, 0);
  if (end === "replaced") writeOthers("before", 37);
  line(0, end === "expired" ? day - 1000 : 200_000);
  writeOthers("between", 4);
  expect([line(1, 2000), line(2, 0)]).toEqual(["result_forgotten", "result_forgotten"]);
  expect(valueOf(store, "n")).toBe("3");
});

describe("a session", () => {
  function opened(store: TestStore, ttlMs = 8000): string {
    const result = store.run({ kind: "sessionOpen", ttlMs });
    if (result.status !== "session") throw new Error(`no session: ${JSON.stringify(result)}`);
    return result.id;
  }

  test("keeps its commands while it lives, separately from those of other sessions", () => {
    const store = new TestStore();
    const [one, other] = [opened(store, 7 * day), opened(store)];
    expect(one).not.toBe(other);
    const first = store.run(increase, 0, idempotency("k", { session: one }));
    store.run(increase, 0, idempotency("k", { session: other }));
    store.run(increase, 0, idempotency("k"));
    expect(valueOf(store, "n")).toBe("3");
    store.restart();
    expect(store.run(increase, 6 * day, idempotency("k", { session: one }))).toEqual(first);
    const reused = idempotency("k", { session: one, fingerprint: 2 });
    expect(reasonOf(store.run(increase, 0, reused))).toBe("idempotency_key_reused");
  });

  test("can't be ended by one of its own commands", () => {
    const store = new TestStore();
    const id = opened(store, 8000);
    const end = store.run({ kind: "trimSessions", ids: [id], upTo: 0 }, 0, idempotency("k", { session: id }));
    expect([reasonOf(end), store.rows("kv_sessions")]).toEqual(["malformed", 1]);
  });

  test("that has expired or never existed refuses commands", () => {
    const store = new TestStore();
    const id = opened(store, 8000);
    expect(reasonOf(store.run(increase, 0, idempotency("k", { session: "no such" })))).toBe("session_expired");
    store.run(increase, 8999, idempotency("k", { session: id }));
    expect(valueOf(store, "n")).toBe("1");
    // A use at 8999 ms: the session lives until 9000 ms after it.
    expect(reasonOf(store.run(increase, 9000, idempotency("l", { session: id })))).toBe("session_expired");
    expect([valueOf(store, "n"), store.rows("kv_sessions")]).toEqual(["1", 1]);
    expect(store.machine.nextTimerMs()).toBe(store.nowMs);
    store.run({ kind: "timer" });
    expect([store.rows("kv_sessions"), store.rows("kv_session_commands"), store.machine.nextTimerMs()]).toEqual([
      0,
      0,
      null,
    ]);
  });

  test("ends in a turn of its own if it has large results", () => {
    const store = new TestStore();
    store.run(txn([put("a", "x".repeat(1_000_000))]));
    const read = txn([increment("n", "1"), range("a")]);
    for (const id of Array.from({ length: 4 }, () => opened(store))) {
      for (let at = 0; at < 8; at += 1) store.run(read, 0, idempotency(`${at}`, { session: id }));
    }
    const left = [10_000, 0, 0].map((passedMs) => {
      store.run({ kind: "timer" }, passedMs);
      return store.rows("kv_sessions");
    });
    expect(left).toEqual([2, 0, 0]);
  });

  test("lives for its time to live after each use, with few written rows", () => {
    const store = new TestStore();
    const id = opened(store, 8000);
    const uses = Array.from({ length: 300 }, (_, at) =>
      store.run(txn([range("n")]), 500, idempotency(`k${at}`, { session: id })),
    );
    expect(uses.every(({ status }) => status === "txn")).toBe(true);
    store.run(txn([range("n")]), 999, idempotency("last", { session: id }));
    expect(reasonOf(store.run(increase, 7999, idempotency("now", { session: id })))).toBe("txn");
  });

  test("keeps its latest commands", () => {
    const store = new TestStore({ sessionCommands: 10 });
    store.rules = firstRules;
    const id = opened(store);
    for (let at = 0; at < 200; at += 1) store.run(increase, 0, idempotency(`k${at}`, { session: id }));
    for (let at = 190; at < 200; at += 1) store.run(increase, 0, idempotency(`k${at}`, { session: id }));
    expect(valueOf(store, "n")).toBe("200");
    expect(store.rows("kv_session_commands")).toBeLessThan(10 + 65);
    store.run(increase, 0, idempotency("k0", { session: id }));
    expect(valueOf(store, "n")).toBe("201");
  });

  test("keeps fewer large results", () => {
    const store = new TestStore({ sessionBytes: 20_000 });
    const id = opened(store);
    const large = txn([put("a", "x".repeat(1500), { previous: "values" })]);
    for (let at = 0; at < 50; at += 1) store.run(large, 0, idempotency(`k${at}`, { session: id }));
    expect(store.rows("kv_session_commands")).toBeLessThan(14);
    expect(store.run(large, 0, idempotency("k49", { session: id }))).toMatchObject({ revision: 51 });
  });

  test("is refused if there are too many", () => {
    const store = new TestStore({ sessions: 2 });
    for (let session = 0; session < 2; session += 1) opened(store, 1000);
    expect(reasonOf(store.run({ kind: "sessionOpen", ttlMs: 1000 }))).toBe("too_many_sessions");
    store.run({ kind: "timer" }, 1125);
    expect(reasonOf(store.run({ kind: "sessionOpen", ttlMs: 1000 }))).toBe("session");
  });

  test("is opened once by a repeated command", () => {
    const store = new TestStore();
    const open = { kind: "sessionOpen", ttlMs: 1000 } as const;
    expect(store.run(open, 0, idempotency("k"))).toEqual(store.run(open, 5, idempotency("k")));
    expect(store.rows("kv_sessions")).toBe(1);
  });
});

describe("a deleted result leaves its idempotency key", () => {
  const large = (key: string): ReturnType<typeof txn> => txn([put(key, "x".repeat(1500), { previous: "values" })]);

  test("when all results outside sessions are too large", () => {
    const store = new TestStore({ rememberedBytes: 5000 });
    const keys = Array.from("abcdefgh");
    for (const key of keys) store.run(large(key));
    for (const key of keys) store.run(large(key), 0, idempotency(key));
    const bytes = "SELECT sum(length(result)) AS bytes FROM kv_remembered";
    expect(Number(store.sql.exec(bytes).toArray()[0]?.["bytes"])).toBeLessThanOrEqual(5000);
    const { revision } = store.query({ kind: "status" });
    expect(keys.map((key) => reasonOf(store.run(large(key), 0, idempotency(key))))).toEqual([
      ...Array<string>(5).fill("result_forgotten"),
      ...Array<string>(3).fill("txn"),
    ]);
    expect(store.query({ kind: "status" }).revision).toBe(revision);
    expect(reasonOf(store.run(increase, 0, idempotency("a", { fingerprint: 2 })))).toBe("idempotency_key_reused");
  });

  test("when a session has too many results, or too large ones", () => {
    const store = new TestStore({ sessionCommands: 10, sessionBytes: 20_000 });
    const opened = store.run({ kind: "sessionOpen", ttlMs: 7 * day });
    const session = opened.status === "session" ? opened.id : "";
    for (let at = 0; at < 200; at += 1) store.run(increase, 0, idempotency(`k${at}`, { session }));
    for (let at = 0; at < 50; at += 1) store.run(large("a"), 0, idempotency(`l${at}`, { session }));
    expect(store.rows("kv_session_commands")).toBeLessThan(10 + 65);
    store.restart();
    const { revision } = store.query({ kind: "status" });
    for (let at = 0; at < 200; at += 1) store.run(increase, 0, idempotency(`k${at}`, { session }));
    for (let at = 0; at < 50; at += 1) store.run(large("a"), 0, idempotency(`l${at}`, { session }));
    expect(store.query({ kind: "status" }).revision).toBe(revision);
    expect(reasonOf(store.run(increase, 6 * day, idempotency("k0", { session })))).toBe("result_forgotten");
    // The same key without the session is a different key.
    expect(reasonOf(store.run(increase, 0, idempotency("k0")))).toBe("txn");
  });

  test("and only many later keys replace it, once its command cannot be repeated any more", () => {
    const store = new TestStore({ idempotencyKeys: 3 });
    for (let at = 0; at < 30; at += 1) store.run(increase, 1000, idempotency(`k${at}`));
    expect(reasonOf(store.run(increase, 90_999, idempotency("next")))).toBe("too_many_keys");
    expect(reasonOf(store.run(increase, 0, idempotency("k0")))).toBe("txn");
    expect(valueOf(store, "n")).toBe("30");
    expect(reasonOf(store.run(increase, 1, idempotency("next")))).toBe("txn");
    expect(store.rows("kv_remembered")).toBe(30);
    // A newer command has replaced the first one.
    expect(reasonOf(store.run(increase, 1000, idempotency("k0")))).toBe("txn");
    expect(valueOf(store, "n")).toBe("32");
  });

  test("a new line waits at the leader before that, and is decided if it is in the log all the same", () => {
    const store = new TestStore({ idempotencyKeys: 3 });
    const lineOf = (key: string): Command => ({ body: increase, idempotency: idempotency(key), isLine: true });
    const waits = (command: Command, afterMs = 0) =>
      store.machine.mustWait(encodeCommand(command), store.nowMs + afterMs);
    const decide = (key: string) => store.apply([{ command: lineOf(key), timeMs: store.nowMs }]).map(reasonOf);
    for (let at = 0; at < 26; at += 1) decide(`k${at}`);
    expect(waits(lineOf("next"))).toBe(false);
    decide("k26");
    expect([119_999, 120_000].map((afterMs) => waits(lineOf("next"), afterMs))).toEqual([true, false]);
    expect([lineOf("k0"), { body: increase, idempotency: idempotency("next") }].map((one) => waits(one))).toEqual([
      false,
      false,
    ]);
    expect(["a", "b", "c", "d", "d"].flatMap(decide)).toEqual(["txn", "txn", "txn", "txn", "txn"]);
    expect(valueOf(store, "n")).toBe("31");
  });
});

describe("a full store", () => {
  const trim = { kind: "trimIdempotency" } as const;

  test("deletes its oldest keys, except those whose commands may still be repeated", () => {
    // The ring has 30 places, and begins anew after the 30th command.
    const store = new TestStore({ idempotencyKeys: 3 });
    for (let at = 0; at < 40; at += 1) store.run(increase, 5000, idempotency(`k${at}`));
    store.run(trim);
    store.run(trim);
    expect(store.rows("kv_remembered")).toBe(24);
    expect(store.machine.spaceCommand(true)).not.toBeNull();
    for (let at = 16; at < 40; at += 1) store.run(increase, 0, idempotency(`k${at}`));
    expect(valueOf(store, "n")).toBe("40");
    store.run(increase, 0, idempotency("k15"));
    expect(valueOf(store, "n")).toBe("41");
    store.run(trim, day);
    store.run(trim);
    expect(store.rows("kv_remembered")).toBe(0);
    const counters = "SELECT remembered, remembered_from, remembered_bytes FROM kv_meta";
    expect(store.sql.exec(counters).toArray()).toEqual([{ remembered: 41, remembered_from: 41, remembered_bytes: 0 }]);
  });

  test("keeps all keys until every member knows how to delete them", () => {
    const store = new TestStore();
    store.run(increase, 0, idempotency("k"));
    store.rules = trimRules - 1;
    expect(reasonOf(store.run(trim, day))).toBe("malformed");
    expect(store.rows("kv_remembered")).toBe(1);
  });
});

test.each([2, 3, 7, 29, 31, 95])(
  "the present rules know the keys that %i commands left by the first rules",
  (count) => {
    const store = new TestStore({ idempotencyKeys: 3, rememberedBytes: 1000 });
    store.rules = firstRules;
    for (let at = 0; at < count; at += 1) store.run(increase, 60_000, idempotency(`k${at}`));
    store.restart();
    store.rules = undefined;
    // By the first rules too, it would replace the third last command.
    store.run(increase, 60_000, idempotency("new"));
    const { revision } = store.query({ kind: "status" });
    for (const key of [`k${count - 2}`, `k${count - 1}`, "new"]) {
      expect(["txn", "result_forgotten"]).toContain(reasonOf(store.run(increase, 0, idempotency(key))));
    }
    expect(store.query({ kind: "status" }).revision).toBe(revision);
    // The counter of the results' bytes matches the stored results.
    for (let at = 0; at < 60; at += 1) store.run(increase, 60_000, idempotency(`more${at}`));
    const [sums] = store.sql.exec("SELECT sum(length(result)) AS bytes FROM kv_remembered").toArray();
    const [meta] = store.sql.exec("SELECT remembered_bytes AS bytes FROM kv_meta").toArray();
    expect(sums).toEqual(meta);
  },
);

test("keys without results have the same rows, stored together or one by one", async () => {
  const name = fc.integer({ min: 0, max: 20 }).map((number) => idempotency(`k${number}`));
  const names = fc.uniqueArray(name, { selector: ({ key }) => key, maxLength: 9 });
  const steps = fc.array(fc.record({ names, resultBytes: fc.integer({ min: 1, max: 60 }) }), { maxLength: 12 });
  const limits = { commands: 7, bytes: 100, formerCommands: 3 };
  await fc.assert(
    fc.property(steps, (given) => {
      const rowsAfter = (
        insertKeys: (table: IdempotencyTable, keys: readonly Idempotency[], nowMs: number) => void,
      ) => {
        const sql = new NodeSql();
        const meta = openStore(sql);
        const table = new IdempotencyTable(sql, meta, limits);
        for (const [at, step] of given.entries()) {
          table.insert(idempotency(`result${at}`), at, new Uint8Array(step.resultBytes));
          insertKeys(table, step.names, at);
        }
        return { meta, rows: sql.exec("SELECT * FROM kv_remembered ORDER BY slot").toArray() };
      };
      const together = rowsAfter((table, keys, nowMs) => table.insertKeys(keys, nowMs));
      const oneByOne = rowsAfter((table, keys, nowMs) => {
        for (const key of keys) table.insert(key, nowMs, deletedResult);
      });
      expect(together).toEqual(oneByOne);
    }),
  );
});
