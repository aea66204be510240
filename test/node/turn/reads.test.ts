/** Long reads: they proceed in turn, leave room for others, and fail alone. */

import { beforeEach, describe, expect, test } from "vitest";
import { ReadSteps } from "../../../src/node/turn/reads.ts";
import { notLeader } from "../../../src/node/base/refusals.ts";
import type { CallOutcome } from "../../../src/node/protocol/calls.ts";
import type { StateMachine } from "../../../src/node/state-machine.ts";
import { MemoryBudget } from "../../../src/support/memory/memory.ts";
import { ManualTimers } from "../manual-timers.ts";

const encode = (text: string): Uint8Array => new TextEncoder().encode(text);
const decode = (bytes: Uint8Array): string => new TextDecoder().decode(bytes);

/** Executes queries such as `a 3`: a name, the number of steps, and the bytes that each adds. Notes each step. */
class Machine implements Pick<StateMachine, "tables" | "apply" | "query" | "queryInSteps"> {
  readonly tables = [];
  state: string;
  /** The next reads find that their state is deleted. */
  deletions = 0;

  constructor(state: string) {
    this.state = state;
  }

  apply(): Uint8Array[] {
    return [];
  }

  query(): Uint8Array {
    throw new Error("not in steps");
  }

  *queryInSteps(query: Uint8Array): Generator<number, Uint8Array | null, void> {
    const [name = "", steps = "1", bytesPerStep = "0"] = decode(query).split(" ");
    const { state } = this;
    for (let step = 1; ; step += 1) {
      if (name === "bad" && step === Number(steps)) throw new Error("no such column");
      trace.push(name);
      if (step === Number(steps)) return encode(state);
      yield step * Number(bytesPerStep);
      if (this.deletions === 0) continue;
      this.deletions -= 1;
      return null;
    }
  }
}

let trace: string[];
let answers: string[];
let timers: ManualTimers;
let machine: Machine;
let log: { appliedIndex: number };
let reads: ReadSteps;
let memory: MemoryBudget;

beforeEach(() => {
  [trace, answers, timers] = [[], [], new ManualTimers()];
  machine = new Machine("one");
  log = { appliedIndex: 7 };
  const raft = { log, clusterTime: { read: () => 0 } } as unknown as ConstructorParameters<typeof ReadSteps>[1];
  memory = new MemoryBudget(10_000_000);
  reads = new ReadSteps(() => machine, raft, timers.scheduler, memory);
});

function read(query: string | null, expiresAtMs = 1000): void {
  const name = query?.split(" ")[0] ?? "none";
  reads.serve(
    {
      query: query === null ? null : encode(query),
      expiresAtMs,
      settle: (outcome) => {
        const end = outcome.done ? `${decode(outcome.result)}@${outcome.index}` : `${outcome.code}, ${outcome.message}`;
        answers.push(`${name}: ${end}`);
      },
    },
    0,
  );
}

/** Lets the reads proceed as often as they ask for it. */
function proceed(most = 1000, nowMs = 0): void {
  for (let events = 0; timers.pending.size > 0 && events < most; events += 1) {
    timers.fire(nowMs);
  }
}

describe("a read", () => {
  test("of one step is answered at once", () => {
    read("a");
    read(null);
    expect(answers).toEqual(["a: one@7", "none: @7"]);
    expect(timers.pending.size).toBe(0);
  });

  test("takes one step an event, and reports the index of its state", () => {
    read("a 3");
    expect(trace).toEqual(["a"]);
    machine.state = "two";
    log.appliedIndex = 9;
    proceed(1);
    expect(trace).toEqual(["a", "a"]);
    proceed();
    expect(answers).toEqual(["a: one@7"]);
  });

  test("begins again with the new state when its own is deleted, or another state machine has the tables", () => {
    read("a 3");
    machine.deletions = 1;
    machine.state = "two";
    log.appliedIndex = 8;
    proceed(2);
    machine = new Machine("three");
    log.appliedIndex = 9;
    proceed();
    expect(answers).toEqual(["a: three@9"]);
  });

  test("hurries when its state is deleted again and again", () => {
    read("a 40");
    machine.deletions = 4;
    proceed(4);
    const before = trace.length;
    proceed(1);
    expect(trace.length - before).toBe(16);
  });

  test("takes more steps at once as its time runs out, because other events may take most of it", () => {
    read("a 100", 900);
    const steps = [0, 299, 300, 600, 899].map((nowMs) => {
      const before = trace.length;
      proceed(1, nowMs);
      return trace.length - before;
    });
    expect(steps).toEqual([1, 1, 2, 4, 4]);
  });

  test("that fails is reported to its caller alone, at any step", () => {
    read("bad 1");
    read("bad 2");
    read("a 2");
    proceed();
    const failure = "bad: read_failed, no such column";
    expect(answers).toEqual([failure, failure, "a: one@7"]);
  });

  test("ends at its deadline, and with its node", () => {
    read("a 1000", 50);
    for (const name of ["b", "c", "d", "e", "f"]) read(`${name} 1000`);
    proceed(10, 50);
    expect(answers).toEqual(["a: slow_read, The read was not finished in time."]);
    reads.stop(notLeader);
    expect(answers.slice(1).map((line) => line.split(",")[0])).toEqual(
      ["b", "c", "d", "e", "f"].map((name) => `${name}: not_leader`),
    );
    proceed();
    expect(answers).toHaveLength(6);
  });
});

describe("many long reads", () => {
  test("proceed in turn, a few at a time", () => {
    for (const name of ["a", "b", "c", "d", "e"]) read(`${name} 4`);
    proceed();
    expect(trace.slice(0, 4).join("")).toBe("abcd");
    expect(answers.map((line) => line[0]).join("")).toBe("abcde");
    expect(trace.slice(5, 13).join("")).toBe("abcdabcd");
  });

  test("continue when all that came before them have timed out together", () => {
    for (const name of ["a", "b", "c", "d"]) read(`${name} 1000`, 50);
    read("e 3");
    proceed(1);
    proceed(10, 50);
    expect(answers.slice(4)).toEqual(["e: one@7"]);
  });

  test("let short reads pass", () => {
    for (let count = 0; count < 20; count += 1) read("long 100");
    read("short");
    proceed(20);
    expect(answers).toEqual(["short: one@7"]);
  });

  test("are refused beyond a limit", () => {
    for (let count = 0; count < 300; count += 1) read("long 2");
    expect(new Set(answers)).toEqual(new Set(["long: overloaded, this node has too many long reads"]));
    expect(answers).toHaveLength(300 - 256);
    proceed();
    expect(answers).toHaveLength(300);
  });
});

test("a state machine without steps does everything at once", () => {
  machine = { tables: [], apply: () => [], query: () => encode("all") } as unknown as Machine;
  read("a");
  expect(answers).toEqual(["a: all@7"]);
});

describe("the result of a command", () => {
  function finish(name: string, steps: number): void {
    const result = machine.queryInSteps(encode(`${name} ${steps}`)) as Iterator<unknown, Uint8Array, void>;
    const settle = (outcome: CallOutcome): void => {
      const end = outcome.done ? `${decode(outcome.result)}@${outcome.index}` : outcome.code;
      answers.push(`${name}: ${end}${!outcome.done && outcome.ambiguous ? ", ambiguous" : ""}`);
    };
    reads.finish({ steps: result, index: 5, settle });
  }

  test("is read in steps, before other reads continue", () => {
    read("a 3");
    finish("result", 2);
    expect(trace).toEqual(["a"]);
    proceed();
    expect(trace).toEqual(["a", "result", "result", "a", "a"]);
    expect(answers).toEqual(["result: one@5", "a: one@7"]);
  });

  test("that is lost leaves the outcome open, because the command has taken effect", () => {
    finish("bad", 2);
    finish("late", 3);
    proceed(3);
    reads.stop(notLeader);
    expect(answers).toEqual(["bad: timeout, ambiguous", "late: timeout, ambiguous"]);
  });
});

test("unfinished results of commands hold memory until they are read", () => {
  const settle = (outcome: CallOutcome): void =>
    void answers.push(outcome.done ? decode(outcome.result) : outcome.code);
  const resultOf = (name: string) => {
    const steps = machine.queryInSteps(encode(`${name} 2`)) as Iterator<unknown, Uint8Array, void>;
    return { steps: Object.assign(steps, { heldBytes: 10_000_000 }), index: 1, settle };
  };
  reads.finish(resultOf("a"));
  expect(reads.holdMuch).toBe(false);
  reads.finish(resultOf("b"));
  expect([reads.holdMuch, memory.usedBytes("answers")]).toEqual([true, 20_000_000]);
  proceed();
  expect(memory.usedBytes("answers")).toBe(0);
  expect(answers).toEqual(["one", "one"]);
  expect(reads.holdMuch).toBe(false);
});

describe("large reads", () => {
  test("hold little more than the budget together, and all end", () => {
    for (let at = 0; at < 20; at += 1) read(`r${at} 4 1000000`);
    let heldBytes = 0;
    for (let turn = 0; turn < 500; turn += 1) {
      proceed();
      heldBytes = Math.max(heldBytes, memory.usedBytes("answers"));
    }
    expect(answers.filter((answer) => answer.endsWith("one@7"))).toHaveLength(20);
    expect([heldBytes <= 5_000_000, memory.usedBytes("answers")]).toEqual([true, 0]);
  });

  test("wait while unsent answers fill the memory, and small ones do not", () => {
    const unsent = memory.share("answers");
    unsent.hold(10_000_000, Number.POSITIVE_INFINITY);
    read("large 2 1000000");
    read("small 3");
    for (let turn = 0; turn < 10; turn += 1) proceed();
    expect(answers).toEqual(["small: one@7"]);
    unsent.release();
    for (let turn = 0; turn < 10; turn += 1) proceed();
    expect(answers).toEqual(["small: one@7", "large: one@7"]);
  });
});
