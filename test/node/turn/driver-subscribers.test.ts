/** Tests the driver's turns with subscribers and batches of commands. */

import { beforeEach, describe, expect, test } from "vitest";
import { Scheduler } from "../../../src/node/turn/scheduler.ts";
import type { StateMachine } from "../../../src/node/state-machine.ts";
import { Driver } from "../../../src/node/turn/driver.ts";
import { defaultSnapshotLimits } from "../../../src/node/snapshot/snapshots.ts";
import { SqlSnapshots } from "../../../src/node/snapshot/sql-snapshots.ts";
import { maxOutOfTouchMs, maxSubscriptions, type Connection } from "../../../src/node/turn/subscriptions.ts";
import { simpleConfiguration } from "../../../src/raft/configuration.ts";
import type { Heartbeat, Message } from "../../../src/raft/message.ts";
import { NumberMachine, type NumbersRequest, numbersRequest } from "../../harness/number-machine.ts";
import { options, settled, threeVoters } from "../host.ts";
import { unlimitedCapacity } from "../unlimited-capacity.ts";
import { Disk, WordList } from "../word-list.ts";

let disk: Disk;
/** The effects on the disk and on subscribers, in order. */
let journal: string[];
/** The messages to the other nodes. */
let sent: Message[];
let isMember: boolean;
/** The time of the driver's alarm. */
let deadlineMs: number;
/** The delay of the driver's latest timer, until it is canceled. */
let delayMs: number;
let driver: Driver;
const nowMs = 10_000;

beforeEach(() => {
  disk = new Disk(simpleConfiguration(["n1"]));
  journal = [];
  sent = [];
  isMember = true;
  delayMs = Number.POSITIVE_INFINITY;
  driver = start(new NumberMachine(disk.sql));
});

function start(machine: StateMachine, more: Partial<typeof options> = {}): Driver {
  const storage = disk.storage();
  const transaction = storage.transaction.bind(storage);
  storage.transaction = (work) => {
    const result = transaction(work);
    journal.push("commit");
    return result;
  };
  const nothing = (): void => undefined;
  const created = new Driver(
    { ...options, ...more },
    storage.open()!,
    {
      storage,
      snapshots: new SqlSnapshots(disk.sql),
      limits: defaultSnapshotLimits,
      machine,
      renewMachine: () => machine,
      sendPart: nothing,
      send: (_, messages) => void sent.push(...messages),
      arm: (timeMs) => void (deadlineMs = timeMs),
      scheduler: new Scheduler((task, afterMs) => {
        if (afterMs === 0) queueMicrotask(() => task(nowMs));
        else delayMs = afterMs;
        return () => void (delayMs = Number.POSITIVE_INFINITY);
      }),
      roleChanged: nothing,
      capacity: unlimitedCapacity,
      toSystemMs: (timeMs) => timeMs,
      configured: () => isMember,
      abort: (error) => journal.push(`abort ${String(error)}`),
      random: () => 0.5,
      observer: {
        saved: (entries) => journal.push(`save ${entries.length}`),
        applied: nothing,
        committed: nothing,
        compacted: nothing,
        snapshotSent: nothing,
        snapshotInstalled: nothing,
      },
    },
    0,
  );
  created.start(0);
  return created;
}

/** Elects the node, and clears the journal. */
function lead(): void {
  driver.onTimer(driver.raft.deadlineMs);
  expect(driver.raft.role).toBe("leader");
  journal = [];
}

/** A heartbeat of `n2`, the leader of term 1. */
function heartbeat(round: number, timeMs: number): Heartbeat {
  const envelope = { type: "heartbeat", from: "n2", to: "n1", term: 1 } as const;
  return { ...envelope, commitIndex: 0, round, timeMs, electionMinMs: 150, leaseMs: 0, quiesce: false };
}

/** Heartbeats from `n2`, and its replies if it hears this node. */
function lead30Seconds(fromMs: number, isHearing: boolean): void {
  const reply = { type: "voteReply", from: "n2", to: "n1", term: 1, preVote: true, granted: false } as const;
  for (let timeMs = fromMs; timeMs < fromMs + 30_000; timeMs += options.heartbeatMs) {
    driver.receive([heartbeat(timeMs, timeMs)], "n2", timeMs);
    const requests = sent.splice(0).filter((message) => message.type === "requestVote");
    const replies = requests.map(({ requestId }) => ({ ...reply, requestId, commitIndex: 0, commitTerm: 0 }));
    if (isHearing) driver.receive(replies, "n2", timeMs);
  }
}

function connection(name: string): Connection {
  return {
    pendingBytes: 0,
    write: (message) => void journal.push(`${name}: ${String(message)}`),
    end: () => void journal.push(`${name} ends`),
    breakOff: () => void journal.push(`${name} is broken off`),
  };
}

function subscribe(name: string, request: Partial<NumbersRequest> = {}): () => void {
  return driver.subscribe(numbersRequest(request), connection(name), nowMs);
}

const commands = (...texts: readonly string[]): Uint8Array[] => texts.map((text) => new TextEncoder().encode(text));

async function propose(...texts: readonly string[]): Promise<string[]> {
  const outcomes = await driver.proposals.submit(commands(...texts), nowMs + 1000, nowMs);
  return outcomes.map((outcome) =>
    outcome.done ? `${new TextDecoder().decode(outcome.result)} at ${outcome.index}` : outcome.code,
  );
}

describe("a batch", () => {
  test("is saved as one, each command an entry of its own, and each is answered", async () => {
    lead();
    expect(await propose("5", "6", "7")).toEqual(["1 at 2", "2 at 3", "3 at 4"]);
    expect(journal.filter((line) => line.startsWith("save"))).toEqual(["save 3"]);
  });

  test("is refused command by command without a leader", async () => {
    expect(await propose("5", "6")).toEqual(["not_leader", "not_leader"]);
    expect(journal).toEqual([]);
  });

  test("that holds more than may wait is refused from there on, and what was taken takes effect", async () => {
    driver = start(new NumberMachine(disk.sql), { maxUncommittedBytes: 1000 });
    lead();
    expect(await propose("7".repeat(990), "x".repeat(100), "5")).toEqual(["1 at 2", "overloaded", "2 at 3"]);
  });
});

describe("subscribers", () => {
  test("are notified once a turn, after its writes are stored", async () => {
    lead();
    subscribe("a", { from: 1 });
    subscribe("b", { from: 2 });
    void propose("5", "6");
    expect(journal).toEqual(["save 2", "commit", "a: 1=5", "a: 2=6", "b: 2=6"]);
    await settled();
  });

  test("are not notified by a turn that applies nothing", () => {
    lead();
    subscribe("a", { from: 1 });
    driver.turn(nowMs + 1);
    driver.onTimer(nowMs + 2);
    expect(journal.filter((line) => line.startsWith("a"))).toEqual([]);
  });

  test("are notified of the time by any turn, once a second", () => {
    lead();
    subscribe("a", { ticks: true });
    for (const afterMs of [1000, 1500, 2000]) driver.turn(nowMs + afterMs);
    expect(journal.filter((line) => line.startsWith("a"))).toEqual(["a: at 11000", "a: at 12000"]);
  });

  test("are not notified of an aborted turn's writes", async () => {
    lead();
    const broken = new NumberMachine(disk.sql);
    const apply = broken.apply.bind(broken);
    broken.apply = (given) => {
      apply(given);
      throw new Error("broken");
    };
    driver = start(broken);
    lead();
    subscribe("a", { from: 1 });
    await propose("5").catch(() => undefined);
    expect(journal).toEqual(["save 1", "abort Error: broken"]);
    journal = [];
    driver = start(new NumberMachine(disk.sql));
    subscribe("b", { from: 1, opening: true });
    expect(journal).toEqual(["b: opened 0"]);
  });

  test("end the instance if their messages fail, as in a turn, when these are sent after it", async () => {
    const machine = new NumberMachine(disk.sql);
    driver = start(machine);
    lead();
    const paced: (() => void)[] = [];
    let room = (): void => undefined;
    const later = {
      pacer: { add: (work: () => void) => void paced.push(work) },
      onRoom: (go: () => void) => (room = go),
    };
    const subscribing = machine.subscribe.bind(machine);
    machine.subscribe = (request, sink) => {
      sink.onRoom?.(() => {
        throw new Error("no room");
      });
      return subscribing(request, sink);
    };
    driver.subscribe(numbersRequest({ from: 1 }), { ...connection("a"), ...later }, nowMs);
    driver.turn(nowMs);
    machine.publish = () => {
      throw new Error("not published");
    };
    await propose("5");
    expect(room).toThrow("no room");
    expect(paced.at(-1)).toThrow("not published");
    expect(journal.slice(-2)).toEqual(["abort Error: no room", "abort Error: not published"]);
  });

  test("are disconnected by a node that stops or is no longer a member", () => {
    subscribe("a");
    isMember = false;
    driver.membershipEnded(nowMs);
    expect(journal).toEqual(["a is broken off"]);
    subscribe("b");
    driver.stop(nowMs);
    expect(journal).toEqual(["a is broken off", "b is broken off"]);
    expect(driver.mayServe()).toMatchObject({ code: "not_leader", ambiguous: false });
  });

  test("stay while their node leads or is quiescent, and are disconnected without contact to a leader", () => {
    subscribe("a");
    driver.turn(nowMs);
    expect(journal).toEqual([]);
    driver.turn(nowMs + maxOutOfTouchMs);
    expect(journal).toEqual(["a is broken off"]);
    lead();
    subscribe("b");
    driver.turn(nowMs + 10 * maxOutOfTouchMs);
    expect(journal).toEqual([]);
  });

  test.each([
    ["a voter", simpleConfiguration(["n1", "n2", "n3"])],
    ["a learner", simpleConfiguration(["n2", "n3", "n4"], ["n1"])],
  ])("are left by %s that is cut off at rest, with no other event than its alarm and its timer", (_, configuration) => {
    disk = new Disk(configuration);
    driver = start(new NumberMachine(disk.sql));
    driver.receive([{ ...heartbeat(1, 500), quiesce: true }], "n2", nowMs);
    expect(deadlineMs).toBe(Number.POSITIVE_INFINITY);
    driver.subscribe(numbersRequest({}), { ...connection("a"), keep: () => undefined }, nowMs);
    journal = [];
    let timeMs = nowMs;
    while (journal.every((line) => !line.startsWith("a")) && timeMs < nowMs + 200_000) {
      timeMs = Math.max(timeMs + 1, Math.min(deadlineMs, timeMs + delayMs));
      driver.onTimer(timeMs);
    }
    expect(journal).toContain("a is broken off");
    expect(timeMs).toBeLessThan(nowMs + 80_000);
  });

  test.each([
    ["a voter", threeVoters],
    ["a learner", simpleConfiguration(["n2", "n3", "n4"], ["n1"])],
  ])("are left by %s that hears its leader, but gets no answers from it", (_, configuration) => {
    disk = new Disk(configuration);
    driver = start(new NumberMachine(disk.sql));
    lead30Seconds(nowMs, true);
    subscribe("a");
    lead30Seconds(nowMs + 30_000, true);
    expect(journal).not.toContain("a is broken off");
    lead30Seconds(nowMs + 60_000, false);
    expect(journal).toContain("a is broken off");
  });

  test("are not served by a state machine that can't", () => {
    driver = start(new WordList(disk.sql));
    expect(driver.mayServe()).toMatchObject({ code: "bad_request", ambiguous: false });
  });

  test("are served up to their greatest number", () => {
    const leave = subscribe("a");
    for (let count = 1; count < maxSubscriptions; count += 1) subscribe("b");
    expect(driver.mayServe()).toMatchObject({ code: "overloaded", ambiguous: false });
    leave();
    expect([driver.mayServe(), driver.subscriptions.count]).toEqual([null, maxSubscriptions - 1]);
  });
});
