/** Tests the pages that use the client: their blocks compile as one program, and print what the page shows. */

import { execFile, spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { join, relative, resolve } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, test } from "vitest";
import { type LocalCluster, startProjectCluster } from "../support/project-cluster.ts";
import { clientPrograms, exampleHost, patternOf } from "../support/examples.ts";
import { projectPath } from "../support/source-tree.ts";

const programs = clientPrograms();

let folder: string;
let cluster: LocalCluster;

beforeAll(async () => {
  // Inside the project, so that the compiler finds its types.
  mkdirSync(resolve(projectPath, ".wrangler"), { recursive: true });
  folder = mkdtempSync(resolve(projectPath, ".wrangler/client-"));
  cluster = await startProjectCluster({ statePath: join(folder, "state") });
  await cluster.untilReady(30_000);
});

afterAll(async () => {
  await cluster.stop();
  rmSync(folder, { recursive: true });
});

test("the programs compile", () => {
  expect(programs.map(({ page }) => page)).toContain("docs/build/client.md");
  for (const { name, program } of programs) writeFileSync(join(folder, `${name}.page.ts`), program);
  const paths = { "durable-raft/client": [relative(folder, resolve(projectPath, "src/client/index.ts"))] };
  const configuration = {
    extends: resolve(projectPath, "tsconfig.json"),
    compilerOptions: { paths },
    include: ["*.page.ts"],
  };
  writeFileSync(join(folder, "tsconfig.json"), JSON.stringify(configuration));
  const compiler = resolve(projectPath, "node_modules/typescript/bin/tsc");
  const { stdout } = spawnSync(process.execPath, [compiler, "--pretty", "false", "-p", folder], { encoding: "utf8" });
  expect(stdout.split("\n").filter((complaint) => complaint.includes(".page.ts"))).toEqual([]);
});

test.each(programs)("$page prints what it shows", async ({ name, program }) => {
  // A comment shows the line that the code before it prints.
  const comments = [...program.matchAll(/console\.log\(.*\/\/ (.+)$|^\/\/ (.+)$/gm)];
  const expected = comments.map(([, one, other]) => one ?? other);
  expect(expected).not.toEqual([]);
  const local = program
    .replaceAll('"durable-raft/client"', JSON.stringify(resolve(projectPath, "src/client/index.ts")))
    .replaceAll(exampleHost, cluster.url.host);
  writeFileSync(join(folder, `${name}.ts`), local);
  const { stdout } = await promisify(execFile)(process.execPath, ["--no-warnings", join(folder, `${name}.ts`)]);
  expect(stdout.trim()).toMatch(patternOf(expected.join("\n")));
});
