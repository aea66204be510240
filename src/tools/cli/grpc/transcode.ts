/** Converts messages between Protocol Buffers and the JSON of etcd's gateway. */

import { Buffer } from "node:buffer";
import protobuf from "protobufjs/light.js";
import type { AnyMessageType, ElementType } from "../../../store/etcd/schema.ts";
import { messageOf } from "../exit.ts";
import { malformedRequest } from "./status.ts";

/** Bytes are base64, 64-bit numbers are strings, and enumerations are names. */
export type JsonMessage = Record<string, unknown>;

/** Ignores unknown fields. Throws a `GrpcError` if the bytes are malformed. */
export function decodeMessage(type: AnyMessageType, bytes: Uint8Array): JsonMessage {
  const codec = codecOf(type);
  try {
    return codec.toObject(codec.decode(bytes), { longs: String, enums: String, bytes: String });
  } catch (error) {
    throw malformedRequest(messageOf(error));
  }
}

/** Ignores unknown fields. */
export function encodeMessage(type: AnyMessageType, json: JsonMessage): Buffer {
  const codec = codecOf(type);
  const bytes = codec.encode(codec.fromObject(json)).finish();
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}

const root = new protobuf.Root();
const codecs = new Map<AnyMessageType, protobuf.Type>();

/**
 * Types from JSON follow proto3, which refuses strings that are not UTF-8. Replacement characters would make different
 * passwords equal.
 */
function codecOf(type: AnyMessageType): protobuf.Type {
  const known = codecs.get(type);
  if (known !== undefined) return known;
  // Several declarations can have one name.
  const codec = protobuf.Type.fromJSON(`${type.name}${codecs.size}`, { fields: {} });
  codecs.set(type, codec);
  root.add(codec);
  for (const [number, name] of type.numbered) {
    const field = type.fields[name] ?? "bytes";
    const element = typeof field !== "string" && field.kind === "repeated" ? field.element : field;
    codec.add(
      new protobuf.Field(name, number, typeNameOf(element, codec), element === field ? "optional" : "repeated"),
    );
  }
  if (type.oneOf.length > 0) codec.add(new protobuf.OneOf("union", [...type.oneOf]));
  return codec;
}

function typeNameOf(type: ElementType, parent: protobuf.Type): string {
  if (typeof type === "string") return type;
  if (type.kind !== "enum") return codecOf(type.kind === "lazy" ? type.resolve() : type).name;
  const values = Object.fromEntries(type.values.map((value, number) => [value, number]));
  if (parent.get(type.name) === null) parent.add(protobuf.Enum.fromJSON(type.name, { values }));
  return type.name;
}
