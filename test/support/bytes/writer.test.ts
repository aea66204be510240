/** Records of several writers at once, which may share a buffer. */

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { ByteReader, ByteWriter, encodeText } from "../../../src/support/bytes/records.ts";

const records = fc.array(
  fc.record({ capacityBytes: fc.nat({ max: 2000 }), parts: fc.array(fc.uint8Array({ maxLength: 300 })) }),
);

test("writers that write in turn do not disturb each other", async () => {
  await fc.assert(
    fc.property(records, (given) => {
      const writers = given.map(({ capacityBytes, parts }) => ({ writer: new ByteWriter(capacityBytes), parts }));
      const most = Math.max(0, ...given.map(({ parts }) => parts.length));
      const written = new Map<ByteWriter, Uint8Array>();
      for (let at = 0; at <= most; at += 1) {
        for (const { writer, parts } of writers) {
          const part = parts[at];
          if (part !== undefined) writer.bytes(part);
          else if (!written.has(writer)) written.set(writer, writer.finish());
        }
      }
      for (const { writer, parts } of writers) {
        const reader = new ByteReader(written.get(writer) ?? new Uint8Array(0));
        for (const part of parts) expect(reader.bytes()).toEqual(part);
        reader.end();
      }
    }),
  );
});

test("a record stays as it was when its writer writes more", () => {
  const writer = new ByteWriter(8).u8(1);
  const record = writer.finish();
  const next = new ByteWriter(8).u8(2).finish();
  writer.u8(3);
  expect([...record, ...next]).toEqual([1, 2]);
});

test("texts of any characters fit into a writer of any capacity", async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.string({ unit: "binary", maxLength: 300 })),
      fc.nat({ max: 50 }),
      (texts, capacityBytes) => {
        const writer = new ByteWriter(capacityBytes);
        for (const text of texts) writer.text(text);
        const reader = new ByteReader(writer.finish());
        expect(texts.map(() => reader.text())).toEqual(texts);
        for (const text of texts) expect([...encodeText(text)]).toEqual([...new TextEncoder().encode(text)]);
      },
    ),
  );
});

test("a value that is not a text fails its own record, and no later one", () => {
  expect(() => new ByteWriter().text(7 as never).finish()).toThrow(RangeError);
  expect([...new ByteWriter().u8(1).finish()]).toEqual([1]);
});
