/**
 * Reads for other Workers.
 *
 * `argumentFields` renames options to the names of the HTTP API, so `maxStalenessMs` is read here as
 * `max_staleness_ms`.
 */

import { type Fields, noSurrogates } from "../http/body/json-fields.ts";
import { decodeListCursor, encodeListCursor } from "../http/parameters.ts";
import { ApiError } from "../../group/base/errors.ts";
import type { ReadOptions as StoreReadOptions, StoreClient } from "../service/store.ts";
import { maxGetKeys, maxKeyBytes, maxPageItems } from "../model/limits.ts";
import { parseCount } from "../http/parse.ts";
import { bytesFrom } from "./bytes.ts";
import { entriesBytes, parsedBytes, reserveResult, withMemoryFor } from "./call-memory.ts";
import { entryOf, keyRevisionOf, optionalEntry, textFromUtf8 } from "./entries.ts";
import type {
  Bytes,
  Entry,
  HistoryOptions,
  HistoryResult,
  Json,
  ListOptions,
  ListResult,
  ReadOptions,
} from "./types.ts";
import { argumentFields } from "./rest-names.ts";

export const readFields = ["consistency", "max_staleness_ms", "node"] as const;
const defaultLimit = 100;
const nothing = new Uint8Array(0);

/** The bytes of a key. Throws an `ApiError` if it is invalid. */
export function keyOf(key: unknown): Uint8Array {
  // UTF-8 replaces lone surrogates, so the bytes would be those of another key.
  if (typeof key === "string" && !key.isWellFormed()) throw new ApiError("invalid_key", `A key ${noSurrogates}.`);
  const bytes = bytesFrom(key);
  if (bytes !== undefined && bytes.length >= 1 && bytes.length <= maxKeyBytes) return bytes;
  throw new ApiError("invalid_key", `A key must be text or bytes, with a length of 1 to ${maxKeyBytes} bytes.`);
}

export async function getMany(
  store: StoreClient,
  keys: readonly Bytes[],
  options: ReadOptions,
): Promise<(Entry | null)[]> {
  if (!Array.isArray(keys) || keys.length > maxGetKeys) {
    throw new ApiError("invalid_body", `keys must be an array with up to ${maxGetKeys} keys.`);
  }
  const read = readOptionsIn(argumentFields(options, readFields));
  const { items } = await withMemoryFor(keys, store, () =>
    store.query("many", { kind: "getMany", keys: keys.map(keyOf), withValues: true }, read),
  );
  await reserveResult(store, entriesBytes(items));
  return items.map(optionalEntry);
}

export async function getText(store: StoreClient, key: Bytes, options: ReadOptions): Promise<string | null> {
  const [entry] = await getMany(store, [key], options);
  return entry?.value ? textFromUtf8(entry.value) : null;
}

export async function getJson(store: StoreClient, key: Bytes, options: ReadOptions): Promise<Json> {
  const text = await getText(store, key, options);
  await reserveResult(store, parsedBytes(text ?? ""));
  try {
    // Windows saves files with a byte order mark.
    return text === null ? null : (JSON.parse(text.replace(/^\uFEFF/, "")) as Json);
  } catch {
    throw new ApiError("invalid_body", "The value is not valid JSON.");
  }
}

const listFields = [
  ...readFields,
  ...(["prefix", "start", "end", "limit", "cursor", "revision", "reverse", "delimiter", "keys_only"] as const),
  ...(["max_entries", "page_size"] as const),
];

export async function list(store: StoreClient, options: ListOptions): Promise<ListResult> {
  const fields = argumentFields(options, listFields);
  const part = (name: string): Uint8Array | null => {
    const bytes = fields.bytes(name, "encoding") ?? nothing;
    if (bytes.length > maxKeyBytes) fields.refuse(name, `must be at most ${maxKeyBytes} bytes long`);
    return bytes.length === 0 ? null : bytes;
  };
  const size = pageSizeIn(fields);
  const chosen = fields.has("reverse") ? fields.flag("reverse") : undefined;
  const { after, reverse } = decodeListCursor(fields.text("cursor") ?? "", chosen, (rule) =>
    fields.refuse("cursor", rule),
  );
  const { items, commonPrefixes, next, revision } = await store.query(
    "list",
    {
      kind: "list",
      prefix: part("prefix") ?? nothing,
      start: part("start"),
      end: part("end"),
      after,
      reverse,
      delimiter: part("delimiter") ?? nothing,
      limit: Math.max(1, size),
      keysOnly: fields.flag("keys_only"),
      revision: fields.number("revision"),
    },
    readOptionsIn(fields),
  );
  if (size === 0) {
    return { entries: [], commonPrefixes: [], commonPrefixBytes: [], cursor: options.cursor ?? null, revision };
  }
  await reserveResult(store, entriesBytes(items));
  return {
    entries: items.map(entryOf),
    commonPrefixes: commonPrefixes.map(textFromUtf8),
    commonPrefixBytes: commonPrefixes.map((prefix) => prefix.slice()),
    cursor: encodeListCursor(next, reverse),
    revision,
  };
}

export async function history(store: StoreClient, key: Bytes, options: HistoryOptions): Promise<HistoryResult> {
  const fields = argumentFields(options, [...readFields, "limit", "cursor", "values"]);
  const cursor = fields.text("cursor") ?? "";
  const before = cursor === "" ? 0 : (parseCount(cursor) ?? fields.refuse("cursor", "must come from an earlier page"));
  const asked = { key: keyOf(key), before, limit: limitIn(fields), withValues: fields.flag("values") };
  const answer = await store.query("history", { kind: "history", ...asked, withUpdates: true }, readOptionsIn(fields));
  const { items, more, revision } = answer;
  await reserveResult(store, entriesBytes(items));
  const last = more ? items.at(-1) : undefined;
  return { revisions: items.map(keyRevisionOf), cursor: last ? String(last.modRevision) : null, revision };
}

/** Returns the size of the page, which the options determine as they do for the first page of the client's `list`. */
function pageSizeIn(fields: Fields): number {
  const name = fields.has("limit") ? "limit" : "page_size";
  if (!fields.has("max_entries")) return limitIn(fields, name);
  const total = fields.value("max_entries") === Infinity ? Infinity : fields.number("max_entries");
  return Math.min(limitIn(fields, name, maxPageItems), total);
}

function limitIn(fields: Fields, name = "limit", otherwise = defaultLimit): number {
  const limit = fields.number(name, otherwise);
  if (limit >= 1 && limit <= maxPageItems) return limit;
  return fields.refuse(name, `must be a whole number from 1 to ${maxPageItems}`);
}

/** The consistency of a read, and the node to read from. */
export function readOptionsIn(fields: Fields): StoreReadOptions {
  const isBounded = fields.has("max_staleness_ms");
  const consistency = fields.choice("consistency", ["linearizable", "stale"]) ?? (isBounded ? "stale" : "linearizable");
  if (isBounded && consistency !== "stale") fields.refuse("max_staleness_ms", 'requires consistency "stale"');
  const bounds = isBounded ? { maxStalenessMs: fields.number("max_staleness_ms") } : {};
  return { consistency, node: fields.text("node"), bounds };
}
