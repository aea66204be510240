/** Compiles the programs of a release under `--strict`, against its own declarations and against today's. */

import { spawnSync } from "node:child_process";
import { cpSync, existsSync, globSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { projectPath } from "../../support/source-tree.ts";
import { assignmentsOf, preamble } from "./assignments.ts";
import { unpack } from "./tree.ts";

interface Manifest {
  readonly exports: Readonly<Record<string, { readonly types: string }>>;
}

const compilerOptions = {
  strict: true,
  noEmit: true,
  skipLibCheck: true,
  target: "es2024",
  lib: ["es2024", "esnext.disposable"],
  module: "esnext",
  moduleResolution: "bundler",
  allowImportingTsExtensions: true,
  types: ["@cloudflare/workers-types", "node"],
};

/** Returns the number of statements and programs that were compiled, and a line for each error. */
export function compareTypes(commit: string, folder: string): { passed: number; failures: string[] } {
  const [release, today] = [join(folder, "release"), join(folder, "today")];
  mkdirSync(release, { recursive: true });
  unpack(commit, release, "src", "docs", "package.json", "tsconfig.json", "tsconfig.build.json", "tsconfig.local.json");
  symlinkSync(join(projectPath, "node_modules"), join(folder, "node_modules"));
  for (const config of ["tsconfig.local.json", "tsconfig.build.json"]) tsc(release, config, "--emitDeclarationOnly");
  const { exports } = JSON.parse(readFileSync(join(release, "package.json"), "utf8")) as Manifest;
  // The build generates the module of the console, whose type is `ConsoleFiles`.
  const entries = Object.entries(exports).filter(([, { types }]) => existsSync(join(release, types)));

  copyDeclarations(projectPath, today, (text) => text);
  copyDeclarations(release, join(folder, "shapes/release"), withoutIdentity);
  copyDeclarations(projectPath, join(folder, "shapes/today"), withoutIdentity);
  const paths = entries.map(([, { types }]) => join("shapes/release", types));
  write(join(folder, "tsconfig.json"), JSON.stringify({ compilerOptions, files: paths }));
  const laws = assignmentsOf(folder, paths);

  const programs = globSync("docs/examples/**/src/**/*.ts", { cwd: release });
  const errorsWith = (side: "release" | "today"): string[] => {
    const place = join(folder, `with-${side}`);
    for (const file of programs) cpSync(join(release, file), join(place, file));
    const written = join(import.meta.dirname, "programs", `${commit}.ts.txt`);
    if (existsSync(written)) cpSync(written, join(place, "programs.ts"));
    for (const [at, [name, { types }]] of entries.entries()) {
      const head = `import * as Then from "../../shapes/release/${types}";\nimport * as Now from "../../shapes/${side}/${types}";`;
      const text = [head.replaceAll(".d.ts", ".js"), preamble, ...(laws[at] ?? [])].join("\n");
      write(join(place, "exports", `${name.slice(2) || "index"}.ts`), text);
    }
    const aliases = entries.map(([name, { types }]) => [`durable-raft${name.slice(1)}`, [join(folder, side, types)]]);
    const options = { ...compilerOptions, paths: Object.fromEntries(aliases) as unknown };
    write(join(place, "tsconfig.json"), JSON.stringify({ compilerOptions: options }));
    return errorsIn(place);
  };
  const own = errorsWith("release");
  if (own.length > 0) throw new Error(`These do not compile with their own release:\n${own.join("\n")}`);
  const failures = errorsWith("today");
  return { passed: laws.flat().length + programs.length - failures.length, failures };
}

/** Two copies of a class with private members, or of a symbol, are never assignable to each other. A program sees only one copy. */
function withoutIdentity(text: string): string {
  return text
    .replaceAll(/^\s*(?:#private|private (?!constructor).*);$/gm, "")
    .replaceAll(/^(\s*)protected /gm, "$1")
    .replaceAll(/\bconst (\w+): unique symbol/g, 'const $1: "symbol $1"');
}

function copyDeclarations(from: string, to: string, edit: (text: string) => string): void {
  for (const file of globSync("dist/**/*.d.ts", { cwd: from })) {
    write(join(to, file), edit(readFileSync(join(from, file), "utf8")));
  }
}

/** A line has the file, the comment that ends the faulty line, and the innermost cause. */
function errorsIn(folder: string): string[] {
  const errors = tsc(folder, "tsconfig.json").match(/^\S.*(?:\n .*)*/gm) ?? [];
  return errors.map((error) => {
    const [, file = "", line] = /^(\S+)\((\d+),\d+\): /.exec(error) ?? [];
    if (line === undefined) return `types: ${error}`;
    const source = readFileSync(join(folder, file), "utf8").split("\n")[Number(line) - 1] ?? "";
    const cause = error.replace(/^.*: error TS\d+: /, "").replaceAll(/import\("[^"]*"\)\./g, "");
    return `types/${file} > ${source.replace(/.*\/\/ /, "").trim()}: ${cause.split("\n").at(-1)?.trim()}`;
  });
}

function tsc(cwd: string, config: string, ...words: readonly string[]): string {
  const compiler = join(projectPath, "node_modules/typescript/bin/tsc");
  const all = [compiler, "-p", config, "--pretty", "false", ...words];
  const { status, stdout, stderr } = spawnSync(process.execPath, all, { cwd, encoding: "utf8", maxBuffer: Infinity });
  if (status !== 0 && stdout === "") throw new Error(`The compiler has failed: ${stderr}`);
  return stdout;
}

function write(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
}
