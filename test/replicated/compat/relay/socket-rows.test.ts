/** Tests how an object finds the WebSockets that it has lost. */

import { beforeEach, expect, test } from "vitest";
import { ByteReader } from "../../../../src/bytes/records.ts";
import { encodeReport, SocketRows } from "../../../../src/replicated/compat/relay/socket-rows.ts";
import type { CommandContext } from "../../../../src/replicated/base/parts.ts";
import { Messages } from "../../../../src/replicated/sockets/messages.ts";
import { NodeSql } from "../../../support/node-sql.ts";
import { PresentConnections } from "../../../../src/replicated/sockets/presence.ts";

let rows: SocketRows;
let droppedInstances: number;

const listed = (): string[] => rows.all().map(([id]) => id);

function at(clusterMs: number): CommandContext {
  return { clusterMs, timeMs: clusterMs } as CommandContext;
}

function report(node: string, ...ids: string[]): void {
  rows.apply(new ByteReader(encodeReport(node, ids)), at(0));
}

beforeEach(() => {
  const sql = new NodeSql();
  const messages = new Messages(sql);
  // It creates the tables.
  void new PresentConnections(sql, messages);
  [rows, droppedInstances] = [new SocketRows(sql, messages, () => void (droppedInstances += 1)), 0];
  for (const id of ["/a", "/b"]) rows.put(id, { tags: [], attachment: "", isClosing: false }, at(0));
  report("n1", "/a");
});

test("a socket that no node claims is forgotten", () => {
  rows.timeHasCome(at(9999));
  expect(listed()).toEqual(["/a", "/b"]);
  rows.timeHasCome(at(10_000));
  expect(listed()).toEqual(["/a"]);
});

test("a socket that its node no longer reports is forgotten, together with the instance", () => {
  report("n2", "/b");
  expect([droppedInstances, rows.nextTimerMs()]).toEqual([0, null]);
  report("n1");
  expect([droppedInstances, listed()]).toEqual([1, ["/b"]]);
});
