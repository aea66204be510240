/** Tests that valid changes and transfers are read as they were sent, and that a wrong field is named. */

import { expect, test } from "vitest";
import { readChangeRequest, readTransferRequest, unknownFields } from "../../../src/node/protocol/change-requests.ts";

const bytes = (value: unknown): Uint8Array =>
  new TextEncoder().encode(typeof value === "string" ? value : JSON.stringify(value));
const noJson = ["", "{", "null", "[]", "7", '"x"', "\ufeff{}", "{}"];
const add = { action: "add", id: "n4", role: "voter", promote: true };
const change = (...changes: unknown[]): object => ({ changes, force: false });

test.each([
  change({ ...add, locationHint: "weur" }, add, { action: "remove", id: "n1" }),
  { ...change(), settings: { keepMs: 0, maxBytes: 9 } },
  { ...change(), marks: { savedRevision: 7 }, ifMarks: "{}" },
])("a valid change comes out as it went in: %j", (request) => {
  expect(readChangeRequest(bytes(request))).toEqual(request);
  expect(unknownFields(bytes(request), "members")).toEqual([]);
});

test.each<[string, unknown]>([
  ...noJson.map((body): [string, unknown] => ["changes", body]),
  ["changes", { changes: {}, force: false }],
  ["changes", { ...change(add), settings: {} }],
  ["force", { changes: [add] }],
  ["changes[0].id", change(null)],
  ["changes[1].id", change(add, { ...add, id: 4 })],
  ["changes[0].role", change({ ...add, role: "king" })],
  ["changes[0].promote", change({ ...add, promote: "yes" })],
  ["changes[0].locationHint", change({ ...add, locationHint: 1 })],
  ["changes[0].action", change({ action: "replace", id: "n1" })],
  ["settings", { ...change(), settings: null }],
  ["settings.keepMs", { ...change(), settings: { keepMs: -1 } }],
  ["marks.restoredMs", { ...change(), marks: { restoredMs: "now" } }],
  ["ifMarks", { ...change(), marks: {}, ifMarks: {} }],
])("the refusal of a change names the field %s in %j", (field, body) => {
  expect(readChangeRequest(bytes(body))).toEqual(expect.stringContaining(`The field ${field} must be`));
});

test("a transfer names a node, or leaves it to the leader", () => {
  expect(readTransferRequest(bytes({ to: "n2" }))).toEqual({ to: "n2" });
  expect(readTransferRequest(bytes({ to: null }))).toEqual({ to: null });
  for (const body of [...noJson, { to: 2 }, { from: "n2" }]) {
    expect(readTransferRequest(bytes(body))).toMatch("The field to must be");
  }
});

test("unknown fields are found at every level", () => {
  const request = { ...change(add, { ...add, region: "weur" }), forced: true, settings: { keep: 1 } };
  expect(unknownFields(bytes(request), "members")).toEqual(["forced", "settings.keep", "changes[1].region"]);
  expect(unknownFields(bytes({ to: null, node: "n2" }), "transfer")).toEqual(["node"]);
});
