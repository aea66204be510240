/** Sets a value in JSON with comments. */

import { createScanner, findNodeAtLocation, type Node, parse, type ParseError, parseTree } from "jsonc-parser";
import { insert, nest, type Syntax } from "./syntax.ts";

export const jsonc: Syntax = {
  parse(text) {
    const errors: ParseError[] = [];
    const content: unknown = parse(text, errors, { allowTrailingComma: true });
    if (errors[0] === undefined) return content;
    throw new Error(`line ${text.slice(0, errors[0].offset).split("\n").length} is not valid JSON`);
  },
  set(text, path, value) {
    const root = parseTree(text) as Node;
    const found = findNodeAtLocation(root, [...path]);
    if (found) return text.slice(0, found.offset) + JSON.stringify(value) + text.slice(found.offset + found.length);
    const parent = findNodeAtLocation(root, path.slice(0, -1));
    if (parent !== undefined) return addChild(text, parent, path.at(-1), value);
    const key = path.slice(-1);
    return jsonc.set(text, path.slice(0, -1), nest(key, value));
  },
};

/** The library's `modify` would reformat the last child, and move the comment at its end to the new one. */
function addChild(text: string, parent: Node, key: string | number | undefined, value: unknown): string {
  const label = typeof key === "string" ? `${JSON.stringify(key)}: ` : "";
  const close = parent.offset + parent.length - 1;
  const end = text.slice(0, close).trimEnd().length;
  const last = parent.children?.at(-1);
  const lastEnd = last === undefined ? end : last.offset + last.length;
  const scanner = createScanner(text.slice(lastEnd), true);
  scanner.scan();
  const trailingComma = text[lastEnd + scanner.getTokenOffset()] === "," ? "," : "";
  const step = /^[ \t]+(?=")/m.exec(text)?.[0] ?? "  ";
  const margin = `\n${/^[ \t]*/.exec(text.slice(text.lastIndexOf("\n", close) + 1))?.[0]}`;
  const block = `\n${label}${JSON.stringify(value, null, step)}`.replaceAll("\n", margin + step);
  const hasLines = text.slice(end, close).includes("\n");
  if (last === undefined) return insert(text, end, hasLines ? block : block + margin);
  const added = insert(text, end, (hasLines ? block : ` ${label}${JSON.stringify(value)}`) + trailingComma);
  return trailingComma === "" ? insert(added, lastEnd, ",") : added;
}
