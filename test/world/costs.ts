/** What the objects of a group cost, and the rates that distance allows. */

import { type Bill, dollarsOf } from "./meter.ts";
import { atRandom, begin, every, type Figure, restMs, served, tokenIn, warm } from "./scenes.ts";
import { type Answer, cartClass, type User } from "./user.ts";
import { inWorld, type World } from "./world.ts";

const minutesInMonth = 43_200;

interface Use {
  readonly count: number;
  readonly intervalOf: (world: World) => () => number;
  /** How many of these calls the figure is for. */
  readonly billed: number;
  readonly idleWithLeases?: true;
}

type Call = (number: number) => Promise<Answer>;

function cost(name: string, target: number, use: Use, callOf: (user: User) => Call | Promise<Call>): Figure {
  return {
    name,
    unit: "$",
    targets: [target],
    measure: (conditions) =>
      inWorld({ ...conditions, seed: 0, idleWithLeases: use.idleWithLeases ?? false }, async (world) => {
        world.timeline.isTracing = false;
        await begin(world);
        const call = await callOf(await warm(world, "eu"));
        const intervalMs = use.intervalOf(world);
        // The group finds its pace first.
        await every(world, intervalMs, 3, (number) => call(-1 - number));
        for (const meter of world.meters()) meter.rowsByTable.clear();
        const [before, count] = [world.bill(), Math.ceil(use.count * conditions.scale)];
        for (const answer of await every(world, intervalMs, count, call)) served(answer);
        const after = world.bill();
        const each = (item: keyof Bill): number => (after[item] - before[item]) / count;
        const [requests, rows, activeMs] = [each("requests"), each("rows"), each("activeMs")];
        const detail = `each: ${requests.toFixed(1)} requests, ${rows.toFixed(1)} rows, ${activeMs.toFixed(0)} ms`;
        const trace = world
          .meters()
          .map(({ rowsByTable }) =>
            [...rowsByTable].map(([table, all]) => `${table} ${(all / count).toFixed(1)}`).join(", "),
          );
        return { values: [dollarsOf({ requests, rows, activeMs }) * use.billed], detail, trace };
      }),
  };
}

function monthly(perMinute: number): Use {
  return { count: 20, intervalOf: () => () => 60_000 / perMinute, billed: perMinute * minutesInMonth };
}

function million(perSecond: number): Use {
  return { count: 600, intervalOf: (world) => atRandom(world, perSecond), billed: 1e6 };
}

/** The client sends an `Idempotency-Key` with each write. */
function clientWrites(user: User): Call {
  return (number) => user.put(`k${number % 500}`, { "idempotency-key": `k${number}` });
}

async function renewals(user: User): Promise<Call> {
  const token = tokenIn(await user.ask("POST", "locks/l?ttl=60s"));
  return () => user.ask("POST", `locks/l/renew?token=${token}`);
}

const crowd: Figure = {
  name: "replicated calls of 20 callers",
  unit: "a second",
  targets: [270],
  measure: (conditions) =>
    inWorld({ ...conditions, seed: 0, nodeClass: cartClass }, async (world) => {
      world.timeline.isTracing = false;
      await begin(world);
      const users = [await warm(world, "eu"), await warm(world, "eu")];
      const seconds = 5 * conditions.scale;
      const untilMs = world.nowMs + seconds * 1000;
      let calls = 0;
      const callAgain = async (_: unknown, caller: number): Promise<void> => {
        await world.sleep(world.random.next() * 50);
        for (; world.nowMs < untilMs; calls += 1) served(await (users[caller % 2] as User).add(caller));
      };
      await Promise.all(Array.from({ length: 20 }, callAgain));
      return { values: [calls / seconds], detail: "through two isolates in Europe" };
    }),
};

const snapshot: Figure = {
  name: "snapshot from Europe to Asia",
  unit: "MB/s",
  targets: [4],
  measure: (conditions) =>
    inWorld({ ...conditions, seed: 0 }, async (world) => {
      world.timeline.isTracing = false;
      const [admin, megabytes] = [await begin(world), 24];
      const body = "v".repeat(500_000);
      for (let key = 0; key < 2 * megabytes; key += 1) served(await admin.ask("PUT", `kv/large${key}`, { body }));
      world.regions.set("n4", "apac");
      const sinceMs = world.nowMs;
      const learner = JSON.stringify({ id: "n4", role: "learner", location_hint: "apac" });
      served(await admin.ask("POST", "cluster/members", { body: learner }));
      const appliedAt = (id: string): number => world.object(`default/${id}`).node?.driver.raft.log.appliedIndex ?? 0;
      while (appliedAt("n4") < appliedAt("n1") && world.nowMs < sinceMs + restMs) await world.sleep(50);
      return { values: [(1000 * megabytes) / (world.nowMs - sinceMs)], detail: "24 MB, with unlimited bandwidth" };
    }),
};

export const costs: readonly Figure[] = [
  cost("a month of one write a minute", 1, monthly(1), (user) => (number) => user.put(`k${number}`)),
  cost("a month of one read a minute", 0.3, { ...monthly(1), count: 500 }, (user) => () => user.get()),
  cost("a month of a held lock", 4, monthly(3), renewals),
  cost("the same with idleWithLeases", 4, { ...monthly(3), idleWithLeases: true }, renewals),
  cost("a million writes of the client, at 100 a second", 7, million(100), clientWrites),
  cost("a million writes of the client, at 1 a second", 12, million(1), clientWrites),
  crowd,
  snapshot,
];
