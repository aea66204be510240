/** Switches off one rule of the lists in `test/guards` at a time, and runs the test that needs it. */

import { spawnSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { registerHooks } from "node:module";
import { join } from "node:path";
import { pathToFileURL } from "node:url";

/** A module in the list's `folder`, a text there and its replacement, a test file, and a pattern for the test's title. */
export type Guard = readonly [module: string, text: string, replacement: string, file: string, title: string];

interface List {
  /** Within `src`. */
  readonly folder?: string;
  readonly guards: Readonly<Record<string, Guard>>;
}

type Mutant = Readonly<Record<"name" | "path" | "text" | "replacement" | "file" | "title", string>>;

const variable = "DURABLE_RAFT_WITHOUT_GUARD";
const chosen = JSON.parse(process.env[variable] ?? "null") as Mutant | null;

/** Each name begins with that of its list, such as `routing: backlog`. */
export async function loadGuards(): Promise<readonly Mutant[]> {
  const files = readdirSync(join(import.meta.dirname, "../guards")).filter((file) => !file.endsWith(".test.ts"));
  const lists = files.map(async (list) => {
    const { folder = "", guards } = (await import(`../guards/${list}`)) as List;
    return Object.entries(guards).map(([name, [module, text, replacement, file, title]]) => {
      const path = join(import.meta.dirname, "../../src", folder, `${module}.ts`);
      return { name: `${list.replace(".ts", "")}: ${name}`, path, text, replacement, file, title };
    });
  });
  return (await Promise.all(lists)).flat();
}

/** Reads a module as this process must run it. */
export function sourceOf(path: string): string {
  const source = readFileSync(path, "utf8");
  return path === chosen?.path ? source.replace(chosen.text, () => chosen.replacement) : source;
}

/** Call it in the process of a test, before that loads the product. */
export function removeChosenGuard(): void {
  if (chosen === null) return;
  const [{ href }, source] = [pathToFileURL(chosen.path), sourceOf(chosen.path)];
  registerHooks({
    load: (url, context, next) => (url.split("?")[0] === href ? { ...next(url, context), source } : next(url, context)),
  });
}

/** Returns the file of the guard's test if that test fails without it. A file that does not load does not count. */
export function tryWithout(mutant: Mutant): string | null {
  const { file, title } = mutant;
  const project = /^(?:world|system|released)\//.test(file) ? "simulated" : "unit";
  const command = [
    "node_modules/vitest/vitest.mjs",
    "run",
    `${file}.test`,
    `--project=${project}`,
    "--bail=1",
    "--silent",
  ];
  const env = { ...process.env, NO_COLOR: "1", [variable]: JSON.stringify(mutant) };
  const { stdout } = spawnSync(process.execPath, [...command, "-t", title || "."], { env, encoding: "utf8" });
  return /Tests +\d+ failed/.test(stdout) ? file : null;
}
