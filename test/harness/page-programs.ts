/** Compiles the programs of the manual as a reader's project would. */

import { execFile } from "node:child_process";
import { cpSync, mkdirSync, writeFileSync } from "node:fs";
import { dirname, join, relative, resolve } from "node:path";
import { projectPath, readTree } from "./source-tree.ts";

/**
 * Returns the compiler's complaints about the files below a folder of this repository. It also checks the library, which takes
 * seconds, so all programs share one call.
 */
export async function compileFolder(folder: string): Promise<string[]> {
  const from = (path: string): string[] => [relative(folder, resolve(projectPath, path))];
  const paths = { "durable-raft": from("src/index.ts"), "durable-raft/client": from("src/client/index.ts") };
  const configuration = { extends: resolve(projectPath, "tsconfig.json"), compilerOptions: { paths }, include: ["."] };
  writeFileSync(join(folder, "tsconfig.json"), JSON.stringify(configuration));
  return await compile(folder);
}

/**
 * Returns the complaints of `npm run check` in a project of `raftctl init` that has these further files. The project's
 * `durable-raft` is the source of this repository, which the compiler reads for its types and does not check.
 */
export async function compileInNewProject(folder: string, files: Readonly<Record<string, string>>): Promise<string[]> {
  const templates = resolve(projectPath, "docs/template");
  for (const name of ["store", "replicated"]) {
    cpSync(join(templates, name, "src"), join(folder, "src", name), { recursive: true });
  }
  cpSync(join(templates, "tsconfig.json"), join(folder, "tsconfig.json"));
  const exports = {
    ".": "./src/index.ts",
    "./better-auth": "./src/client/adapters/better-auth.ts",
    "./client": "./src/client/index.ts",
    "./config": "./src/tools/config/index.ts",
    "./console": "./console.d.ts",
    "./hono": "./src/client/adapters/hono.ts",
    "./live": "./src/classes/live/index.ts",
    "./testing": "./src/tools/local/testing.ts",
    "./unstorage": "./src/client/adapters/unstorage.ts",
  };
  const sources = readTree().filter(({ path }) => /^src\/.*\.ts$/.test(path));
  const library = [
    { path: "package.json", text: JSON.stringify({ type: "module", exports }) },
    { path: "console.d.ts", text: 'export declare const consoleFiles: import("./src/index.ts").ConsoleFiles;' },
    ...sources.map(({ path, text }) => ({ path, text: `// @ts-nocheck\n${text}` })),
  ];
  const write = (path: string, text: string): void => {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), text);
  };
  // Without it, the name of the package would lead to this repository's own manifest.
  write("package.json", JSON.stringify({ type: "module" }));
  for (const { path, text } of library) write(`node_modules/durable-raft/${path}`, text);
  for (const [path, text] of Object.entries(files)) write(path, text);
  return await compile(folder);
}

async function compile(folder: string): Promise<string[]> {
  const words = [resolve(projectPath, "node_modules/typescript/bin/tsc"), "--pretty", "false", "-p", folder];
  const output = await new Promise<string>((done) => {
    execFile(process.execPath, words, { cwd: folder }, (_, stdout) => done(stdout));
  });
  // A reader's compiler sees this project's types alone, not how it comes to them.
  return output.split("\n").filter((line) => /^\w/.test(line));
}
