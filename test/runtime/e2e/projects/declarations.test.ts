/** Tests the declarations that the package publishes: they compile, and have no internal member. */

import { spawnSync } from "node:child_process";
import { globSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { projectPath } from "../../../harness/source-tree.ts";

/** For each type, a documented member, and internal ones. */
const members = {
  ClusterClient: [
    "propose",
    [
      "askNode",
      "callAll",
      "confirm",
      "lastPosition",
      "locate",
      "mayBeRead",
      "openCommands",
      "proposeLines",
      "searchEarly",
    ],
  ],
  Target: [
    "timeoutMs",
    [
      "access",
      "application",
      "authorize",
      "checkAgain",
      "hasFewCalls",
      "machine",
      "memory",
      "mustExist",
      "rate",
      "writes",
    ],
  ],
  StateMachine: ["apply", ["mayDiffer", "minRules"]],
  ReplicatedObject: ["createStateMachine", ["createMessageReader"]],
  KeyValueNode: ["createStateMachine", ["createMessageReader"]],
} as const;

let folder: string;

/** Returns the compiler's complaints. */
function tsc(...words: readonly string[]): string[] {
  const compiler = join(projectPath, "node_modules/typescript/bin/tsc");
  const { stdout, stderr } = spawnSync(process.execPath, [compiler, "--pretty", "false", ...words], {
    cwd: folder,
    encoding: "utf8",
  });
  return (stdout + stderr).split("\n").filter((line) => /^\S/.test(line));
}

function compile(files: readonly string[]): string[] {
  const compilerOptions = {
    strict: true,
    noEmit: true,
    target: "es2024",
    lib: ["es2024"],
    module: "esnext",
    moduleResolution: "bundler",
    types: ["@cloudflare/workers-types", "node"],
    allowImportingTsExtensions: true,
  };
  writeFileSync(join(folder, "tsconfig.json"), JSON.stringify({ compilerOptions, files }));
  // The declarations of other packages have their own settings.
  return tsc("-p", ".").filter((line) => !line.includes("node_modules/"));
}

beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), "durable-raft-declarations-"));
  symlinkSync(join(projectPath, "node_modules"), join(folder, "node_modules"));
  writeFileSync(join(folder, "package.json"), '{ "type": "module" }');
  for (const project of ["tsconfig.local.json", "tsconfig.build.json"]) {
    const complaints = tsc("-p", join(projectPath, project), "--emitDeclarationOnly", "--outDir", "dist");
    if (complaints.length > 0) throw new Error(complaints.join("\n"));
  }
});

afterAll(() => rmSync(folder, { recursive: true }));

test("the declarations of all exports compile in a strict project that checks its libraries", () => {
  const manifest = readFileSync(join(projectPath, "package.json"), "utf8");
  const entries = Object.values((JSON.parse(manifest) as { exports: Record<string, { types?: string }> }).exports);
  // The console's declaration is not the compiler's work.
  const files = entries.flatMap(({ types }) => types ?? []).filter((path) => path !== "./dist/console.d.ts");
  expect(files).toContain("./dist/index.d.ts");
  expect(compile(files)).toEqual([]);
});

test("a program can use documented members, and no internal one", () => {
  const uses = Object.entries(members).flatMap(([type, [documented, internal]]) =>
    [documented, ...internal].map((member) => `raft.${type}["${member}"]`),
  );
  const lines = uses.map((use, at) => `export type Use${at} = ${use};`);
  writeFileSync(join(folder, "program.ts"), [...lines, 'import type * as raft from "./dist/index.js";'].join("\n"));
  const refused = compile(["program.ts"]).map((complaint) => {
    const [, line] = /^program\.ts\((\d+),.* does not exist/.exec(complaint) ?? [];
    return uses[Number(line) - 1] ?? complaint;
  });
  const expected = Object.entries(members).flatMap(([type, [, internal]]) =>
    internal.map((member) => `raft.${type}["${member}"]`),
  );
  expect(refused).toEqual(expected);
});

test("no declaration that is marked as internal is published", () => {
  const files = globSync("dist/**/*.d.ts", { cwd: folder });
  expect(files).toContain(join("dist", "node", "state-machine.d.ts"));
  expect(files.filter((file) => readFileSync(join(folder, file), "utf8").includes("@internal"))).toEqual([]);
});

test("the compiler refuses an undefined option exactly where the call would", () => {
  writeFileSync(join(folder, "options.ts"), readFileSync(join(import.meta.dirname, "undefined-options.ts.txt")));
  expect(compile(["options.ts"])).toEqual([]);
});
