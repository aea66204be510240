/** Numbered idempotency keys share rows, and last at least as long as with a row each. */

import { expect, test } from "vitest";
import { idempotencyWindowMs, repetitionWindowMs } from "../../../../src/store/model/limits.ts";
import { type Command, type CommandResult, fingerprintBytes } from "../../../../src/store/model/model.ts";
import { exactRules, runRules } from "../../../../src/store/model/rules.ts";
import { Random } from "../../../simulation/core/random.ts";
import { TestStore } from "../harness.ts";
import { increment, txn } from "../requests.ts";

const slots = 200;

function storeWith(rules: number, options = {}): TestStore {
  return Object.assign(new TestStore({ idempotencyKeys: slots / 10, ...options }), { rules });
}

function write(key: string, request = 1): Command {
  const fingerprint = new Uint8Array(fingerprintBytes).fill(request);
  return { body: txn([increment("n", "1")]), idempotency: { key, fingerprint, session: "" } };
}

function send(store: TestStore, { body, idempotency }: Command, afterMs = 0): CommandResult {
  return store.run(body, afterMs, idempotency);
}

test.each([
  [exactRules, 100],
  [runRules, 4],
])("by rules %i, 100 keys of a client take %i rows", (rules, rows) => {
  const store = storeWith(rules);
  for (let count = 1; count <= 100; count += 1) send(store, write(`client-${count}`));
  expect(store.rows("kv_remembered")).toBe(rows);
});

test("each key of a run has its own request and its own day", () => {
  const store = storeWith(runRules);
  const [first, second] = [send(store, write("c-1")), send(store, write("c-2"), 1000)];
  expect(send(store, write("c-1", 2))).toMatchObject({ refusal: { reason: "idempotency_key_reused" } });
  expect(send(store, write("c-1"), idempotencyWindowMs - 1001)).toEqual(first);
  const again = send(store, write("c-1"), 1);
  expect(again.revision).toBe(second.revision + 1);
  expect([send(store, write("c-1")), send(store, write("c-2"))]).toEqual([again, second]);
  expect(send(store, write("c-01")).revision).toBe(again.revision + 1);
});

test("a full store keeps a run whose newest key may still be retried", () => {
  const store = storeWith(runRules);
  send(store, write("c-1"));
  const recent = send(store, write("c-2"), repetitionWindowMs);
  store.run({ kind: "trimIdempotency" });
  expect(send(store, write("c-2"))).toEqual(recent);
  store.run({ kind: "trimIdempotency" }, repetitionWindowMs);
  expect(store.rows("kv_remembered")).toBe(0);
});

test("the empty slots of runs cost no recent key its result", () => {
  const store = storeWith(runRules, { rememberedBytes: 1000 });
  for (let count = 1; count <= slots; count += 1) send(store, write(`c-${count}`), 1000);
  const results = Array.from({ length: 60 }, (_, at) => {
    const result = send(store, write(`other${at}`), 1000);
    return [result, send(store, write(`other${Math.max(0, at - 1)}`))] as const;
  });
  for (const [at, [, retried]] of results.entries()) expect(retried).toEqual(results[Math.max(0, at - 1)]![0]);
});

test.each([1, 2, 3, 4])(
  "results equal those of the earlier rules, and rows do not depend on batches: seed %i",
  (seed) => {
    const random = new Random(seed, "keys");
    const [former, single, batched] = [storeWith(exactRules), storeWith(exactRules), storeWith(exactRules)];
    const counts = new Map<string, number>();
    const keys: string[] = [];
    let timeMs = former.nowMs;
    const nextKey = (): string => {
      if (keys.length > 0 && random.chance(0.4)) {
        return keys.at(-Math.min(keys.length, random.pick([1, slots, 1 + random.below(slots)])))!;
      }
      const name = random.pick(["a-", "a-", "a-", "a-", "b-", "plain", `rare${random.below(30)}-`]);
      counts.set(name, (counts.get(name) ?? 0) + 1);
      keys.push(`${name}${counts.get(name)}`);
      // As fast as the earlier rules allow.
      timeMs += repetitionWindowMs / slots;
      return keys.at(-1)!;
    };
    const next = () => ({ command: write(nextKey()), timeMs });
    while (keys.length < 4 * slots) {
      if (keys.length > 70 * seed) [single.rules, batched.rules] = [runRules, runRules];
      const batch = Array.from({ length: 1 + random.below(12) }, next);
      const expected = former.apply(batch);
      expect([batched.apply(batch), batch.flatMap((one) => single.apply([one]))]).toEqual([expected, expected]);
      if (random.chance(0.1)) batched.restart();
    }
    expect(batched.machine.digest("", 1e9)).toEqual(single.machine.digest("", 1e9));
    expect(batched.rows("kv_remembered")).toBeLessThan(slots / 2);
  },
);
