/** Tests who counts as connected, while connections come back at other nodes and nodes are lost. */

import { beforeEach, expect, test } from "vitest";
import { ByteReader } from "../../../src/support/bytes/records.ts";
import { Messages } from "../../../src/classes/sockets/messages.ts";
import type { CommandContext } from "../../../src/classes/base/parts.ts";
import {
  type Attendance,
  attendanceMs,
  encodeAttendance,
  PresentConnections,
} from "../../../src/classes/sockets/presence.ts";
import { NodeSql } from "../../harness/node-sql.ts";

let messages: Messages;
let presence: PresentConnections;

beforeEach(() => {
  const sql = new NodeSql();
  messages = new Messages(sql);
  presence = new PresentConnections(sql, messages);
});

function at(clusterMs: number): CommandContext {
  return { clusterMs, timeMs: clusterMs } as CommandContext;
}

function say(node: string, { joined = [], left = [] }: Partial<Attendance>, clusterMs = 0): void {
  presence.apply(new ByteReader(encodeAttendance({ node, joined, left })), at(clusterMs));
}

const ada = { topic: "room", id: "a", data: ' "Ada"' };
const bob = { topic: "room", id: "b", data: ' "Bob"' };
const events = (): string[] => messages.after(0, 100).map(({ event, body }) => `${event} ${body}`);

test("a connection that comes back at another node stays, whatever the first node says later", () => {
  say("n1", { joined: [ada] });
  say("n2", { joined: [ada] });
  say("n1", { left: [ada] });
  expect(presence.in("room")).toEqual([{ id: "a", data: "Ada" }]);
  say("n2", { left: [ada] });
  expect(presence.in("room")).toEqual([]);
  expect(events()).toEqual(['joined [{"id":"a","data": "Ada"}]', 'left [{"id":"a"}]']);
});

test("the connections of a node that says nothing leave, and those of others stay", () => {
  say("n1", { joined: [ada] });
  say("n2", { joined: [bob] });
  say("n2", {}, attendanceMs - 1);
  expect(presence.nextTimerMs()).toBe(attendanceMs);
  presence.timeHasCome(at(attendanceMs));
  expect(presence.in("room")).toEqual([{ id: "b", data: "Bob" }]);
});

test("without connections there is no timer, so that the object rests", () => {
  say("n1", { joined: [ada] });
  say("n1", { left: [ada] });
  expect(presence.nextTimerMs()).toBeNull();
});

test("many connections of a lost node leave in several steps", () => {
  const joined = Array.from({ length: 250 }, (_, id) => ({ ...ada, id: String(id) }));
  say("n1", { joined });
  const counts = [];
  for (let step = 0; presence.nextTimerMs() !== null; step += 1) {
    presence.timeHasCome(at(attendanceMs));
    counts.push(presence.in("room").length);
  }
  expect(counts).toEqual([150, 50, 0]);
});
