/** One log leads to the same results and states on stores with different pasts, also at every limit. */

import { expect, test } from "vitest";
import type { StoreOptions } from "../../../../src/store/machine/machine.ts";
import { type CommandResult, fingerprintBytes } from "../../../../src/store/model/model.ts";
import { insertRows } from "../../../../src/support/sql/insert-rows.ts";
import { Random } from "../../../simulation/core/random.ts";
import { extent } from "../../../harness/extent.ts";
import { TestStore } from "../harness.ts";
import { RandomLog } from "../random-log.ts";
import { put, range, remove, txn } from "../requests.ts";
import type { Timed } from "../store-over.ts";

/** A node with its own merges, batches, restarts and snapshots. */
class Replica {
  store: TestStore;
  readonly results: CommandResult[] = [];
  private waiting: Timed[] = [];
  private readonly options: StoreOptions;
  private readonly random: Random;

  constructor(rules: StoreOptions & Required<Pick<StoreOptions, "index">>, random: Random) {
    const maxRecentKeys = random.pick([1, 4, 16, 64, 4096]);
    const merges = { maxRecentKeys, mergedKeys: random.between(1, 16), maxRecentRows: random.pick([4, 40, 4000]) };
    this.options = { ...rules, index: { ...rules.index, ...merges } };
    this.random = random;
    this.store = new TestStore(this.options);
  }

  receive(command: Timed): void {
    this.waiting.push(command);
    if (this.random.chance(0.3)) this.apply();
  }

  apply(): void {
    const { random, store } = this;
    this.results.push(...store.apply(this.waiting));
    this.waiting = [];
    if (random.chance(0.1)) store.restart();
    // Reads fill the caches.
    if (random.chance(0.3)) store.query({ kind: "usage", prefixes: [] });
  }

  /** Takes the rows of another node, as a snapshot brings them. */
  install(sender: Replica): void {
    for (const replica of [this, sender]) replica.apply();
    this.store = new TestStore(this.options);
    this.store.skipTo(this.results.length);
    for (const table of this.store.machine.tables) {
      const rows = sender.store.sql.exec(`SELECT * FROM ${table}`).toArray();
      this.store.sql.exec(`DELETE FROM ${table}`);
      const target = { table, columns: Object.keys(rows[0] ?? {}), insertion: "INSERT" } as const;
      insertRows(this.store.sql, target, rows.map(Object.values));
    }
    this.store.restart();
  }
}

function compare(seed: number, refusals: Map<string, number>): void {
  const random = new Random(seed);
  const rules = {
    index: { maxRecentKeys: 1, mergedKeys: 1, maxRecentRows: 2, eraRows: 8, deletedRows: random.pick([1, 3, 12]) },
    maxReadKeys: random.pick([12, 100, 400, 2000, 2000]),
    maxAnswerBytes: random.pick([400, 1500, 6000]),
    idempotencyKeys: 3,
    rememberedBytes: 600,
    sessions: 2,
    sessionCommands: 2,
    sessionBytes: 500,
  };
  const leader = new TestStore(rules);
  const replicas = [new Replica(rules, random), new Replica(rules, random)] as const;
  const log = new RandomLog(random, { keyBytes: [0, 0, 0, 200], valueBytes: [0, 2, 300] });
  const results: CommandResult[] = [];
  for (let count = 0; count < 250; count += 1) {
    const timed = { command: log.next(), timeMs: leader.nowMs + random.pick([0, 10, 300, 5000]) };
    const [result] = leader.apply([timed]) as [CommandResult];
    log.answered(result);
    results.push(result);
    const outcome = result.status === "refused" ? result.refusal.reason : result.status;
    refusals.set(outcome, (refusals.get(outcome) ?? 0) + 1);
    for (const replica of replicas) replica.receive(timed);
    if (random.chance(0.02)) replicas[0].install(replicas[1]);
  }
  for (const replica of replicas) {
    replica.apply();
    expect(replica.results, `seed ${seed}`).toEqual(results);
    expect(replica.store.state(), `seed ${seed}`).toEqual(leader.state());
  }
}

test("restarts, merges, snapshots and batches change no outcome", { timeout: 120_000 }, () => {
  const outcomes = new Map<string, number>();
  const seeds = extent({ share: 6, all: 24 });
  for (let seed = 1; seed <= seeds; seed += 1) compare(seed, outcomes);
  const limits = ["too_many_operations", "answer_too_large", "quota_exceeded", "too_many_sessions", "result_forgotten"];
  expect([...limits, "txn"].filter((limit) => (outcomes.get(limit) ?? 0) <= seeds / 2)).toEqual([]);
});

test("a restart after skipped revisions does not change what is left to compact", () => {
  const stores = [new TestStore(), new TestStore()] as const;
  const before = [
    txn([put("a", "1")]),
    txn([remove("a")]),
    { kind: "reclaim" },
    { kind: "raise", revision: 5000 },
  ] as const;
  for (const store of stores) for (const body of before) store.run(body);
  stores[1].restart();
  for (const store of stores) for (const kind of ["timer", "reclaim"] as const) store.run({ kind });
  expect(stores[1].state()).toEqual(stores[0].state());
});

test("the size of a batch does not change whether the first line of a sequence counts as forgotten", () => {
  const stores = [new TestStore(), new TestStore()] as const;
  const [opened] = stores.map((store) => store.run({ kind: "sessionOpen", ttlMs: 60_000 }));
  const session = opened?.status === "session" ? opened.id : "none";
  const line = (key: string, laterKeys: string[]): Timed => {
    const idempotency = { key, session, fingerprint: new Uint8Array(fingerprintBytes) };
    return { command: { body: txn([put(key, "")]), idempotency, isLine: true, laterKeys }, timeMs: stores[0].nowMs };
  };
  const lines = [line("job/2", []), line("job", ["job/2"])];
  const together = stores[0].apply(lines);
  expect(together).toMatchObject([{ status: "txn" }, { refusal: { reason: "result_forgotten" } }]);
  expect(lines.flatMap((one) => stores[1].apply([one]))).toEqual(together);
});

function putAll(stores: readonly TestStore[], prefix: string, count: number, padding = ""): void {
  const puts = Array.from({ length: count }, (_, at) => put(prefix + String(at).padStart(5, "0") + padding, ""));
  for (let at = 0; at < count; at += 100) for (const store of stores) store.run(txn(puts.slice(at, at + 100)));
}

test("with the default limits, a restart does not change whether a write may read past revisions", () => {
  const stores = [new TestStore(), new TestStore()] as const;
  putAll(stores, "m/", 4200);
  putAll(stores, "a/", 400);
  putAll(stores, "y/", 1700);
  stores[1].restart();
  putAll(stores, "z/", 600);
  const counts = Array.from({ length: 127 }, () => range("a/", "a0", { revision: 2, countOnly: true }));
  const [one, other] = stores.map((store) => store.run(txn([put("paid", "yes"), ...counts])));
  expect(other).toEqual(one);
});

test("with the default limits, a restart does not change whether a result fits", () => {
  const stores = [new TestStore(), new TestStore()] as const;
  putAll(stores, "m/", 4200);
  putAll(stores, "a/2/", 1100);
  putAll(stores, "a/1/", 20, "x".repeat(2000));
  putAll(stores, "a/3/", 20);
  putAll(stores, "y/", 1100);
  stores[1].restart();
  putAll(stores, "z/", 300);
  // The 20 newest keys are short.
  const newest = range("a/", "a0", { sortTarget: "mod", sortOrder: "descend", limit: 20, keysOnly: true });
  const command = { body: txn([newest, put("paid", "yes")]), idempotency: null, maxAnswerBytes: 16_777 };
  for (const store of stores) {
    expect(store.apply([{ command, timeMs: store.nowMs }])).toMatchObject([{ status: "txn" }]);
  }
});
