/** Turns a value of `storage.put` into the cell of a page of rows. */

import { decodeValue } from "../../classes/codec/values.ts";
import type { Cell } from "../../node/protocol/tables.ts";
import { storedJson } from "./dump/stored-json.ts";

/** Short values are never cut for their growth, and a page's bound counts only their encodings. */
const [minLength, maxGrowth] = [1024, 8];
/** Longer JSON is not computed only to be cut. */
const maxCutLength = 1024 * 1024;

/** Replaces the bytes of a stored value by its JSON, and adds a literal if JSON is not exact. */
export function storedCell(cell: Cell, maxLength: number, isOnlyRow: boolean): Cell {
  if (typeof cell !== "object" || cell?.type !== "blob") return cell;
  const { text: hex, size_bytes: size = hex.length / 2 } = cell;
  const bytes = Uint8Array.fromHex(hex);
  const length = isOnlyRow ? maxLength : Math.min(maxLength, Math.max(minLength, maxGrowth * size));
  let literal = "";
  try {
    for (const part of partsOf(decodeValue(bytes), [])) if ((literal += part).length > length) break;
  } catch {
    return size > maxLength ? { ...cell, text: hex.slice(0, 2 * maxLength), size_bytes: size } : cell;
  }
  const json = storedJson(bytes, Math.max(length, maxCutLength)) ?? JSON.stringify(literal);
  const [text, exact] = [json, literal].map((whole) => whole.slice(0, length).toWellFormed());
  return {
    type: "stored",
    text: text ?? "",
    ...(exact !== undefined && exact !== text && { literal: exact }),
    ...(Math.max(json.length, literal.length) > length && { size_bytes: size }),
  };
}

/**
 * Yields the text of a value in the notation of JavaScript. For the values of JSON, that is their JSON.
 *
 * @param around the objects that contain the value
 */
function* partsOf(value: unknown, around: readonly unknown[]): Generator<string, void, void> {
  if (typeof value !== "object" || value === null) return yield primitiveText(value);
  if (around.includes(value)) return yield "[Circular]";
  const inner = (item: unknown): Iterable<string> => partsOf(item, [...around, value]);
  const name = Object.prototype.toString.call(value).slice("[object ".length, -1);
  if (value instanceof RegExp) yield String(value);
  else if (value instanceof Date) yield `Date(${JSON.stringify(value)})`;
  else if (value instanceof Error) yield `${value.name}(${JSON.stringify(value.message)})`;
  else if (value instanceof ArrayBuffer) yield `ArrayBuffer(x'${new Uint8Array(value).toHex()}')`;
  else if (value instanceof Uint8Array || value instanceof DataView) {
    yield `${name}(x'${new Uint8Array(value.buffer, value.byteOffset, value.byteLength).toHex()}')`;
  } else if (Array.isArray(value)) yield* listed("[", value, inner, "]");
  else if (Symbol.iterator in value) yield* listed(`${name}([`, value as Iterable<unknown>, inner, "])");
  else {
    const member = function* ([key, item]: [string, unknown]): Iterable<string> {
      yield `${JSON.stringify(key)}:`;
      yield* inner(item);
    };
    yield* listed("{", Object.entries(value), member, "}");
  }
}

function primitiveText(value: unknown): string {
  if (typeof value === "string") return JSON.stringify(value);
  return typeof value === "bigint" ? `${value}n` : Object.is(value, -0) ? "-0" : String(value);
}

function* listed<Item>(
  open: string,
  items: Iterable<Item>,
  partsOfItem: (item: Item) => Iterable<string>,
  close: string,
): Generator<string, void, void> {
  let separator = "";
  yield open;
  for (const item of items) {
    yield separator;
    yield* partsOfItem(item);
    separator = ",";
  }
  yield close;
}
