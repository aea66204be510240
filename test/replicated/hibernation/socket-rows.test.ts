/** Tests how an object finds the WebSockets that it has lost. */

import { beforeEach, expect, test } from "vitest";
import { ByteReader } from "../../../src/bytes/records.ts";
import { encodeReport, SocketRows } from "../../../src/replicated/hibernation/socket-rows.ts";
import type { CommandContext } from "../../../src/replicated/base/parts.ts";
import { Messages } from "../../../src/replicated/sockets/messages.ts";
import { NodeSql } from "../../support/node-sql.ts";
import { PresentConnections } from "../../../src/replicated/sockets/presence.ts";

let rows: SocketRows;
let closed: unknown[];

function at(clusterMs: number): CommandContext {
  const context: Partial<CommandContext> = {
    clusterMs,
    timeMs: clusterMs,
    run: (_, [id]) => void closed.push(id),
    inTurn: (work) => work(),
  };
  return context as CommandContext;
}

function report(node: string, ...ids: string[]): void {
  rows.apply(new ByteReader(encodeReport(node, ids)), at(0));
}

beforeEach(() => {
  const sql = new NodeSql();
  const messages = new Messages(sql);
  // It creates the tables.
  void new PresentConnections(sql, messages);
  [rows, closed] = [new SocketRows(sql, messages), []];
  for (const id of ["/a", "/b"]) rows.put(id, { tags: [], attachment: "", isClosing: false }, at(0));
  report("n1", "/a");
});

test("a socket that no node claims is closed", () => {
  rows.timeHasCome(at(29_999));
  expect(closed).toEqual([]);
  rows.timeHasCome(at(30_000));
  expect(closed).toEqual(["/b"]);
});

test("a message starts a roll call, which closes the sockets of a silent node and leaves no timer", () => {
  report("n2", "/b");
  expect(rows.nextTimerMs()).toBeNull();
  rows.send([[{ text: "hello" }, ["/a"]]], at(1000));
  report("n2", "/b");
  expect(rows.nextTimerMs()).toBe(31_000);
  rows.timeHasCome(at(31_000));
  expect([closed, rows.all().map(([id]) => id), rows.nextTimerMs()]).toEqual([["/a"], ["/b"], null]);
});
