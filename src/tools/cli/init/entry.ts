/**
 * Reads and extends the exports of a Worker's entry module.
 *
 * `raftctl add` must export the store's classes from the user's entry module, and may wrap its default export for
 * backups and the console. The module is parsed only to find its exports and some offsets. The edits are insertions
 * into its text, so that its layout and comments stay.
 */

import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { parse, type ParserPlugin } from "@babel/parser";
import { CliError, exitCode } from "../exit.ts";
import { readSource } from "../files/decode-text.ts";
import type { FileChange } from "./document.ts";
import { manual } from "./plan.ts";
import { insert } from "./syntax.ts";

export interface Entry extends FileChange {
  /** For each exported name, whether it comes from this package. */
  readonly exports: ReadonlyMap<string, boolean>;
  /** The names that it imports from this package. */
  readonly imports: readonly string[];
  /** The offsets of the expression after `export default`, unless that is a class or a function. */
  readonly defaultRange: readonly [number, number] | undefined;
  /**
   * The offset after the imports at the top of the module. If there are none, it is the offset of the first statement.
   */
  readonly importsEnd: number;
}

type Statements = ReturnType<typeof parse>["program"]["body"];

const packageName = "durable-raft";

/**
 * Reads the entry module that `main` names. Returns undefined unless it is a source file, because the next build would
 * overwrite an edit of a generated file.
 */
export function readEntry(folder: string, main = ""): Entry | undefined {
  const file = resolve(folder, main);
  if (!/\.m?[jt]sx?$/.test(main) || !existsSync(file) || isGenerated(folder, main)) return undefined;
  const text = readSource(file);
  try {
    return parseEntry({ file, text, changes: [] });
  } catch (error) {
    throw new CliError(`${main}: ${(error as Error).message}. Nothing was changed.`, exitCode.usage);
  }
}

function isGenerated(folder: string, main: string): boolean {
  if (/^(?:\.\.?\/)*(?:\.\w[^/]*|dist|build|out|node_modules)\//.test(main)) return true;
  const isIgnored = (path: string): boolean => spawnSync("git", ["check-ignore", path], { cwd: folder }).status === 0;
  // An outer repository may ignore the whole project.
  return isIgnored(main) && !isIgnored("package.json");
}

function parseEntry({ file, text, changes }: FileChange): Entry {
  const plugins: ParserPlugin[] = ["typescript", "decorators", "decoratorAutoAccessors"];
  if (!file.endsWith("ts")) plugins.push("jsx");
  // Wrangler accepts `assert` for import attributes, but Babel ends the import before it. The spaces keep the offsets.
  const standard = text.replaceAll(/(?<=["'] *)assert(?=\s*\{)/g, "with  ");
  const { body } = parse(standard, { sourceType: "module", errorRecovery: true, plugins }).program;
  const imports = body
    .flatMap((node) => (node.type === "ImportDeclaration" && node.source.value === packageName ? node.specifiers : []))
    .map((node) => (node.type === "ImportSpecifier" && "name" in node.imported ? node.imported : node.local).name);
  const importsEnd = body[body.findIndex(({ type }) => type !== "ImportDeclaration") - 1]?.end ?? body[0]?.start ?? 0;
  return { file, text, changes, imports, importsEnd, exports: exportsOf(body, imports), defaultRange: defaultOf(body) };
}

function defaultOf(body: Statements): Entry["defaultRange"] {
  const value = body.find((node) => node.type === "ExportDefaultDeclaration")?.declaration;
  if (value === undefined || /Class|Function/.test(value.type)) return undefined;
  const namesClass = body
    .map((node) => (node.type === "ExportNamedDeclaration" ? node.declaration : node))
    .some((node) => node?.type === "ClassDeclaration" && value.type === "Identifier" && node.id?.name === value.name);
  return namesClass ? undefined : [value.start ?? 0, value.end ?? 0];
}

function exportsOf(body: Statements, imported: readonly string[]): Map<string, boolean> {
  const names = new Map<string, boolean>();
  for (const node of body) {
    if (node.type === "ExportDefaultDeclaration") names.set("default", false);
    if (node.type !== "ExportNamedDeclaration") continue;
    const { declaration, specifiers, source } = node;
    for (const { exported } of specifiers) {
      const name = exported.type === "Identifier" ? exported.name : exported.value;
      names.set(name, source ? source.value === packageName : imported.includes(name));
    }
    for (const declared of declaration?.type === "VariableDeclaration" ? declaration.declarations : [declaration]) {
      if (declared && "id" in declared && declared.id?.type === "Identifier") names.set(declared.id.name, false);
    }
  }
  return names;
}

export function importLine(name: string, module = packageName): string {
  return `import { ${name} } from ${JSON.stringify(module)};`;
}

export function exportLine(names: readonly string[]): string {
  return `export { ${names.join(", ")} } from ${JSON.stringify(packageName)};`;
}

export function withExports(entry: Entry, names: readonly string[]): FileChange {
  const { file, text, changes, exports } = entry;
  const missing = names.filter((name) => !exports.has(name));
  if (missing.length === 0) return entry;
  const line = exportLine(missing);
  return { file, text: [text.trimEnd(), "", line, ""].join(lineEndOf(text)), changes: [...changes, line] };
}

/**
 * Passes the default export through a function of this package.
 *
 * @param rest the source text of the other arguments
 * @param modules the module of each name that those arguments use
 */
export function withDefaultWrapped(
  entry: Entry,
  name: string,
  rest: string,
  modules: Record<string, string> = {},
): Entry {
  const { file, text, changes, defaultRange, importsEnd } = entry;
  if (defaultRange === undefined) {
    throw new CliError(
      `${file}: --backups and --console need an object after \`export default\`. Nothing was changed.`,
      exitCode.usage,
      `Use --separate, or omit them and follow ${manual}/start/mount.md`,
    );
  }
  const lines = Object.entries({ [name]: packageName, ...modules }).map((pair) => importLine(...pair));
  const wrapped = insert(insert(text, defaultRange[1], `, ${rest})`), defaultRange[0], `${name}(`);
  const isLineStart = importsEnd === 0 || text[importsEnd - 1] === "\n";
  return parseEntry({
    file,
    text: insert(wrapped, importsEnd, (isLineStart ? [...lines, ""] : ["", ...lines]).join(lineEndOf(text))),
    changes: [...changes, ...lines, `export default ${name}(…, ${rest});`],
  });
}

function lineEndOf(text: string): string {
  return text.includes("\r\n") ? "\r\n" : "\n";
}
