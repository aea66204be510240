/** Random commands never fill a small disk, and a store takes writes again after a deletion or a pause. */

import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { encodeCommand } from "../../../src/store/model/command-codec.ts";
import { KeyValueMachine } from "../../../src/store/machine/machine.ts";
import {
  type Command,
  type CommandBody,
  type CommandResult,
  fingerprintBytes,
} from "../../../src/store/model/model.ts";
import { decodeResult } from "../../../src/store/model/result-codec.ts";
import { newestRules } from "../../../src/store/model/rules.ts";
import { PeerSizes } from "../../../src/node/capacity/store-size.ts";
import { AlarmTimer, MonotonicClock } from "../../../src/node/base/timers.ts";
import { Node } from "../../../src/node/node.ts";
import { defaultSnapshotLimits } from "../../../src/node/snapshot/snapshots.ts";
import { SqlSnapshots } from "../../../src/node/snapshot/sql-snapshots.ts";
import { FullStoreLoad, type Given, times } from "../../store/machine/space/full-store-load.ts";
import { RandomLog } from "../../store/machine/random-log.ts";
import { put, range, remove, txn } from "../../store/machine/requests.ts";
import { Random } from "../../simulation/core/random.ts";
import { extent } from "../../harness/extent.ts";
import { membershipOf } from "../group-membership.ts";
import { options, threeVoters } from "../host.ts";
import { plainTimers } from "../manual-timers.ts";
import { obeys } from "../obedient-peer.ts";
import { Disk } from "../word-list.ts";

beforeEach(() => {
  vi.useFakeTimers({ now: 1_000_000 });
  vi.spyOn(console, "log").mockImplementation(() => {});
});

afterEach(() => {
  vi.restoreAllMocks();
  vi.useRealTimers();
});

type Outcome = CommandResult | "store_full";

const unreachable = { result: "unreachable", detail: "no node responds" } as const;
const plain = (body: CommandBody): Command => ({ body, idempotency: null });

/** The leader of a key-value store whose disk ends at its limit. Its peers answer after a while. */
class SmallStore {
  /** Whether one of the followers is down, so that the leader keeps its log. */
  hasSilentPeer = false;
  private readonly disk = new Disk(threeVoters);
  private readonly limit: number;
  private node: Node;
  private readonly aborts: string[] = [];
  private alarm: ReturnType<typeof setTimeout> | undefined;

  constructor(limit: number) {
    this.limit = limit;
    this.node = this.newNode();
    this.disk.sql.maxBytes = limit;
  }

  get bytes(): number {
    return this.disk.sql.databaseSize;
  }

  async restart(): Promise<void> {
    this.node = this.newNode();
    await this.pass(10_000);
  }

  private newNode(): Node {
    vi.clearAllTimers();
    const { disk, limit } = this;
    const { sql } = disk;
    const [storage, machine, clock] = [disk.storage(), new KeyValueMachine(sql), new MonotonicClock()];
    const setAlarm = (atMs: number): Promise<void> => {
      clearTimeout(this.alarm);
      this.alarm = setTimeout(() => this.node.alarm(), atMs - Date.now());
      return Promise.resolve();
    };
    const stored = storage.open()!;
    const node = new Node(
      stored,
      { ...options, heartbeatMs: 1000, electionMinMs: 4000, electionMaxMs: 8000 },
      {
        membership: membershipOf(stored),
        kind: "store",
        version: "0.10.0",
        join: () => Promise.reject(new Error("no node responds")),
        storage,
        snapshots: new SqlSnapshots(sql),
        limits: defaultSnapshotLimits,
        machine,
        renewMachine: () => machine,
        clock,
        timer: new AlarmTimer({ setAlarm, getAlarm: () => Promise.resolve(null) }, clock),
        timers: plainTimers,
        calls: {
          call: async (peer, messages) => {
            await new Promise((resolve) => void setTimeout(resolve, 3));
            return this.hasSilentPeer && peer === "n3" ? unreachable : obeys(messages);
          },
          sendPart: () => Promise.resolve(unreachable),
          ask: () => Promise.resolve(null),
          end: () => {},
          reclaimCapacityFor: () => false,
          delays: () => false,
          rulesOf: () => newestRules,
          sizes: new PeerSizes(),
        },
        claimCapacityFor: () => true,
        setMembers: () => {},
        random: () => 0.5,
        abort: (reason) => void this.aborts.push(reason),
        storeSize: () => ({ bytes: sql.databaseSize, limit }),
      },
    );
    node.start();
    return node;
  }

  static async start(limit: number): Promise<SmallStore> {
    const store = new SmallStore(limit);
    await store.pass(10_000);
    return store;
  }

  async pass(durationMs: number): Promise<void> {
    await vi.advanceTimersByTimeAsync(durationMs);
    if (this.aborts.length > 0) throw new Error(`the node has aborted: ${this.aborts.join()}`);
  }

  /** Sends the commands at once, as a batch. */
  async send(commands: readonly Command[]): Promise<Outcome[]> {
    const sent = this.node.requests.proposeAll(commands.map(encodeCommand), 60_000);
    const state = { isOpen: true };
    void sent.finally(() => (state.isOpen = false));
    while (state.isOpen) await this.pass(20);
    return (await sent).map((outcome) => {
      if (outcome.done) return decodeResult(outcome.result)!;
      if (outcome.code !== "store_full") throw new Error(outcome.message);
      return outcome.code;
    });
  }

  async run(body: CommandBody): Promise<Outcome> {
    return (await this.send([plain(body)]))[0]!;
  }

  /** Sends commands until the store has refused several in a row. */
  async fill(next: (count: number) => Promise<Command> | Command): Promise<void> {
    for (let [count, refused] = [0, 0]; refused < 3; count += 1) {
      const [outcome] = await this.send([await next(count)]);
      refused = outcome === "store_full" ? refused + 1 : 0;
    }
  }

  /** Whether the store takes a value of this size. */
  async takes(valueBytes: number): Promise<boolean> {
    return (await this.run(txn([put("after", "", { value: new Uint8Array(valueBytes) })]))) !== "store_full";
  }
}

test("random batches never fill the disk, and one deletion makes room", { timeout: 300_000 }, async () => {
  let refusals = 0;
  const seeds = extent({ share: 4, all: 16 });
  for (let seed = 1; seed <= seeds; seed += 1) {
    const random = new Random(seed);
    const limit = random.pick([1_500_000, 3_000_000]);
    const store = await SmallStore.start(limit);
    const log = new RandomLog(random, {
      keyBytes: random.pick([[0], [0, 400], [800], [1000], [2000]]),
      valueBytes: random.pick([[0], [0, 2100], [0, 0, 0, 30_000]]),
      keysPerFolder: random.pick([30, 300, 3000]),
      clientsOnly: true,
    });
    // The random commands do not delete these.
    const ballastBytes = random.pick([0.3, 0.5, 0.6]) * limit;
    for (let at = 0; at * 20_000 < ballastBytes; at += 1) {
      await store.run(txn([put(`z/${at}`, "", { value: new Uint8Array(20_000) })]));
    }
    for (let round = 0; round < 15; round += 1) {
      for (const outcome of await store.send(times(random.pick([1, 10, 60]), () => log.next()))) {
        if (outcome === "store_full") refusals += 1;
        else log.answered(outcome);
      }
      await store.pass(random.pick([0, 0, 100, 9000]));
    }
    await store.pass(10_000);
    expect(await store.run(txn([remove("", "\0")])), `seed ${seed}`).toMatchObject({ status: "txn" });
    // Remembered results can take the room for so long.
    await store.pass(120_000);
    expect(await store.takes(100_000)).toBe(true);
  }
  expect(refusals).toBeGreaterThan(seeds * 10);
});

type Case = Given & { readonly limit?: number; readonly rounds?: number };

/** Fills a store, and repeats each series of commands for as long as the store accepts it and grows. */
async function overfill(seed: number, given: Case, trace: string[]): Promise<void> {
  const random = new Random(seed);
  const { limit = random.pick([1_000_000, 1_500_000, 3_000_000]), rounds = 8 } = given;
  const [store, load] = [await SmallStore.start(limit), new FullStoreLoad(random, given)];
  const isAccepted = async (commands: readonly Command[]): Promise<boolean> => {
    const results = (await store.send(commands)).filter((outcome) => outcome !== "store_full");
    for (const result of results) load.answered(result);
    return results.length === commands.length;
  };
  trace.push(JSON.stringify({ seed, limit, ...load.shape }));
  for (let round = 0; round < rounds; round += 1) {
    if (store.bytes < 0.8 * limit) {
      for (const bytes of [limit / 20, limit / 100]) while (await isAccepted(load.fill(bytes)));
    }
    const series = load.series();
    const { together: count, next } = series;
    store.hasSilentPeer = series.hasSilentPeer;
    trace.push(`at ${store.bytes}: ${JSON.stringify(series)}`);
    for (let [most, idle, refused] = [store.bytes, 0, 0]; idle < 32 && refused < 2;) {
      refused = (await isAccepted(times(count, next))) ? 0 : refused + 1;
      idle = store.bytes > most ? 0 : idle + Math.sqrt(count);
      most = Math.max(most, store.bytes);
    }
    if (random.chance(0.15)) await store.restart();
    await store.pass(random.pick([0, 0, 0, 3000, 125_000]));
  }
  trace.push(`at ${store.bytes}: the end`);
  await store.pass(3000);
  expect(await store.run(txn([remove("", "\0")]))).toMatchObject({ status: "txn" });
  await store.pass(125_000);
  expect(await store.takes(20_000)).toBe(true);
}

/** Returns the steps that led to a failure. */
async function failureOf(seed: number, given: Case = {}): Promise<readonly unknown[]> {
  const trace: string[] = [];
  return await overfill(seed, given, trace).then(
    () => [],
    (error: unknown) => [...trace, error],
  );
}

test.each(times(extent({ share: 2, all: 100 }), (at) => at + 1))(
  "no series of commands overfills a full store, and a plain deletion makes room (seed %i)",
  { timeout: 300_000 },
  async (seed) => expect(await failureOf(seed)).toEqual([]),
);

/** Two such values share a page, so to delete every second one frees none. */
const scattered = {
  keyBytes: 8,
  valueBytes: 1900,
  metadataBytes: 0,
  lifetime: "none",
  authorBytes: 0,
  stride: 2,
} as const;

test.each<[string, Case]>([
  ["shortened values", { kind: "shorten", left: 0.4, once: "plain", count: 4 }],
  ["deletions that return values", { kind: "take", returned: 0.5, once: "key", count: 20 }],
  ["reads in the log while a follower is down", { kind: "read", once: "plain", count: 60, hasSilentPeer: true }],
])("a full store survives %s", { timeout: 60_000 }, async (_, given) => {
  const calm = { limit: 1_500_000, rounds: 1, together: 16, hasSilentPeer: false };
  expect(await failureOf(1, { ...scattered, ...calm, ...given })).toEqual([]);
});

test("puts that keep a large value count with it, even if the same batch brings it", async () => {
  const store = await SmallStore.start(10_000_000);
  const touch = plain(txn([put("document", "", { ignoreValue: true, ttlMs: 3_600_000 })]));
  const first = plain(txn([put("document", "", { value: new Uint8Array(1_000_000) })]));
  const outcomes = await store.send([first, ...times(40, () => touch)]);
  expect(outcomes.filter((outcome) => outcome !== "store_full").length).toBeGreaterThan(7);
  expect(await store.takes(100_000)).toBe(true);
});

test.each([
  ["a deletion", {}, txn([remove("", "\0")])],
  ["the revocation of a lease", { lease: "7" }, { kind: "leaseRevoke", id: "7" } as const],
  ["the end of lifetimes", { ttlMs: 60_000 }, null],
])("a store that is full of long keys survives %s", { timeout: 60_000 }, async (_, more, end) => {
  const store = await SmallStore.start(4_000_000);
  await store.run({ kind: "leaseGrant", id: "7", ttlMs: 3_600_000 });
  await store.fill((count) => plain(txn(times(20, (at) => put(`${at}/${count}`.padEnd(800, "x"), "", more)))));
  expect(end && (await store.run(end))).not.toBe("store_full");
  await store.pass(end === null ? 70_000 : 5000);
  expect(await store.takes(1_000_000)).toBe(true);
});

test.each([false, true])("remembered results give way after two minutes (in sessions: %s)", async (inSessions) => {
  const store = await SmallStore.start(4_000_000);
  await store.run(txn([put("config", "", { value: new Uint8Array(20_000) })]));
  const commands: Command[] = [];
  let session = "";
  await store.fill(async (count) => {
    const opened = inSessions && count % 50 === 0 ? await store.run({ kind: "sessionOpen", ttlMs: 86_400_000 }) : null;
    if (typeof opened === "object" && opened?.status === "session") session = opened.id;
    const idempotency = { key: String(count), session, fingerprint: new Uint8Array(fingerprintBytes) };
    commands.push({ body: txn([range("config"), put("count", String(count))]), idempotency });
    return commands[count]!;
  });
  await store.pass(121_000);
  expect(await store.takes(100_000)).toBe(true);
  const repeated = inSessions ? { refusal: { reason: "result_forgotten" } } : { status: "txn" };
  expect(await store.send([commands[0]!])).toMatchObject([repeated]);
});

test("a session that stays in use gives up its old results", async () => {
  const store = await SmallStore.start(4_000_000);
  await store.run(txn([put("config", "", { value: new Uint8Array(20_000) })]));
  const opened = await store.run({ kind: "sessionOpen", ttlMs: 86_400_000 });
  const session = typeof opened === "object" && opened.status === "session" ? opened.id : "";
  const once = (key: string) => ({ key, session, fingerprint: new Uint8Array(fingerprintBytes) });
  await store.fill((count) => ({ body: txn([range("config"), put("count", "")]), idempotency: once(String(count)) }));
  for (let count = 0; count < 5; count += 1) {
    await store.pass(30_000);
    await store.send([{ body: txn([remove("missing")]), idempotency: once(`later ${count}`), isLine: true }]);
  }
  expect(await store.takes(100_000)).toBe(true);
});

test("an idempotency key counts as new when it has expired, although no command has moved the store's time", () => {
  const { sql } = new Disk(threeVoters);
  const machine = new KeyValueMachine(sql);
  const idempotency = { key: "once", session: "", fingerprint: new Uint8Array(fingerprintBytes) };
  const command = encodeCommand({ body: txn([put("a", "", { value: new Uint8Array(5000) })]), idempotency });
  machine.apply([{ index: 1, term: 1, timeMs: 0, command }]);
  const addedAt = (timeMs: number): number => machine.addedBytes(command, true, { timeMs, rules: newestRules });
  expect([addedAt(1000), addedAt(25 * 3_600_000) > 5000]).toEqual([0, true]);
});
