/**
 * Adds the types that exports use, but that the package does not export, to what TypeDoc has read.
 *
 * TypeDoc describes only exports, so a signature would name a type that no page defines. Exporting such a type would make
 * its name a promise of the release. So the reference defines it, and says that it can't be imported.
 */

import { type Context, type DeclarationReflection, makeRecursiveVisitor, type ReferenceType } from "typedoc";
import ts from "typescript";
import { typesOf } from "./arrange.ts";

/** Call it before TypeDoc resolves references. Returns the added types, which include those that they use in turn. */
export function addUnexportedTypes(
  context: Context,
  exports: readonly DeclarationReflection[],
): DeclarationReflection[] {
  const { project, converter, programs } = context;
  const [program] = programs;
  if (program === undefined) throw new Error("TypeDoc has no program.");
  context.setActiveProgram(program);
  const all = [...exports];
  // The loop also visits the types that it appends.
  for (const declaration of all) {
    for (const reference of referencesIn(declaration)) {
      const symbol = symbolOf(reference, program);
      if (symbol === undefined || context.getReflectionFromSymbol(symbol) !== undefined) continue;
      converter.convertSymbol(context.withScope(project), symbol);
      const added = context.getReflectionFromSymbol(symbol);
      if (added?.isDeclaration()) all.push(added);
    }
  }
  context.setActiveProgram(undefined);
  return all.slice(exports.length);
}

function referencesIn(declaration: DeclarationReflection): ReferenceType[] {
  const found: ReferenceType[] = [];
  const visitor = makeRecursiveVisitor({
    reference: (type) => void found.push(type),
    reflection: (literal) => void found.push(...referencesIn(literal.declaration)),
  });
  for (const type of typesOf(declaration)) type.visit(visitor);
  return [...found, ...(declaration.children ?? []).flatMap(referencesIn)];
}

/** Returns undefined for a type parameter, and for a type of the platform or of another package. */
function symbolOf({ symbolId, refersToTypeParameter }: ReferenceType, program: ts.Program): ts.Symbol | undefined {
  if (refersToTypeParameter || symbolId?.packageName !== "durable-raft") return undefined;
  const file = program.getSourceFile(symbolId.fileName ?? "");
  const meaning = ts.SymbolFlags.Type | ts.SymbolFlags.Variable;
  const checker = program.getTypeChecker();
  const symbol = file && checker.resolveName(symbolId.qualifiedName, file, meaning, true);
  return symbol && checker.getExportSymbolOfSymbol(symbol);
}
