/** Reads the members, options and hooks of Durable Objects from the platform's type declarations. */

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
  readonly value?: unknown;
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
 * Returns names such as `hooks.alarm` for all by which the platform calls a class, or a class marks itself: the methods of
 * `DurableObject`, the exports of `cloudflare:durable-objects`, and each symbol that a module exports.
 */
export function platformHooks(source: string): string[] {
  const found = new Set<string>();
  const visit = (node: SyntaxNode, owner: unknown): void => {
    const name = node.id?.name ?? (node.id as SyntaxNode | undefined)?.value;
    if (owner === "DurableObject" && node.key !== undefined) {
      return void found.add(source.slice(node.key.start, node.key.end));
    }
    const isSymbol =
      node.type === "VariableDeclarator" && source.slice(node.start, node.end).endsWith(": unique symbol");
    if (typeof name === "string" && (isSymbol || owner === "cloudflare:durable-objects")) return void found.add(name);
    for (const child of childrenOf(node)) visit(child, name ?? owner);
  };
  for (const node of declarationsOf(source)) visit(node, undefined);
  for (const field of ["ctx", "env", "constructor", "Rpc.__DURABLE_OBJECT_BRAND"]) found.delete(field);
  return [...found].map((name) => `hooks.${name}`).toSorted();
}

/**
 * Returns names such as `DurableObjectStorage.list`, also for inherited members and for all types of options that a member names.
 *
 * @param refused the members whose options do not matter
 */
export function platformMembers(source: string, refused: readonly string[]): string[] {
  const declarations = Map.groupBy(declarationsOf(source), ({ id }) => id?.name);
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
    for (const child of childrenOf(node)) visit(child, inner);
  };
  for (const name of types) {
    const declared = declarations.get(name);
    if (declared === undefined) throw new Error(`The platform's types have no ${name}.`);
    for (const node of declared) visit(node, name);
  }
  return [...found].toSorted();
}

function declarationsOf(source: string): readonly SyntaxNode[] {
  const { program } = parse(source, {
    sourceType: "module",
    plugins: [["typescript", { dts: true }]],
    errorRecovery: true,
    attachComment: false,
  });
  return program.body as unknown as SyntaxNode[];
}

function childrenOf(node: SyntaxNode): readonly SyntaxNode[] {
  return Object.values(node)
    .flat()
    .filter((child): child is SyntaxNode => "type" in Object(child));
}
