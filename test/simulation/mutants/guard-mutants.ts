/** Switches off one rule of the lists in `test/simulation/mutants/guards` at a time, and runs the test that needs it. */

import { spawnSync } from "node:child_process";
import { cpSync, globSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { registerHooks } from "node:module";
import { tmpdir } from "node:os";
import { join, relative } from "node:path";
import { pathToFileURL } from "node:url";

/**
 * A module, a text there and its replacement, a test file, and a pattern for the test's title. Both files are named
 * without their extensions, and with as few folders as make them unique, so that a guard survives their move.
 */
export type Guard = readonly [module: string, text: string, replacement: string, file: string, title: string];

interface List {
  readonly guards: Readonly<Record<string, Guard>>;
}

type Mutant = Readonly<Record<"name" | "path" | "text" | "replacement" | "file" | "title", string>>;

const root = join(import.meta.dirname, "../../..");
const variable = "DURABLE_RAFT_WITHOUT_GUARD";
const chosen = JSON.parse(process.env[variable] ?? "null") as Mutant | null;

/** Each name begins with that of its list, such as `routing: backlog`. */
export async function loadGuards(): Promise<readonly Mutant[]> {
  const files = readdirSync(join(import.meta.dirname, "guards")).filter((file) => !file.endsWith(".test.ts"));
  const [findModule, findTest] = [fileFinder("src", ".ts"), fileFinder("test", ".test.ts")];
  const lists = files.map(async (list) => {
    const { guards } = (await import(`./guards/${list}`)) as List;
    return Object.entries(guards).map(([rule, [module, text, replacement, test, title]]) => {
      const name = `${list.replace(".ts", "")}: ${rule}`;
      const path = join(root, findModule(module, name));
      return { name, path, text, replacement, file: findTest(test, name), title };
    });
  });
  return (await Promise.all(lists)).flat();
}

/** Returns a search for the one file of a folder whose path ends with a name. A whole path below the folder always wins. */
export function fileFinder(folder: string, extension: string): (name: string, guard: string) => string {
  const paths = globSync(`${folder}/**/*${extension}`, { cwd: root }).map((path) => path.replaceAll("\\", "/"));
  return (name, guard) => {
    const ending = `/${name}${extension}`;
    if (name.includes("/") && paths.includes(folder + ending)) return folder + ending;
    const [path, ...others] = paths.filter((one) => one.endsWith(ending)).toSorted();
    if (path !== undefined && others.length === 0) return path;
    const problem =
      path === undefined ? `is not in ${folder}` : `is ambiguous. Add a folder: ${[path, ...others].join(", ")}`;
    throw new Error(`The guard "${guard}" names ${name}${extension}, which ${problem}`);
  };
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
  const isBundled = file.startsWith("test/runtime/e2e/");
  const command = ["node_modules/vitest/vitest.mjs", "run", file, "--bail=1", "--silent"];
  const env = { ...process.env, NO_COLOR: "1", ...(!isBundled && { [variable]: JSON.stringify(mutant) }) };
  const cwd = isBundled ? copyWith(mutant) : root;
  const { stdout } = spawnSync(process.execPath, [...command, "-t", title || "."], { cwd, env, encoding: "utf8" });
  if (isBundled) rmSync(cwd, { recursive: true });
  return /Tests +\d+ failed/.test(stdout) ? file : null;
}

/** Wrangler reads the source from the disk, so a test in workerd runs in a copy of the project. Returns its folder. */
function copyWith({ path, text, replacement }: Mutant): string {
  const folder = mkdtempSync(join(tmpdir(), "durable-raft-mutant-"));
  for (const name of readdirSync(root).filter((one) => !one.startsWith("."))) {
    if (name === "node_modules") symlinkSync(join(root, name), join(folder, name));
    else cpSync(join(root, name), join(folder, name), { recursive: true });
  }
  writeFileSync(
    join(folder, relative(root, path)),
    readFileSync(path, "utf8").replace(text, () => replacement),
  );
  return folder;
}
