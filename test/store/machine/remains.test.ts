/** Tests that the commands of the expiry delete old results and history, and no result that a repetition needs. */

import { expect, test } from "vitest";
import { dayMs } from "../../../src/support/time/time.ts";
import { decodeCommand } from "../../../src/store/model/command-codec.ts";
import { idempotencyWindowMs } from "../../../src/store/model/limits.ts";
import { type CommandBody, fingerprintBytes, type Idempotency } from "../../../src/store/model/model.ts";
import { Random } from "../../simulation/core/random.ts";
import { seeds } from "../../harness/extent.ts";
import { tablesWith } from "../../harness/stored-text.ts";
import { TestStore } from "./harness.ts";
import { put, range, txn } from "./requests.ts";

const keepMs = 3 * dayMs;
const retention = { kind: "revisions", revisions: 1000, ageMs: keepMs } as const;
const fingerprint = new Uint8Array(fingerprintBytes).fill(1);

/** Runs a round as a leader does. Returns the kinds of its commands. */
function expire(store: TestStore): string[] {
  const kinds: string[] = [];
  while (store.nowMs >= (store.machine.remainsWindow(store.nowMs, keepMs)?.fromMs ?? Infinity)) {
    const { body } = decodeCommand(
      store.machine.remainsCommand(store.nowMs, keepMs, true) ?? store.machine.timerCommand(),
    )!;
    store.run(body);
    expect(kinds.push(body.kind)).toBeLessThan(20);
  }
  return kinds;
}

const holds = (store: TestStore, text: string): boolean => tablesWith(store.sql, text).length > 0;

test.each(seeds({ share: 3, all: 40 }))(
  "a replaced value goes in time, and a repetition gets its result, seed %i",
  (seed) => {
    const random = new Random(seed, "remains");
    const store = new TestStore({ retention, keepMs, idempotencyKeys: 100 });
    const opened = store.run({ kind: "sessionOpen", ttlMs: 7 * dayMs });
    const session = opened.status === "session" ? opened.id : "none";
    const sent: { body: CommandBody; idempotency: Idempotency; result: unknown; timeMs: number }[] = [];
    const kinds = new Set<string>();
    for (let number = 1; number <= 100; number += 1) {
      const key = random.pick([`client-${number}`, `key${number}`]);
      const idempotency = { key, fingerprint, session: number % 4 === 0 ? session : "" };
      const body = txn([put("k", `value ${number}.`), range("k")]);
      sent.push({ body, idempotency, result: store.run(body, 0, idempotency), timeMs: store.nowMs });
      store.run({ kind: "timer" }, random.pick([1000, 0.2 * dayMs, 0.6 * dayMs]));
      for (const kind of expire(store)) kinds.add(kind);
      if (random.chance(0.2)) store.restart();
      // The rounds here come up to 0.6 days after their windows have opened.
      const overdue = sent.findLastIndex(({ timeMs }) => store.nowMs - timeMs > keepMs + 2.6 * dayMs);
      expect([overdue, overdue - 1, overdue - 2].filter((at) => holds(store, `value ${at}.`))).toEqual([]);
      for (const call of sent.filter(({ timeMs }) => store.nowMs - timeMs < idempotencyWindowMs)) {
        expect(store.run(call.body, 0, call.idempotency)).toEqual(call.result);
      }
    }
    expect([...kinds]).toEqual(expect.arrayContaining(["compact", "expireIdempotency", "trimSessions"]));
    store.run({ kind: "timer" }, 9 * dayMs);
    expect(expire(store)).toContain("raise");
    expect(store.machine.remainsWindow(store.nowMs, keepMs)).toBeNull();
    expect([holds(store, "value 99."), holds(store, "value 100.")]).toEqual([false, true]);
  },
);

test.each([{ kind: "forever" }, { kind: "age", ageMs: keepMs }, { kind: "revisions", revisions: 1000 }] as const)(
  "a store with the retention %j of 0.10.0 has nothing to expire",
  (given) => {
    const store = new TestStore({ retention: given, keepMs });
    for (const key of ["a", "b"]) store.run(txn([put("k", key)]), 0, { key, fingerprint, session: "" });
    expect(store.machine.remainsWindow(store.nowMs + 100 * dayMs, keepMs)).toBeNull();
  },
);

test("an age below keepDays compacts by the timer, beside the number of revisions", () => {
  const store = new TestStore({ retention: { ...retention, ageMs: 1000 }, keepMs });
  store.run(txn([put("k", "1")]));
  expect(store.machine.nextTimerMs()).toBe(store.nowMs + 1100);
});
