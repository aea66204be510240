/** Tests the pages that use the client: their blocks run as one program, and print what the page shows. */

import { execFile } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, test } from "vitest";
import { bundleWorker } from "../../../../src/tools/local/bundle.ts";
import { type LocalCluster, startProjectCluster } from "../../../harness/project-cluster.ts";
import { clientPrograms, exampleHost, patternOf } from "../../../harness/examples.ts";
import { recipeModules } from "../../../harness/recipes.ts";
import { projectPath } from "../../../harness/source-tree.ts";

const programs = clientPrograms();

let folder: string;
let cluster: LocalCluster;

beforeAll(async () => {
  // Inside the project, so that a program finds its packages.
  mkdirSync(resolve(projectPath, ".wrangler"), { recursive: true });
  folder = mkdtempSync(resolve(projectPath, ".wrangler/client-"));
  // Each program would otherwise strip the types of the whole client again.
  writeFileSync(join(folder, "client.js"), await bundleWorker("src/client/index.ts"));
  for (const { name, text } of recipeModules) writeFileSync(join(folder, name), text);
  cluster = await startProjectCluster();
});

afterAll(async () => {
  await cluster.stop();
  rmSync(folder, { recursive: true });
});

test("the programs are found", () => {
  expect(programs.map(({ page }) => page)).toContain("docs/build/client.md");
});

test.each(programs)("$page prints what it shows", async ({ name, program }) => {
  // A comment shows the line that the code before it prints.
  const comments = [...program.matchAll(/console\.log\(.*\/\/ (.+)$|^\/\/ (.+)$/gm)];
  const expected = comments.map(([, one, other]) => one ?? other);
  expect(expected).not.toEqual([]);
  // A project's bundler finds the TypeScript file of a recipe under the name with `.js`, and Node does not.
  const local = program
    .replaceAll(/(from "\.\/\w+)\.js"/g, '$1.ts"')
    .replaceAll('"durable-raft/client"', '"./client.js"')
    .replaceAll(exampleHost, cluster.url.host);
  writeFileSync(join(folder, `${name}.ts`), local);
  const { stdout } = await promisify(execFile)(process.execPath, ["--no-warnings", join(folder, `${name}.ts`)]);
  expect(stdout.trim()).toMatch(patternOf(expected.join("\n")));
});
