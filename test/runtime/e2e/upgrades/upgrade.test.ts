/** Upgrades a group from the previous release node by node, with a rollback in between, while clients use it. */

import { afterAll, beforeAll, expect, test } from "vitest";
import { clusterTimeoutMs } from "../../chaos/client-api.ts";
import { etcdApi } from "../../chaos/etcd-api.ts";
import { heldLocks, readEverything, watchersBehind } from "../../chaos/final-state.ts";
import { closeConnections, send } from "../../chaos/http.ts";
import { Load } from "../../chaos/load.ts";
import { LockClient } from "../../chaos/lock-clients.ts";
import { Record } from "../../chaos/record.ts";
import { restApi } from "../../chaos/rest-api.ts";
import { restWatch } from "../../chaos/rest-watch.ts";
import { checkRun, checkLocks, checkWatchers } from "../../chaos/verdict.ts";
import { Watcher } from "../../chaos/watchers.ts";
import { previousRelease } from "../../../releases/nodes.ts";
import { Random } from "../../../simulation/core/random.ts";
import { CountingClient } from "../counting-client.ts";
import { MixedCluster, type Release } from "./mixed-cluster.ts";
import { patience } from "../patience.ts";

const seed = 7;
const all = ["n1", "n2", "n3"];

let cluster: MixedCluster;

afterAll(closeConnections);

interface GroupView {
  readonly nodes: readonly { readonly quiescent?: boolean }[];
}

/** Waits until the group is quiescent, and compares the tables on the nodes' disks. */
async function expectEqualTables(): Promise<void> {
  const quiescent = async (): Promise<unknown> => {
    const view = (await cluster.call("GET", "/v1/cluster")) as GroupView | null;
    return view?.nodes.map((node) => node.quiescent);
  };
  await expect.poll(quiescent, { ...patience, interval: 100 }).toEqual([true, true, true]);
  const [first = [], ...others] = cluster.nodes.map((node) => node.rows());
  expect(first.length).toBeGreaterThan(50);
  for (const rows of others) expect(rows).toEqual(first);
}

/** Sends a request to the Worker in front of a node. Returns the status, 0 without a response, and the text. */
async function ask(
  node: string,
  method: "GET" | "PUT" | "POST",
  path: string,
  body: string | null = null,
  headers = {},
) {
  const url = cluster.nodes.find(({ id }) => id === node)?.url ?? "";
  const separator = path.includes("?") ? "&" : "?";
  const address = `${url}/v1/${path}${separator}timeout=${clusterTimeoutMs}ms`;
  const outcome = await send(method, address, headers, body);
  return typeof outcome === "object" ? outcome : { status: 0, text: outcome };
}

beforeAll(async () => {
  cluster = await MixedCluster.make(previousRelease);
  await cluster.deploy("released", ...all);
  await cluster.untilReady(...all);
});

afterAll(async () => {
  await cluster.stop();
});

test("clients see one consistent store throughout the upgrade", async () => {
  const record = new Record();
  const urls = (): readonly string[] => cluster.urls();
  const load = new Load({ record, apis: [restApi, etcdApi], nodeIds: all, urls }, seed);
  const locks = ["l1", "l2"].map((id) => new LockClient(id, new Random(seed, id), urls));
  const watchers = ["w1", "w2"].map((id) => new Watcher(id, restWatch, new Random(seed, id), urls));
  const counting = [1, 5, 25].map((lines) => new CountingClient(`counter-${lines}`, lines, urls));
  const writers = [load, ...locks, ...counting];
  const clients = Promise.all([load.run(3), ...[...locks, ...watchers, ...counting].map((client) => client.run())]);
  /** Waits until each counting client has had another batch acknowledged by the present mixture of releases. */
  const untilUsed = async (): Promise<void> => {
    const before = counting.map(({ count }) => count);
    await expect.poll(() => counting.every(({ count }, at) => count > before[at]!), patience).toBe(true);
  };
  const deploy = async (release: Release, ...ids: readonly string[]): Promise<void> => {
    await cluster.deploy(release, ...ids);
    await cluster.untilReady(...all);
    await untilUsed();
  };
  await untilUsed();
  await deploy("present", "n1");
  await deploy("present", "n2");
  for (const client of writers) client.hush(true);
  await expectEqualTables();
  for (const client of writers) client.hush(false);
  await deploy("released", "n1");
  await deploy("present", "n1", "n3");
  for (const client of writers) client.stop();
  await readEverything(cluster, load.rounds, record);
  const behind = await watchersBehind(cluster, watchers);
  for (const watcher of watchers) watcher.stop();
  await clients;
  const verdicts = [
    ...checkRun(record, cluster.leaderships),
    checkWatchers(watchers, record, behind),
    checkLocks(locks, await heldLocks(cluster)),
  ];
  expect(verdicts.flatMap(({ findings }) => findings)).toEqual([]);
  expect(counting.flatMap(({ findings }) => findings)).toEqual([]);
  expect(counting.map(({ count }) => count)).not.toContain(0);
  await expectEqualTables();
});

test("after the upgrade a repeated batch takes effect once", async () => {
  const opened = async (): Promise<string> => (await ask("n2", "POST", "sessions", "{}")).text;
  await expect.poll(opened, patience).toContain('"id"');
  const { id } = JSON.parse(await opened()) as { readonly id: string };
  const add = async (lines: number, key: string): Promise<void> => {
    const headers = { "idempotency-key": key, "idempotency-session": id };
    const body = '{"increment":{"key":"mended"}}\n'.repeat(lines);
    const codes = async (): Promise<unknown> => {
      const { status, text } = await ask("n2", "POST", "batch", body, headers);
      return [status, ...new Set(text.match(/"code":"(?!result_forgotten)\w+"/g))];
    };
    // A busy machine may need several attempts for all lines.
    await expect.poll(codes, patience).toEqual([200]);
  };
  // These are more lines than a session remembers with their results.
  await add(1000, "lost");
  await add(200, "later");
  await add(1000, "lost");
  const count = async (): Promise<string> => (await ask("n2", "GET", "kv/mended")).text;
  await expect.poll(count, patience).toBe("1200");
});

test("nodes that go back afterwards lose nothing", async () => {
  const write = async (node: string, value: string): Promise<number> =>
    (await ask(node, "PUT", "kv/value", value)).status;
  const untilWritten = async (node: string, value: string): Promise<void> => {
    await expect.poll(() => write(node, value), patience).toBeOneOf([200, 201]);
  };
  await untilWritten("n3", "1");
  await cluster.deploy("released", "n1");
  await untilWritten("n3", "2");
  const expectRead = async (node: string, value: string): Promise<void> => {
    const read = await ask(node, "GET", "kv/value");
    expect(read.status === 200 ? read.text : value).toBe(value);
  };
  await expectRead("n1", "2");
  await cluster.deploy("released", "n2");
  for (const node of all) {
    await untilWritten(node, "2");
    // A leader may still answer for the rest of its lease.
    await expectRead(node, "2");
  }
  await cluster.deploy("present", "n1", "n2");
  await cluster.untilReady(...all);
  await untilWritten("n1", "4");
  const count = async (): Promise<string> => (await ask("n1", "GET", "kv/mended")).text;
  await expect.poll(count, patience).toBe("1200");
  await expectEqualTables();
});
