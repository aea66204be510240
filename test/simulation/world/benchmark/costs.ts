/** What a month of a light load costs, and the rates that distance allows. */

import { connect, type RaftClient } from "../../../../src/client/index.ts";
import { idleSocketCosts } from "../replicated/idle-sockets.ts";
import { begin, every, type Figure, restMs, served, tokenIn, warm } from "./scenes.ts";
import { cartClass, User } from "../user.ts";
import { inWorld, type World } from "../world.ts";

const minutesInMonth = 43_200;

interface Use {
  readonly count: number;
  readonly intervalMs: number;
  /** How many of these calls the figure is for. */
  readonly billed: number;
  /** So many calls come first. */
  readonly ageing: number;
  readonly idleWithLeases?: true;
}

type Call = (number: number) => Promise<unknown>;

const value = "v".repeat(100);
/** A short history and log reach the state of an old group sooner. */
const kept = 500;
const aged = { RAFT_HISTORY: { keepRevisions: kept }, RAFT_LOG: { keepEntries: kept } };

function clientOf({ client }: User): RaftClient {
  const fetch = async (url: string, { method = "GET", headers, body }: RequestInit): Promise<Response> => {
    const sent = { headers: headers as Record<string, string>, body: (body ?? "") as string };
    return (await client.fetch(method, url.slice(url.indexOf("/v1/") + 4), sent)) as unknown as Response;
  };
  return connect({ fetch });
}

/** Makes a revision for each write, to so many keys in turn. */
async function fill(world: World, user: User, count: number, keys: number): Promise<void> {
  for (let first = 0; first < count; first += 500) {
    const length = Math.min(500, count - first);
    const lines = Array.from({ length }, (_, at) => JSON.stringify({ put: { key: `k${(first + at) % keys}`, value } }));
    served(await user.ask("POST", "batch", { body: lines.join("\n") }));
  }
  const revision = world.object("default/n1").sql.exec("SELECT revision FROM kv_meta").toArray()[0]?.["revision"];
  if (Number(revision) < count / 2) throw new Error("the batches were refused");
}

function cost(
  name: string,
  use: Use,
  callOf: (raft: RaftClient, user: User) => Call | Promise<Call>,
  target?: number,
): Figure {
  const vars = aged;
  return {
    name,
    unit: "$",
    ...(target !== undefined && { targets: [target] }),
    measure: (conditions) =>
      inWorld({ ...conditions, seed: 0, vars, idleWithLeases: use.idleWithLeases ?? false }, async (world) => {
        world.timeline.isTracing = false;
        await begin(world);
        const user = await warm(world, "eu");
        const raft = clientOf(user);
        const call = await callOf(raft, user);
        const intervalMs = (): number => use.intervalMs;
        await every(world, intervalMs, use.ageing, call);
        const count = Math.ceil(use.count * conditions.scale);
        const { dollarsPerMillion, requests, rows, rowsRead, activeMs } = await world.metered(count, () =>
          every(world, intervalMs, count, (number) => call(use.ageing + number)),
        );
        const detail = `each: ${requests.toFixed(1)} requests, ${rows.toFixed(1)} rows written, ${rowsRead.toFixed(0)} read, ${activeMs.toFixed(0)} ms`;
        return { values: [(dollarsPerMillion * use.billed) / 1e6], detail };
      }),
  };
}

function monthly(perMinute: number): Use {
  return { count: 20, ageing: 3, intervalMs: 60_000 / perMinute, billed: perMinute * minutesInMonth };
}

const young: Use = { ...monthly(1), ageing: 12 };

function expiringPuts(ttl: string): (raft: RaftClient, user: User) => Call {
  return (_, user) => (number) => user.put(`k${number}?ttl=${ttl}`).then(served);
}

async function renewals(_: RaftClient, user: User): Promise<Call> {
  const token = tokenIn(await user.ask("POST", "locks/l?ttl=60s"));
  return () => user.ask("POST", `locks/l/renew?token=${token}`).then(served);
}

const coldRead: Figure = {
  name: "rows that a cold read reads in a used group",
  unit: "rows",
  targets: [1000],
  measure: (conditions) =>
    inWorld({ ...conditions, seed: 0 }, async (world) => {
      world.timeline.isTracing = false;
      await fill(world, await begin(world), 8000, 500);
      await world.sleep(restMs);
      const before = world.bill().rowsRead;
      served(await new User(world, "eu").get());
      await world.sleep(1000);
      return {
        values: [world.bill().rowsRead - before],
        detail: "after 8,000 writes to 500 other keys",
      };
    }),
};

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
  cost("a month of one write a minute", monthly(1), (_, user) => (number) => user.put(`k${number}`).then(served)),
  cost("the same with a TTL of 10 minutes, young", young, expiringPuts("10m")),
  cost("the same with a TTL of 20 seconds, young", young, expiringPuts("20s")),
  cost("a month of one read a minute", { ...monthly(1), count: 500 }, (raft) => () => raft.get("k"), 0.3),
  coldRead,
  cost("a month of a held lock", monthly(3), renewals),
  cost("the same with idleWithLeases", { ...monthly(3), idleWithLeases: true }, renewals, 4),
  ...idleSocketCosts,
  crowd,
  snapshot,
];
