/** Compares the proxy's Protocol Buffers with another copy of etcd's definitions. */

import { join } from "node:path";
import * as fc from "fast-check";
import protobuf from "protobufjs";
import { describe, expect, test } from "vitest";
import { grpcMethods } from "../../../../src/tools/cli/grpc/methods.ts";
import { GrpcError } from "../../../../src/tools/cli/grpc/status.ts";
import { decodeMessage, encodeMessage, type JsonMessage } from "../../../../src/tools/cli/grpc/transcode.ts";
import * as messages from "../../../../src/store/etcd/messages.ts";
import { methods } from "../../../../src/store/etcd/methods.ts";
import type { AnyMessageType, FieldType } from "../../../../src/store/etcd/schema.ts";
import { projectPath } from "../../../harness/source-tree.ts";
import { Buffer } from "./node-buffer.ts";

const definitions = new protobuf.Root().loadSync(join(projectPath, "node_modules/etcd3/proto/rpc.proto"), {
  keepCase: true,
});
definitions.resolveAll();
const theirMethods = (definitions.lookup("etcdserverpb") as protobuf.Namespace).nestedArray
  .filter((one) => one instanceof protobuf.Service)
  .flatMap((service) =>
    service.methodsArray.map((method) => [`/etcdserverpb.${service.name}/${method.name}`, method] as const),
  );

/** Fields of later versions than those definitions, and fields that only `HashKV` has. */
const newer = [
  "AuthUserAddRequest.options",
  "StatusResponse.dbSizeQuota",
  "HashKVResponse.hash_revision",
  "HashResponse.hash_revision",
  "HashResponse.compact_revision",
];

/** Lists each field of ours whose number, type or repetition differs. */
function differences(ours: AnyMessageType, theirs: protobuf.Type, seen = new Set<AnyMessageType>()): string[] {
  if (seen.has(ours)) return [];
  seen.add(ours);
  return [...ours.numbered].flatMap(([number, name]) => {
    const [path, field, declared] = [`${theirs.name}.${name}`, theirs.fields[name], ours.fields[name]!];
    if (field === undefined) return newer.includes(path) ? [] : [path];
    const type = typeof declared !== "string" && declared.kind === "repeated" ? declared.element : declared;
    if (field.id !== number || field.repeated !== (type !== declared)) return [path];
    if (typeof type === "string") return field.type === type ? [] : [path];
    if (type.kind !== "enum") {
      return differences(type.kind === "lazy" ? type.resolve() : type, field.resolvedType as protobuf.Type, seen);
    }
    const names = Object.values((field.resolvedType as protobuf.Enum).valuesById);
    return names.join().toUpperCase() === type.values.join().replaceAll("_", "") ? [] : [path];
  });
}

/** etcd declares these fields of a comparison as exclusive. */
const targets = ["version", "create_revision", "mod_revision", "value", "lease"];

/** Values without defaults, which are not sent. */
function arbitraryOf(type: FieldType, depth = 0): fc.Arbitrary<unknown> {
  if (type === "bytes") {
    const length = fc.constantFrom(1, 2, 3, 120, 127, 128, 16_383, 16_384);
    return fc.tuple(length, fc.nat(255)).map(([size, byte]) => Buffer.alloc(size, byte).toString("base64"));
  }
  if (type === "string") return fc.string({ unit: "grapheme", minLength: 1 });
  if (type === "bool") return fc.constant(true);
  if (type === "int32" || type === "uint32") {
    return fc.integer({ min: 1, max: type === "int32" ? 2 ** 31 - 1 : 2 ** 32 - 1 });
  }
  if (typeof type === "string") {
    const range = type === "int64" ? { min: -(2n ** 63n), max: 2n ** 63n - 1n } : { min: 0n, max: 2n ** 64n - 1n };
    return fc.bigInt(range).map((value) => String(value || 1n));
  }
  if (type.kind === "enum") return fc.constantFrom(...type.values.slice(1));
  if (type.kind === "repeated") return fc.array(arbitraryOf(type.element, depth), { minLength: 1, maxLength: 2 });
  if (type.kind === "lazy") return depth > 0 ? fc.constant({}) : arbitraryOf(type.resolve(), depth + 1);
  const fields = Object.entries(type.fields).map(([name, field]) => [name, arbitraryOf(field, depth)] as const);
  if (type.oneOf.length > 0) {
    return fc.oneof(...fields.map(([name, field]) => fc.record({ [name]: field }, { noNullPrototype: true })));
  }
  const recordOf = (some: typeof fields): fc.Arbitrary<unknown> =>
    fc.record(Object.fromEntries(some), { requiredKeys: [], noNullPrototype: true });
  if (type !== messages.compare) return recordOf(fields);
  return fc.oneof(
    ...targets.map((one) => recordOf(fields.filter(([name]) => name === one || !targets.includes(name)))),
  );
}

const decodeHex = (type: AnyMessageType, hex: string): JsonMessage =>
  decodeMessage(type, Buffer.from(hex.replaceAll(" ", ""), "hex"));

describe("the methods", () => {
  test.each(theirMethods)(
    "%s has etcd's field numbers and types",
    (path, { resolvedRequestType, resolvedResponseType }) => {
      const { request, response } = grpcMethods.get(path)!;
      expect([...differences(request, resolvedRequestType!), ...differences(response, resolvedResponseType!)]).toEqual(
        [],
      );
    },
  );

  test("are those of the JSON gateway", () => {
    const paths = [...grpcMethods.values()].map(({ path }) => path).filter((path) => path !== "");
    expect(paths.sort()).toEqual([...methods.keys()].filter((path) => !path.startsWith("kv/lease/")).sort());
  });
});

test.each([
  ["TxnRequest", messages.txnRequest],
  ["RangeResponse", messages.rangeResponse],
  ["WatchRequest", messages.watchRequest],
  ["WatchResponse", messages.watchResponse],
  ["MemberAddResponse", messages.membersResponse],
])("a %s is unchanged after it has been read and written by etcd's definitions", async (name, type) => {
  const theirs = definitions.lookupType(name);
  await fc.assert(
    fc.property(arbitraryOf(type), (json) => {
      const bytes = theirs.encode(theirs.decode(encodeMessage(type, json as JsonMessage))).finish();
      expect(decodeMessage(type, bytes)).toEqual(json);
    }),
    { numRuns: 60 },
  );
});

describe("decoding", () => {
  test("ignores unknown fields of each wire type", () => {
    expect(decodeHex(messages.leaseRequest, "1001 19 0102030405060708 22 02 ffff 2d 01020304 0807")).toEqual({
      ID: "7",
    });
  });

  test("reads lists of numbers packed and unpacked, and keeps unknown ones for the store to refuse", () => {
    expect(decodeHex(messages.watchCreateRequest, "2a 02 0001 2809")).toEqual({ filters: ["NOPUT", "NODELETE", 9] });
  });

  test("takes the last of exclusive fields, and merges a repeated message", () => {
    expect(decodeHex(messages.watchRequest, "1a00 0a02 1805 0a02 3001")).toEqual({
      create_request: { start_revision: "5", prev_kv: true },
    });
  });

  test.each([
    ["a truncated string", "0a05 61"],
    ["an impossible length", "0a ffffffffffffffffff01"],
    ["the field number 0", "0000"],
    ["an unfinished group", "1b"],
    ["a password that is not UTF-8", "1201 ff"],
  ])("refuses %s", (_, hex) => {
    expect(() => decodeHex(messages.authenticateRequest, hex)).toThrow("grpc: error unmarshalling request");
  });

  test("refuses transactions that are nested without end", () => {
    const wrap = (number: number, content: Uint8Array): Uint8Array =>
      protobuf.Writer.create()
        .uint32(number * 8 + 2)
        .bytes(content)
        .finish();
    let bytes: Uint8Array = new Uint8Array(0);
    for (let depth = 0; depth < 60; depth += 1) bytes = wrap(2, wrap(4, bytes));
    expect(() => decodeMessage(messages.txnRequest, bytes)).toThrow("unmarshalling request: max depth exceeded");
  });

  test("of damaged messages gives a message or an error for the client", async () => {
    let refused = 0;
    const changes = fc.array(fc.tuple(fc.nat(60), fc.nat(255)), { maxLength: 4 });
    await fc.assert(
      fc.property(arbitraryOf(messages.txnRequest), changes, fc.nat(), (json, replaced, end) => {
        const bytes = encodeMessage(messages.txnRequest, json as JsonMessage);
        for (const [at, byte] of replaced) bytes[at] = byte;
        try {
          decodeMessage(messages.txnRequest, bytes.subarray(0, end));
        } catch (error) {
          if (!(error instanceof GrpcError)) throw error;
          refused += 1;
        }
      }),
      { numRuns: 300 },
    );
    expect(refused).toBeGreaterThan(20);
  });
});
