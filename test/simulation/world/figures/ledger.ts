/** The price of a million calls at a steady rate, in a group that deletes as much as it adds. */

import assert from "node:assert/strict";
import type { RaftClient } from "../../../../src/client/index.ts";
import {
  atRandom,
  begin,
  type Conditions,
  every,
  type Figure,
  type Measured,
  restMs,
  served,
  warm,
} from "../benchmark/scenes.ts";
import { onStage } from "../stage.ts";
import { cartClass, User } from "../user.ts";
import { day, inWorld, usualSettings, type World } from "../world.ts";

const rates = { "100 a second": 100, "10 a second": 10, "1 a second": 1, "1 a minute": 1 / 60 };
type Rate = keyof typeof rates;
const secondsInMonth = 2_592_000;

function rowsByTable(world: World): Map<string, number> {
  const rows = new Map<string, number>();
  for (const [table, count] of world.meters().flatMap((meter) => [...meter.rowsByTable])) {
    rows.set(table, (rows.get(table) ?? 0) + count);
  }
  return rows;
}

/** Prices the `count` calls that `work` makes. The trace has their written rows by table. */
async function account(world: World, count: number, work: () => Promise<unknown>, rate?: Rate): Promise<Measured> {
  // Reading the bill completes the counts of rows.
  world.bill();
  const before = rowsByTable(world);
  const { dollarsPerMillion, rows, requests, rowsRead, activeMs } = await world.metered(count, work);
  const each = `each: ${requests.toFixed(1)} requests, ${rows.toFixed(1)} rows written, ${rowsRead.toFixed(0)} read, ${activeMs.toFixed(0)} ms`;
  const month = rate && `$${((dollarsPerMillion * rates[rate] * secondsInMonth) / 1e6).toFixed(2)} a month; `;
  const trace = [...rowsByTable(world)]
    .map(([table, all]) => ({ table, written: (all - (before.get(table) ?? 0)) / count }))
    .filter(({ written }) => written >= 0.02)
    .toSorted((one, other) => other.written - one.written)
    .map(({ table, written }) => `${written.toFixed(2).padStart(7)} ${table}`);
  return { values: [dollarsPerMillion], detail: (month ?? "") + each, trace };
}

interface Load {
  /** So many calls come first, and fill the history. */
  readonly ageing?: number;
  readonly count?: number;
  /** The revisions and entries that the group keeps. Few of them reach the state of an old group sooner. */
  readonly kept?: number;
  /** The TTL of the keys, if the bill is to run until the last of them has expired. */
  readonly untilExpiryMs?: number;
  readonly isolates?: number;
  /** The most dollars under the next formats. */
  readonly next?: number;
}

type Call = (raft: RaftClient, number: number) => Promise<unknown>;

/** Calls of the client from Paris, at random times. */
function ofStore(name: string, call: Call, rate: Rate, load: Load = {}): Figure {
  const { ageing = 600, count = 600, kept = 500, untilExpiryMs, isolates = 1, next } = load;
  const vars = { RAFT_HISTORY: { keepRevisions: kept }, RAFT_LOG: { keepEntries: kept } };
  const scene = async (stage: World, { scale }: Conditions): Promise<Measured> => {
    const revision = (): number =>
      Number(stage.object("default/n1").sql.exec("SELECT * FROM kv_meta").toArray()[0]?.["revision"]);
    const round = async (first: number, calls: number): Promise<void> => {
      const one = (at: number) => stage.worker(first + at).request((raft) => call(raft, first + at));
      await every(stage, atRandom(stage, rates[rate]), calls, one);
      await stage.sleep(untilExpiryMs === undefined ? 0 : untilExpiryMs + restMs);
    };
    await round(0, ageing);
    const [calls, before] = [Math.ceil(count * scale), revision()];
    const measured = await account(stage, calls, () => round(ageing, calls), rate);
    // A request would wake the group and let it catch up, so this reads the table.
    assert.ok(untilExpiryMs === undefined || revision() > before + calls, "the bill was read before the keys expired");
    return measured;
  };
  return {
    name: `ledger, ${name}, ${rate}`,
    unit: "$",
    ...(next !== undefined && { nextTargets: [next] }),
    measure: (conditions) =>
      onStage({ ...conditions, vars, at: ["eu"], isolates }, (stage) => scene(stage, conditions)),
  };
}

/** Kept results expire after five minutes, so the bill begins after more than six. */
function ofClass(rate: Rate, count: number, next?: number): Figure {
  const settings = { nodeClass: cartClass, vars: { RAFT_LOG: { keepEntries: 500 } } };
  return {
    name: `ledger, method, ${rate}`,
    unit: "$",
    ...(next !== undefined && { nextTargets: [next] }),
    measure: (conditions) =>
      inWorld({ ...usualSettings, ...conditions, ...settings }, async (world) => {
        world.timeline.isTracing = false;
        await begin(world);
        const user = await warm(world, "eu");
        const round = (calls: number) =>
          every(world, atRandom(world, rates[rate]), calls, (at) => user.add(at % 20).then(served));
        await round(count);
        await world.sleep(Math.max(0, 400_000 - (1000 * count) / rates[rate]));
        const calls = Math.ceil(count * conditions.scale);
        return await account(world, calls, () => round(calls), rate);
      }),
  };
}

/** The bill of one call runs until the object has left memory. Another object has made the class's first call. */
function loneCall(name: string, earlierCalls: number): Figure {
  return {
    name: `ledger, ${name}`,
    unit: "$",
    measure: (conditions) =>
      inWorld({ ...usualSettings, ...conditions, nodeClass: cartClass }, async (world) => {
        world.timeline.isTracing = false;
        const user = new User(world, "eu");
        const rest = () => world.sleep(120_000);
        const call = () => user.add(1).then(served).then(rest);
        await user.addToEach(1).then(rest);
        for (let made = 0; made < earlierCalls; made += 1) await call();
        return await account(world, 1, call);
      }),
  };
}

const value = "v".repeat(100);
const put: Call = (raft, at) => raft.put(`k${at % 20}`, value);
const keyedPut: Call = (raft, at) => raft.put(`k${at % 20}`, value, { idempotencyKey: crypto.randomUUID() });
const readAndPut: Call = (raft, at) => raft.get(`k${at % 20}`).then(() => put(raft, at));
const session: Call = (raft, at) => raft.put(`s${at % 20}`, value, { ttlMs: day });
const limit: Call = (raft, at) => raft.limit(`user${at}`, { max: 5, windowMs: 10_000 });
const withLock: Call = (raft, at) => raft.withLock(`n${at % 20}`, async () => {});
const once: Call = (raft, at) => raft.once(`job${at}`, {}, async () => 1);
const lock: Call = async (raft, at) => {
  const taken = await raft.lock(`n${at}`, { ttlMs: 60_000 });
  assert.ok(taken.held);
  await raft.unlock(`n${at}`, { token: taken.token });
};

function expiring(ttlMs: number): Call {
  return (raft) => raft.put(`session/${crypto.randomUUID()}`, value, { ttlMs });
}

const wholeLife = { untilExpiryMs: day };
const long = { ageing: 2500, count: 2000, kept: 2000 };
const short = { ageing: 300, count: 200 };

export const figures: readonly Figure[] = [
  ofStore("put", put, "100 a second", { isolates: 3, next: 5.6 }),
  ofStore("put from 30 isolates", put, "100 a second", { isolates: 30 }),
  ofStore("put with a random idempotency key", keyedPut, "100 a second", { isolates: 3 }),
  ofStore("put", put, "10 a second", { isolates: 3, next: 10.5 }),
  ofStore("put after a read", readAndPut, "10 a second", { isolates: 3, next: 14.5 }),
  ofStore("put", put, "1 a second", { next: 17.5 }),
  ofStore("put", put, "1 a minute", { count: 200 }),
  ofStore("session that is put again with a TTL", session, "100 a second", { next: 6 }),
  ofStore("TTL of 10 s", expiring(10_000), "100 a second", { ...long, next: 16 }),
  ofStore("TTL of 10 minutes", expiring(600_000), "1 a second", { ageing: 1000 }),
  ofStore("TTL of 10 minutes", expiring(600_000), "1 a minute", short),
  ofStore("TTL of a day", expiring(day), "100 a second", { ...wholeLife, next: 29 }),
  ofStore("TTL of a day", expiring(day), "1 a second", { ...wholeLife, next: 53 }),
  ofStore("TTL of a day", expiring(day), "1 a minute", { ...wholeLife, ageing: 400, count: 300 }),
  ofStore("limit with a new name", limit, "100 a second", { ...long, next: 17 }),
  ofStore("limit with a new name", limit, "1 a minute", short),
  ofStore("lock and unlock", lock, "10 a second", { next: 31 }),
  ofStore("withLock", withLock, "10 a second", { next: 31 }),
  ofStore("once", once, "10 a second", { next: 35 }),
  ofClass("100 a second", 1000, 13.5),
  ofClass("1 a second", 400, 26),
  ofClass("1 a minute", 100),
  loneCall("first call of an object", 0),
  loneCall("method of an object that has left memory", 1),
];
