/** Tests that a node reads the body of a call in each form that 0.9.0 sends. */

import { expect, test } from "vitest";
import { encodeBase64 } from "../../../src/support/bytes/base64.ts";
import { readCallBody } from "../../../src/node/protocol/short-body.ts";

const body = Uint8Array.from({ length: 2048 }, (_, at) => at % 256);
const read = (init: RequestInit) => readCallBody(new Request("https://node.internal/propose", init));

test.each<[string, RequestInit, Uint8Array]>([
  ["a POST", { method: "POST", body }, body],
  ["a POST with an empty header", { method: "POST", body, headers: { "x-raft-secret": "" } }, body],
  ["a GET with the header", { headers: { "x-raft-secret": encodeBase64(body) } }, body],
  ["a GET with an empty header", { headers: { "x-raft-secret": "" } }, new Uint8Array(0)],
])("the body of %s is read", async (_, init, expected) => {
  expect(await read(init)).toEqual(expected);
});

test("a damaged header is no empty body", async () => {
  await expect(read({ headers: { "x-raft-secret": encodeBase64(body).slice(0, -3) } })).rejects.toThrow("header");
});
