/** Reads the members and options of Durable Objects from the platform's type declarations. */

import { parse } from "@babel/parser";

/** The parts of Babel's nodes that are read here. */
interface SyntaxNode {
  readonly type: string;
  readonly start: number;
  readonly end: number;
  readonly id?: { readonly name: string };
  readonly key?: SyntaxNode;
  readonly computed?: boolean;
  readonly typeName?: { readonly name?: string };
  readonly expression?: { readonly name?: string };
  readonly superClass?: { readonly name?: string };
}

const roots = [
  "DurableObjectState",
  "DurableObjectStorage",
  "DurableObjectTransaction",
  "SqlStorage",
  "SqlStorageCursor",
  "SyncKvStorage",
  "DurableObjectNamespace",
  "DurableObjectId",
  "DurableObjectStub",
];

/**
 * Returns names such as `DurableObjectStorage.list`, also for inherited members and for all types of options that a member names.
 *
 * @param refused the members whose options do not matter
 */
export function platformMembers(source: string, refused: readonly string[]): string[] {
  const { body } = parse(source, {
    sourceType: "module",
    plugins: [["typescript", { dts: true }]],
    errorRecovery: true,
    attachComment: false,
  }).program;
  const declarations = Map.groupBy(body as unknown as SyntaxNode[], ({ id }) => id?.name);
  const [types, found] = [new Set(roots), new Set<string>()];
  const visit = (node: SyntaxNode, path: string): void => {
    if (node.type.startsWith("TSTypeParameter") && !path.includes(".")) return;
    const key = node.key && source.slice(node.key.start, node.key.end);
    const inner = key === undefined ? path : `${path}.${node.computed === true ? `[${key}]` : key}`;
    if (key !== undefined) found.add(inner);
    if (refused.includes(inner)) return;
    const named = (node.typeName ?? node.expression ?? node.superClass)?.name ?? "";
    if (path.includes(".")) {
      if (named.endsWith("Options")) types.add(named);
    } else if (named === "Disposable") found.add(`${path}.[Symbol.dispose]`);
    else for (const base of declarations.get(named) ?? []) visit(base, path);
    for (const child of Object.values(node).flat()) if ("type" in Object(child)) visit(child as SyntaxNode, inner);
  };
  for (const name of types) {
    const declared = declarations.get(name);
    if (declared === undefined) throw new Error(`The platform's types have no ${name}.`);
    for (const node of declared) visit(node, name);
  }
  return [...found].toSorted();
}
