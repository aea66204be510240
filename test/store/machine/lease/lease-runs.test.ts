/** Leases that share rows behave like those with rows of their own, and write far fewer. */

import { expect, test } from "vitest";
import { SqlSnapshots } from "../../../../src/node/snapshot/sql-snapshots.ts";
import { simpleConfiguration } from "../../../../src/raft/configuration.ts";
import { encodeCommand } from "../../../../src/store/model/command-codec.ts";
import type { Command, CommandBody, CommandResult, LeaseId } from "../../../../src/store/model/model.ts";
import type { Query, RenewedLease } from "../../../../src/store/model/query-model.ts";
import { leanRules, writtenRules } from "../../../../src/store/model/rules.ts";
import { Random } from "../../../simulation/core/random.ts";
import { seeds } from "../../../harness/extent.ts";
import { TestStore, tinyIndex } from "../harness.ts";
import { bytes, increment, put, remove, txn } from "../requests.ts";
import type { Timed } from "../store-over.ts";

const keys = Array.from(
  { length: 150 },
  (_, at) => `${"abc"[at % 3]}/${at}${"-".repeat([0, 0, 40, 190, 300][at % 5]!)}`,
);
const authors = ["ann", "bob"];

function storeWith(rules: number, index = { ...tinyIndex, deletedRows: 8 }): TestStore {
  return Object.assign(new TestStore({ index }), { rules });
}

/** Draws commands that meet the leases of earlier ones. */
class LeaseLog {
  readonly ids: LeaseId[] = ["7"];
  /** The keys whose own lease has got the id of an ended grant. During a large deletion, only runs keep the terms of the two apart. */
  readonly heirs = new Set<string>();
  private readonly granted = new Set<LeaseId>();
  private readonly random: Random;
  private revision = 1;

  constructor(random: Random) {
    this.random = random;
  }

  next(): Command[] {
    const { random } = this;
    const quota = { prefixes: [], maxKeys: 1000, maxBytes: 0 };
    const origin = random.chance(0.5) ? { origin: { author: random.pick(authors), quota } } : {};
    return this.bodies().map((body) => ({ body, idempotency: null, ...origin }));
  }

  answered({ body }: Command, result: CommandResult): void {
    this.revision = result.revision;
    if (result.status === "lease") this.granted.add(result.id);
    if (result.status === "lease") this.ids.push(result.id);
    for (const [at, one] of result.status === "txn" ? result.txn.results.entries() : []) {
      if (one.kind !== "put" || one.lease === "0") continue;
      this.ids.push(one.lease);
      const asked = body.kind === "txn" ? body.success[at] : undefined;
      if (asked?.kind === "put" && asked.ttlMs > 0 && this.granted.has(one.lease)) this.heirs.add(asked.key.toHex());
    }
  }

  lease(): LeaseId {
    return this.random.pick(this.ids.slice(-this.random.pick([2, 20, 400])));
  }

  private bodies(): CommandBody[] {
    const { random } = this;
    const [key, ttlMs] = [() => random.pick(keys), () => random.pick([1, 3000, 20_000, 600_000])];
    const many = <Item>(most: number, draw: () => Item): Item[] => Array.from({ length: 1 + random.below(most) }, draw);
    // An id that has been used, one that the store may choose next, or a new one.
    const id = () =>
      random.pick([this.lease(), String(BigInt(this.lease()) + 3n), String(random.below(1e9) - 1e8 || 1)]);
    const lock = (lease: LeaseId): CommandBody[] => [
      { kind: "leaseGrant", id: lease, ttlMs: ttlMs() },
      txn([put(key(), "", { lease })]),
    ];
    return random.pick<() => CommandBody[]>([
      () => many(20, () => txn([put(key(), "", { ttlMs: ttlMs() })])),
      () => [txn([...new Set(many(60, key))].map((one) => put(one, "", { ttlMs: 20_000 })))],
      () => many(12, () => lock(id())).flat(),
      () => [{ kind: "leaseGrant", id: "0", ttlMs: ttlMs() }],
      () => many(4, () => txn([put(key(), "", { lease: this.lease() })])),
      () => many(12, () => txn([put(key(), "", { lease: this.ids.at(-1)! })])),
      () => many(6, () => txn([put(key(), "", random.pick([{}, { ignoreLease: true }]))])),
      () => [txn([{ ...increment(`n${random.below(3)}`, "1"), limits: { ttlMs: 3000, min: "0", max: "99" } }])],
      () => many(4, () => txn([remove(key())])),
      () => [txn([random.pick([remove("a/", "a0"), remove("b/1", "b/4")])])],
      () => many(4, () => ({ kind: "leaseRevoke", id: this.lease() })),
      () => [{ kind: "leaseRevoke", id: this.lease(), spared: [[bytes("b"), bytes("c")]] }],
      () => [{ kind: "leaseKeepAlive", ids: many(8, () => this.lease()) }],
      () => many(5, () => ({ kind: "timer" })),
      () => many(5, () => ({ kind: "timer" })),
      () => [{ kind: "compact", revision: Math.max(1, this.revision - 20 - random.below(180)) }],
    ])();
  }
}

/** All pages, without repetitions. */
function renewals(store: TestStore, sinceMs: number): Map<LeaseId, RenewedLease> {
  const found = new Map<LeaseId, RenewedLease>();
  let after: LeaseId | null = null;
  do {
    const page = store.query({ kind: "renewals", sinceMs, after });
    if (page.status !== "renewals") throw new Error("not a page of renewals");
    for (const lease of page.leases) found.set(lease.id, lease);
    after = page.next;
  } while (after !== null);
  return found;
}

function queriesOf(log: LeaseLog, random: Random, store: TestStore): Query[] {
  const status = store.query({ kind: "status" });
  const first = Math.max(1, status.status === "status" ? status.compactRevision : 0);
  const revision = (): number => Math.max(first, status.revision - random.below(80));
  const past = keys.filter(() => random.chance(0.2)).map((key) => ({ key: bytes(key), revision: revision() }));
  const ofLease = (id: LeaseId): Query[] => [
    { kind: "lease", id, withKeys: true },
    { kind: "leaseOwner", id },
    { kind: "leaseGrant", id },
    { kind: "leaseKeys", id, ranges: [[bytes("b"), bytes("c")]] },
  ];
  return [
    { kind: "leases" },
    { kind: "pastLeases", keys: past.filter(({ key }) => !log.heirs.has(key.toHex())) },
    { kind: "hash", revision: revision() },
    { kind: "history", key: bytes(random.pick(keys)), before: 0, limit: 5, withValues: false },
    ...Array.from({ length: 3 }, () => ofLease(log.lease())).flat(),
  ];
}

function digestOf({ machine }: TestStore): string[] {
  const values: string[] = [];
  for (let part = machine.digest("", 2000); ; part = machine.digest(part.next, 2000)) {
    values.push(part.value);
    if (part.next === "") return values;
  }
}

/** Replaces the tables of a store by a snapshot of another. */
function install(store: TestStore, source: TestStore): void {
  const snapshot = { index: 7, term: 2, timeMs: 1000, configuration: simpleConfiguration(["n1", "n2"]) };
  const [from, to, { tables }] = [new SqlSnapshots(source.sql), new SqlSnapshots(store.sql), store.machine];
  source.sql.transaction(() => from.openCut("cut", "n2", snapshot, tables));
  store.sql.transaction(() => to.beginStaging("cut", snapshot, tables));
  for (let done = false; !done;) {
    const page = from.readCut(1_000_000);
    store.sql.transaction(() => to.stage(page, 1));
    source.sql.transaction(() => from.advanceCut(1));
    ({ done } = page);
  }
  source.sql.transaction(() => from.closeCut());
  store.sql.transaction(() => to.installStaging());
  store.restart();
}

test.each(seeds({ share: 2, all: 100 }))(
  "a store with runs answers as one without them, and equals its replica (seed %i)",
  (seed) => {
    const random = new Random(seed);
    const log = new LeaseLog(random);
    const [plain, store] = [storeWith(writtenRules), storeWith(writtenRules)];
    const replica = storeWith(writtenRules, { ...tinyIndex, deletedRows: 8, maxRecentKeys: 100, maxRecentRows: 500 });
    const waiting: Timed[] = [];
    for (let step = 0; step < 90; step += 1) {
      // The leases of earlier rules stay.
      if (step === 10) replica.apply(waiting.splice(0));
      if (step === 10) store.rules = replica.rules = leanRules;
      const timeMs = plain.nowMs + random.pick([0, 10, 700, 4000]);
      const commands = log.next().map((command) => ({ command, timeMs }));
      const results = plain.apply(commands);
      expect(commands.flatMap((command) => store.apply([command]))).toEqual(results);
      for (const [at, result] of results.entries()) log.answered(commands[at]!.command, result);
      for (const query of queriesOf(log, random, plain)) expect(store.query(query)).toEqual(plain.query(query));
      const [sinceMs, soonMs] = [timeMs - random.below(20_000), timeMs + random.below(5000)];
      const factsOf = (one: TestStore) => [
        renewals(one, sinceMs),
        one.machine.nextLeaseEndMs(),
        one.machine.needsRenewalBy(soonMs),
      ];
      expect(factsOf(store)).toEqual(factsOf(plain));

      waiting.push(...commands);
      if (random.chance(0.8)) continue;
      replica.apply(waiting.splice(0));
      expect(digestOf(replica)).toEqual(digestOf(store));
      if (random.chance(0.2)) install(replica, store);
      random.pick([store, replica]).restart();
    }
    expect(plain.content().filter((line) => /^kv_leases {"id":"\d*\+|"lease":"\d+ /.test(line))).toEqual([]);
    expect(store.content().filter((line) => line.startsWith('kv_leases {"id":"+"'))).toHaveLength(1);
  },
);

test("many TTLs are in the pages of renewals, and end in the order of their times", () => {
  const [plain, store] = [storeWith(writtenRules), storeWith(leanRules)];
  for (const one of [plain, store]) {
    for (let at = 0; at < 2500; at += 100) {
      const ttlMs = (key: number): number => 1000 + ((key * 7919) % 500);
      one.run(txn(Array.from({ length: 100 }, (_, key) => put(`k${at + key}`, "", { ttlMs: ttlMs(at + key) }))));
    }
  }
  expect(renewals(store, 0).size).toBe(2500);
  expect(renewals(store, 0)).toEqual(renewals(plain, 0));
  for (let step = 0; step < 3; step += 1) {
    expect(store.run({ kind: "timer" }, 2000)).toEqual(plain.run({ kind: "timer" }, 2000));
    expect(store.query({ kind: "hash", revision: 0 })).toEqual(plain.query({ kind: "hash", revision: 0 }));
  }
});

test("a quota counts the leases of its author in a run and in rows", () => {
  const store = storeWith(leanRules);
  const origin = { author: "ann", quota: { prefixes: [], maxKeys: 1, maxBytes: 0 } };
  const command: Command = { body: { kind: "leaseGrant", id: "0", ttlMs: 5000 }, idempotency: null, origin };
  const results = store.apply(Array.from({ length: 101 }, () => ({ command, timeMs: store.nowMs })));
  expect(results.findIndex(({ status }) => status === "refused")).toBe(100);
});

test.each([10, 44, 200])("TTLs of keys with %i bytes take no more space than the leader expects", (length) => {
  const store = Object.assign(new TestStore(), { rules: leanRules });
  const size = (): number => 4096 * Number(store.sql.exec("PRAGMA page_count").toArray()[0]!["page_count"]);
  let expected = size();
  for (let first = 0; first < 1000; first += 100) {
    const body = txn(
      Array.from({ length: 100 }, (_, at) => put(`${first + at}`.padEnd(length, "-"), "", { ttlMs: 9e9 })),
    );
    const view = { rules: leanRules, timeMs: store.nowMs };
    expected += store.machine.addedBytes(encodeCommand({ body, idempotency: null }), true, view);
    store.run(body);
  }
  store.sql.transaction(() => store.machine.trimCache(0));
  expect(size()).toBeLessThan(expected);
});

const grant = (id: LeaseId): CommandBody => ({ kind: "leaseGrant", id, ttlMs: 60_000 });
const uses: Record<string, (at: number) => CommandBody[]> = {
  "a session that is put again": (at) => [txn([put(`session/${at % 20}`, "", { ttlMs: 60_000 })])],
  "a key that expires": (at) => [txn([put(`session/${at}`.padEnd(44, "-"), "", { ttlMs: 3000 })])],
  "a lock": (at) => [grant(`${at + 1}`), txn([put("lock", "", { lease: `${at + 1}` })]), revoke(`${at + 1}`)],
};
const revoke = (id: LeaseId): CommandBody => ({ kind: "leaseRevoke", id });

test.each(Object.entries(uses))("the lease of %s changes less than one row for three calls", (_, bodiesOf) => {
  const store = storeWith(leanRules);
  store.sql.exec("CREATE TABLE changes (id INTEGER PRIMARY KEY)");
  for (const table of store.machine.tables.filter((name) => name.includes("lease"))) {
    for (const event of ["INSERT", "UPDATE", "DELETE"]) {
      store.sql.exec(
        `CREATE TRIGGER ${table}_${event} ${event} ON ${table} BEGIN INSERT INTO changes VALUES (NULL); END`,
      );
    }
  }
  for (let first = 0; first < 600; first += 50) {
    const bodies = [{ kind: "timer" } as const, ...Array.from({ length: 50 }, (__, at) => bodiesOf(first + at)).flat()];
    store.apply(bodies.map((body) => ({ command: { body, idempotency: null }, timeMs: store.nowMs + 500 })));
  }
  expect(store.query({ kind: "status" }).revision).toBeGreaterThan(600);
  expect(store.rows("changes")).toBeLessThan(200);
});
