/**
 * Turns the result of a call into JSON.
 *
 * The call has already taken effect, so a result that JSON can't carry is no reason to fail it. Such a value is replaced
 * by the nearest one that JSON has, and a warning names the first places.
 */

import { maxJsonLength } from "../../classes/codec/bounded-json.ts";
import { pathText } from "../../support/json/json-loss.ts";

const maxDepth = 100;
const maxNamed = 5;
/** What each value counts beside its text. */
const itemLength = 8;

export function jsonOfBytes(bytes: Uint8Array): { readonly result: string; readonly encoding: "utf8" | "base64" } {
  try {
    return { result: new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes), encoding: "utf8" };
  } catch {
    return { result: bytes.toBase64(), encoding: "base64" };
  }
}

export function jsonOfResult(value: unknown): { readonly result: unknown; readonly warning: string | null } {
  const conversion = new Conversion();
  try {
    return { result: conversion.of(value) ?? null, warning: conversion.warning };
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
    return { result: null, warning: `The call has succeeded, but its result ${error.message}.` };
  }
}

class Conversion {
  private readonly path: PropertyKey[] = [];
  private readonly notes: string[] = [];
  private changed = 0;
  /** JSON repeats a shared object, so it can be far longer than the value. */
  private length = 0;

  get warning(): string | null {
    const more = this.changed > maxNamed ? `, and ${this.changed - maxNamed} more` : "";
    return this.changed === 0 ? null : `JSON can't carry all of the result: ${this.notes.join("; ")}${more}.`;
  }

  of(given: unknown): unknown {
    const [value, note] = nearestOf(given) ?? [given];
    if (note !== undefined && (this.changed += 1) <= maxNamed) {
      this.notes.push(`${pathText(["result", ...this.path])} ${note}`);
    }
    this.length += itemLength + String(this.path.at(-1) ?? "").length + (typeof value === "string" ? value.length : 0);
    if (this.length > maxJsonLength) throw new RangeError(`has more than ${maxJsonLength} characters of JSON`);
    if (typeof value !== "object" || value === null) return value;
    if (this.path.length >= maxDepth) throw new RangeError(`contains itself, or has more than ${maxDepth} levels`);
    if (Array.isArray(value)) return Array.from(value, (item, at) => this.at(at, item));
    return Object.fromEntries(Object.entries(value).map(([name, item]) => [name, this.at(name, item)]));
  }

  private at(name: PropertyKey, value: unknown): unknown {
    this.path.push(name);
    const converted = this.of(value);
    this.path.pop();
    return converted;
  }
}

/** Returns undefined for a value that JSON has. */
function nearestOf(value: unknown): readonly [json: unknown, note: string] | undefined {
  if (typeof value === "bigint") return [String(value), "is a bigint, as text"];
  if (typeof value === "number") return Number.isFinite(value) ? undefined : [String(value), "is a number, as text"];
  if (Object(value) !== value || Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype) {
    return undefined;
  }
  if (value instanceof Date) return [value.toJSON(), "is a Date, as text"];
  if (value instanceof Map) return [[...value], "is a Map, as pairs"];
  if (value instanceof Set) return [[...value], "is a Set, as a list"];
  if (value instanceof Error || value instanceof RegExp) return [String(value), "is an error or a pattern, as text"];
  if (value instanceof ArrayBuffer) return nearestOf(new Uint8Array(value));
  if (ArrayBuffer.isView(value)) {
    return [new Uint8Array(value.buffer, value.byteOffset, value.byteLength).toBase64(), "is bytes, in base64"];
  }
  return [null, "is not plain data, and is left out"];
}
