/** Tests the program of docs/reference/binding.md: it behaves as the page shows. */

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { join, relative, resolve } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { type LocalCluster, startProjectCluster } from "../../../harness/project-cluster.ts";
import {
  bindingProgram,
  exampleHost,
  patternOf,
  readBlocks,
  readExamples,
  runExample,
} from "../../../harness/examples.ts";
import { projectPath } from "../../../harness/source-tree.ts";

/** Where the page says that its Worker is, which is not where the store's is. */
const pageHost = "localhost:8788";

const blocks = readBlocks("docs/reference/binding.md");
const examples = blocks
  .map((block) => ({ ...block, text: block.text.replaceAll(pageHost, exampleHost) }))
  .flatMap(readExamples);

let folder: string;
let cluster: LocalCluster;
let consumer: URL;

beforeAll(async () => {
  // Inside the project, so that the bundler finds the client.
  mkdirSync(resolve(projectPath, ".wrangler"), { recursive: true });
  folder = mkdtempSync(resolve(projectPath, ".wrangler/binding-"));
  writeFileSync(join(folder, "program.ts"), bindingProgram.replace("durable-raft/client", "../../src/client/index.ts"));
  cluster = await startProjectCluster({
    companions: [
      {
        name: "consumer",
        entry: relative(projectPath, join(folder, "program.ts")),
        compatibilityDate: "2026-10-01",
        services: { RAFT: { worker: "durable-raft", exportName: "Raft" } },
      },
    ],
  });
  consumer = await cluster.addressOf("consumer");
});

afterAll(async () => {
  await cluster.stop();
  rmSync(folder, { recursive: true });
});

test("it has a program, and examples of what that does", () => {
  expect(bindingProgram).toContain("export default");
  expect(examples.length).toBeGreaterThanOrEqual(2);
});

test.each(examples)("line $line: $command", async (example) => {
  expect(await runExample(example, consumer.host)).toMatch(patternOf(example.expected));
});
