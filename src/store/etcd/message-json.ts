/**
 * Converts messages of etcd's API from and to JSON, as etcd's gateway does.
 *
 * etcd's HTTP API is a mapping of Protocol Buffers to JSON: bytes are base64, 64-bit numbers are strings, enums are
 * names, and fields with their default value are left out.
 */

import { jsonList } from "../http/respond.ts";
import type { AnyMessageType, EnumType, FieldType, FieldTypes, Received, Scalar, Sent } from "./schema.ts";
import { invalidArgument } from "./status.ts";
import { parseWhole } from "../http/parse.ts";
import { decodeBase64, encodeBase64 } from "../../support/bytes/base64.ts";

type Json = Readonly<Record<string, unknown>>;

const numberRanges = {
  int32: [-(2n ** 31n), 2n ** 31n - 1n],
  uint32: [0n, 2n ** 32n - 1n],
  int64: [-(2n ** 63n), 2n ** 63n - 1n],
  uint64: [0n, 2n ** 64n - 1n],
} as const;
/** No valid request nests nearly as deep. */
const maxDepth = 100;

/**
 * Accepts names in snake_case and camelCase, reads null as the default, and ignores unknown fields. Throws a
 * `StatusError` if a value does not have its field's type.
 */
export function readMessage<Type extends AnyMessageType>(type: Type, json: unknown): Received<Type> {
  return readFields(type, json, 0) as Received<Type>;
}

function readFields(type: AnyMessageType, json: unknown, depth: number): Json {
  if (depth > maxDepth) throw invalidArgument(`${type.name} is nested too deeply`);
  const fields: Record<string, unknown> = { ...defaultsOf(type) };
  if (json === null || json === undefined) return fields;
  if (typeof json !== "object" || Array.isArray(json)) throw invalidArgument(`${type.name} must be an object`);
  const names = fieldNames(type);
  let chosen: string | undefined;
  for (const [name, value] of Object.entries(json)) {
    const field = names.get(name);
    if (field === undefined || value === null) continue;
    if (type.oneOf.includes(field)) {
      chosen ??= field;
      if (chosen !== field) throw invalidArgument(`${type.name} has both ${chosen} and ${field}`);
    }
    // Each name comes from the declared fields.
    fields[field] = readField(type.fields[field] as FieldType, value, `${type.name}.${field}`, depth);
  }
  return fields;
}

function readField(type: FieldType, value: unknown, name: string, depth: number): unknown {
  if (typeof type === "string") return readScalar(type, value, name);
  switch (type.kind) {
    case "enum":
      return readEnum(type, value, name);
    case "repeated":
      if (!Array.isArray(value)) throw invalidArgument(`${name} must be a list`);
      return value.map((element: unknown) => readField(type.element, element, name, depth));
    case "lazy":
      return readFields(type.resolve(), value, depth + 1);
    case "message":
      return readFields(type, value, depth + 1);
  }
}

function readScalar(type: Scalar, value: unknown, name: string): unknown {
  switch (type) {
    case "bytes":
      return readBytes(value, name);
    case "string":
      if (typeof value !== "string") throw invalidArgument(`${name} must be a string`);
      return value;
    case "bool":
      if (typeof value !== "boolean") throw invalidArgument(`${name} must be true or false`);
      return value;
    case "int64":
    case "uint64":
      return readNumber(type, value, name);
    case "int32":
    case "uint32":
      return Number(readNumber(type, value, name));
  }
}

function readNumber(type: keyof typeof numberRanges, value: unknown, name: string): bigint {
  const [min, max] = numberRanges[type];
  const number = wholeNumber(value);
  if (number !== undefined && number >= min && number <= max) return number;
  throw invalidArgument(`${name} must be a whole number from ${min} to ${max}`);
}

/** Reads a number or a string with one; undefined if it is neither. */
function wholeNumber(value: unknown): bigint | undefined {
  if (typeof value === "bigint") return value;
  if (typeof value === "number") return Number.isSafeInteger(value) ? BigInt(value) : undefined;
  return typeof value === "string" ? parseWhole(value) : undefined;
}

function readBytes(value: unknown, name: string): Uint8Array {
  const bytes = typeof value === "string" ? decodeBase64(value) : undefined;
  if (bytes !== undefined) return bytes;
  throw invalidArgument(`${name} must be base64`);
}

function readEnum(type: EnumType<string>, value: unknown, name: string): string {
  const found = typeof value === "number" ? type.values[value] : type.values.find((known) => known === value);
  if (found !== undefined) return found;
  const given = typeof value === "string" ? JSON.stringify(value.slice(0, 64)) : "value";
  throw invalidArgument(`unknown ${given} for enum ${type.name} in ${name}`);
}

const knownNames = new WeakMap<AnyMessageType, ReadonlyMap<string, string>>();

/** Maps each accepted name to its field. */
function fieldNames(type: AnyMessageType): ReadonlyMap<string, string> {
  const known = knownNames.get(type);
  if (known !== undefined) return known;
  const names = new Map<string, string>();
  for (const field of Object.keys(type.fields)) names.set(camelCase(field), field).set(field, field);
  knownNames.set(type, names);
  return names;
}

function camelCase(field: string): string {
  return field.replaceAll(/_([a-z])/g, (_, letter: string) => letter.toUpperCase());
}

const knownDefaults = new WeakMap<AnyMessageType, Json>();

function defaultsOf(type: AnyMessageType): Json {
  const known = knownDefaults.get(type);
  if (known !== undefined) return known;
  const fields: FieldTypes = type.fields;
  const defaults = Object.fromEntries(Object.entries(fields).map(([field, of]) => [field, defaultOf(of)]));
  knownDefaults.set(type, defaults);
  return defaults;
}

function defaultOf(type: FieldType): unknown {
  if (typeof type !== "string") {
    if (type.kind === "enum") return type.values[0];
    return type.kind === "repeated" ? [] : null;
  }
  switch (type) {
    case "bytes":
      return new Uint8Array(0);
    case "string":
      return "";
    case "bool":
      return false;
    case "int64":
    case "uint64":
      return 0n;
    case "int32":
    case "uint32":
      return 0;
  }
}

export function writeMessage<Type extends AnyMessageType>(type: Type, message: Sent<Type>): string {
  return JSON.stringify(toJson(type, message));
}

/** Values for `JSON.stringify`. */
export function toJson(type: AnyMessageType, message: Readonly<Record<string, unknown>>): Record<string, unknown> {
  const json: Record<string, unknown> = {};
  for (const [field, fieldType] of Object.entries(type.fields)) {
    const value = message[field];
    if (value === undefined || value === null) continue;
    const written = fieldJson(fieldType, value);
    if (written !== undefined) json[field] = written;
  }
  return json;
}

/** Undefined for a default. The compiler has checked the value against its type. */
function fieldJson(type: FieldType, value: unknown): unknown {
  if (typeof type === "string") return scalarJson(type, value);
  switch (type.kind) {
    case "enum":
      return value === type.values[0] ? undefined : value;
    case "repeated": {
      const list = value as readonly unknown[];
      // In a list, defaults are sent too: leaving one out would shift the others.
      return list.length === 0 ? undefined : jsonList(list, (element) => elementJson(type.element, element));
    }
    case "lazy":
      return toJson(type.resolve(), value as Readonly<Record<string, unknown>>);
    case "message":
      return toJson(type, value as Readonly<Record<string, unknown>>);
  }
}

function elementJson(type: FieldType, value: unknown): unknown {
  return fieldJson(type, value) ?? (typeof type === "string" ? zeroOf(type) : value);
}

function scalarJson(type: Scalar, value: unknown): unknown {
  switch (type) {
    case "bytes": {
      const bytes = value as Uint8Array;
      return bytes.length === 0 ? undefined : encodeBase64(bytes);
    }
    case "int64":
    case "uint64": {
      const text = String(value);
      return text === "0" ? undefined : text;
    }
    case "string":
    case "bool":
    case "int32":
    case "uint32":
      return value === zeroOf(type) ? undefined : value;
  }
}

/** A default where it cannot be left out. */
function zeroOf(type: Scalar): unknown {
  switch (type) {
    case "bytes":
    case "string":
      return "";
    case "bool":
      return false;
    case "int64":
    case "uint64":
      return "0";
    case "int32":
    case "uint32":
      return 0;
  }
}
