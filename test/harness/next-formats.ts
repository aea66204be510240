/** The option `--next`, with which a program tests the stored forms that only the next release writes. */

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { nextFormats, writesNextFormats } from "../../src/support/bytes/next-formats.ts";
import { projectPath } from "./deployment.ts";

/** Turns their writers on, in this process and in the local clusters that it starts. */
export function useNextFormats(): void {
  Object.assign(globalThis, { [nextFormats]: true });
}

/** Returns the module of a Worker that writes the same forms as this process. */
export function withOwnFormats(entry: string): string {
  if (!writesNextFormats()) return entry;
  const folder = mkdtempSync(join(tmpdir(), "durable-raft-next-"));
  process.on("exit", () => rmSync(folder, { recursive: true, force: true }));
  const main = JSON.stringify(resolve(projectPath, entry));
  const lines = [
    `globalThis[Symbol.for(${JSON.stringify(Symbol.keyFor(nextFormats))})] = true;`,
    `export * from ${main};`,
    `export { default } from ${main};`,
  ];
  writeFileSync(join(folder, "worker.js"), lines.join("\n"));
  return join(folder, "worker.js");
}
