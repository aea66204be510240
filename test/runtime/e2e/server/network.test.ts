/** Runs the smoke run and the heavy requests under the rules of Cloudflare's network, and counts what has happened. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, test, type TestContext } from "vitest";
import { type LocalCluster, type LocalClusterOptions, startLocalCluster } from "../../../harness/local-cluster.ts";
import type { Counts } from "../../../../src/tools/emulator/network/world.ts";
import {
  checkAcknowledged,
  checkContents,
  checkCrashes,
  checkLeaders,
  checkOnce,
  checkReadBack,
} from "../../smoke/checks.ts";
import { readDataSet } from "../../smoke/data-set.ts";
import { Leaderships } from "../../smoke/leaderships.ts";
import { runLoad } from "../../smoke/load.ts";
import { patience } from "../patience.ts";
import { heavyRequests, type HeavySizes, writeKeys } from "./heavy-requests.ts";

interface Network {
  readonly cluster: LocalCluster;
  readonly origin: string;
  readonly leaderships: Leaderships;
  readonly log: readonly string[];
  counts(): Promise<Counts>;
}

/** A start ends the bundler, which another one may be using. */
let lastStart: Promise<unknown> = Promise.resolve();

async function startNetwork({ onTestFinished }: TestContext): Promise<Network> {
  const statePath = mkdtempSync(join(tmpdir(), "durable-raft-network-"));
  const leaderships = new Leaderships();
  const log: string[] = [];
  const options: LocalClusterOptions = {
    statePath,
    entry: "test/runtime/workers/network-worker.ts",
    variables: { RAFT_PROFILE: "world" },
    onLog: (line) => {
      leaderships.see(line);
      log.push(line);
    },
  };
  const starting = lastStart.then(() => startLocalCluster(options));
  lastStart = starting.catch(() => undefined);
  const cluster = await starting;
  onTestFinished(async () => {
    await cluster.stop();
    rmSync(statePath, { recursive: true });
  });
  await cluster.untilReady(patience.timeout);
  const { origin } = cluster.url;
  const counts = async (): Promise<Counts> =>
    (await (await fetch(`${origin}/_durable-raft/network`)).json<{ counts: Counts }>()).counts;
  return { cluster, origin, leaderships, log, counts };
}

const smallSizes: HeavySizes = {
  leaseKeys: 200,
  returnedKeys: 500,
  lifetimeMs: 1000,
  sessions: 1,
  largeLines: 10,
  largeValues: 1,
  comparingTxns: 5,
  clients: 50,
  lockWaitMs: 200,
  watches: 50,
};

/** No work may break a rule, whatever it is. */
const unbroken = { too_deep: 0, past_alarms: 0, r2_refusals: 0, queued_calls: 0 };
/** On a busy machine a few timers in a row can be overdue when they are set. Work in steps that holds a clock has hundreds. */
const maxTimerChain = 10;

// The runs mostly wait for the network.
describe.concurrent("on the network", () => {
  test("each write takes effect once while the leader crashes three times", async (context) => {
    const { expect } = context;
    const { cluster, leaderships, counts } = await startNetwork(context);
    const [pairs, clients] = [readDataSet().slice(0, 400), 32];
    const result = await runLoad(cluster, leaderships, pairs, clients);
    const checks = [
      checkAcknowledged(pairs, result),
      checkCrashes(result, leaderships),
      await checkReadBack(cluster, result.acknowledgements, clients),
      await checkOnce(cluster, pairs.length),
      await checkContents(cluster, pairs.length),
      checkLeaders(leaderships),
    ];
    expect(checks.filter(({ passed }) => !passed)).toEqual([]);
    const counted = await counts();
    expect(counted).toMatchObject(unbroken);
    expect(counted.max_timer_chain).toBeLessThan(maxTimerChain);
    expect(counted.isolates).toBeGreaterThanOrEqual(4);
  });

  test("heavy requests succeed without an election, and no work holds a node's clock", async (context) => {
    const { expect } = context;
    const { origin, leaderships, log, counts } = await startNetwork(context);
    const keys = 2000;
    await writeKeys(origin, keys);
    const watches = await Promise.all(Array.from({ length: 30 }, () => fetch(`${origin}/v1/watch?prefix=small/0/`)));
    for (const { body } of watches) body?.pipeTo(new WritableStream()).catch(() => undefined);
    const unusual: Record<string, string> = {};
    for (const { name, prepare, send } of heavyRequests(origin, origin, keys, smallSizes)) {
      // Local workerd takes 15 s to notice that their clients have left.
      if (name.endsWith("watches that begin at once")) continue;
      // A compaction reads the present revision from this key.
      if (name.startsWith("compaction")) await fetch(`${origin}/v1/kv/probe`, { method: "PUT", body: "1" });
      await prepare?.();
      const response = await send();
      if (!/^200 |^$/.test(response)) unusual[name] = response;
    }
    expect(unusual).toEqual({
      "write with 127 sorted reads": expect.stringMatching(/^400 /) as unknown,
      "watch from revision 1": `${2 * keys} events`,
      "50 requests to a Worker that only answers": '{"200":49,"201":1}',
      "50 writes": '{"200":50}',
      "50 clients that wait for a lock": '{"409":50}',
      "watch of the deletion of all keys, values before": `${keys - 3 * smallSizes.returnedKeys} events`,
    });
    expect(log.filter((line) => /"event":"(?:abort|internal_error)"/.test(line))).toEqual([]);
    const counted = await counts();
    expect({ ...counted, terms: leaderships.terms }).toMatchObject({ ...unbroken, terms: 1 });
    expect(counted.max_timer_chain).toBeLessThan(maxTimerChain);
  });
});
