/** Sets a value in TOML, in the notation that its table already has. */

import { type AST, getStaticTOMLValue, type ParseError, parseTOML } from "toml-eslint-parser";
import { insert, nest, type Path, type Syntax } from "./syntax.ts";

interface Container {
  readonly node: AST.TOMLTopLevelTable | AST.TOMLTable | AST.TOMLInlineTable | AST.TOMLArray;
  readonly path: Path;
}

export const toml: Syntax = {
  parse: (text) => getStaticTOMLValue(treeOf(text)),
  set(text, path, value) {
    const { node, path: known } = containersIn({ node: treeOf(text).body[0], path: [] })
      .filter((container) => container.path.every((key, depth) => key === path[depth]))
      .reduce((one, other) => (other.path.length > one.path.length ? other : one));
    const isItem = typeof path.at(-1) === "number";
    const keys = isItem ? path.slice(0, -1) : path;
    const missing = keys.slice(known.length);
    const content = nest(path.slice(keys.length), value);
    if (node.type === "TOMLArray") return addInline(text, node, node.elements, format(value));
    const pairs = [...node.body].filter((child) => child.type === "TOMLKeyValue");
    const present = pairs.find(({ key }) => dotted(getStaticTOMLValue(key)) === dotted(missing))?.value.range;
    if (present !== undefined) return text.slice(0, present[0]) + format(content) + text.slice(present[1]);
    if (node.type === "TOMLInlineTable") return addInline(text, node, node.body, pair(missing, content));
    const isDotted = pairs.some(({ key }) => getStaticTOMLValue(key)[0] === missing[0]);
    const withTable = (...lines: string[]): string => `${text.trimEnd()}\n\n${lines.join("\n")}\n`;
    if (isItem && typeof value === "object" && !isDotted) return withTable(`[[${dotted(keys)}]]`, ...pairsOf(value));
    if (missing.length > 1 && !isDotted) {
      return withTable(`[${dotted(keys.slice(0, -1))}]`, pair(keys.slice(-1), content));
    }
    const lineEnd = `${text}\n`.indexOf("\n", pairs.at(-1)?.range[1] ?? node.range[0]);
    return insert(text, lineEnd, `\n${pair(missing, content)}`);
  },
};

function treeOf(text: string): AST.TOMLProgram {
  try {
    return parseTOML(text, { tomlVersion: "1.1" });
  } catch (error) {
    const { lineNumber, message } = error as ParseError;
    throw new Error(`line ${lineNumber} is not valid TOML (${message})`, { cause: error });
  }
}

function containersIn(container: Container): Container[] {
  const { node, path } = container;
  const inner = (node.type === "TOMLArray" ? [] : node.body).flatMap((child) => {
    if (child.type === "TOMLTable") return containersIn({ node: child, path: child.resolvedKey });
    if (child.value.type === "TOMLValue") return [];
    return containersIn({ node: child.value, path: [...path, ...getStaticTOMLValue(child.key)] });
  });
  return [container, ...inner];
}

function addInline(text: string, parent: AST.TOMLNode, children: readonly AST.TOMLNode[], child: string): string {
  const last = children.at(-1);
  return last === undefined ? insert(text, parent.range[0] + 1, child) : insert(text, last.range[1], `, ${child}`);
}

function dotted(keys: Path): string {
  return keys.map((key) => (/^[\w-]+$/.test(`${key}`) ? key : JSON.stringify(key))).join(".");
}

function pair(keys: Path, value: unknown): string {
  return `${dotted(keys)} = ${format(value)}`;
}

function pairsOf(table: object | null): string[] {
  return Object.entries(table ?? {}).map(([key, value]) => pair([key], value));
}

function format(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(format).join(", ")}]`;
  return typeof value === "object" ? `{ ${pairsOf(value).join(", ")} }` : JSON.stringify(value);
}
