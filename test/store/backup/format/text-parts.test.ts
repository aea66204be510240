/** Tests how the text of a dump is divided while it arrives. */

import { expect, test, vi } from "vitest";
import { DumpReader } from "../../../../src/store/backup/format/dump.ts";
import { Lines, Values } from "../../../../src/store/backup/format/text-parts.ts";

test("a long line is searched once, however many pieces it arrives in", () => {
  const value = "x".repeat(1000);
  const split = vi.spyOn(String.prototype, "split");
  const lines = new Lines();
  const found = Array.from({ length: 1000 }, (_, at) => lines.take(at % 500 === 499 ? `${value}\n` : value)).flat();
  const searched = split.mock.contexts.reduce<number>((sum, text) => sum + String(text).length, 0);
  split.mockRestore();
  expect(found.map(({ number, text }) => [number, text.length])).toEqual([
    [1, 500_000],
    [2, 500_000],
  ]);
  expect(searched).toBeLessThan(1_100_000);
});

test("a long value is not joined before its end, and an escape may span two pieces", () => {
  const values = new Values(/^$/);
  const pieces = ['["', ...Array.from({ length: 20 }, () => ["x\\", '"y']).flat(), '"]'];
  const reads = vi.spyOn(String.prototype, "charCodeAt");
  const found = pieces.flatMap((piece) => values.take(piece));
  const longest = Math.max(...reads.mock.contexts.map((text) => String(text).length));
  reads.mockRestore();
  expect(found).toEqual([{ number: 1, text: pieces.join("").slice(1, -1) }]);
  expect(longest).toBe(2);
});

test("blanks before a dump are not kept, and their lines count", async () => {
  async function* chunks(): AsyncGenerator<string> {
    for (let piece = 0; piece < 100; piece += 1) yield `${" ".repeat(999)}\n`;
    yield '{"key":"a"}\n';
  }
  const trims = vi.spyOn(String.prototype, "trimStart");
  await expect(new DumpReader(chunks(), 0).entries().next()).rejects.toThrow("Line 101.value is required");
  const longest = Math.max(...trims.mock.contexts.map((text) => String(text).length));
  trims.mockRestore();
  expect(longest).toBeLessThan(2000);
});
