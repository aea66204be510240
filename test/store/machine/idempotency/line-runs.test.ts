/** The lines of a batch share rows, and each still takes effect once and keeps its own result. */

import { expect, test } from "vitest";
import { idempotencyWindowMs, repetitionWindowMs } from "../../../../src/store/model/limits.ts";
import { type Command, type CommandResult, fingerprintBytes } from "../../../../src/store/model/model.ts";
import { lineRunRules, liveRules, newestRules } from "../../../../src/store/model/rules.ts";
import { Random } from "../../../simulation/core/random.ts";
import { seeds } from "../../../harness/extent.ts";
import { TestStore } from "../harness.ts";
import { increment, put, range, txn } from "../requests.ts";

const slots = 1000;
const fingerprint = new Uint8Array(fingerprintBytes).fill(1);

function storeWith(rules: number): TestStore {
  const store = Object.assign(new TestStore({ idempotencyKeys: slots / 10 }), { rules });
  store.run(txn([put("long", "x".repeat(200))]));
  return store;
}

/** The commands of a batch, as the Worker sends them. A line with a long result needs a row of its own. */
function linesOf(name: string, count: number, isLong: (at: number) => boolean = () => false): Command[] {
  const keys = Array.from({ length: count }, (_, at) => `${name}/${at + 1}`);
  return keys.map((key, at) => ({
    body: txn([increment("n", "1"), ...(isLong(at) ? [range("long")] : [])]),
    idempotency: { key, fingerprint, session: "" },
    isLine: true,
    ...(at === 0 && count > 1 && { laterKeys: keys.slice(1) }),
  }));
}

function send(store: TestStore, commands: readonly Command[], afterMs = 0): CommandResult[] {
  const timeMs = store.nowMs + afterMs;
  return store.apply(commands.map((command) => ({ command, timeMs })));
}

const revisionOf = (store: TestStore): number => store.query({ kind: "status" }).revision;
const isForgotten = (result: CommandResult): boolean =>
  result.status === "refused" && result.refusal.reason === "result_forgotten";

test.each([
  [liveRules, 100],
  [lineRunRules, 4],
])("by rules %i, 100 lines take %i rows", (rules, rows) => {
  const store = storeWith(rules);
  send(store, linesOf("batch", 100));
  expect(store.rows("kv_remembered")).toBe(rows);
});

test("a node writes the rules of shared rows", () => {
  expect(new TestStore().machine).toMatchObject({
    rules: lineRunRules,
    minRules: lineRunRules,
    knownRules: newestRules,
  });
});

test("a line in a run has its own request, and a command that is not a line finds it", () => {
  const store = storeWith(lineRunRules);
  const [, second] = send(store, linesOf("k", 3));
  const ask = (key: string, fill: number) =>
    store.run(txn([]), 0, { key, fingerprint: new Uint8Array(fingerprintBytes).fill(fill), session: "" });
  store.restart();
  expect(ask("k/2", 1)).toEqual(second);
  expect(ask("k/2", 2)).toMatchObject({ refusal: { reason: "idempotency_key_reused" } });
  for (const key of ["k-2", "k/02", "k/34"]) expect(ask(key, 2)).toMatchObject({ txn: { results: [] } });
});

test("a key that is used again after a day runs its lines again, and keeps their new results", () => {
  const store = storeWith(lineRunRules);
  send(store, linesOf("nightly", 40));
  const again = send(store, linesOf("nightly", 50), idempotencyWindowMs);
  expect(send(store, linesOf("nightly", 50), 1000)).toEqual(again);
  expect(revisionOf(store)).toBe(92);
});

test("a full store deletes no line before an earlier one of its batch", () => {
  const store = storeWith(lineRunRules);
  store.run(txn([put("long", "x".repeat(1_100_000))]));
  // One command deletes four of these results.
  const lines = linesOf("k", 20, (at) => at >= 1 && at <= 5);
  send(store, lines);
  store.run({ kind: "trimIdempotency" }, repetitionWindowMs);
  const revision = revisionOf(store);
  send(store, lines);
  expect(revisionOf(store)).toBe(revision);
});

interface Sent {
  readonly lines: readonly Command[];
  /** The first result of each line that has run. */
  readonly results: CommandResult[];
  /** The time and the position in the ring of the first line that has run, and of the last one. */
  readonly first: Mark;
  last: Mark;
}

interface Mark {
  readonly timeMs: number;
  readonly remembered: number;
}

test.each(seeds({ share: 4, all: 300 }))("each line of a repeated batch takes effect once: seed %i", (seed) => {
  const random = new Random(seed, "lines");
  // The twin applies the same log one entry at a time.
  const [store, twin] = [storeWith(liveRules), storeWith(liveRules)];
  const mark = (): Mark => ({
    timeMs: store.nowMs,
    remembered: Number(store.sql.exec("SELECT remembered FROM kv_meta").toArray()[0]?.["remembered"]),
  });
  const isWithin = ({ timeMs, remembered }: Mark, ms: number, keys: number): boolean =>
    store.nowMs - timeMs < ms && mark().remembered - remembered < keys;
  const apply = (commands: readonly Command[], afterMs = 0): CommandResult[] => {
    const results = send(store, commands, afterMs);
    expect(commands.flatMap((command, at) => send(twin, [command], at === 0 ? afterMs : 0))).toEqual(results);
    if (random.chance(0.05)) store.restart();
    return results;
  };
  let others = 0;
  const writeOthers = (count: number, afterMs: number): void => {
    const next = () => ({ key: `other${random.pick(["-", " ", "/"])}${(others += 1)}`, fingerprint, session: "" });
    const body = txn([put("other", "")]);
    apply(
      Array.from({ length: count }, () => ({ body, idempotency: next() })),
      afterMs,
    );
  };
  /** Sends the first lines of a batch in drawn turns, between the writes of others. */
  const attempt = (batch: Sent): void => {
    const count = random.chance(0.3) ? 1 + random.below(batch.lines.length) : batch.lines.length;
    const isFresh = isWithin(batch.first, idempotencyWindowMs / 2, slots * 0.7);
    for (let at = 0; at < count;) {
      const turn = batch.lines.slice(at, Math.min(count, at + random.pick([1, 3, 20, 100])));
      const [before, known] = [revisionOf(store), batch.results.length];
      for (const result of apply(turn, random.pick([0, 500]))) {
        if (at >= known) batch.results.push(result);
        const mayBeForgotten = !isFresh && isForgotten(result);
        expect(result).toEqual(mayBeForgotten ? result : batch.results[at]);
        at += 1;
      }
      expect(revisionOf(store) - before).toBe(batch.results.length - known);
      if (batch.results.length > known) batch.last = { ...mark(), remembered: mark().remembered - 1 };
      if (random.chance(0.3)) writeOthers(1 + random.below(2), 0);
    }
  };
  let batches: Sent[] = [];
  for (let step = 0; step < 60; step += 1) {
    if (step === seed % 10) store.rules = twin.rules = lineRunRules;
    // The store must recognize a batch while it can know the last line that has run.
    batches = batches.filter(({ last }) => isWithin(last, idempotencyWindowMs, slots));
    const [oldest] = batches;
    if (oldest !== undefined && random.chance(0.2)) {
      const left = slots - (mark().remembered - oldest.last.remembered) - 1 - random.below(oldest.lines.length);
      const leftMs = oldest.last.timeMs + idempotencyWindowMs - store.nowMs - random.pick([1000, 30_000]);
      if (random.chance(0.5)) writeOthers(1, Math.max(0, leftMs));
      else if (left > 0) writeOthers(left, repetitionWindowMs);
      if (isWithin(oldest.last, idempotencyWindowMs - 500, slots)) attempt(oldest);
      batches.shift();
    } else if (oldest !== undefined && random.chance(0.5)) {
      const batch = random.pick(batches);
      if (isWithin(batch.last, idempotencyWindowMs - 500, slots)) attempt(batch);
    } else {
      const longShare = random.pick([0, 0, 0.2]);
      const lines = linesOf(`batch${step}`, 1 + random.below(80), () => random.chance(longShare));
      batches.push({ lines, results: [], first: mark(), last: mark() });
      attempt(batches.at(-1)!);
    }
    writeOthers(1, repetitionWindowMs);
  }
  expect(store.machine.digest("", 1e9)).toEqual(twin.machine.digest("", 1e9));
});
