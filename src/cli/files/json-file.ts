/** Reads keys from JSON: an object with one member per key, a list of objects, or one object per line. */

import { textOf, toBytes } from "../bytes.ts";
import { CliError, exitCode } from "../exit.ts";
import { checkJson, isJson, type JsonPart, splitJson, splitValues } from "./json-parts.ts";
import { type FileChoices, type FileRecord, OpenQuestion, parseMetadata, parseTtl, wrongFile } from "./record.ts";

/** The fields of an item in the HTTP API's JSON. */
const itemFields = new Set(["key", "key_encoding", "value", "encoding", "content_type", "metadata", "ttl_ms"]);
/** The fields that the store sets itself. */
const storeFields = new Set([
  "value_bytes",
  "create_revision",
  "mod_revision",
  "version",
  "lease",
  "revision",
  "updated_at",
  "updated_by",
]);

/** Programs name both kinds of file `.json`. */
export function readJson(text: string, choices: FileChoices): FileRecord[] {
  const values = isJson(text) ? undefined : splitValues(text);
  return values === undefined ? readWhole(text, choices) : values.flatMap((value) => itemOf(value, choices));
}

export function readJsonLines(text: string, choices: FileChoices): FileRecord[] {
  if (text.trimStart().startsWith("[")) return readWhole(text, choices);
  const lines = text
    .split(/\r\n|\n|\r/)
    .map((line, position) => ({ name: "", json: line.trim(), line: position + 1 }))
    .filter(({ json }) => json !== "");
  // `jq` prints an object over several lines.
  const values = lines.every(({ json }) => isJson(json)) ? lines : (splitValues(text) ?? lines);
  return values.flatMap((value) => {
    checkJson(value.json, value.line);
    return itemOf(value, choices);
  });
}

function readWhole(text: string, choices: FileChoices): FileRecord[] {
  const parts = splitJson(text);
  if (parts === undefined) throw wrongFile(1, "The JSON must be an object or a list.");
  const isList = text.trimStart().startsWith("[");
  if (isList) return parts.flatMap((part) => itemOf(part, choices));
  // `raftctl get --json` and a page of the HTTP API wrap the items.
  const items = parts.find(({ name }) => name === "items");
  const isPage = items !== undefined && parts.every(({ name }) => ["items", "cursor", "revision"].includes(name));
  if (isPage) {
    const hasMore = parts.some(({ name, json }) => name === "cursor" && json !== "null");
    if (hasMore) {
      choices.warn?.("The file is one page of a longer list: it has a cursor, and the keys after it are missing.");
    }
    return readWhole(items.json, choices);
  }
  const names = new Set(parts.map(({ name }) => name));
  if (names.has("header") && names.has("kvs")) throw dumpRefused("output of etcdctl");
  if (parts.length > 0 && parts.every(({ json }) => isBulkValue(json)) && choices.isFormatNamed !== true) {
    throw dumpRefused("a dump of Workers KV");
  }
  const isEntry = names.has("key") && names.has("value") && parts.every(({ name }) => isOfItem(name));
  if (isEntry && choices.isFormatNamed !== true) {
    const hint = "Choose --format ndjson for one entry, and --format json for a key with the name of each member.";
    throw new CliError(
      "The object can be one entry, or a key and a value for each of its members.",
      exitCode.usage,
      hint,
    );
  }
  if ([choices.key, choices.value, choices.rows].some((choice) => choice !== undefined)) {
    throw new CliError(
      "Each member of this object is a key, so --key, --value and --rows do not apply.",
      exitCode.usage,
    );
  }
  return parts.map(({ name, json, line }) => ({ key: encode(name, line), value: valueOf(json, line), line }));
}

/** Matches the output of `wrangler kv bulk get` for one key. */
function isBulkValue(json: string): boolean {
  return /^\{"value":(?:null|"(?:[^"\\]|\\.)*")(?:,"metadata":.*)?\}$/.test(json);
}

/** Text is stored as it is, and any other value as its JSON. */
function valueOf(json: string, line: number): Uint8Array {
  return encode(json.startsWith('"') ? (JSON.parse(json) as string) : json, line);
}

/** UTF-8 cannot encode an unpaired surrogate. Python writes those for bytes that are not text. */
function encode(text: string, line: number): Uint8Array {
  if (!/\p{Surrogate}/u.test(text)) return toBytes(text);
  throw wrongFile(line, "The text has an unpaired surrogate, such as \\udcff.", "Write binary data in base64.");
}

/** Skips an item without a key if the user allows that. */
function itemOf({ json, line }: JsonPart, choices: FileChoices): FileRecord | [] {
  const fields = json.startsWith("{") ? (splitJson(json, line) ?? []) : undefined;
  if (fields === undefined) throw wrongFile(line, "Each entry must be an object with a key and its value.");
  const repeated = fields.find(({ name }, position) => fields.findIndex((one) => one.name === name) !== position);
  if (repeated !== undefined) throw wrongFile(line, `The object has ${repeated.name} twice.`);
  refuseDump(fields, choices);
  const key = find(fields, choices.key ?? "key", "key", line);
  if (key.json === "null" || key.json === '""') {
    if (choices.skipWithoutKey === true) return [];
    throw wrongFile(line, "The object has no key.", "Skip such objects with --skip-without-key.");
  }
  // A change from a watch has other fields, too.
  const isEncoded = fields.some(({ name, json: value }) => name === "encoding" && /^"(?:utf8|base64)"$/.test(value));
  const isItem = isEncoded || fields.every(({ name }) => isOfItem(name));
  if (isItem && choices.key === undefined && choices.value === undefined && choices.rows !== true) {
    return storedItem(fields, line);
  }
  const others = fields.filter((field) => field !== key);
  if (choices.rows === true) {
    const row = `{${others.map(({ name, json: value }) => `${JSON.stringify(name)}:${value}`).join()}}`;
    return { key: valueOf(key.json, line), value: encode(row, line), line };
  }
  const value = find(others, choices.value ?? "value", "value", line);
  const ttl = others.find((field) => field !== value && field.name === "ttl_ms" && field.json !== "null");
  const lifetime = ttl !== undefined && { ttlMs: parseTtl(ttl.json, line) };
  return { key: valueOf(key.json, line), value: valueOf(value.json, line), ...lifetime, line };
}

/** Fields that only dumps of a store have. Their values are encoded, or have lifetimes. */
const dumps: Readonly<Record<string, string>> = {
  export: "a backup",
  flags: "a dump of Consul",
  Flags: "a dump of Consul",
  base64: "a dump of Workers KV",
  expiration: "a dump of Workers KV",
  expiration_ttl: "a dump of Workers KV",
};

function refuseDump(fields: readonly JsonPart[], { key }: FileChoices): void {
  const [dump] = fields.flatMap(({ name }) => (Object.hasOwn(dumps, name) ? [dumps[name] ?? ""] : []));
  if (dump !== undefined && key === undefined) throw dumpRefused(dump);
}

function dumpRefused(dump: string): CliError {
  return new CliError(
    `This is ${dump}.`,
    exitCode.usage,
    "`raftctl restore` reads it with its encodings and lifetimes.",
  );
}

function isOfItem(name: string): boolean {
  return itemFields.has(name) || storeFields.has(name);
}

function find(fields: readonly JsonPart[], name: string, choice: "key" | "value", line: number): JsonPart {
  const found = fields.find((field) => field.name === name);
  if (found !== undefined) return found;
  const names = fields.map((field) => field.name);
  const options = names.map((one) => ({ value: one, label: one }));
  const rows = choice === "value" ? " With --rows the object without its key is the value." : "";
  const question = `Line ${line}: Which field has the ${choice}?`;
  throw new OpenQuestion(choice, question, options, `Choose with --${choice}: ${names.join(", ")}.${rows}`);
}

function storedItem(fields: readonly JsonPart[], line: number): FileRecord {
  const item = new Map(fields.map(({ name, json }) => [name, json]));
  const read = (name: string, encodingName: string): Uint8Array => {
    const json = item.get(name);
    if (json === undefined) throw wrongFile(line, `The object has no ${name}.`);
    const encoding = textOf(valueOf(item.get(encodingName) ?? '"utf8"', line));
    return encoding === "base64" ? toBytes(JSON.parse(json) as string, "base64") : valueOf(json, line);
  };
  const contentType = item.get("content_type");
  const metadata = item.get("metadata");
  const [ttl = "null", lease = "null"] = [item.get("ttl_ms"), item.get("lease")];
  return {
    key: read("key", "key_encoding"),
    value: read("value", "encoding"),
    ...(contentType !== undefined && { contentType: JSON.parse(contentType) as string }),
    ...(metadata !== undefined && metadata !== "null" && { metadata: parseMetadata(metadata, line) }),
    ...(ttl === "null" ? lease !== "null" && { ttlMs: null } : { ttlMs: parseTtl(ttl, line) }),
    line,
  };
}
