/** Tests the words of `etcdctl txn`. */

import { expect, test } from "vitest";
import { CliError } from "../../../src/tools/cli/exit.ts";
import { parseRequest, parseTxn } from "../../../src/tools/cli/txn-text.ts";

test("a transaction has three parts", () => {
  const text = `mod("key1") > "0"
value(k) = "a \\"b\\""

put key1 "new value"
del --prefix old/

get key1 key3
`;
  expect(parseTxn(text)).toMatchObject({
    compares: [
      { key: "key1", target: "modRevision", op: ">", to: 0 },
      { key: "k", target: "value", op: "=", to: 'a "b"' },
    ],
    success: [
      { operation: { put: { key: "key1", value: "new value" } } },
      { operation: { delete: { prefix: "old/" } } },
    ],
    failure: [{ operation: { get: { start: "key1", end: "key3" } } }],
  });
});

test.each([
  ["del --prev-kv job/1", { delete: { key: "job/1", previous: true } }],
  ["del --prefix=true job/", { delete: { prefix: "job/" } }],
  [String.raw`del "\x00" "\x00"`, { delete: { all: true } }],
  [String.raw`del "\x00" --from-key`, { delete: { all: true } }],
  ['put j {"a":"b"}', { put: { key: "j", value: '{"a":"b"}' } }],
  ["put j 'a  b'", { put: { key: "j", value: "a  b" } }],
  ["put j —Ada", { put: { key: "j", value: "—Ada" } }],
  ["del -- a —z", { delete: { start: "a", end: "—z" } }],
  ["put j -5", { put: { key: "j", value: "-5" } }],
  ['put j "-- Ada"', { put: { key: "j", value: "-- Ada" } }],
  [String.raw`put j "\ud83d\ude00\/"`, { put: { key: "j", value: "😀/" } }],
  ["put j v --lease=10", { put: { key: "j", value: "v", lease: "10" } }],
  ["put j v --lease 1f", { put: { key: "j", value: "v", lease: "31" } }],
])("%s is read", (line, operation) => {
  expect(parseRequest(line).operation).toEqual(operation);
});

test.each([
  "value(k)",
  'size("k") = 1',
  'constructor("k") = 1',
  'version("k") = "x"',
  'value("k") == "x"',
  'value("k") = "x',
])("%s is not a compare", (line) => {
  expect(() => parseTxn(line)).toThrow(CliError);
});

test.each([
  "put a",
  "put a b c",
  "put a b --prefix",
  "move a b",
  'get "a',
  'del "a"b',
  "del --prevkv a",
  'del "--prevkv" a',
  "del -5 a",
  "del a —prefix",
  'del "–prefx" a',
  "del a \u00A0--prefix",
  "put a —prev-kv",
  "del a --lease=1",
  "del a --prev-kv true",
  "del --prev-kv false z",
  "del --prefix a b",
  "del a\n\n\ndel b",
])("%j is not an operation", (line) => {
  expect(() => parseTxn(`\n${line}`)).toThrow(CliError);
});
