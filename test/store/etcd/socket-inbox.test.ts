/** Requests over a WebSocket, however its client frames them. */

import { expect, test } from "vitest";
import { SocketInbox } from "../../../src/store/etcd/socket-inbox.ts";

const binary = (text: string): ArrayBuffer => new Uint8Array(new TextEncoder().encode(text)).buffer;

async function requestsIn(...frames: readonly (string | ArrayBuffer)[]): Promise<unknown[]> {
  const inbox = new SocketInbox();
  for (const frame of frames) inbox.put(frame);
  inbox.end();
  const requests: unknown[] = [];
  for await (const request of inbox.requests()) requests.push(request);
  return requests;
}

test.each([
  ["one in a text frame", ['{"a":1}']],
  ["one in a binary frame", [binary('{"a":"ü"}')]],
  ["several in a frame", ['{"a":1}{"b":2}\n {"c":3}']],
  ["one in several frames", ['{"a":', binary("[1,"), "2]}"]],
  ["none in an empty frame", ["", "{}"]],
])("%s", async (_, frames) => {
  const text = frames.map((frame) => (typeof frame === "string" ? frame : new TextDecoder().decode(frame))).join("");
  const expected = text.match(/\{[^}]*\}/g)?.map((object) => JSON.parse(object) as unknown);
  expect(await requestsIn(...frames)).toEqual(expected);
});

test("that are no JSON objects are refused", async () => {
  await expect(requestsIn("[1]")).rejects.toMatchObject({ code: "invalidArgument" });
});

test("are limited in size until they are read", () => {
  const inbox = new SocketInbox();
  const frame = " ".repeat(3 * 1024 * 1024);
  expect([inbox.put(frame), inbox.put(frame), inbox.put(frame)]).toEqual([true, true, false]);
  inbox.end();
});

test("are limited in number until they are read", () => {
  const inbox = new SocketInbox();
  const taken = Array.from({ length: 20_001 }, () => inbox.put("{}"));
  expect([taken.at(-2), taken.at(-1)]).toEqual([true, false]);
});
