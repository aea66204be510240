/** Dumps whose keys have the names that the detection of formats looks at are read exactly, or refused. */

import * as fc from "fast-check";
import { expect, test } from "vitest";
import type { Dialect } from "../../../../src/store/backup/format/dialects.ts";
import { DumpReader } from "../../../../src/store/backup/format/dump.ts";
import { detectedNames } from "../../../harness/detected-names.ts";

type Pairs = readonly (readonly [string, string])[];

const word = fc.constantFrom(...detectedNames);
const pairs = fc.uniqueArray(fc.tuple(word, fc.oneof(word, fc.constantFrom("1", "YQ=="))), {
  selector: ([key]) => key,
  minLength: 1,
  maxLength: 4,
});

const members = (all: Pairs, of: (value: string) => unknown): unknown[] => [
  Object.fromEntries(all.map(([key, value]) => [key, of(value)])),
];
const entries = (all: Pairs): unknown[] => all.map(([key, value]) => ({ key, value }));
const kvs = (all: Pairs): unknown[] =>
  all.map(([key, value]) => ({ key: btoa(key), create_revision: 1, mod_revision: 1, version: 1, value: btoa(value) }));

/** The JSON values that follow each other in a dump, and whether they can be indented. */
const writers: readonly [string, Dialect, (all: Pairs) => unknown[], boolean][] = [
  ["bulk get as text", "workers-kv", (all) => members(all, (value) => value), true],
  ["bulk get", "workers-kv", (all) => members(all, (value) => ({ value })), true],
  ["bulk get, sorted", "workers-kv", (all) => members(all, (value) => ({ metadata: null, value })), true],
  ["bulk put", "workers-kv", (all) => [entries(all)], true],
  ["Consul", "consul", (all) => [all.map(([key, value]) => ({ key, flags: 0, value: btoa(value) }))], true],
  ["Consul's API", "consul", (all) => [all.map(([Key, value]) => ({ Key, Flags: 0, Value: btoa(value) }))], true],
  ["etcdctl", "etcd", (all) => [{ header: { cluster_id: 1 }, kvs: kvs(all), count: all.length }], true],
  ["a list of etcd", "etcd", (all) => [kvs(all)], true],
  ["lines of etcd", "etcd", kvs, false],
  ["lines", "lines", entries, false],
  ["a list of lines", "lines", (all) => [all.map(([key, value]) => ({ key, value, mod_revision: 1 }))], true],
];

async function read(text: string, format?: Dialect): Promise<Pairs> {
  async function* chunks(): AsyncGenerator<string> {
    yield text;
  }
  const decoder = new TextDecoder();
  const found: [string, string][] = [];
  for await (const some of new DumpReader(chunks(), 0, false, format).entries()) {
    for (const { key, value } of some) found.push([decoder.decode(key), decoder.decode(value ?? undefined)]);
  }
  return found;
}

test.each(writers)(
  "%s is read exactly, or refused with the option that reads it",
  async (name, format, write, mayIndent) => {
    const property = fc.property(pairs, fc.boolean(), async (all, isIndented) => {
      const indent = mayIndent && isIndented ? 2 : 0;
      const text = write(all)
        .map((json) => JSON.stringify(json, undefined, indent))
        .join("\n");
      expect(await read(text, format)).toEqual(all);
      // The manual says that such a line is one entry.
      const isEntry = ["key", "value"].every((field) => all.some(([key]) => key === field));
      if (name === "bulk get as text" && indent === 0 && isEntry) return;
      const outcome = await read(text).catch(String);
      const refusal: unknown = expect.stringContaining(`format=${format}`);
      expect(outcome).toEqual(typeof outcome === "string" ? refusal : all);
    });
    await fc.assert(property, { numRuns: 200 });
  },
);

test.each([{}, { revision: 5 }, { clusterId: "1", raftTerm: "2" }])("the header %j is that of etcd", async (header) => {
  expect(await read(JSON.stringify({ header, kvs: kvs([["a", "1"]]), count: 1 }))).toEqual([["a", "1"]]);
});

test("a sorted response of etcd's gateway is refused with the option that reads it", async () => {
  const text = JSON.stringify({ count: "1", header: { revision: "5" }, kvs: kvs([["a", "1"]]) });
  await expect(read(text)).rejects.toThrow("format=etcd");
  expect(await read(text, "etcd")).toEqual([["a", "1"]]);
});
