/** Writes a program that uses each export of a release's declarations as callers, subclasses, wrappers and test doubles do. */

import { join } from "node:path";
import { API, type Checker, SignatureKind, SymbolFlags, type Symbol as Named } from "typescript/unstable/sync";
import { isOffered } from "../surface/declared.ts";

/**
 * Returns the statements for each entry point. Each ends in a comment with its subject. `Then` is the release, and `Now` the package under test.
 *
 * @param folder has a tsconfig.json that includes the entries
 * @param entries the paths of their declarations in the folder
 */
export function assignmentsOf(folder: string, entries: readonly string[]): string[][] {
  const api = new API({ cwd: folder });
  try {
    const [project] = api.updateSnapshot({ openProjects: [join(folder, "tsconfig.json")] }).getProjects();
    return entries.map((entry) => {
      const file = project?.program.getSourceFile(join(folder, entry));
      const module = file && project?.checker.getSymbolAtLocation(file);
      if (project === undefined || module === undefined) throw new Error(`${entry} is not a module of the release`);
      return linesOf(project.checker, module, "");
    });
  } finally {
    api.close();
  }
}

function linesOf(checker: Checker, module: Named, prefix: string): string[] {
  const values = checker.getPropertiesOfType(checker.getTypeOfSymbol(module)!).map(({ name }) => name);
  return checker.getExportsOfModule(module).flatMap((exported) => {
    const name = prefix + exported.name;
    const symbol = (exported.flags & SymbolFlags.Alias) === 0 ? exported : checker.getAliasedSymbol(exported);
    if ((symbol.flags & SymbolFlags.Module) !== 0) return linesOf(checker, symbol, `${name}.`);
    const isValue = prefix === "" && values.includes(exported.name);
    const isClass = (symbol.flags & SymbolFlags.Class) !== 0;
    return [
      ...(isValue && isClass ? [assign(`the constructor of ${name}`, `Made<typeof Then.${name}>`)] : []),
      ...(isValue && !isClass ? ofMember(checker, symbol, name, `typeof Then.${name}`) : []),
      ...((symbol.flags & SymbolFlags.Type) === 0 ? [] : ofType(checker, symbol, name)),
    ];
  });
}

function ofType(checker: Checker, symbol: Named, name: string): string[] {
  const declaration = symbol.declarations[0]?.resolve() as { readonly typeParameters?: readonly unknown[] } | undefined;
  const parameters = declaration?.typeParameters?.map(() => "any") ?? [];
  const type = `Then.${name}${parameters.length === 0 ? "" : `<${parameters.join(", ")}>`}`;
  // A subclass inherits the members that its class gains, but a literal or a double of an interface must have them.
  const isClass = (symbol.flags & SymbolFlags.Class) !== 0;
  const whole = isClass ? [] : [assign(`a reader of ${name}`, type, true), assign(`a value of ${name}`, type)];
  const declared = checker.getDeclaredTypeOfSymbol(symbol);
  const members = declared.isUnionType() ? [] : checker.getPropertiesOfType(declared).filter(isOffered);
  // No entry point exports the symbols that are keys of members.
  const named = members.filter((member) => !member.name.startsWith("symbol "));
  const parts = named.map((member) => ofMember(checker, member, `${name}.${member.name}`, `${type}["${member.name}"]`));
  return [...whole, ...parts.flat()];
}

/** The compiler accepts a method whose parameters are wider or narrower. So these are also compared on their own. */
function ofMember(checker: Checker, symbol: Named, name: string, type: string): string[] {
  const own = checker.getNonNullableType(checker.getTypeOfSymbol(symbol)!)!;
  if (checker.getSignaturesOfType(own, SignatureKind.Call).length === 0) {
    return [assign(`a reader of ${name}`, type, true)];
  }
  // The compiler gives up on the recursive result of `replicas`. The examples and the written programs call it.
  if (name === "replicas") return [assign(`the arguments of ${name}`, `Given<${type}>`)];
  return [
    assign(`a caller of ${name}`, type, true),
    assign(`an override of ${name}`, type),
    assign(`the arguments of ${name}`, `Given<${type}>`),
    assign(`a spy on ${name}`, `Given<${type}>`, true),
  ];
}

/** @param isRead whether the program gets the value from the package. Otherwise it gives it to the package */
function assign(subject: string, then: string, isRead = false): string {
  const now = then.replace("Then.", "Now.");
  return `{ const value: ${isRead ? then : now} = some<${isRead ? now : then}>(); } // ${subject}`;
}

/** The declarations that the statements need. */
export const preamble = `declare function some<Value>(): Value;
type Given<Member> = NonNullable<Member> extends (...given: infer All) => unknown ? All : never;
type Made<Class> = Class extends abstract new (...given: infer All) => unknown ? All : never;`;
