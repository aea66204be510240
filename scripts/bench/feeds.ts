/** Measures how fast watches, streams and `live` deliver to a reader that takes everything at once. */

import { EventEmitter, once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { connect, type ConnectOptions, type RaftClient } from "../../src/client/index.ts";
import { live } from "../../src/live/index.ts";
import { startLocalCluster } from "../lib/local-cluster.ts";
import type { Options } from "./options.ts";
import { serverSeconds } from "./processor-time.ts";
import { deleteFolder, newFolder } from "./scratch.ts";
import { scaled } from "./section.ts";
import { formatTable } from "./tables.ts";

const documentedBytes = 30_000_000;
const leastMegabytesPerSecond = 5;
const valueSizes = [1000, 50_000];
const keptMessages = 1000;
/** One request writes this much. */
const partBytes = 500_000;
/** Each connection is idle for this long first, and each reader that pauses does so for as long. */
const pauseMs = 2000;

interface Load {
  readonly url: string;
  /** The group, or the object. */
  readonly name: string;
  readonly valueBytes: number;
  readonly count: number;
}

interface Spent {
  readonly seconds: number;
  /** Of the reader and the server together. */
  readonly processorSeconds: number;
}

/** Each returns the time in which the reader has received all values. */
const feeds: Readonly<Record<string, (load: Load) => Promise<Spent>>> = {
  "watch, catching up": (load) => watchHistory(load, {}, 0),
  "watch, after its reader paused": (load) => watchHistory(load, {}, pauseMs),
  "watch without WebSocket, catching up": (load) => watchHistory(load, { fetch }, 0),
  "stream, reads after a pause": readStream,
  "live, catching up": catchUpLive,
  "live, after a pause, with the writes": followLive,
};

/** Returns false if one is too slow. Small values with their writes do not count: three nodes store each in one thread. */
export async function measureFeeds({ settings, only }: Options): Promise<boolean> {
  const folder = newFolder();
  const entry = "scripts/bench/feed-object.ts";
  const cluster = await startLocalCluster({ entry, statePath: folder, objects: { SPEAKERS: "Speaker" } });
  const rates = new Map<string, { rate: number; cell: string }[]>();
  try {
    for (const valueBytes of valueSizes) {
      const count = Math.ceil(scaled(documentedBytes, settings) / valueBytes);
      const load = { url: cluster.url.origin, name: `of-${valueBytes}`, valueBytes, count };
      await fill(load);
      for (const [name, measure] of Object.entries(feeds).filter(([one]) => one.includes(only))) {
        const { seconds, processorSeconds } = await measure(load);
        const megabytes = (count * valueBytes) / 1e6;
        const rate = megabytes / seconds;
        const cell = `${rate.toFixed(1)} (${(megabytes / processorSeconds).toFixed(1)})`;
        rates.set(name, [...(rates.get(name) ?? []), { rate, cell }]);
      }
    }
  } finally {
    await cluster.stop();
    deleteFolder(folder);
  }
  const head = ["feed", ...valueSizes.map((bytes) => `values of ${bytes / 1000} kB`)];
  const lines = Array.from(rates, ([name, own]) => [name, ...own.map(({ cell }) => cell)]);
  console.log("MB of values a second, and in brackets a second of processor time");
  console.log(formatTable({ title: "Feeds", head, lines }));
  const counted = [...rates].flatMap(([name, own]) => (feeds[name] === followLive ? own.slice(1) : own));
  return counted.every(({ rate }) => rate >= leastMegabytesPerSecond);
}

/** Returns the function that stops them. */
function startClocks(): (pausedMs?: number) => Spent {
  const [startMs, server, own] = [performance.now(), serverSeconds(), process.cpuUsage()];
  return (pausedMs = 0) => {
    const seconds = (performance.now() - startMs - pausedMs) / 1000;
    const { user, system } = process.cpuUsage(own);
    return { seconds, processorSeconds: serverSeconds() - server + (user + system) / 1e6 };
  };
}

function clientOf({ url, name }: Load, options: ConnectOptions = {}): RaftClient {
  return connect({ url, group: name, timeoutMs: 120_000, ...options });
}

/** The numbers of values in the parts. */
function partsOf({ count, valueBytes }: Load): number[] {
  const most = Math.floor(partBytes / valueBytes);
  return Array.from({ length: Math.ceil(count / most) }, (_, at) => Math.min(most, count - at * most));
}

async function fill(load: Load): Promise<void> {
  const raft = clientOf(load);
  const put = { key: "value", value: "x".repeat(load.valueBytes) };
  for (const length of partsOf(load)) await raft.batch(Array.from({ length }, () => ({ put })));
}

async function watchHistory(load: Load, options: ConnectOptions, readerPauseMs: number): Promise<Spent> {
  const stop = startClocks();
  using watch = await clientOf(load, options).watch({ all: true, from: 1 });
  await sleep(readerPauseMs);
  for (let seen = 0; seen < load.count;) {
    const message = await watch.next();
    if (message?.type !== "changes") throw new Error(`the watch ended after ${seen} changes`);
    seen += message.changes.length;
  }
  return stop(readerPauseMs);
}

/** Reads 100 values at a time, because the pace of single commands is not that of the connection. */
async function readStream(load: Load): Promise<Spent> {
  const raft = clientOf(load, { stream: true });
  await raft.get("value");
  await sleep(pauseMs);
  const stop = startClocks();
  for (let read = 0; read < load.count; read += 100) {
    await raft.getMany(Array.from({ length: Math.min(100, load.count - read) }, () => "value"));
  }
  raft.close();
  return stop();
}

/** @param before gets the number of messages that there will be after the next request */
async function say(address: string, load: Load, before?: (said: number) => Promise<void>): Promise<void> {
  let said = 0;
  for (const count of partsOf(load)) {
    said += count;
    await before?.(said);
    const { status } = await fetch(`${address}/${count}/${load.valueBytes}`);
    if (status !== 204) throw new Error(`the object responded with ${status}`);
  }
}

/** One connection after the other reads all that the object keeps. */
async function catchUpLive(load: Load): Promise<Spent> {
  const address = `${load.url}/speaker/kept-${load.name}`;
  const kept = Math.min(load.count, keptMessages);
  await say(address, { ...load, count: kept });
  const stop = startClocks();
  for (let left = load.count; left > 0; left -= kept) {
    const done = Promise.withResolvers<void>();
    let seen = Math.max(0, kept - left);
    const connection = live(`${address}?after=${seen}`, {
      onState: () => done.reject(new Error("messages were missed")),
      onMessage: () => {
        seen += 1;
        if (seen === kept) done.resolve();
      },
    });
    await done.promise.finally(() => connection.close());
  }
  return stop();
}

async function followLive(load: Load): Promise<Spent> {
  const address = `${load.url}/speaker/${load.name}`;
  const [begun, done] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const arrivals = new EventEmitter();
  let seen = 0;
  // An object does not wait for its readers. One that falls behind by more than it keeps misses messages, however fast it reads.
  const untilKept = async (said: number): Promise<void> => {
    if (said - seen > keptMessages) await once(arrivals, `${said - keptMessages}`);
  };
  const connection = live(address, {
    onState: (_, { missed }) => (missed ? done.reject(new Error("messages were missed")) : begun.resolve()),
    onMessage: () => {
      seen += 1;
      arrivals.emit(`${seen}`);
      if (seen === load.count) done.resolve();
    },
  });
  try {
    await begun.promise;
    await sleep(pauseMs);
    const stop = startClocks();
    await Promise.all([say(address, load, untilKept), done.promise]);
    return stop();
  } finally {
    connection.close();
  }
}
