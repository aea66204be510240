/** Runs `raftctl add` on a folder of a test. */

import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { vi } from "vitest";
import { addStore } from "../../src/tools/cli/init/add.ts";
import type { AddFlags } from "../../src/tools/cli/init/choices.ts";
import { Output } from "../../src/tools/cli/terminal/output.ts";

/** Texts by path. */
export type Files = Readonly<Record<string, string>>;

export function writeFiles(folder: string, files: Files): string {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), text);
  }
  return folder;
}

export function filesIn(folder: string): Files {
  const paths = readdirSync(folder, { recursive: true, encoding: "utf8" });
  const files = paths.filter((path) => statSync(join(folder, path)).isFile());
  return Object.fromEntries(files.map((path) => [path, readFileSync(join(folder, path), "utf8")]));
}

/** Returns what it has printed. */
export async function add(folder: string, flags: AddFlags = {}): Promise<string> {
  const output = new Output({ json: false, colour: false });
  const line = vi.spyOn(output, "line").mockResolvedValue();
  await addStore(folder, { yes: true, from: "^0.4.0", ...flags }, output);
  return line.mock.calls.join("\n");
}
