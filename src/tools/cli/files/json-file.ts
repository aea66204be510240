/**
 * Reads keys from JSON: an object with one member per key, a list of objects, or one object per line.
 *
 * `raftctl import` has to guess what a JSON file means. `{"a": 1, "b": 2}` has two keys, one for each member.
 * `{"key": "a", "value": 1}` may be a single entry, and `{"items": […]}` may be a page of entries from the HTTP API. A
 * dump of etcd, Consul or Workers KV has encoded values or TTLs that an import would get wrong, so it is refused with a
 * hint at `restore`. Where two readings are plausible, the user gets an error or a warning that names the deciding
 * option.
 *
 * Values stay JSON text (`JsonPart`), so that numbers keep their digits.
 */

import { toBytes } from "../bytes.ts";
import { CliError, exitCode } from "../exit.ts";
import { checkJson, isJson, type JsonPart, splitJson, splitValues } from "./json-parts.ts";
import {
  encodingNames,
  type FileChoices,
  type FileRecord,
  OpenQuestion,
  parseMetadata,
  parseTtl,
  reportLoss,
  wrongFile,
} from "./file-record.ts";

/** The fields of an item in the HTTP API's JSON. */
const itemFields = new Set([
  "key",
  "key_encoding",
  "value",
  "encoding",
  "content_type",
  "metadata",
  "metadata_text",
  "ttl_ms",
  "lease",
]);
/** The fields that the store sets itself. */
const storeFields = new Set([
  "value_bytes",
  "create_revision",
  "mod_revision",
  "version",
  "revision",
  "updated_at",
  "updated_by",
]);

/** Reads one JSON value, or several in a row, because programs give both kinds of file the ending `.json`. */
export function readJson(text: string, choices: FileChoices): FileRecord[] {
  const values = isJson(text) ? undefined : splitValues(text);
  return values === undefined ? readWhole(text, choices) : readEntries(values, choices);
}

export function readJsonLines(text: string, choices: FileChoices): FileRecord[] {
  if (text.trimStart().startsWith("[")) return readWhole(text, choices);
  const lines = text
    .split(/\r\n|\n|\r/)
    .map((line, position) => ({ name: "", json: line.trim(), line: position + 1 }))
    .filter(({ json }) => json !== "");
  // `jq` prints an object over several lines.
  const values = lines.every(({ json }) => isJson(json)) ? lines : (splitValues(text) ?? lines);
  refuseRearrangedEtcd(values, choices);
  return values.flatMap((value) => {
    checkJson(value.json, value.line);
    const parts = value.json.includes('"items"') ? (splitJson(value.json, value.line) ?? []) : [];
    const isEntry = parts.some(({ name }) => name === (choices.key ?? "key"));
    const items = isEntry ? undefined : itemsOf(parts);
    return items === undefined ? itemOf(value, choices) : readPage(parts, items, choices);
  });
}

function readWhole(text: string, choices: FileChoices): FileRecord[] {
  const parts = splitJson(text);
  if (parts === undefined) throw wrongFile(1, "The JSON must be an object or a list.");
  const isList = text.trimStart().startsWith("[");
  if (isList) return readEntries(parts, choices);
  const items = itemsOf(parts);
  if (items !== undefined) {
    if (isPage(parts) || (items.json !== "[]" && parts.every(({ name }) => pageFields.has(name)))) {
      if (!isPage(parts) && choices.key === undefined) {
        choices.warn?.(`The object is read as a list of entries in items. Choose ${asMembers}.`);
      }
      return readPage(parts, items, choices);
    }
    warnOfMembers(ambiguous("a list of entries in items", "--format ndjson for the entries"), choices);
  }
  const names = new Set(parts.map(({ name }) => name));
  if (names.has("header") && names.has("kvs")) throw dumpRefused("output of etcdctl", asMembers);
  const present = parts.filter(({ json }) => json !== "null");
  if (present.length > 0 && present.every(({ json }) => isBulkValue(json))) {
    refuseOrWarn(dumpRefused("a dump of Workers KV", asMembers), choices);
  }
  if (names.has("key") && names.has("value")) {
    const report = parts.every(({ name }) => isOfItem(name)) ? refuseOrWarn : warnOfMembers;
    report(ambiguous("one entry", "--format ndjson for one entry"), choices);
  }
  return readJsonObject(text, choices);
}

export function readEntries(entries: readonly JsonPart[], choices: FileChoices): FileRecord[] {
  refuseRearrangedEtcd(entries, choices);
  return entries.flatMap((entry) => itemOf(entry, choices));
}

/**
 * Handles an object whose members may not be meant as keys, because it looks like a dump or like a single entry. If the
 * user has not named the format, this throws `doubt`. Otherwise it only warns, because scripts use `--format json` to
 * get one key for each member, and must not fail. The warning is still needed: JSON on standard input always requires
 * that flag, so the flag does not prove what the user means.
 */
function refuseOrWarn(doubt: CliError, choices: FileChoices): void {
  if (choices.isFormatNamed !== true) throw doubt;
  warnOfMembers(doubt, choices);
}

function warnOfMembers(doubt: CliError, { warn }: FileChoices): void {
  warn?.(`${doubt.message} Here each member becomes a key. ${doubt.hint}`);
}

const asMembers = "--format object for a key with the name of each member";

function ambiguous(reading: string, choice: string): CliError {
  const message = `The object can be ${reading}, or a key and a value for each of its members.`;
  return new CliError(message, exitCode.usage, `Choose ${choice}, and ${asMembers}.`);
}

const pageFields = new Set(["items", "cursor", "revision"]);

/** The member `items`, if it can hold entries. `raftctl get --json` and a page of the HTTP API wrap them so. */
function itemsOf(parts: readonly JsonPart[]): JsonPart | undefined {
  const items = parts.find(({ name, json }) => name === "items" && json.startsWith("["));
  if (items === undefined) return undefined;
  const listed = splitJson(items.json) ?? [];
  if (!listed.every(({ json }) => json.startsWith("{"))) return undefined;
  const isKeyed = listed.length > 0 && listed.every(({ json }) => splitJson(json)?.some(({ name }) => name === "key"));
  return isKeyed || parts.every(({ name }) => pageFields.has(name)) ? items : undefined;
}

function isPage(parts: readonly JsonPart[]): boolean {
  const hasRevision = parts.some(({ name, json }) => name === "revision" && /^\d+$/.test(json));
  return hasRevision && parts.every(({ name }) => pageFields.has(name));
}

function readPage(parts: readonly JsonPart[], items: JsonPart, choices: FileChoices): FileRecord[] {
  if (parts.some(({ name, json }) => name === "cursor" && json !== "null")) {
    reportLoss("The file is one page of a longer list: it has a cursor, and the keys after it are missing.", choices);
  }
  return readWhole(items.json, choices);
}

/** Each member of an object is a key, whatever its name. */
export function readJsonObject(text: string, choices: FileChoices): FileRecord[] {
  const parts = text.trimStart().startsWith("{") ? splitJson(text) : undefined;
  if (parts === undefined) throw wrongFile(1, "The JSON must be an object.");
  return readPairs(parts, choices);
}

export function readPairs(parts: readonly JsonPart[], choices: FileChoices): FileRecord[] {
  if ([choices.key, choices.value, choices.rows].some((choice) => choice !== undefined)) {
    throw new CliError(
      "Each member of this object is a key, so --key, --value and --rows do not apply.",
      exitCode.usage,
    );
  }
  // In a file of settings, null is an ordinary value, and scripts import such files. So it causes a warning instead of
  // a question.
  const first = choices.nulls === undefined ? parts.find(({ json }) => json === "null") : undefined;
  if (first !== undefined) choices.warn?.(`From line ${first.line} on, null is stored as the text null. ${nullsHint}`);
  return parts.flatMap((part) => {
    const value = withoutNull(part, part.line, choices.nulls ?? "text");
    return value === null
      ? []
      : { key: encode(part.name, part.line), value: valueOf(value.json, part.line), line: part.line };
  });
}

const nullsHint = "Choose with --nulls skip, --nulls empty or --nulls text.";

/** Programs write null for a value that they do not have. Returns null if the key is to be skipped. */
function withoutNull(value: JsonPart, line: number, nulls: FileChoices["nulls"]): JsonPart | null {
  if (value.json !== "null" || nulls === "text") return value;
  if (nulls !== undefined) return nulls === "skip" ? null : { ...value, json: '""' };
  const options = [
    { value: "skip", label: "nothing, skip such keys" },
    { value: "empty", label: "an empty value" },
    { value: "text", label: "the text null" },
  ];
  throw new OpenQuestion("nulls", `Line ${line}: The value is null. What is to be stored?`, options, nullsHint);
}

/** Matches the output of `wrangler kv bulk get` for one key, also after `jq -S`. */
function isBulkValue(json: string): boolean {
  return /^\{(?:"(?:metadata|expiration)":.*,)?"value":(?:null|"(?:[^"\\]|\\.)*")(?:,"(?:metadata|expiration)":.*)?\}$/.test(
    json,
  );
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
  // An object with the store's encodings is an item even if it has other fields too, as a change from a watch has.
  const isEncoded = fields.some(
    ({ name, json: value }) => /^(?:key_)?encoding$/.test(name) && /^"(?:utf8|base64)"$/.test(value),
  );
  const isItem = isEncoded || fields.every(({ name }) => isOfItem(name));
  const others = fields.filter((field) => field !== key);
  if (choices.rows === true) {
    const row = `{${others.map(({ name, json: value }) => `${JSON.stringify(name)}:${value}`).join()}}`;
    return { key: valueOf(key.json, line), value: encode(row, line), line };
  }
  if (isItem && choices.value === undefined && choices.key === undefined && !others.some(isValue)) {
    throw wrongFile(line, "The object has no value.");
  }
  const value = withoutNull(find(others, choices.value ?? "value", "value", line), line, choices.nulls);
  if (value === null) return [];
  for (const field of others) {
    const { name, json: content } = field;
    const isDetail = isItem && name !== "value" && isOfItem(name) && !isUnusedEncoding(field, [key, value]);
    const isUsed = name === value.name || name === "ttl_ms" || isDetail;
    // Other programs have their own names for lifetimes and encodings.
    if (!isUsed && !storeFields.has(name) && content !== "null") choices.warn?.(`The field ${name} is ignored.`);
  }
  if (isItem) return storedItem(fields, key, value, line);
  const ttl = others.find((field) => field.name !== value.name && field.name === "ttl_ms" && field.json !== "null");
  const lifetime = ttl !== undefined && { ttlMs: parseTtl(ttl.json, line) };
  return { key: valueOf(key.json, line), value: valueOf(value.json, line), ...lifetime, line };
}

/** Only base64 is decoded, and only in the fields `key` and `value`. */
function isUnusedEncoding({ name, json }: JsonPart, stored: readonly JsonPart[]): boolean {
  const [described] = Object.entries(encodingNames).find(([, field]) => field === name) ?? [];
  if (described === undefined || /^"(?:utf-?8)?"$/i.test(json)) return false;
  return json !== '"base64"' || stored.every((field) => field.name !== described);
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
  const names = fields.map(({ name }) => name);
  // etcd writes `create_revision` right after the key. This store writes the value second, or names its encoding.
  const isOfEtcd = names[0] === "key" && names[1] === "create_revision" && !names.includes("encoding");
  const [dump] = isOfEtcd
    ? ["a dump of etcd"]
    : names.flatMap((name) => (Object.hasOwn(dumps, name) ? [dumps[name]] : []));
  if (dump === undefined || key !== undefined) return;
  // Workers KV lists its keys as `name`, but the files of its bulk writes have `key`, and `restore` reads only those.
  if (dump === dumps["expiration"] && names.includes("name") && !names.includes("key")) {
    const hint =
      "Rename that field to `key`, and `raftctl restore` reads it with its encodings and TTLs. To import it without them, add --key name.";
    throw new CliError(`This is ${dump} with its keys in \`name\`.`, exitCode.usage, hint);
  }
  throw dumpRefused(dump, "the field of the keys with --key");
}

const base64Text = /^"[A-Za-z\d+/]*={0,2}"$/;

/**
 * Refuses a dump of etcd whose fields were reordered, as by `jq -S`. `refuseDump` recognizes such a dump by the order
 * of its fields. Without that order, only the base64 in all entries distinguishes it from a backup.
 */
function refuseRearrangedEtcd(entries: readonly JsonPart[], { key }: FileChoices): void {
  const isBase64 = ({ json }: JsonPart): boolean => (json.length - 2) % 4 === 0 && base64Text.test(json);
  const mayBeOfEtcd = ({ json, line }: JsonPart): boolean => {
    const fields = json.startsWith("{") ? (splitJson(json, line) ?? []) : [];
    const names = fields.map(({ name }) => name);
    const isOurs = /encoding|content_type|metadata|ttl_ms|^key,value,(?:lease,)?create_revision,/.test(names.join());
    const hasRevision = names.some((name) => /^(?:create|mod)(?:_r|R)evision$/.test(name));
    return hasRevision && !isOurs && fields.filter((field) => field.name === "key" || isValue(field)).every(isBase64);
  };
  if (key !== undefined || entries.length === 0 || !entries.every(mayBeOfEtcd)) return;
  const hint =
    "`raftctl restore` reads the unchanged output of `etcdctl get -w json`. If the keys and values are text, add --key key.";
  throw new CliError("This seems to be a dump of etcd, whose keys and values are base64.", exitCode.usage, hint);
}

function dumpRefused(dump: string, choice: string): CliError {
  const hint = `\`raftctl restore\` reads it with its encodings and TTLs. If it is not, choose ${choice}.`;
  return new CliError(`This is ${dump}.`, exitCode.usage, hint);
}

function isValue({ name }: JsonPart): boolean {
  return name === "value";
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

function storedItem(fields: readonly JsonPart[], key: JsonPart, value: JsonPart, line: number): FileRecord {
  const item = new Map(fields.map(({ name, json }) => [name, json]));
  const read = ({ name, json }: JsonPart): Uint8Array => {
    const encoding = name === "key" || name === "value" ? (item.get(encodingNames[name]) ?? "") : "";
    if (encoding === '"base64"' && json !== "null") {
      if (!json.startsWith('"')) throw wrongFile(line, `The ${name} must be text, because its encoding is base64.`);
      return toBytes(JSON.parse(json) as string, "base64");
    }
    // The name of a character set says nothing about text in JSON.
    if (json === "null" || !/base\d|hex/i.test(encoding)) return valueOf(json, line);
    throw wrongFile(line, `There is no encoding ${encoding}.`, 'Write binary data in "base64".');
  };
  const contentType = item.get("content_type") ?? "null";
  if (!/^(?:"|null$)/.test(contentType)) throw wrongFile(line, "The content_type must be text.");
  // A backup has `metadata_text`, the JSON as a string, in place of `metadata` if the usual form of its numbers would
  // be too long.
  const text = item.get("metadata_text") ?? "null";
  const metadata = item.get("metadata") ?? String(JSON.parse(text));
  checkJson(metadata, line);
  const [ttl = "null", lease = "null"] = [item.get("ttl_ms"), item.get("lease")];
  return {
    key: read(key),
    value: read(value),
    ...(contentType !== "null" && { contentType: JSON.parse(contentType) as string }),
    ...(metadata !== "null" && { metadata: parseMetadata(metadata, line) }),
    ...(ttl === "null" ? lease !== "null" && { ttlMs: null } : { ttlMs: parseTtl(ttl, line) }),
    line,
  };
}
