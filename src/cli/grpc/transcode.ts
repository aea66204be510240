/** Converts messages between Protocol Buffers and the JSON of etcd's gateway. */

import { type Buffer, isUtf8 } from "node:buffer";
import type { AnyMessageType, ElementType, FieldType } from "../../etcd/schema.ts";
import { malformedRequest } from "./status.ts";
import { WireReader, wireType, WireWriter } from "./wire.ts";

/** Bytes are base64, 64-bit numbers are strings, and enumerations are names. */
export type JsonMessage = Record<string, unknown>;

/** No valid request nests nearly as deep. */
const maxDepth = 100;

/** Ignores unknown fields. Throws a `GrpcError` if the bytes are malformed. */
export function decodeMessage(type: AnyMessageType, bytes: Uint8Array): JsonMessage {
  return decodeInto({}, type, bytes, 0);
}

/** As the format demands, a later value replaces an earlier one, and a later message is merged into an earlier one. */
function decodeInto(json: JsonMessage, type: AnyMessageType, bytes: Uint8Array, depth: number): JsonMessage {
  if (depth > maxDepth) throw malformedRequest(`${type.name} is nested too deeply`);
  const reader = new WireReader(bytes);
  while (!reader.isAtEnd) {
    const { number, wire } = reader.tag();
    const name = type.numbered.get(number) ?? "";
    const field = type.fields[name];
    if (field === undefined) {
      reader.skip(wire);
      continue;
    }
    if (type.oneOf.includes(name)) for (const other of type.oneOf) if (other !== name) delete json[other];
    json[name] = decodeField(reader, wire, field, json[name], depth);
  }
  return json;
}

function decodeField(reader: WireReader, wire: number, type: FieldType, earlier: unknown, depth: number): unknown {
  if (typeof type === "string" || type.kind !== "repeated") return decodeValue(reader, wire, type, earlier, depth);
  const list = (earlier ?? []) as unknown[];
  if (wire === wireType.delimited && wireTypeOf(type.element) === wireType.varint) {
    const packed = new WireReader(reader.delimited());
    while (!packed.isAtEnd) list.push(decodeValue(packed, wireType.varint, type.element, undefined, depth));
  } else {
    list.push(decodeValue(reader, wire, type.element, undefined, depth));
  }
  return list;
}

function decodeValue(reader: WireReader, wire: number, type: ElementType, earlier: unknown, depth: number): unknown {
  if (wire !== wireTypeOf(type)) throw malformedRequest(`wrong wire type ${wire}`);
  switch (type) {
    case "bytes":
      return reader.delimited().toString("base64");
    case "string":
      return textOf(reader.delimited());
    case "bool":
      return reader.varint() !== 0n;
    case "int64":
      return String(BigInt.asIntN(64, reader.varint()));
    case "uint64":
      return String(reader.varint());
    case "int32":
      return Number(BigInt.asIntN(32, reader.varint()));
    case "uint32":
      return Number(BigInt.asUintN(32, reader.varint()));
    default:
  }
  if (type.kind === "enum") {
    const number = Number(BigInt.asIntN(32, reader.varint()));
    return type.values[number] ?? number;
  }
  const message = type.kind === "lazy" ? type.resolve() : type;
  return decodeInto((earlier ?? {}) as JsonMessage, message, reader.delimited(), depth + 1);
}

/**
 * Decodes UTF-8, and refuses invalid bytes. Decoding them as replacement characters would make different passwords
 * equal.
 */
function textOf(bytes: Buffer): string {
  if (!isUtf8(bytes)) throw malformedRequest("a string is not valid UTF-8");
  return bytes.toString("utf8");
}

function wireTypeOf(type: ElementType): number {
  const isDelimited = typeof type === "string" ? type === "bytes" || type === "string" : type.kind !== "enum";
  return isDelimited ? wireType.delimited : wireType.varint;
}

/** Ignores unknown fields. */
export function encodeMessage(type: AnyMessageType, json: JsonMessage): Buffer {
  const writer = new WireWriter();
  encodeFields(writer, type, json);
  return writer.finish();
}

function encodeFields(writer: WireWriter, type: AnyMessageType, json: JsonMessage): void {
  for (const [number, name] of type.numbered) {
    const [field, value] = [type.fields[name], json[name]];
    if (field === undefined || value === undefined || value === null) continue;
    if (typeof field === "string" || field.kind !== "repeated") encodeValue(writer, number, field, value);
    else for (const element of value as readonly unknown[]) encodeValue(writer, number, field.element, element);
  }
}

function encodeValue(writer: WireWriter, number: number, type: ElementType, value: unknown): void {
  if (type === "bytes" || type === "string") {
    writer.text(number, value as string, type === "bytes" ? "base64" : "utf8");
  } else if (typeof type === "string") {
    writer.varint(number, BigInt(value as string | number | boolean));
  } else if (type.kind === "enum") {
    writer.varint(number, BigInt(typeof value === "number" ? value : type.values.indexOf(value as string)));
  } else {
    const message = type.kind === "lazy" ? type.resolve() : type;
    writer.delimited(number, () => encodeFields(writer, message, value as JsonMessage));
  }
}
