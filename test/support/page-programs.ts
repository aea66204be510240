/** Compiles the programs of the manual as a reader's project would. */

import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join, relative, resolve } from "node:path";
import { projectPath } from "./source-tree.ts";

/**
 * Returns the compiler's complaints about the files below a folder of this repository. It also checks the library, which takes
 * seconds, so all programs share one call.
 */
export async function compileFolder(folder: string): Promise<string[]> {
  const from = (path: string): string[] => [relative(folder, resolve(projectPath, path))];
  const paths = { "durable-raft": from("src/index.ts"), "durable-raft/client": from("src/client/index.ts") };
  const configuration = { extends: resolve(projectPath, "tsconfig.json"), compilerOptions: { paths }, include: ["."] };
  writeFileSync(join(folder, "tsconfig.json"), JSON.stringify(configuration));
  const words = [resolve(projectPath, "node_modules/typescript/bin/tsc"), "--pretty", "false", "-p", folder];
  const output = await new Promise<string>((done) => {
    execFile(process.execPath, words, { cwd: folder }, (_, stdout) => done(stdout));
  });
  // A reader's compiler sees this project's types alone, not how it comes to them.
  return output.split("\n").filter((line) => /^\w/.test(line));
}
