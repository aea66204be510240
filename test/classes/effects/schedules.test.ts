/** Tests methods that run at a later time. */

import { expect, test, vi } from "vitest";
import { alarmMethod } from "../../../src/classes/effects/schedules.ts";
import { ClassNode, TestClass, write } from "../class-node.ts";
import { Random } from "../../simulation/core/random.ts";
import { patience } from "../../harness/patience.ts";

/** Writes down what runs, and when. */
class Diary extends TestClass {
  create(): void {
    this.sql.exec("CREATE TABLE notes (id INTEGER PRIMARY KEY, text TEXT NOT NULL, at INTEGER NOT NULL)");
  }

  later(when: Date | number, text: string): number {
    const { parts, command } = this.scope;
    if (command === undefined) throw new Error("no command");
    return parts.schedules.add(when, "note", [text], command);
  }

  laterAndFail(): void {
    this.later(10, "half");
    throw new Error("no");
  }

  cancel(id: number): boolean {
    return this.scope.parts.schedules.remove(id);
  }

  note(text: string): void {
    this.sql.exec("INSERT INTO notes (text, at) VALUES (?, ?)", text, Date.now());
    if (text === "bad") throw new Error("bad note");
  }
}

const notesOf = (node: ClassNode): unknown[] => {
  const rows = node.sql.exec<{ text: string }>("SELECT text FROM notes ORDER BY id").toArray();
  return rows.map(({ text }) => text);
};
const ring = (node: ClassNode, timeMs: number): void => void node.apply(node.machine.timerCommand(), { timeMs });

test("a method runs once, when its time has come, with that time as the present", () => {
  const node = new ClassNode(new Diary());
  node.apply(write("later", 50, "second"), { timeMs: 100 });
  node.apply(write("later", 20, "first"), { timeMs: 101 });
  expect(node.machine.nextTimerMs()).toBe(121);
  ring(node, 120);
  expect(notesOf(node)).toEqual([]);
  ring(node, 150);
  ring(node, 151);
  expect(notesOf(node)).toEqual(["first", "second"]);
  expect(node.machine.nextTimerMs()).toBeNull();
});

test("a time in words of the calendar counts from the call's present", () => {
  const node = new ClassNode(new Diary());
  node.apply(write("note", "now"));
  const [now] = node.sql.exec<{ at: number }>("SELECT at FROM notes").toArray();
  node.nowMs += 1000;
  node.apply(write("later", new Date((now?.at ?? 0) + 5000), "then"), { timeMs: 7 });
  expect(node.machine.nextTimerMs()).toBe(7 + 4000);
  ring(node, 7 + 4000);
  expect(node.sql.exec("SELECT at FROM notes WHERE text = 'then'").toArray()).toEqual([{ at: (now?.at ?? 0) + 5000 }]);
});

test("a call that throws schedules nothing, and one that is cancelled does not run", () => {
  const node = new ClassNode(new Diary());
  node.apply(write("laterAndFail"));
  expect(node.machine.nextTimerMs()).toBeNull();
  const scheduled = node.apply(write("later", 10, "cancelled"));
  const id = scheduled.kind === "returned" ? scheduled.value : undefined;
  expect(node.apply(write("cancel", id))).toEqual({ kind: "returned", value: true });
  expect(node.apply(write("cancel", id))).toEqual({ kind: "returned", value: false });
  ring(node, 1000);
  expect(notesOf(node)).toEqual([]);
});

/** Runs each timer up to that time, and returns when they were due. */
function ringUntil(node: ClassNode, endMs: number): number[] {
  const times: number[] = [];
  for (let dueMs = node.machine.nextTimerMs(); dueMs !== null && dueMs <= endMs; dueMs = node.machine.nextTimerMs()) {
    node.nowMs = dueMs;
    ring(node, dueMs);
    times.push(dueMs);
  }
  return times;
}

const dayMs = 86_400_000;

test("a method that throws is retried ever more rarely in one row, is shown, and can be cancelled", () => {
  const node = new ClassNode(new Diary());
  const { value: id } = node.apply(write("later", 0, "bad")) as { readonly value: number };
  node.apply(write("later", 0, "good"));
  expect(node.machine.failingSchedule).toBeUndefined();
  expect(ringUntil(node, 20_000)).toEqual([0, 2000, 4000, 8000, 16_000]);
  expect(notesOf(node)).toEqual(["good"]);
  expect(node.failures).toEqual(Array(5).fill("note: Error: bad note"));
  expect(ringUntil(node, 365 * dayMs).length).toBeLessThan(250);
  expect(node.sql.exec("SELECT id FROM replicated_schedules").toArray()).toEqual([{ id }]);
  expect(node.machine.failingSchedule).toEqual({ id, method: "note", sinceMs: 0 });
  expect(node.apply(write("cancel", id))).toEqual({ kind: "returned", value: true });
  expect([node.machine.failingSchedule, node.machine.nextTimerMs()]).toEqual([undefined, null]);
});

test.each([1, 2, 3])("each method takes effect once, however long it and others fail (seed %i)", (seed) => {
  const random = new Random(seed);
  class Flaky extends Diary {
    override note(text: string): void {
      super.note(text);
      if (Date.now() < Number(text.split(" ")[1])) throw new Error("not yet");
    }
  }
  const node = new ClassNode(new Flaky());
  const texts = Array.from({ length: 30 }, (_, at) => `${at} ${random.pick([0, 5000, 7_200_000, 2 * dayMs])}`);
  for (const text of texts) node.apply(write("later", random.below(3000), text));
  ringUntil(node, 3000);
  expect(new Set(notesOf(node))).toEqual(new Set(texts.filter((text) => text.endsWith(" 0"))));
  ringUntil(node, 3 * dayMs);
  expect(notesOf(node).map(String).toSorted()).toEqual(texts.toSorted());
  expect([node.machine.failingSchedule, node.machine.nextTimerMs()]).toEqual([undefined, null]);
});

test("a method that a deploy has removed runs when the deploy is rolled back a day later", () => {
  const node = new ClassNode(Object.assign(new Diary(), { note: undefined }));
  node.apply(write("later", 0, "kept"));
  ringUntil(node, dayMs);
  const earlier = new ClassNode(new Diary(), { sql: node.sql });
  ringUntil(earlier, dayMs + 3_600_000);
  expect(notesOf(earlier)).toEqual(["kept"]);
});

test("a recurring alarm outlives its errors at a slow pace, until it is deleted", () => {
  class Recurring extends Diary {
    arm(): void {
      this.scope.parts.schedules.setAlarm(Date.now() + dayMs, this.scope.command!);
    }

    disarm(): void {
      this.scope.parts.schedules.deleteAlarm();
    }

    [alarmMethod](): void {
      this.arm();
      this.note(Math.floor(Date.now() / dayMs) % 2 === 1 ? "bad" : "rang");
    }
  }
  const node = new ClassNode(new Recurring());
  node.apply(write("arm"));
  const times = ringUntil(node, 2 * dayMs - 1).map((timeMs) => (timeMs - dayMs) / 1000);
  expect(times.slice(0, 10)).toEqual([0, 2, 6, 14, 30, 62, 126, 252, 504, 804]);
  expect(times.length).toBeLessThan(120);
  expect(node.machine.failingSchedule).toEqual({ method: "alarm", sinceMs: dayMs });
  ringUntil(node, 2.5 * dayMs);
  expect([notesOf(node), node.machine.failingSchedule]).toEqual([["rang"], undefined]);
  ringUntil(node, 3.5 * dayMs);
  expect(node.machine.failingSchedule).toBeDefined();
  node.apply(write("disarm"));
  expect([node.machine.failingSchedule, node.machine.nextTimerMs()]).toEqual([undefined, null]);
});

test("many at once run in turns of a bounded number, in their order", () => {
  const node = new ClassNode(new Diary());
  const texts = Array.from({ length: 50 }, (_, at) => String(at));
  for (const text of texts) node.apply(write("later", 0, text));
  ring(node, 1);
  expect(notesOf(node)).toHaveLength(20);
  for (let rings = 0; node.machine.nextTimerMs() !== null && rings < 5; rings += 1) ring(node, 1);
  expect(notesOf(node)).toEqual(texts);
});

test("refuses times that are none", () => {
  const node = new ClassNode(new Diary());
  const refused = { kind: "threw", error: { name: "TypeError" } };
  expect(node.apply(write("later", new Date(Number.NaN), "x"))).toMatchObject(refused);
  expect(node.apply(write("later", Number.POSITIVE_INFINITY, "x"))).toMatchObject(refused);
});

test("ids stay distinct and exact at the indexes that follow a recovery", () => {
  const node = new ClassNode(new Diary());
  const plan = (text: string): number => (node.apply(write("later", 10, text)) as { readonly value: number }).value;
  const ids = [plan("a")];
  node.index = 1_800_000_000_000_000;
  ids.push(plan("b"), plan("c"), plan("d"));
  expect(ids.every((id, at) => Number.isSafeInteger(id) && id > (ids[at - 1] ?? 0))).toBe(true);
  node.apply(write("cancel", ids[2]));
  ring(node, 10);
  expect(notesOf(node)).toEqual(["a", "b", "d"]);
});

test("a scheduled method can return what no caller could receive", () => {
  class Careless extends Diary {
    override note(text: string): unknown {
      return this.sql.exec("INSERT INTO notes (text, at) VALUES (?, 0)", text);
    }
  }
  const node = new ClassNode(new Careless());
  node.apply(write("later", 10, "kept"));
  ring(node, 10);
  expect(notesOf(node)).toEqual(["kept"]);
});

test("schedules wait while the migration fails, and run with mended code", () => {
  class Broken extends Diary {
    override migrate(): void {
      throw new Error("typo");
    }
  }
  const { sql } = new ClassNode(new Diary());
  new ClassNode(new Diary(), { sql }).apply(write("later", 10, "waited"));
  const broken = new ClassNode(new Broken(), { sql, version: 2 });
  for (const timeMs of [10, 11]) ring(broken, timeMs);
  // A deploy wakes no object, so a timer remains.
  expect([notesOf(broken), broken.machine.nextTimerMs()]).toEqual([[], 60_011]);
  const mended = new ClassNode(new Diary(), { sql, version: 2 });
  for (const timeMs of [12, 13]) ring(mended, timeMs);
  expect(notesOf(mended)).toEqual(["waited"]);
});

test("a leader that has lost its place over a slow method does not run it again, unless the tables have changed", () => {
  const node = new ClassNode(new Diary());
  const runs = vi.spyOn(Diary.prototype, "note");
  const ringAndLose = (timeMs: number): void => {
    const { machine } = node;
    machine.prepare([machine.timerCommand()], { index: node.index + 1, timeMs, most: 8, rules: machine.rules });
    // The first entries of later leaders.
    node.index += 2;
  };
  node.apply(write("later", 10, "slow"));
  ringAndLose(10);
  ring(node, 20);
  expect([runs.mock.calls.length, notesOf(node)]).toEqual([1, ["slow"]]);
  node.apply(write("later", 10, "again"));
  ringAndLose(30);
  node.apply(write("note", "between"));
  ring(node, 40);
  expect(notesOf(node)).toEqual(["slow", "between", "again"]);
  runs.mockRestore();
});

test.each([
  ["has ended", 30_010],
  ["has not ended", 10],
])("after a late method %s its node, the next instance starts timers at %i", async (fate, startMs) => {
  const node = new ClassNode(new Diary());
  node.apply(write("later", 10, "late"));
  node.nowMs = 5000;
  Object.assign(node.object, { sync: () => Promise.resolve() });
  const { machine, sql } = node;
  const resume = vi.fn<() => void>();
  const next = { index: node.index + 1, timeMs: 10, most: 8, rules: machine.rules, postpone: () => resume };
  expect(machine.prepare([machine.timerCommand()], next)).toEqual([]);
  await vi.waitFor(() => expect(resume).toHaveBeenCalledOnce(), patience);
  // A node that ends stores nothing of this turn.
  if (fate === "has not ended") machine.prepare([machine.timerCommand()], next);
  const restarted = new ClassNode(new Diary(), { sql });
  expect(restarted.machine.nextTimerMs()).toBe(startMs);
  ring(restarted, startMs);
  expect(notesOf(restarted)).toEqual(["late"]);
});

test("an alarm that is due runs at its new time if an earlier method of the same timer moves it", () => {
  class Snoozing extends Diary {
    arm(): void {
      this.scope.parts.schedules.add(10, "snooze", [20_000], this.scope.command!);
      this.snooze(20);
    }

    snooze(inMs: number): void {
      this.scope.parts.schedules.setAlarm(Date.now() + inMs, this.scope.command!);
    }

    [alarmMethod](): void {
      this.scope.parts.schedules.deleteAlarm();
      this.note("alarm");
    }
  }
  const node = new ClassNode(new Snoozing());
  node.apply(write("arm"));
  ring(node, 20);
  expect([notesOf(node), node.machine.nextTimerMs()]).toEqual([[], 20_020]);
  ring(node, 20_020);
  expect(notesOf(node)).toEqual(["alarm"]);
});

test("methods that are due together do not use up each other's numbers", () => {
  class Spreading extends Diary {
    override note(text: string): void {
      for (let count = 0; count < Number(text); count += 1) this.scope.command!.nextNumber();
      super.note(text);
    }
  }
  const [node, counts] = [new ClassNode(new Spreading()), ["1", "1", "1", "5532", "60000", "60000"]];
  for (const count of counts) node.apply(write("later", 10, count));
  for (const _ of counts) ring(node, 20);
  expect(notesOf(node)).toEqual(counts);
});
