/** Tests a cluster whose heap has the size of an isolate with input that could take much more. */

import { gzipSync } from "node:zlib";
import { afterAll, beforeAll, expect, test } from "vitest";
import { type CappedCluster, startCappedCluster } from "../../../simulation/fuzz/capped-cluster.ts";
import { doors, drawInput } from "../../../simulation/fuzz/inflated-input.ts";

let cluster: CappedCluster;

beforeAll(async () => {
  cluster = await startCappedCluster("test/runtime/e2e/server/uploads-worker.ts");
});
afterAll(() => cluster.stop());

const nested = (depth: number): string => `{"key":"a","metadata":${"[".repeat(depth)}${"]".repeat(depth)}}`;
const gzip = (text: string): Uint8Array<ArrayBuffer> => new Uint8Array(gzipSync(text, { level: 1 }));

test.each([
  ["empty lines", "batch", () => gzip("\n".repeat(16e6)), "one or more lines"],
  ["nesting", "batch", () => nested(4e6), "levels deep"],
  ["empty objects", "import?dry_run=true", () => `{"key":"a","metadata":[${"{},".repeat(2e6)}{}]}`, "values"],
  ["short lines", "stream", () => "1\n".repeat(2e6), "too_many_commands"],
  [
    "accents",
    "import?dry_run=true",
    () => gzip(`{"key":"a","value":"","metadata":"${"é".repeat(8e6)}"}`),
    "1024 bytes",
  ],
  [
    "slashes",
    "import?dry_run=true",
    () => gzip(`{"key":"a","encoding":"base64","value":"\\n${"/".repeat(8e6)}"}`),
    "value",
  ],
  [
    "letters of a prefix",
    "import?dry_run=true",
    () => gzip(`{"export":{"format":1,"prefix":"${"中".repeat(8e6)}"}}`),
    "2048 bytes",
  ],
  [
    "letters of a group",
    "import?dry_run=true",
    () => gzip(`{"export":{"format":1,"group":"${"g".repeat(2e6)}"}}`),
    "256 characters",
  ],
  ["seconds", "txn", () => `{"then":[{"put":{"key":"a","value":"","ttl":"${"1s".repeat(2e6)}"}}]}`, "65536 characters"],
])("millions of %s are refused before they are parsed", async (_, path, bodyOf, cause) => {
  const door = doors.find((one) => one.path === path)!;
  expect(await cluster.send({ door, body: bodyOf(), clients: 1 })).toEqual([expect.stringContaining(cause)]);
});

test("members with numbers as names count for the lists that they can take", async () => {
  const door = doors.find(({ path }) => path === "import?dry_run=true")!;
  const chain = `${'{"34":'.repeat(19)}0${"}".repeat(19)},`;
  const body = gzip(`{"key":"a","value":"${"中".repeat(6e6)}","metadata":[${chain.repeat(9900)}0]}`);
  expect(await cluster.send({ door, body, clients: 1 })).toEqual([expect.stringContaining("200000 values")]);
});

test("a large value keeps its length, although it is sent as a stream", async () => {
  await fetch(`${cluster.base}kv/large`, { method: "PUT", body: "x".repeat(300_000) });
  const response = await fetch(`${cluster.base}kv/large`);
  expect([response.headers.get("content-length"), (await response.text()).length]).toEqual(["300000", 300_000]);
});

test.each(["put", "transaction"].flatMap((call) => ["stream", "bytes", "blob"].map((form) => [call, form])))(
  "the client's %s refuses 100 MiB as %s, and the process lives on",
  async (call, form) => {
    const path = `../../../upload/${call}?as=${form}`;
    const door = { ...doors.find((one) => one.path === "txn")!, path };
    expect(await cluster.send({ door, body: "", clients: 1 })).toEqual(["200 too_large"]);
  },
);

test("a sample of `node scripts/fuzz-parsers.ts` ends neither a request nor the process", async () => {
  const inputs = Array.from({ length: 12 }, (_, seed) => drawInput(seed, 200_000));
  const outcomes = await Promise.all(inputs.map((input) => cluster.send(input)));
  expect(outcomes.flat().filter((outcome) => outcome.startsWith("400")).length).toBeGreaterThan(2);
});
