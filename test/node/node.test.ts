/** Tests a whole node with its clock, alarm and peers: its status, metrics and logs. */

import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { PeerSizes } from "../../src/node/capacity/store-size.ts";
import { firstRequests } from "../../src/node/turn/admission.ts";
import { AlarmTimer, MonotonicClock } from "../../src/node/base/timers.ts";
import { answerClient, type ClientCall } from "../../src/node/calls/client-calls.ts";
import { Node } from "../../src/node/node.ts";
import { defaultSnapshotLimits } from "../../src/node/snapshot/snapshots.ts";
import { SqlSnapshots } from "../../src/node/snapshot/sql-snapshots.ts";
import type { CallAnswer } from "../../src/node/transport/transport.ts";
import { encodeAttempt, internalHeader, internalPath } from "../../src/node/protocol/calls.ts";
import type { Message } from "../../src/raft/message.ts";
import type { CommittedCommand } from "../../src/node/state-machine.ts";
import { membershipOf } from "./group-membership.ts";
import { options, threeVoters } from "./host.ts";
import { plainTimers } from "./manual-timers.ts";
import { obeys } from "./obedient-peer.ts";
import { decode, Disk, encode, WordList } from "./word-list.ts";

let alarms: number[];
let aborts: string[];
let callsEnded: number;
/** How calls to each peer end. Default `obeys`. */
let peers: Record<string, (messages: readonly Message[]) => CallAnswer>;
/** The rules that the state machines of the peers know; 0 if missing. */
let rulesOfPeers: Record<string, number>;
let storeBytes: number;
let lines: Record<string, unknown>[];
let disk: Disk;
let machine: WordList;
let node: Node;

beforeEach(() => {
  vi.useFakeTimers({ now: 1_000_000 });
  vi.spyOn(console, "log").mockImplementation((line) => void lines.push(JSON.parse(String(line)) as never));
  alarms = [];
  aborts = [];
  callsEnded = 0;
  lines = [];
  storeBytes = 0;
  peers = {};
  rulesOfPeers = {};
  disk = new Disk(threeVoters);
  machine = new WordList(disk.sql);
  const storage = disk.storage();
  const clock = new MonotonicClock();
  const timer = new AlarmTimer(
    { getAlarm: () => Promise.resolve(null), setAlarm: (atMs) => Promise.resolve(void alarms.push(atMs)) },
    clock,
  );
  const stored = storage.open()!;
  node = new Node(stored, options, {
    membership: membershipOf(stored),
    kind: "store",
    version: "0.10.0",
    join: () => Promise.reject(new Error("no node responds")),
    storage,
    snapshots: new SqlSnapshots(disk.sql),
    limits: defaultSnapshotLimits,
    machine,
    renewMachine: () => machine,
    clock,
    timer,
    timers: plainTimers,
    calls: {
      call: (to, messages) => Promise.resolve((peers[to] ?? obeys)(messages)),
      sendPart: () => Promise.resolve({ result: "unreachable", detail: "no node responds" }),
      ask: () => Promise.resolve(null),
      end: () => void (callsEnded += 1),
      reclaimCapacityFor: () => false,
      delays: () => false,
      rulesOf: (peer) => rulesOfPeers[peer] ?? 0,
      sizes: new PeerSizes(),
    },
    claimCapacityFor: () => true,
    setMembers: () => {},
    random: () => 0.5,
    abort: (reason) => void aborts.push(reason),
    storeSize: () => ({ bytes: storeBytes, limit: 1e9 }),
  });
  node.start();
});

afterEach(() => {
  vi.restoreAllMocks();
  vi.useRealTimers();
});

const gone = (): CallAnswer => ({ result: "unreachable", detail: "HTTP 503" });

/** Advances time and runs due alarms. */
async function pass(durationMs: number): Promise<void> {
  const endMs = Date.now() + durationMs;
  while (Date.now() < endMs) {
    await vi.advanceTimersByTimeAsync(1);
    const alarmMs = alarms.at(-1);
    if (alarmMs !== undefined && alarmMs <= Date.now()) {
      alarms = [];
      node.alarm();
    }
  }
}

function metric(name: string, ...labels: readonly string[]): number {
  const found = node
    .metricsText()
    .split("\n")
    .filter((line) => line.startsWith(`${name}{`) && labels.every((label) => line.includes(label)));
  return found.reduce((sum, line) => sum + Number(line.slice(line.lastIndexOf(" ") + 1)), 0);
}

test.each([
  [2000, 2000],
  [90_000, 0],
])("an alarm for a time in %i ms advances the clock by %i ms", async (aheadMs, advancedMs) => {
  await pass(300);
  node.alarm(Date.now() + aheadMs);
  expect(node.nowMs() - Date.now()).toBe(advancedMs);
});

describe("the log", () => {
  test("has a line for each change of role, and nothing else while all is well", async () => {
    await pass(1000);
    const common = { event: "role", group: "g", node: "n1" };
    const campaign = { ...common, cause: "restart", lastContactMs: null };
    expect(lines).toEqual([
      { ...common, role: "follower", term: 0, leader: null },
      { ...campaign, role: "preCandidate", term: 0, leader: null },
      { ...campaign, role: "candidate", term: 1, leader: null },
      { ...campaign, role: "leader", term: 1, leader: "n1" },
    ]);
  });

  test("says when a peer ceases to answer and when it answers again, and not how often it did not", async () => {
    await pass(300);
    lines = [];
    peers["n3"] = gone;
    await pass(500);
    delete peers["n3"];
    await pass(200);
    const common = { event: "peer", group: "g", node: "n1", peer: "n3" };
    expect(lines).toEqual([
      { ...common, result: "unreachable", detail: "HTTP 503" },
      { ...common, result: "ok", failures: expect.any(Number) as number },
    ]);
    expect(lines[1]!["failures"]).toBeGreaterThan(5);
  });

  test("says why a node ends itself", async () => {
    await pass(300);
    machine.failsAt = "b";
    const outcome = propose(encode("b"));
    outcome.catch(() => {});
    await pass(5);
    vi.useRealTimers();
    await new Promise((resolve) => setTimeout(resolve, 5));
    expect(aborts).toEqual(["Error: broken by b"]);
    expect(lines.at(-1)).toEqual({ event: "abort", group: "g", node: "n1", reason: "Error: broken by b" });
  });
});

async function propose(command: Uint8Array) {
  return (await node.requests.proposeAll([command], 1000))[0];
}

test("a full store judges a command by the state after all answered ones", async () => {
  Object.assign(machine, {
    predictResult: ({ command }: CommittedCommand) => command,
    apply: (commands: readonly CommittedCommand[]) => {
      WordList.prototype.apply.call(machine, commands);
      return commands.map(({ command }) => command);
    },
    grows: (command: Uint8Array) => !machine.words().includes(decode(command)),
  });
  storeBytes = 0.899e9;
  await pass(2000);
  const first = propose(encode("a"));
  await pass(5);
  expect(await first).toMatchObject({ done: true });
  expect(machine.words()).toEqual([]);
  storeBytes = 0.901e9;
  await pass(20);
  const again = propose(encode("a"));
  await pass(20);
  expect(await again).toMatchObject({ done: true });
});

test("a sequence that needs no results keeps none", async () => {
  await pass(300);
  const sent = [false, true].map((omitsResults) =>
    node.requests.proposeAll([encode("a")], 1000, { refusal: null, omitsResults }),
  );
  await pass(20);
  const outcomes = (await Promise.all(sent)).flat();
  expect(outcomes.map((one) => (one.done ? one.result.length > 0 : one.code))).toEqual([true, false]);
});

describe("the metrics", () => {
  test("count calls by peer and result, and the heartbeats that a peer missed", async () => {
    await pass(300);
    expect(metric("durable_raft_heartbeats_missed_total")).toBe(0);
    peers["n3"] = gone;
    const sent = metric("durable_raft_heartbeats_sent_total");
    const called = metric("durable_raft_peer_calls_total", 'peer="n2"', 'result="ok"');
    await pass(500);
    const beats = (metric("durable_raft_heartbeats_sent_total") - sent) / 2;
    expect(beats).toBe(10);
    expect(metric("durable_raft_heartbeats_missed_total", 'peer="n3"')).toBe(10);
    expect(metric("durable_raft_heartbeats_missed_total", 'peer="n2"')).toBe(0);
    expect(metric("durable_raft_peer_calls_total", 'peer="n2"', 'result="ok"')).toBe(called + 10);
    expect(metric("durable_raft_peer_calls_total", 'peer="n3"', 'result="unreachable"')).toBeGreaterThanOrEqual(10);
  });

  test("count the requests that the node refuses for lack of time or room", async () => {
    await pass(300);
    const refused = "durable_raft_requests_refused_total";
    const writes = Array.from({ length: firstRequests + 3 }, () => propose(encode("a")));
    await pass(20);
    await Promise.all(writes);
    expect([metric(refused, 'reason="overloaded"'), metric(refused, 'reason="store_full"')]).toEqual([3, 0]);
    storeBytes = 1e9;
    await pass(10_000);
    const batch = node.requests.proposeAll([encode("a"), encode("b")], 1000);
    await pass(20);
    await batch;
    expect([metric(refused, 'reason="overloaded"'), metric(refused, 'reason="store_full"')]).toEqual([3, 2]);
  });

  test("tell role, term, elections, the log and the start", async () => {
    await pass(300);
    void propose(encode("a"));
    await pass(20);
    const figures = {
      durable_raft_term: 1,
      durable_raft_incarnation: 1,
      durable_raft_pre_votes_started_total: 1,
      durable_raft_elections_started_total: 1,
      durable_raft_elections_won_total: 1,
      durable_raft_log_first_index: 1,
      durable_raft_log_last_index: 2,
      durable_raft_commit_index: 2,
      durable_raft_applied_index: 2,
      durable_raft_commit_seconds_count: 1,
      durable_raft_apply_delay_seconds_count: 2,
      durable_raft_batch_entries_count: 2,
    };
    for (const [name, value] of Object.entries(figures)) expect([name, metric(name)]).toEqual([name, value]);
    expect(metric("durable_raft_role", 'role="leader"')).toBe(1);
    expect(metric("durable_raft_role")).toBe(1);
    expect(metric("durable_raft_rows_written_total")).toBeGreaterThan(5);
  });
});

describe("the status", () => {
  test("of a follower names its leader and the time since the last contact", async () => {
    const beat = {
      type: "heartbeat",
      commitIndex: 0,
      round: 1,
      timeMs: 500,
      electionMinMs: 150,
      leaseMs: 0,
      quiesce: false,
    } as const;
    const heartbeat: Message = { ...beat, from: "n2", to: "n1", term: 4 };
    node.driver.receive([heartbeat], "n2", node.nowMs());
    await vi.advanceTimersByTimeAsync(30);
    expect(node.status()).toMatchObject({ id: "n1", group: "g", role: "follower", term: 4, leader: "n2" });
    expect(node.status().lastContactMs).toBe(30);
    expect(node.status().peers).toBeUndefined();
  });

  test("of a leader says where each peer stands", async () => {
    await pass(300);
    peers["n3"] = gone;
    await pass(100);
    for (const word of ["a", "b"]) void propose(encode(word));
    await pass(20);
    const status = node.status();
    expect(status).toMatchObject({ role: "leader", leader: "n1", lastContactMs: null });
    expect(status.log).toMatchObject({ firstIndex: 1, lastIndex: 3, commitIndex: 3, appliedIndex: 3 });
    const [second, third] = status.peers!;
    expect(second).toMatchObject({ id: "n2", matchIndex: 3, state: "replicate", lagEntries: 0 });
    expect(third).toMatchObject({ id: "n3", matchIndex: 1, lagEntries: 2 });
    expect(third!.lastContactMs).toBeGreaterThanOrEqual(100);
  });
});

describe("a late or lost alarm", () => {
  test("is made up for by a request", async () => {
    await vi.advanceTimersByTimeAsync(70);
    node.catchUp();
    expect(node.status().role).toBe("follower");
    await vi.advanceTimersByTimeAsync(30);
    node.catchUp();
    expect(node.status().role).not.toBe("follower");
  });
});

test("a node that ends is answered no call any more", () => {
  expect(callsEnded).toBe(0);
  node.stop();
  expect(callsEnded).toBe(1);
});

test("a write that was refused during a transfer is taken when its client repeats it", async () => {
  await pass(300);
  const attempt = async (request: string): Promise<Response> => {
    const { term, index } = node.answeredBy();
    const headers = {
      [internalHeader.attempt]: encodeAttempt({ term, write: "w", request, number: 1, seenIndex: index }),
    };
    const call = { request: new Request("http://node/", { headers }), path: internalPath.propose, body: encode("a") };
    const answered = answerClient(call as ClientCall, node);
    await pass(20);
    return await answered;
  };
  expect(node.driver.transfer("n2", node.nowMs())).toBe("started");
  expect(await (await attempt("first")).json()).toMatchObject({ code: "not_leader", ambiguous: false });
  await pass(400);
  await attempt("second");
  expect((await attempt("third")).status).toBe(200);
});

test("the leader may use new rules only while every member knows them", async () => {
  Object.assign(machine, { rules: 1 });
  const common: number[] = [];
  for (const known of [{ n2: 1 }, { n2: 1, n3: 1 }, { n3: 1 }]) {
    rulesOfPeers = known;
    await pass(300);
    common.push(node.driver.raft.commonRules);
  }
  expect(common).toEqual([0, 1, 0]);
});
