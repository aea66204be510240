/** Writes a folder with the tests and the manual of a release, and with today's package in place of its own. */

import { execFileSync } from "node:child_process";
import { cpSync, globSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { projectPath } from "../../support/source-tree.ts";
import { followMoves, readSource } from "./moved-imports.ts";
import { followRenames } from "./renamed-names.ts";

/** No source of the release is unpacked, so no test can pass on the former code. */
export function writeFormerTree(commit: string, folder: string): void {
  unpack(commit, folder, ".", ":!src");
  // The fake bucket stands for R2. An earlier one has only those of R2's calls that its own release made.
  const ofToday = [
    "src",
    "dist",
    "package.json",
    "test/backup/fake-bucket.ts",
    "test/e2e/client/former-programs.test.ts",
  ];
  for (const path of ofToday) {
    cpSync(join(projectPath, path), join(folder, path), { recursive: true });
  }
  symlinkSync(join(projectPath, "node_modules"), join(folder, "node_modules"));

  const source = readSource(projectPath, renamedSince(commit));
  for (const file of globSync("{test,scripts}/**/*.ts", { cwd: folder })) {
    const path = join(folder, file);
    const text = followRenames(file, withAnyWarnings(file, readFileSync(path, "utf8")));
    writeFileSync(path, followMoves(file, text, source));
  }
}

/** A further warning is allowed. But these tests compare warnings and stored data at once, so excusing them would also excuse lost data. */
function withAnyWarnings(file: string, text: string): string {
  if (!file.endsWith("/collection-law.test.ts")) return text;
  return text
    .replaceAll("warnings: [] }", "warnings: expect.any(Array) }")
    .replace(/maxSkipsPerRun: [\d.]+/, "maxSkipsPerRun: 20");
}

export function unpack(commit: string, folder: string, ...paths: readonly string[]): void {
  execFileSync("tar", ["-x", "-C", folder], { input: git("archive", commit, "--", ...paths) });
}

/** Returns today's path of each source file that has moved. */
function renamedSince(commit: string): Map<string, string> {
  const lines = git("diff", "--find-renames=30%", "-l0", "--name-status", commit, "--", "src").toString();
  return new Map(Array.from(lines.matchAll(/^R\d+\t(.+)\t(.+)$/gm), ([, from = "", to = ""]) => [from, to]));
}

function git(...words: readonly string[]): Buffer {
  return execFileSync("git", words, { cwd: projectPath, maxBuffer: Infinity });
}
