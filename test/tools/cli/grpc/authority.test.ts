/** Tests the filter of authorities with bytes that no library would send. */

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { AuthorityFilter } from "../../../../src/tools/cli/grpc/authority.ts";
import { Buffer } from "./node-buffer.ts";

const preface = Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
const [data, headers] = [0, 1];

function frame(type: number, payload: Uint8Array, flags = 4): Buffer {
  return Buffer.concat([Buffer.of(0, 0, payload.length, type, flags, 0, 0, 0, 1), payload]);
}

test("only the authority changes, however the bytes are divided", () => {
  const block = (authority: string) => Buffer.of(0x83, 0x41, authority.length, ...Buffer.from(authority), 0x86);
  const bytesWith = (authority: string) =>
    Buffer.concat([preface, frame(data, block("#a")), frame(headers, block(authority)), frame(headers, block("a:1"))]);
  const sent = bytesWith("#initially=[a:1]");
  for (let size = 1; size <= sent.length; size += 1) {
    const filter = new AuthorityFilter();
    const parts: Buffer[] = [];
    for (let at = 0; at < sent.length; at += size) parts.push(filter.take(sent.subarray(at, at + size)));
    expect(Buffer.concat(parts)).toEqual(bytesWith("-"));
  }
});

test("random headers stay one frame", async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 255, size: "max" }), fc.nat(255), (payload, flags) => {
      const passed = new AuthorityFilter().take(Buffer.concat([preface, frame(headers, payload, flags)]));
      expect(passed.readUIntBE(preface.length, 3)).toBe(passed.length - preface.length - 9);
    }),
  );
});
