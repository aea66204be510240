/**
 * Reads YAML, TOML and Java properties, and keeps the spelling of values on which readers disagree, such as `no`.
 *
 * By default, `raftctl import` stores each top-level setting of such a file as a key. A setting's value is stored as
 * its text, or as JSON if it is a list or a mapping. The usual parsers would change values: some read `no` as false,
 * and long numbers lose digits. So YAML and TOML are parsed into a tree of `Value`, whose scalars are JSON that is
 * built from the source text.
 */

import { type Pair, parseLines } from "dot-properties";
import { type AST, getStaticTOMLValue, ParseError, parseTOML } from "toml-eslint-parser";
import { isAlias, isScalar, isSeq, LineCounter, parseAllDocuments, type ParsedNode } from "yaml";
import { maxStoredValueBytes } from "../bytes.ts";
import { readEntries, readPairs } from "./json-file.ts";
import type { JsonPart } from "./json-parts.ts";
import { type FileChoices, type FileRecord, wrongFile } from "./file-record.ts";

interface Value {
  readonly line: number;
  /** The JSON text of a scalar, the items of a list, or the members of a mapping. */
  readonly content: string | Value[] | Map<string, Value>;
  /** The spelling of a boolean in YAML. */
  readonly word?: string;
}

export function readYaml(text: string, choices: FileChoices): FileRecord[] {
  const lineCounter = new LineCounter();
  const lineAt = (offset: number): number => lineCounter.linePos(offset).line;
  // The failsafe schema leaves all scalars as text. The library's search for duplicate keys takes quadratic time, so
  // `yamlValue` finds them instead.
  const options = { schema: "failsafe", resolveKnownTags: false, uniqueKeys: false, prettyErrors: false, lineCounter };
  return parseAllDocuments(withNewlines(text), options).flatMap(({ contents, errors: [error] }, at) => {
    if (error !== undefined) throw wrongFile(lineAt(error.pos[0]), `This is not valid YAML: ${error.message}.`);
    return recordsOf(yamlValue(contents, lineAt, choices), choices).map((record) =>
      Object.assign(record, { document: at + 1 }),
    );
  });
}

function yamlValue(root: ParsedNode | null, lineAt: (offset: number) => number, choices: FileChoices): Value {
  const anchors = new Map<string, Value["content"]>();
  const read = (node: ParsedNode | null, line = lineAt(node?.range[0] ?? 0)): Value => {
    const content = node === null ? "null" : contentOf(node, line);
    if (node?.anchor !== undefined) anchors.set(node.anchor, content);
    const isBoolean = isScalar(node) && (content === "true" || content === "false");
    return { line, content, ...(isBoolean && { word: node.source }) };
  };
  const contentOf = (node: ParsedNode, line: number): Value["content"] => {
    if (isAlias(node)) {
      const content = anchors.get(node.source);
      if (content === undefined) throw wrongFile(line, `*${node.source} refers to no earlier value.`, quoteHint);
      // An alias repeats an earlier value, which can itself contain aliases. A short file can thus expand
      // exponentially, so the size is limited.
      if (jsonOf({ line, content }).length <= maxStoredValueBytes) return content;
      throw wrongFile(line, `*${node.source} stands for more than 1.5 MiB.`);
    }
    const tag = node.tag?.replace("tag:yaml.org,2002:", "!!");
    if (tag !== undefined && !/^!!(?:str|int|float|bool|null|timestamp|map|seq)$/.test(tag)) {
      choices.warn?.(`The tag ${tag} is ignored, and only the text after it is stored.`);
    }
    if (isScalar(node)) {
      const isText = node.type === "PLAIN" ? tag === "!!str" : !/^!!(?:int|float|bool)$/.test(tag ?? "");
      return isText ? JSON.stringify(node.source) : yamlWord(node.source, choices);
    }
    if (isSeq(node)) return node.items.map((item) => read(item));
    const own = new Map<string, Value>();
    const merged: Value[] = [];
    for (const { key, value } of node.items) {
      if (!isScalar(key)) throw wrongFile(line, "A key is not text. Is the file a template?", quoteHint);
      const member = read(value, read(key).line);
      const earlier = own.get(key.source);
      if (key.source === "<<" && key.type === "PLAIN") {
        merged.push(...(Array.isArray(member.content) ? member.content : [member]));
      } else if (earlier === undefined || choices.duplicates === "last") own.set(key.source, member);
      else if (choices.duplicates === undefined) {
        const hint = "Choose with --duplicates first or --duplicates last.";
        throw wrongFile(member.line, `Line ${earlier.line} has the same key, ${key.source}.`, hint);
      }
    }
    return new Map([...merged.toReversed().flatMap((one) => [...membersOf(one)]), ...own]);
  };
  return read(root);
}

/** Returns the JSON of an unquoted word. */
function yamlWord(word: string, { warn }: FileChoices): string {
  if (/^(?:~|null|Null|NULL|)$/.test(word)) return "null";
  if (/^(?:true|True|TRUE|false|False|FALSE)$/.test(word)) return word.toLowerCase();
  if (/^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?$/.test(word)) return word;
  // YAML reads these as numbers, but a conversion would damage a phone number or a hexadecimal id.
  if (/^(?:\+\d+(?:\.\d*)?|0x[\da-f]+|[+-]?\.(?:\d+|inf|nan))$/i.test(word)) {
    warn?.("Numbers in a form that JSON lacks, such as +1, .5 or 0x1F, are stored as text.");
  }
  return JSON.stringify(word);
}

const quoteHint = "If this is text, put it in quotes.";

export function readToml(text: string, choices: FileChoices): FileRecord[] {
  const source = withNewlines(text);
  const contentOf = (node: AST.TOMLContentNode | AST.TOMLTopLevelTable): Value["content"] => {
    if (node.type === "TOMLValue") return tomlScalar(node, source.slice(...node.range), choices);
    const { line } = node.loc.start;
    if (node.type === "TOMLArray") return node.elements.map((item) => ({ line, content: contentOf(item) }));
    return fill({ line, content: new Map() }, node.body).content;
  };
  const fill = (table: Value, body: readonly (AST.TOMLKeyValue | AST.TOMLTable)[]): Value => {
    for (const node of body) {
      const { line } = node.loc.start;
      if (node.type === "TOMLTable") fill(place(table, node.resolvedKey, { line, content: new Map() }), node.body);
      else place(table, getStaticTOMLValue(node.key), { line, content: contentOf(node.value) });
    }
    return table;
  };
  try {
    return recordsOf({ line: 1, content: contentOf(parseTOML(source, { tomlVersion: "1.1" }).body[0]) }, choices);
  } catch (error) {
    if (!(error instanceof ParseError)) throw error;
    throw wrongFile(error.lineNumber, `This is not valid TOML: ${error.message}.`);
  }
}

/** Returns the JSON of a value. A number keeps all of its digits, even those that a double would lose. */
function tomlScalar(node: AST.TOMLValue, word: string, { warn }: FileChoices): string {
  if (node.kind === "string" || node.kind === "boolean") return JSON.stringify(node.value);
  if (node.kind !== "integer" && node.kind !== "float") return JSON.stringify(word);
  if (/inf|nan/.test(word)) {
    warn?.(`JSON has no number ${word}, so it is stored as text.`);
    return JSON.stringify(word);
  }
  const digits = word.replaceAll(/^\+|_/g, "");
  return /^0[xob]/.test(digits) ? String(BigInt(digits)) : digits;
}

/** Returns the value at a path. If there is none, adds `value` there, with the tables and lists above it. */
function place(parent: Value, [step, ...rest]: readonly (string | number)[], value: Value): Value {
  if (step === undefined) return parent;
  const added = rest.length === 0 ? value : { ...value, content: typeof rest[0] === "number" ? [] : new Map() };
  if (Array.isArray(parent.content)) return place((parent.content[Number(step)] ??= added), rest, value);
  const child = membersOf(parent).get(`${step}`) ?? added;
  membersOf(parent).set(`${step}`, child);
  return place(child, rest, value);
}

export function readProperties(text: string, choices: FileChoices): FileRecord[] {
  const source = withNewlines(text);
  const pairs = parseLines(source, true).filter((node): node is Required<Pair> => node.type === "PAIR");
  let [line, counted] = [1, 0];
  const parts = pairs.map(({ key, value, range: [start, , , end] }) => {
    line += source.slice(counted, start).split("\n").length - 1;
    counted = start;
    const written = source.slice(start, end).replaceAll("\\\\", "/");
    if (/\\(?![tnrf]|u[\da-fA-F]{4})\w|\b[A-Z]:\\\w/.test(written)) {
      choices.warn?.(`Line ${line}: A backslash begins an escape, as in Java. To keep it, write it twice.`);
    }
    if (/^\[.*\]\s*$/.test(written)) choices.warn?.(`Line ${line}: Properties have no sections, so ${key} is a key.`);
    return { name: key, json: JSON.stringify(value), line };
  });
  return readPairs(parts, choices);
}

/** As in JSON, each member of a mapping is a key, and a list has entries. */
function recordsOf(root: Value, choices: FileChoices): FileRecord[] {
  const partsOf = (name: string, value: Value): JsonPart[] => {
    const inner = choices.flatten === true && value.content instanceof Map ? [...value.content] : [];
    if (inner.length === 0) return [{ name, json: jsonOf(value), line: value.line }];
    return inner.flatMap(([last, member]) => partsOf(`${name}/${last}`, member));
  };
  if (root.content === "null") return [];
  if (Array.isArray(root.content) && choices.flatten !== true) {
    const entries = root.content.flatMap((entry) => partsOf("", withKeyAsWritten(entry, choices)));
    return readEntries(entries, choices);
  }
  const parts = [...membersOf(root)].flatMap(([name, value]) => partsOf(name, value));
  return readPairs(parts, choices);
}

/** Keeps the spelling of an entry's `key` field. A key such as `TRUE` is a name, and must not become `true`. */
function withKeyAsWritten(entry: Value, { key: field = "key" }: FileChoices): Value {
  const key = entry.content instanceof Map ? entry.content.get(field) : undefined;
  if (key?.word === undefined) return entry;
  return { ...entry, content: new Map(membersOf(entry)).set(field, { ...key, content: JSON.stringify(key.word) }) };
}

function membersOf({ content, line }: Value): Map<string, Value> {
  if (content instanceof Map) return content;
  throw wrongFile(line, "This is not a mapping of the form name: value.");
}

function jsonOf({ content }: Value): string {
  if (typeof content === "string") return content;
  if (Array.isArray(content)) return `[${content.map(jsonOf).join()}]`;
  return `{${Array.from(content, ([name, value]) => `${JSON.stringify(name)}:${jsonOf(value)}`).join()}}`;
}

function withNewlines(text: string): string {
  return text.replaceAll(/\r\n?/g, "\n");
}
