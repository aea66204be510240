/** Tests `cluster.advance` on a project with the store and three kinds of alarms. */

import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { bundleWorker } from "../../../../src/tools/local/bundle.ts";
import { startCluster, type TestCluster } from "../../../../src/tools/local/testing.ts";
import { projectPath } from "../../../harness/source-tree.ts";
import { patience } from "../patience.ts";

const [minute, day] = [60_000, 86_400_000];
const main = join(projectPath, "test/runtime/workers/clock-worker.ts");
const folder = mkdtempSync(join(tmpdir(), "durable-raft-clock-"));
let cluster: TestCluster;

beforeAll(async () => {
  const classes = { RAFT_NODE: "KeyValueNode", Scheduled: "Scheduled", Waiting: "Waiting", Plain: "Plain" };
  const settings = {
    name: "timed",
    main,
    compatibility_date: "2027-01-08",
    durable_objects: { bindings: Object.entries(classes).map(([name, own]) => ({ name, class_name: own })) },
    migrations: [{ tag: "v1", new_sqlite_classes: Object.values(classes) }],
    vars: { RAFT_MEMBERS: [{ id: "n1" }, { id: "n2" }, { id: "n3" }] },
  };
  const config = join(folder, "wrangler.json");
  writeFileSync(config, JSON.stringify(settings));
  cluster = await startCluster({ config });
});

afterAll(async () => {
  await cluster.stop();
  rmSync(folder, { recursive: true });
});

const timesAt = async (path: string): Promise<number[]> => await (await cluster.fetch(path)).json<number[]>();
const daysAt = async (path: string, sinceMs: number): Promise<number[]> =>
  (await timesAt(path)).map((timeMs) => Math.abs(Number(((timeMs - sinceMs) / day).toFixed(2))));

test("a key lasts until its TTL of a month has passed, and an open watch sees it expire", async () => {
  const raft = cluster.connect();
  await raft.put("trial", "active", { ttlMs: 30 * day });
  const watch = await raft.watch({ key: "trial" });
  await cluster.advance(30 * day - minute);
  expect(await raft.getText("trial", { consistency: "stale", maxStalenessMs: 30_000 })).toBe("active");
  await cluster.advance(minute);
  expect(await raft.getText("trial", { consistency: "stale", maxStalenessMs: 30_000 })).toBeNull();
  expect(await raft.getText("trial")).toBeNull();
  expect(await daysAt("/now", Date.now())).toEqual([30, 30, 30]);
  const seen = [];
  for await (const message of watch) if (message.type === "changes" && seen.push(...message.changes) > 0) break;
  expect(seen).toMatchObject([{ type: "delete" }]);
});

test.each([false, true])(
  "a limit that has refused calls opens after its retryAfterMs (sliding: %s)",
  async (sliding) => {
    const [raft, options] = [cluster.connect(), { max: 1, windowMs: day, sliding }];
    await raft.limit("mail", options);
    const { allowed, retryAfterMs } = await raft.limit("mail", options);
    expect(allowed).toBe(false);
    await cluster.advance(retryAfterMs);
    expect(await raft.limit("mail", options)).toMatchObject({ allowed: true });
  },
);

test("repeating schedules, and alarms that wait, run once at each of their times", async () => {
  const startMs = cluster.now();
  await timesAt(`/Scheduled/${2 * day}`);
  await timesAt(`/Waiting/${3 * day}`);
  await cluster.advance(10 * day);
  expect(await daysAt("/Scheduled", startMs)).toEqual([2, 4, 6, 8, 10]);
  expect(await daysAt("/Waiting", startMs)).toEqual([3, 6, 9]);
});

test("time that has passed counts after stopped leaders and a restart", async () => {
  const raft = cluster.connect();
  await raft.put("trial", "active", { ttlMs: 3 * day });
  await cluster.advance(day);
  await cluster.stopLeader();
  await cluster.stopLeader({ binding: "Scheduled", group: "one" });
  await cluster.advance(day);
  await cluster.restart();
  await cluster.advance(day - minute);
  expect(await raft.getText("trial")).toBe("active");
  await cluster.advance(minute);
  expect(await raft.getText("trial")).toBeNull();
  await cluster.advance(day);
  expect((await daysAt("/Scheduled", cluster.now())).slice(4)).toEqual([4, 2, 0]);
});

test.each([
  ["the store", "/_durable-raft/store/v1/watch?prefix=pinged/", (text: string) => cluster.connect().put(text, "yes")],
  ["a class", "/Scheduled", (body: string) => cluster.fetch("/Scheduled", { method: "POST", body })],
])("a WebSocket of %s that sends pings stays open through a jump, and after it", async (_, path, tell) => {
  const open = async () => {
    const socket = new WebSocket(cluster.url.replace("http", "ws") + path);
    const heard: string[] = [];
    socket.addEventListener("message", ({ data }) => heard.push(String(data)));
    socket.addEventListener("close", ({ reason }) => heard.push(`closed: ${reason}`));
    onTestFinished(() => socket.close());
    await once(socket, "open");
    socket.send("ping");
    await expect.poll(() => heard, patience).toContain("pong");
    return heard;
  };
  const before = await open();
  await cluster.advance(6 * minute);
  const after = await open();
  // Each further jump makes the leader look for silent sockets.
  for (const round of [1, 2, 3]) {
    await cluster.advance(minute);
    await tell(`pinged/${round}`);
    for (const heard of [before, after]) {
      await expect.poll(() => heard.join(), patience).toMatch(RegExp(`pinged/${round}|closed`));
    }
  }
  expect([...before, ...after].filter((text) => text.startsWith("closed"))).toEqual([]);
});

test("an alarm that a plain object sets after a jump fires in real time", async () => {
  await timesAt("/Plain/100");
  await expect.poll(() => daysAt("/Plain", cluster.now()), patience).toContain(0);
});

test.each([-1, Number.NaN, Infinity, "30d", undefined])("advance refuses %s", async (ms) => {
  await expect(cluster.advance(ms as number)).rejects.toThrow("takes a number of milliseconds");
});

test("a reset returns to the real time", async () => {
  await cluster.reset();
  expect(await daysAt("/now", Date.now())).toEqual([0, 0, 0]);
  expect(cluster.now()).toBeLessThanOrEqual(Date.now());
});

test("the bundle of a deployed Worker has no call that moves a clock", async () => {
  expect(/\.(?:skipTo|ignoreJump)\(|test-clock/.exec(await bundleWorker(main))?.[0]).toBeUndefined();
});

test("beside a store, stopLeader() without a group takes the store's default, and warns if only an object is in use", async () => {
  using printed = vi.spyOn(process.stdout, "write").mockReturnValue(true);
  await cluster.reset();
  await timesAt("/Scheduled");
  const stopped = await cluster.stopLeader();
  await cluster.connect().put("first", "write");
  expect((await cluster.leader()).id).not.toBe(stopped.id);
  expect(printed).toHaveBeenCalledWith(expect.stringContaining('{ binding: "Scheduled" }'));
});
