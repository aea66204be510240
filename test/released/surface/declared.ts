/** Lists the exports and error codes of the package, as the compiler sees them. */

import { join } from "node:path";
import { type Node, SyntaxKind } from "typescript/unstable/ast";
import { API, type Checker, SymbolFlags, type Symbol as Named, type Type } from "typescript/unstable/sync";
import manifest from "../../../package.json" with { type: "json" };
import { consoleModule } from "../../../scripts/lib/console.ts";
import { projectPath } from "../../support/source-tree.ts";

const errorTypes = { "src/cluster/base/errors.ts": "ErrorCode", "src/client/base/errors.ts": "ClientCode" };

export async function listDeclared(): Promise<string[]> {
  const api = new API({ cwd: projectPath });
  try {
    const openProjects = ["tsconfig.json", "src/local/tsconfig.json"].map((path) => join(projectPath, path));
    const projects = api.updateSnapshot({ openProjects }).getProjects();
    const open = (path: string): { checker: Checker; module: Named } => {
      for (const { program, checker } of projects) {
        const file = program.getSourceFile(join(projectPath, path));
        const module = file && checker.getSymbolAtLocation(file);
        if (module !== undefined) return { checker, module };
      }
      throw new Error(`${path} is not a module of the package`);
    };
    const exports = Object.entries(manifest.exports).map(async ([entry, { default: built }]) => {
      // The build generates this module, so it has no source file.
      if (built === "./dist/console.js") return (await consoleExports()).map((name) => `value ${entry} ${name}`);
      const { checker, module } = open(built.replace("dist", "src").replace(/js$/, "ts"));
      return exportsOf(checker, module, `${entry} `);
    });
    const errors = Object.entries(errorTypes).flatMap(([path, name]) => {
      const { checker, module } = open(path);
      const symbol = checker.getMemberInModuleExports(module, name);
      if (symbol === undefined) throw new Error(`${path} does not export ${name}`);
      return literalsOf(checker.getDeclaredTypeOfSymbol(symbol)).map((code) => `error ${code}`);
    });
    return [...(await Promise.all(exports)).flat(), ...errors];
  } finally {
    api.close();
  }
}

async function consoleExports(): Promise<string[]> {
  return Object.keys((await import(`data:text/javascript,${consoleModule(new Map())}`)) as object);
}

function exportsOf(checker: Checker, module: Named, prefix: string): string[] {
  // The type of a module has what exists at run time, so it lacks a class behind `export type`.
  const values = checker
    .getPropertiesOfType(checker.getTypeOfSymbol(module)!)
    .map(({ name }) => `value ${prefix}${name}`);
  const types = checker.getExportsOfModule(module).flatMap((exported) => {
    const name = prefix + exported.name;
    const symbol = (exported.flags & SymbolFlags.Alias) === 0 ? exported : checker.getAliasedSymbol(exported);
    if ((symbol.flags & SymbolFlags.Module) !== 0) return [`type ${name}`, ...exportsOf(checker, symbol, `${name}.`)];
    if ((symbol.flags & SymbolFlags.Type) === 0) return [];
    const type = checker.getDeclaredTypeOfSymbol(symbol);
    const members = variantsOf(type).flatMap((variant) => checker.getPropertiesOfType(variant).filter(isOffered));
    const parts = [...members.map((member) => member.name), ...literalsOf(type).map((text) => `"${text}"`)];
    return [`type ${name}`, ...parts.map((part) => `type ${name}: ${part}`)];
  });
  return [...values, ...types];
}

/** False for private members, and for those that the language or the platform declares. */
export function isOffered({ name, declarations: [declaration] }: Named): boolean {
  if (/^(?:#|__)/.test(name) || declaration?.path.includes("/node_modules/") === true) return false;
  const node = declaration?.resolve() as { readonly modifiers?: readonly Node[] } | undefined;
  return node?.modifiers?.some(({ kind }) => kind === SyntaxKind.PrivateKeyword) !== true;
}

function variantsOf(type: Type): readonly Type[] {
  return type.isUnionType() ? type.getTypes() : [type];
}

function literalsOf(type: Type): string[] {
  return variantsOf(type).flatMap((variant) => (variant.isStringLiteralType() ? [variant.value] : []));
}
