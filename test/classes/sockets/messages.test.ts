/** Tests which messages are kept for clients that come back. */

import * as fc from "fast-check";
import { expect, test } from "vitest";
import type { Target } from "../../../src/group/base/target.ts";
import { connectTo } from "../../../src/classes/sockets/connect.ts";
import { Messages } from "../../../src/classes/sockets/messages.ts";
import { NodeSql } from "../../harness/node-sql.ts";
import { ClassNode, TestClass, write } from "../class-node.ts";

const hourMs = 3_600_000;

function filled(times: readonly number[]): Messages {
  const messages = new Messages(new NodeSql());
  for (const [place, timeMs] of times.entries()) messages.send("topic", place + 1, { timeMs });
  return messages;
}

test("the newest thousand messages of an hour are kept", () => {
  const messages = filled(Array.from({ length: 1400 }, () => 0));
  for (let last = 1401; last <= 1504; last += 1) {
    messages.send("topic", last, { timeMs: 0 });
    // They are deleted 16 at a time.
    expect([messages.hasAllAfter(last - 1000), messages.hasAllAfter(last - 1016)]).toEqual([true, false]);
  }
  messages.send("topic", "later", { timeMs: 2 * hourMs });
  expect([messages.hasAllAfter(552), messages.hasAllAfter(551)]).toEqual([true, false]);
});

test("the last message stays, however old, so that its number is not given again", () => {
  const messages = filled([0, 2 * hourMs, 4 * hourMs]);
  expect(messages.after(0, 10)).toEqual([{ number: 3, topic: "topic", event: "message", body: "3" }]);
  expect([messages.hasAllAfter(2), messages.hasAllAfter(1), messages.hasAllAfter(4)]).toEqual([true, false, false]);
});

test("after the loss of a majority, a client that may have seen lost messages has missed something", () => {
  const messages = filled([0, 0, 0]);
  messages.recovered();
  messages.send("topic", "new", { timeMs: 0 });
  for (const seen of [2, 3, 5]) expect(messages.hasAllAfter(seen)).toBe(false);
  expect(messages.after(messages.last - 1, 1)).toMatchObject([{ body: '"new"' }]);
});

test("a message that was sent before a forced recovery, and stored after it, follows the others", () => {
  class Room extends TestClass {
    create(): void {}
    say(text: string): void {
      this.scope.parts.messages.send("topic", text, { timeMs: 0 });
    }
  }
  const { machine } = new ClassNode(new Room());
  const say = (text: string, index: number): readonly Uint8Array[] =>
    machine.prepare([write("say", text)], { index, timeMs: 0, most: 1, rules: 6 }).flat();
  const apply = (entries: readonly Uint8Array[], index: number): unknown =>
    machine.apply(entries.map((command) => ({ index, term: 1, timeMs: 0, command })));
  apply(say("old", 1), 1);
  const uncertain = say("uncertain", 2);
  machine.recovered();
  apply(uncertain, 2);
  const { messages } = machine.parts;
  expect(messages.after(0, 10).map(({ body }) => body)).toEqual(['"old"', '"uncertain"']);
  expect(messages.hasAllAfter(1)).toBe(false);
});

test("a message must be one that JSON can have, of limited size, with a topic", () => {
  const messages = filled([]);
  const time = { timeMs: 0 };
  expect(() => messages.send("topic", undefined, time)).toThrow("serialized as JSON");
  expect(() => messages.send("topic", "x".repeat(70_000), time)).toThrow("at most");
  expect(() => messages.send("", 1, time)).toThrow("A topic must be");
  expect(messages.last).toBe(0);
});

test("a client has missed something after a recovery from a node that had no message yet", () => {
  const messages = filled([]);
  messages.recovered();
  for (const text of ["a", "b", "c"]) messages.send("topic", text, { timeMs: 0 });
  for (const seen of [0, 2]) expect(messages.hasAllAfter(seen)).toBe(false);
});

const upgrade = new Request("https://room/", { headers: { upgrade: "websocket" } });
const connect = (options: object) => connectTo({} as Target, upgrade, { topics: [], ...options });

test("a message or a connection's value is refused if JSON would lose a part of it", async () => {
  const lost = fc.constantFrom<unknown>(new Set([1]), new Map(), Promise.resolve(1), Number.NaN, new ArrayBuffer(1));
  const property = fc.property(fc.jsonValue(), lost, async (kept, part) => {
    const [messages, value] = [filled([]), { kept, inner: [{ part }] }];
    expect(() => messages.send("topic", value, { timeMs: 0 })).toThrow("in `part`");
    for (const name of ["data", "present"]) await expect(connect({ [name]: value })).rejects.toThrow("in `part`");
    const whole = { kept, at: new Date(0), missing: undefined };
    messages.send("topic", whole, { timeMs: 0 });
    expect(messages.after(0, 2)).toMatchObject([{ body: JSON.stringify(whole) }]);
  });
  await fc.assert(property, { seed: 1, numRuns: 30 });
});

test.each(["lines", undefined])("a connection with the topics %j is refused", async (topics) => {
  await expect(connect({ topics })).rejects.toThrow("`topics` must be an array");
});
