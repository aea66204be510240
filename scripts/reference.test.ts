/** Checks that the generated reference defines the types that it names, and has an example of what the guides use. */

import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { expect, test } from "vitest";
import { exportPages, pages, readBlocks, withoutBlocks } from "../test/harness/examples.ts";
import { projectPath } from "../test/harness/source-tree.ts";

const read = (path: string): string => readFileSync(resolve(projectPath, path), "utf8");

/** A function, a type or a method of the client, with the text up to the next one. */
interface Item {
  readonly page: string;
  readonly name: string;
  readonly text: string;
}

const items: Item[] = exportPages.flatMap((page) =>
  read(page)
    .split(/^### /m)
    .slice(1)
    .map((text) => ({ page, name: /^\w+/.exec(text)?.[0] ?? "", text })),
);

const guides = pages.filter((page) => /^README|^docs\/(?:start|build|raft|replicate|operate)\//.test(page));
const guideCode = guides
  .flatMap(readBlocks)
  .filter(({ language }) => /^(?:tsx?|js|typescript)$/.test(language))
  .map(({ text }) => text.replaceAll(/\/\/ .*|\/\*\*.*/g, ""))
  .join("\n");
const guideProse = guides.map((page) => withoutBlocks(read(page))).join("\n");

test("each name that a guide imports from the package is in the reference", () => {
  const lists = [...guideCode.matchAll(/^(?:import|export) (?:type )?\{?([\w\s,]+)\}? from "durable-raft[/"]/gm)];
  const imported = new Set(lists.flatMap(([, list = ""]) => list.replaceAll("type ", "").match(/\w+/g) ?? []));
  expect([...imported]).toEqual(expect.arrayContaining(["connect", "Sql", "raftDriver", "KeyValueNode"]));
  expect([...imported].filter((name) => !items.some((item) => item.name === name))).toEqual([]);
});

test("each export and method of the client that a guide uses or names has an example in the reference", () => {
  const used = items.filter(({ name, text }) => {
    if (text.includes("_Not exported._")) return false;
    const inCode = text.startsWith(`${name}()`) ? `\\b${name}(?:<.*>)?\\(` : `(?<![\\w"'/-])${name}(?![\\w"'/-])`;
    return new RegExp(inCode).test(guideCode) || new RegExp(`\`(?:\\w+\\.)?${name}[\`(<]`).test(guideProse);
  });
  expect(used.length).toBeGreaterThan(60);
  const without = used.filter(({ name, text }) => !new RegExp(`\\b${name}\\b`).test(examplesIn(text)));
  expect(
    without.map(({ page, name }) => `${page}: ${name}`),
    "Add them to scripts/reference/examples.",
  ).toEqual([]);
});

/** The types of TypeScript and Hono. Those of the Workers runtime are read from its declarations. */
const foreignTypes = `Array ArrayBuffer ArrayBufferLike ArrayBufferView AsyncIterable Awaited Date Error Exclude Extract Iterable
  IterableIterator Iterator IteratorResult Map NoInfer NonNullable Omit Parameters Partial Pick Promise PromiseLike Readonly ReadonlyMap ReadonlySet Record
  RegExp Required ReturnType Set Uint8Array Hono MiddlewareHandler`;

test("each type in a signature or a field is defined in the reference, or belongs to the platform", () => {
  const runtime = read("node_modules/@cloudflare/workers-types/index.d.ts");
  const known = new Set([
    ...items.map(({ name }) => name),
    ...foreignTypes.split(/\s+/),
    ...(runtime.match(/(?<=^\s*(?:declare |export |abstract )*(?:interface|class|type|namespace) )\w+/gm) ?? []),
  ]);
  const missing = items.flatMap(({ page, name, text }) =>
    typesNamedIn(text).flatMap((type) => (known.has(type) ? [] : [`${page}: ${name} uses ${type}`])),
  );
  expect(missing).toEqual([]);
});

test("no signature or field shows an empty object, or `any` in place of a method", () => {
  // The `buffer` of an entry's value is `any` in the source too.
  const vague = items.filter(({ text }) => /\{\s*\}|\{[^{}]*\b(?!buffer)\w+: any\b/.test(declarationsIn(text)));
  expect(vague.map(({ page, name }) => `${page}: ${name}`)).toEqual([]);
});

test("the check of types skips type parameters, texts and comments", () => {
  const signature = 'f<A extends Map<B, C> = D, E>(a: A, e: E, s: "F"): A extends [infer G] ? G : H';
  const page = `\`\`\`ts signature\n${signature}\n\`\`\`\n\n- **\`i\`** [\`J\`](#j) \\| \`A\` — K\n`;
  expect(typesNamedIn(page)).toEqual(["Map", "B", "C", "D", "H", "J"]);
});

function examplesIn(text: string): string {
  return (text.match(/^```(?:ts|js|typescript)\n.*?^```$/gms) ?? []).join("\n");
}

/** Returns the signatures and the types of fields, without Markdown and without the content of strings. */
function declarationsIn(text: string): string {
  const signatures = text.match(/(?<=^```ts signature\n).*?(?=^```$)/gms) ?? [];
  const fields = text.match(/(?<=^ *- \*\*`[^`]+`\*\* ).*?(?= —|$)/gm) ?? [];
  const plain = fields.map((field) => field.replaceAll(/\]\([^)]*\)|[`\\]/g, ""));
  return [...signatures, ...plain].join("\n").replaceAll(/"[^"\n]*"/g, '""');
}

function typesNamedIn(text: string): string[] {
  const declarations = declarationsIn(text);
  const parameters = new Set(declarations.match(/(?<=infer )\w+|\w+(?= in )/g));
  for (const { index, 0: start } of declarations.matchAll(/^(?:[a-z]+ )*\w+\??</gm)) {
    for (const name of typeParametersOf(declarations.slice(index + start.length))) parameters.add(name);
  }
  // A name before a colon is that of a field.
  const names = declarations.match(/\b[A-Z]\w*\b(?!\??:)/g) ?? [];
  return [...new Set(names)].filter((name) => !parameters.has(name));
}

/** Reads the names in a list of type parameters. The text begins after the list's `<`. */
function typeParametersOf(text: string): string[] {
  const names: string[] = [];
  let depth = 0;
  let previous = ",";
  for (const [token] of text.matchAll(/=>|\w+|\S/g)) {
    if ("<([{".includes(token)) depth++;
    else if (">)]}".includes(token)) depth--;
    else if (depth === 0 && previous === ",") names.push(token);
    if (depth < 0) break;
    previous = token;
  }
  return names;
}
