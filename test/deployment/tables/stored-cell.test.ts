/** Different stored values look different, and a cut one is the beginning of the whole. */

import { expect, test } from "vitest";
import { encodeValue } from "../../../src/classes/codec/values.ts";
import { storedJson } from "../../../src/deployment/tables/dump/stored-json.ts";
import { storedCell } from "../../../src/deployment/tables/stored-cell.ts";
import { cellText } from "../../../src/tools/shared/table-text.ts";
import { Random } from "../../simulation/core/random.ts";

const cellOf = (value: unknown, length = 1_000_000) =>
  storedCell({ type: "blob", text: encodeValue(value, "It has").toHex() }, length, true);

const plain = [
  null,
  undefined,
  true,
  0,
  -0,
  1,
  1n,
  NaN,
  Infinity,
  /a/,
  new Date(0),
  new Error("a"),
  new TypeError("a"),
];
const bytes = [Uint8Array.of(1), Int8Array.of(1), Uint8Array.of(1).buffer];
const leaves: readonly unknown[] = [
  ...plain,
  ...bytes,
  ...plain.map(String),
  "01",
  "1n",
  "\n",
  "\\n",
  new Date(0).toJSON(),
];

function draw(random: Random, depth: number): unknown {
  const inner = (): unknown => draw(random, depth - 1);
  const containers = [
    () => [inner()],
    () => new Set([inner()]),
    () => new Map([["a", inner()]]),
    () => [["a", inner()]],
    () => ({ a: inner() }),
  ];
  return depth === 0 ? leaves[random.below(leaves.length)] : containers[random.below(containers.length)]!();
}

test("two values have the same text only if they are equal, and programs still get their JSON", () => {
  const [random, seen] = [new Random(1), new Map<string, unknown>()];
  for (let round = 0; round < 3000; round += 1) {
    const value = draw(random, round % 3);
    const [cell, text] = [cellOf(value), cellText(cellOf(value))];
    expect(value).toStrictEqual(seen.getOrInsert(text, value));
    expect(cell).toMatchObject({ type: "stored", text: storedJson(encodeValue(value, "It has")) });
  }
});

test("a long value, a cycle and a value that repeats itself are shown from their beginning", () => {
  const cycle: unknown[] = [1];
  cycle.push(cycle);
  const repeated = Array.from({ length: 40 }).reduce((inner) => [inner, inner], 1);
  expect([cellOf("a".repeat(2_000_000), 4), cellOf(cycle), cellOf(repeated, 4)].map(cellText)).toEqual([
    '"aaa… (2.0 MB)',
    "[1,[Circular]]",
    expect.stringMatching(/^\[{4}… /),
  ]);
});
