/** Tests subscribers, which continue when the node's state machine is replaced. */

import { beforeEach, describe, expect, test } from "vitest";
import type { Sink } from "../../../src/node/contract/streams.ts";
import type { StateMachine } from "../../../src/node/state-machine.ts";
import { type Connection, Subscriptions } from "../../../src/node/turn/subscriptions.ts";
import { NodeSql } from "../../harness/node-sql.ts";
import { NumberMachine, type NumbersRequest, numbersRequest } from "../../harness/number-machine.ts";

/** A connection that records its messages. */
class TestOutlet implements Connection {
  pendingBytes = 0;
  readonly heard: string[] = [];
  /** The stored resumptions, in order. */
  readonly kept: (number | null)[] = [];

  write(message: Uint8Array | string): void {
    this.heard.push(String(message));
  }

  end(): void {
    this.heard.push("end");
  }

  breakOff(): void {
    this.heard.push("broken off");
  }

  keep(resumption: Uint8Array): void {
    const { from } = JSON.parse(new TextDecoder().decode(resumption)) as NumbersRequest;
    this.kept.push(from);
  }
}

let sql: NodeSql;
let machine: NumberMachine;
let subscriptions: Subscriptions;

beforeEach(() => {
  sql = new NodeSql();
  machine = new NumberMachine(sql);
  subscriptions = new Subscriptions(machine);
});

function apply(...numbers: readonly number[]): void {
  const commands = numbers.map((number) => new TextEncoder().encode(String(number)));
  machine.apply(commands.map((command) => ({ command, index: 1, term: 1, timeMs: 1 })));
  subscriptions.published(machine);
}

function open(request: Partial<NumbersRequest> = {}): { connection: TestOutlet; leave: () => void } {
  const connection = new TestOutlet();
  return { connection, leave: subscriptions.open(numbersRequest(request), connection) };
}

test("the state machine publishes changes also if the last subscriber leaves before its turn", () => {
  const later: (() => void)[] = [];
  let published = 0;
  Object.assign(machine, { publish: () => (published += 1) });
  const connection = Object.assign(new TestOutlet(), { pacer: { add: (work: () => void) => later.push(work) } });
  const leave = subscriptions.open(numbersRequest({}), connection);
  apply(5);
  leave();
  for (const work of later) work();
  expect(published).toBe(1);
});

describe("a subscriber", () => {
  test("hears all there is and all that follows, until it leaves", () => {
    apply(5);
    const { connection, leave } = open({ from: 1, opening: true });
    apply(7, 9);
    leave();
    leave();
    apply(11);
    expect(connection.heard).toEqual(["opened 1", "1=5", "2=7", "3=9"]);
    expect(subscriptions.count).toBe(0);
  });

  test("goes on with the state machine that takes the place of another, and hears nothing of the old one", () => {
    const { connection } = open({ from: 1, opening: true });
    const other = open();
    apply(5);
    const old = machine;
    // The newer state of another node.
    sql = new NodeSql();
    machine = new NumberMachine(sql);
    const commands = [5, 6, 7].map((number) => new TextEncoder().encode(String(number)));
    machine.apply(commands.map((command) => ({ command, index: 1, term: 1, timeMs: 1 })));
    subscriptions.published(machine);
    old.apply([{ command: new TextEncoder().encode("99"), index: 1, term: 1, timeMs: 1 }]);
    old.publish();
    apply(8);
    expect(connection.heard).toEqual(["opened 0", "1=5", "2=6", "3=7", "4=8"]);
    expect(other.connection.heard).toEqual(["1=5", "2=6", "3=7", "4=8"]);
    expect(subscriptions.count).toBe(2);
  });

  test("is forgotten when the state machine ends its stream, even as it begins", () => {
    apply(5);
    const begun = open({ from: 1, to: 1 });
    const later = open({ to: 2 });
    expect(subscriptions.count).toBe(1);
    apply(6, 7);
    expect(subscriptions.count).toBe(0);
    expect(begun.connection.heard).toEqual(["1=5", "complete", "end"]);
    expect(later.connection.heard).toEqual(["2=6", "complete", "end"]);
    later.leave();
    subscriptions.breakOff();
    expect(later.connection.heard.at(-1)).toBe("end");
  });

  test("whose request makes the state machine throw is not added", () => {
    const connection = new TestOutlet();
    expect(() => subscriptions.open(new TextEncoder().encode("{"), connection)).toThrow(SyntaxError);
    expect(subscriptions.count).toBe(0);
    apply(5);
    subscriptions.tick(1000);
    expect([connection.heard, connection.kept]).toEqual([[], []]);
  });

  test("is notified when the node no longer serves it, and its subscription is closed", () => {
    const closed: string[] = [];
    const watched: StateMachine = {
      tables: [],
      apply: () => [],
      query: () => new Uint8Array(0),
      subscribe: (request: Uint8Array, sink: Sink) => {
        sink.write("hello");
        return { resumption: () => request, close: () => void closed.push("closed") };
      },
    };
    subscriptions = new Subscriptions(watched);
    const { connection, leave } = open();
    subscriptions.breakOff();
    leave();
    expect([connection.heard, closed, subscriptions.count]).toEqual([["hello", "broken off"], ["closed"], 0]);
  });
});

describe("how a subscriber goes on is kept", () => {
  test("as soon as it was told something, and when it begins", () => {
    const { connection } = open({ from: 1 });
    expect(connection.kept).toEqual([1]);
    apply(5, 6);
    expect(connection.kept).toEqual([1, 3]);
  });

  test("also of one that was told nothing, though not each time that others were", () => {
    const { connection } = open({ from: 1 });
    // Waits for a position that the state machine reaches late.
    const waiting = open({ from: 100 });
    subscriptions.tick(1000, true);
    for (let number = 0; number < 5; number += 1) apply(number);
    expect(waiting.connection.kept).toEqual([100]);
    subscriptions.tick(1500, true);
    expect(waiting.connection.kept).toEqual([100]);
    subscriptions.tick(2000, true);
    subscriptions.tick(4000, true);
    expect(waiting.connection.kept).toEqual([100, 100]);
    expect(connection.kept.at(-1)).toBe(6);
  });

  test("not of one that has ended", () => {
    const { connection } = open({ from: 1, to: 1 });
    apply(5);
    subscriptions.tick(10_000, true);
    expect(connection.kept).toEqual([1]);
  });
});

test("subscriptions with a tick are called once a second", () => {
  const [telling, silent] = [open({ ticks: true }), open()];
  for (const nowMs of [1000, 1500, 2100, 2900, 3100]) subscriptions.tick(nowMs, true);
  expect(telling.connection.heard).toEqual(["at 1000", "at 2100", "at 3100"]);
  expect(silent.connection.heard).toEqual([]);
});

test("a node without contact to its group for a long time disconnects its subscribers", () => {
  subscriptions.tick(0, false);
  subscriptions.tick(20_000, false);
  const { connection } = open();
  subscriptions.tick(50_000, true);
  subscriptions.tick(51_000, false);
  subscriptions.tick(59_999, false);
  subscriptions.tick(60_000, true);
  subscriptions.tick(61_000, false);
  subscriptions.tick(70_999, false);
  expect(connection.heard).toEqual([]);
  subscriptions.tick(71_000, false);
  expect([connection.heard, subscriptions.count]).toEqual([["broken off"], 0]);
});
