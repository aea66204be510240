/** Waiting callers: each gets exactly one answer, which never claims more than is known. */

import type { CallOutcome } from "../../../src/node/protocol/calls.ts";
import { beforeEach, describe, expect, test } from "vitest";
import { type Read, ReadRequests, type ReadsDriver } from "../../../src/node/turn/reads.ts";
import type { Ready } from "../../../src/raft/ready.ts";
import { Waiters } from "../../../src/node/turn/waiters.ts";

const bytes = (...values: readonly number[]): Uint8Array => Uint8Array.from(values);

let waiters: Waiters;
let reads: ReadRequests;
const log = { appliedIndex: 0 };
/** The result that the state has for each read. */
let state: Uint8Array;
/** What every caller got, in order. */
let answers: { readonly caller: string; readonly outcome: CallOutcome }[];

beforeEach(() => {
  waiters = new Waiters(1);
  answers = [];
  const serve = ({ query, settle: end }: Read): void =>
    end({ done: true, result: bytes(...query!, ...state), index: log.appliedIndex });
  reads = new ReadRequests({ waiters, raft: { log }, readSteps: { serve } } as unknown as ReadsDriver);
});

function settle(caller: string): (outcome: CallOutcome) => void {
  return (outcome) => void answers.push({ caller, outcome });
}

function propose(caller: string, index: number, term: number, expiresAtMs = 1000): void {
  waiters.addProposal(index, { term, proposedAtMs: index, expiresAtMs, settle: settle(caller) });
}

function applied(index: number, term: number, result: number): number | null {
  return waiters.applied(index, term, (end) => end({ done: true, result: bytes(result), index }));
}

function reading(caller: string, minIndex: number, expiresAtMs = 1000): Read & { minIndex: number; askedAtMs: number } {
  return { query: bytes(1), minIndex, askedAtMs: 5, expiresAtMs, settle: settle(caller) };
}

function read(caller: string, expiresAtMs = 1000): number {
  return waiters.addRead(reads["unconfirmed"], reading(caller, 0, expiresAtMs));
}

/** Confirms a read when the state is at this index and has these bytes. */
function confirm(context: number, index: number, ...values: readonly number[]): void {
  [log.appliedIndex, state] = [index, bytes(...values)];
  reads.confirmed({ reads: [{ context, index }] } as unknown as Ready, 0);
}

function reach(index: number): void {
  [log.appliedIndex, state] = [index, bytes()];
  reads.reached(index, 0);
}

/** Code and ambiguity of each answer, `done` for those that have a result. */
function ends(): string[] {
  return answers.map(({ caller, outcome }) =>
    outcome.done ? `${caller} done` : `${caller} ${outcome.code}${outcome.ambiguous ? " ambiguous" : ""}`,
  );
}

describe("a proposal", () => {
  test("is answered with its result and its place when it is applied, once", () => {
    propose("a", 7, 2);
    expect(applied(7, 2, 42)).toBe(7);
    expect(answers).toEqual([{ caller: "a", outcome: { done: true, result: bytes(42), index: 7 } }]);
    expect(applied(7, 2, 42)).toBeNull();
    waiters.expire(5000);
    expect(answers).toHaveLength(1);
  });

  test("that another leader's entry took the place of did certainly not happen", () => {
    propose("a", 7, 2);
    expect(applied(7, 3, 0)).toBeNull();
    expect(ends()).toEqual(["a superseded"]);
  });

  test("that this node itself replaced in a later term waits for the one that is committed", () => {
    propose("a", 7, 2);
    propose("b", 7, 4);
    expect(ends()).toEqual([]);
    applied(7, 4, 1);
    expect(ends()).toEqual(["a superseded", "b done"]);
  });

  test("that this node itself replaced may be the one: another node held it, and won", () => {
    propose("a", 7, 2);
    propose("b", 7, 4);
    expect(applied(7, 2, 1)).toBe(7);
    expect(ends()).toEqual(["b superseded", "a done"]);
  });

  test("has its own latency, even if others wait for its index", () => {
    propose("a", 7, 2, 100);
    propose("b", 7, 4, 200);
    waiters.expire(100);
    expect(ends()).toEqual(["a timeout ambiguous"]);
    expect(waiters.deadlineMs).toBe(200);
    applied(7, 4, 1);
    expect(ends()).toEqual(["a timeout ambiguous", "b done"]);
  });

  test("hazard-32 whose time is over may still happen", () => {
    propose("a", 7, 2, 100);
    waiters.expire(99);
    expect(ends()).toEqual([]);
    waiters.expire(100);
    expect(ends()).toEqual(["a timeout ambiguous"]);
    expect(applied(7, 2, 1)).toBeNull();
    expect(answers).toHaveLength(1);
  });

  test("outlives the leadership: its entry may yet be committed", () => {
    propose("a", 7, 2);
    reads.refuseUnconfirmed();
    expect(ends()).toEqual([]);
    applied(7, 2, 1);
    expect(ends()).toEqual(["a done"]);
  });

  test("is not touched by an entry that was applied elsewhere in the log", () => {
    propose("a", 7, 2);
    expect(applied(6, 2, 1)).toBeNull();
    expect(applied(8, 2, 1)).toBeNull();
    expect(ends()).toEqual([]);
  });
});

describe("a read", () => {
  test("is answered from the state at the moment of its confirmation, once", () => {
    const context = read("a");
    confirm(context, 9, 5);
    confirm(context, 10, 6);
    expect(answers).toEqual([{ caller: "a", outcome: { done: true, result: bytes(1, 5), index: 9 } }]);
  });

  test("has a unique number", () => {
    const contexts = ["a", "b", "c"].map((caller) => read(caller));
    expect(new Set(contexts).size).toBe(3);
    confirm(contexts[1]!, 1);
    expect(ends()).toEqual(["b done"]);
  });

  test("whose time is over was simply not answered", () => {
    const context = read("a", 100);
    waiters.expire(100);
    confirm(context, 1);
    expect(ends()).toEqual(["a timeout"]);
  });

  test("is refused when the node stops leading", () => {
    read("a");
    read("b");
    reads.refuseUnconfirmed();
    reads.refuseUnconfirmed();
    expect(ends()).toEqual(["a not_leader", "b not_leader"]);
  });

  test("is not confirmed by an unknown context", () => {
    read("a");
    confirm(99, 1);
    expect(ends()).toEqual([]);
  });
});

describe("a read that must see an index", () => {
  test("waits until this node has applied it", () => {
    waiters.addRead(reads["behind"], reading("a", 7));
    reach(6);
    expect(ends()).toEqual([]);
    reach(8);
    reach(9);
    expect(answers).toEqual([{ caller: "a", outcome: { done: true, result: bytes(1), index: 8 } }]);
  });

  test("is refused when the proof of leadership shows that no caller can have seen it", () => {
    const context = waiters.addRead(reads["unconfirmed"], reading("a", 7));
    confirm(context, 6);
    expect(reads["freshAtMs"]).toBe(5);
    expect(ends()).toEqual(["a future_index"]);
    const next = waiters.addRead(reads["unconfirmed"], reading("b", 7));
    confirm(next, 7);
    expect(ends()).toEqual(["a future_index", "b done"]);
  });

  test("waits on when this node stops leading: it needs no leader here any more", () => {
    waiters.addRead(reads["behind"], reading("a", 7));
    reads.refuseUnconfirmed();
    expect(ends()).toEqual([]);
  });

  test("was not answered when its time is over", () => {
    waiters.addRead(reads["behind"], reading("a", 7, 100));
    expect(waiters.deadlineMs).toBe(100);
    waiters.expire(100);
    reach(7);
    expect(ends()).toEqual(["a timeout"]);
  });
});

test.each([1, 2 ** 20 - 1, 2 ** 21, 2 ** 40])("reads have other names in each incarnation from %i on", (first) => {
  const names = [first, first + 1, first + 2].flatMap((incarnation) => {
    const incarnate = new Waiters(incarnation);
    return Array.from({ length: 50 }, () => incarnate.addRead(new Map(), reading("a", 0)));
  });
  expect(new Set(names).size).toBe(150);
  expect(names.every((name) => Number.isSafeInteger(name))).toBe(true);
});

describe("the deadline", () => {
  test("is infinite without callers", () => {
    expect(waiters.deadlineMs).toBe(Number.POSITIVE_INFINITY);
  });

  test("is infinite again when all calls are answered, so that an idle node stays idle", () => {
    propose("a", 1, 1, 300);
    const context = read("b", 200);
    waiters.addRead(reads["behind"], reading("c", 1, 100));
    applied(1, 1, 0);
    confirm(context, 1);
    reach(1);
    expect(ends()).toHaveLength(3);
    expect(waiters.deadlineMs).toBe(Number.POSITIVE_INFINITY);
  });

  test("is that of the caller whose time is over first, command or read", () => {
    propose("a", 1, 1, 300);
    read("b", 200);
    propose("c", 2, 1, 400);
    expect(waiters.deadlineMs).toBe(200);
    waiters.expire(200);
    expect(ends()).toEqual(["b timeout"]);
    expect(waiters.deadlineMs).toBe(300);
    waiters.expire(300);
    expect(waiters.deadlineMs).toBe(400);
    waiters.expire(10_000);
    expect(ends()).toEqual(["b timeout", "a timeout ambiguous", "c timeout ambiguous"]);
    expect(waiters.deadlineMs).toBe(Number.POSITIVE_INFINITY);
  });

  test("ends all that are over at once", () => {
    for (let index = 1; index <= 100; index += 1) propose(`p${index}`, index, 1, index);
    waiters.expire(60);
    expect(answers).toHaveLength(60);
    expect(waiters.deadlineMs).toBe(61);
  });
});
