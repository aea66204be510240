/** Tests that a node has the library's tables and triggers only when it needs them. */

import { expect, test } from "vitest";
import { ClassNode, TestClass, write } from "../class-node.ts";

class Chat extends TestClass {
  create(): void {
    this.sql.exec("CREATE TABLE lines (id INTEGER PRIMARY KEY, text TEXT)");
  }

  add(text: string): void {
    this.sql.exec("INSERT INTO lines (text) VALUES (?)", text);
  }

  say(fails: boolean): void {
    this.scope.parts.messages.send("all", "hello", { timeMs: 0 });
    if (fails) throw new Error("no");
  }
}

function pair(): readonly [ClassNode, ClassNode] {
  const [leader, follower] = [
    new ClassNode(new Chat(), { isEmpty: true }),
    new ClassNode(new Chat(), { isEmpty: true }),
  ];
  leader.apply(write("add", "a"), {}, [follower]);
  return [leader, follower];
}

const has = ({ sql }: ClassNode, pattern: string): boolean =>
  sql.exec("SELECT 1 FROM sqlite_schema WHERE name GLOB ?", pattern).toArray().length > 0;

test("all nodes get the tables with the first message", () => {
  const [leader, follower] = pair();
  expect([leader, follower].map((node) => has(node, "replicated_messages"))).toEqual([false, false]);
  leader.apply(write("say", false), {}, [follower]);
  expect(follower.machine.parts.messages.last).toBe(1);
  expect(follower.state).toEqual(leader.state);
});

test("a node with empty tables has the digest of one without them, and one that has lost their rows differs", () => {
  const [leader, follower] = pair();
  leader.apply(write("say", true), {}, [follower]);
  leader.apply(write("add", "b"), {}, [follower]);
  expect([leader, follower].map((node) => has(node, "replicated_messages"))).toEqual([true, false]);
  expect(follower.machine.digest("", 100)).toEqual(leader.machine.digest("", 100));
  leader.apply(write("say", false), {}, [follower]);
  follower.sql.exec("DELETE FROM replicated_messages");
  const [right, wrong] = [leader.machine.digest("", 100), follower.machine.digest("", 100)];
  expect([wrong.version === right.version, wrong.value === right.value]).toEqual([true, false]);
});

test("a follower gets the triggers that note changes when it leads", () => {
  const [leader, follower] = pair();
  expect([leader, follower].map((node) => has(node, "raft_watch_on_*"))).toEqual([true, false]);
  follower.apply(write("add", "b"), {}, [leader]);
  expect(leader.sql.exec("SELECT text FROM lines").toArray()).toEqual([{ text: "a" }, { text: "b" }]);
});
