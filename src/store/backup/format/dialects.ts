/**
 * Reads keys as other stores and their tools write them.
 *
 * A dump may come from `wrangler kv bulk get`, `consul kv export` or `etcdctl get -w json`. Unless the request names
 * the format, the fields of the first value decide it. A wrong guess would store wrong keys, such as base64 as text, so
 * an ambiguous value is refused with advice.
 */

import { Fields, isNumeric, parseJsonText } from "../../http/body/json-fields.ts";
import { decodeBase64 } from "../../../support/bytes/base64.ts";
import { stringEnd } from "../../../support/json/repeated-name.ts";
import { ApiError } from "../../../group/base/errors.ts";
import { isObject } from "../../../support/json/json.ts";
import { checkedEntry, checkedTtlMs, dumpedMetadata, type Entry, type Lifetime, readEntry } from "./entry.ts";
import type { TextPart } from "./text-parts.ts";
import { term } from "../../model/terms.ts";
import type { Advice } from "../../../group/base/advice.ts";

/**
 * The dialect `lines` has the entries of this store's export without its header line. They may also be in a JSON list.
 */
export const dialects = ["lines", "workers-kv", "consul", "etcd"] as const;
export type Dialect = (typeof dialects)[number];

/**
 * The advice in errors about an ambiguous format. A dump of Workers KV can be one object whose member names are the
 * keys, so it can look like a record of any other format.
 */
export const bulkAdvice = (door: Advice): string =>
  `If each member is a key of Workers KV, add ${term(door, "format", "workers-kv")}.`;
export const consulAdvice = (door: Advice): string =>
  `If the file is for \`consul kv import\`, ${term(door, "format", "consul")} decodes its values.`;
export const etcdAdvice = (door: Advice): string =>
  `Add ${term(door, "format", "etcd")} if its key and value are base64, and ${term(door, "format", "lines")} if they are as in an export.`;

/** A value of a dump in one of these dialects. `entry` is null for a value that is not a key. */
export interface Dialectal {
  readonly dialect: Dialect;
  readonly entry: Entry | null;
  /** A message for the user, if this value shows that the dump is missing data of its source. */
  readonly loss?: string;
  /** The number of keys in the source, if this value states it. */
  readonly count?: number;
  /** A revision that etcd had reached. */
  readonly revision?: number;
  /** The key, if its value is null. */
  readonly missing?: string;
  /** The key, if the dump has it as the name of an object's member, as in `{"a": "1"}`. */
  readonly name?: string;
  /** The partition and namespace of a key of Consul. */
  readonly space?: string;
}

type Json = Readonly<Record<string, unknown>>;

/**
 * The fields that only this store's entries have. Until one of them appears, the list that `raftctl export` writes
 * can't be distinguished from a list of Workers KV.
 */
const ownFields = ["key_encoding", "encoding", "content_type", "ttl_ms", "lease"];

/**
 * Matches the name of the list in which `etcdctl get -w json` prints its keys. `Values` (`text-parts.ts`) returns the
 * elements of that list one by one.
 */
export const listsOfKeys = /^"kvs"\s*:\s*$/;

/**
 * Reads one JSON value of a dump.
 *
 * @param known the dialect of the earlier values, or null if this value has to decide it
 * @param isNamed whether the request has named that dialect
 */
export function readDialect(part: TextPart, known: Dialect | null, isNamed: boolean, nowMs: number): Dialectal {
  const { number, text, isNested } = part;
  const path = `Value ${number}`;
  if (text.startsWith('"') && /^\s*:/.test(text.slice(stringEnd(text, 0)))) return readMember(text, path, known, nowMs);
  const json = parseJsonText(text, path);
  if (!isObject(json)) throw new ApiError("invalid_body", `${path} must be an object with a key and its value.`);
  const dialect = known ?? (isNested ? "etcd" : dialectOf(json, path));
  if (isNested && dialect !== "etcd") throw foreign(`${path} is in a list "kvs"`, dialect);
  switch (dialect) {
    case "lines":
      return { dialect, entry: readEntry(json, path) };
    case "workers-kv":
      if (!isNamed && "flags" in json) {
        throw new ApiError(
          "invalid_body",
          (door) => `${path} has "flags", unlike the first one. ${consulAdvice(door)}`,
        );
      }
      if (isNamed || !ownFields.some((name) => name in json)) return workersKvValue(json, path, nowMs);
      return { dialect: "lines", entry: readEntry(json, path) };
    case "consul":
      return { dialect, ...consulValue(json, path) };
    case "etcd":
      return { dialect, entry: etcdEntry(json, path), revision: revisionOf(json["mod_revision"]) };
  }
}

function dialectOf(json: Json, path: string): Dialect {
  if ("flags" in json || "Flags" in json) return "consul";
  if ("mod_revision" in json) {
    // This store's export has the same fields, and its texts can look like base64. Only the order of the fields tells
    // the two apart.
    if (Object.keys(json)[1] === "create_revision") return "etcd";
    throw new ApiError("invalid_body", (door) => `${path} can be a key of etcd or of an export. ${etcdAdvice(door)}`);
  }
  if ("key" in json && "value" in json) return "workers-kv";
  const isList = "name" in json && !("value" in json);
  const advice = isList ? " This is a list of keys: pass it to `wrangler kv bulk get`, and send the output." : "";
  throw new ApiError("invalid_body", `${path} must have a key and its value.${advice}`);
}

/**
 * Reads one member of a JSON object. Either its name is a key of Workers KV, or it is one of the members that etcdctl
 * prints beside its list of keys.
 */
function readMember(text: string, path: string, known: Dialect | null, nowMs: number): Dialectal {
  const [[name, value] = ["", null]] = Object.entries(parseJsonText(`{${text}}`, path) as Json);
  const named = `${path} (${JSON.stringify(name.slice(0, maxShownLength))})`;
  if (known === "etcd" || (known === null && isAroundKeys(name, value))) return aroundKeys(name, value, named);
  if (isHeader(name, value)) {
    throw new ApiError(
      "invalid_body",
      (door) => `${named} has no value. For a dump of etcd, use ${term(door, "format", "etcd")}.`,
    );
  }
  const dialect = "workers-kv";
  if (known !== null && known !== dialect) throw foreign(`${named} is a member of an object`, known);
  const { key: extra, ...content } = isObject(value) ? value : { value };
  // `wrangler kv bulk get` prints null for a key that does not exist.
  const isMissing = content["value"] === null && Object.values(content).every((one) => one === null);
  if (isMissing && extra === undefined) return { dialect, entry: null, missing: name };
  if (extra === undefined) return { ...workersKvValue({ ...content, key: name }, named, nowMs), name };
  throw new ApiError("invalid_body", `${path} must be a key with its value.`);
}

function foreign(message: string, dialect: Dialect): ApiError {
  return new ApiError("invalid_body", `${message}, which the format ${dialect} does not have.`);
}

/** Whether the JSON can be the output of `wrangler kv bulk get`. */
export function mayBeBulk(json: unknown): boolean {
  const isValue = (one: unknown): boolean => one === null || typeof one === "string";
  return isObject(json) && Object.values(json).every((one) => isValue(isObject(one) ? one["value"] : one));
}

/**
 * Reads a member that etcdctl prints beside its list of keys. An unknown member is refused, because it may contain
 * keys, as in the output of `etcdctl txn`.
 */
function aroundKeys(name: string, value: unknown, named: string): Dialectal {
  const around = { dialect: "etcd", entry: null } as const;
  const isKnown =
    (name === "header" && isObject(value) && !("value" in value)) ||
    (name === "count" && /^\d+$/.test(String(value))) ||
    (name === "more" && typeof value === "boolean") ||
    (name === "kvs" && value === null);
  if (!isKnown) throw new ApiError("invalid_body", `${named} is not part of the output of \`etcdctl get -w json\`.`);
  if (isObject(value)) return { ...around, revision: revisionOf(value["revision"]) };
  if (name === "more" && value === true) return { ...around, loss: 'The dump has "more":true: a limit truncated it.' };
  // The gateway of etcd writes numbers as strings.
  return name === "count" && Number(value) > 0 ? { ...around, count: Number(value) } : around;
}

function revisionOf(value: unknown): number {
  return Number.isSafeInteger(Number(value)) ? Number(value) : 0;
}

/**
 * Whether a member is one of those that etcdctl prints beside its list of keys. `header` usually comes first, but
 * `jq -S` sorts `count` before it.
 */
function isAroundKeys(name: string, value: unknown): boolean {
  return isHeader(name, value) || (name === "count" && isNumeric(value));
}

/** etcd omits each field that is 0, and some clients write the names in camel case. */
function isHeader(name: string, value: unknown): boolean {
  const isOfEtcd = (field: string): boolean => /^(?:cluster_?id|member_?id|revision|raft_?term)$/i.test(field);
  return name === "header" && isObject(value) && ("cluster_id" in value || Object.keys(value).every(isOfEtcd));
}

const maxShownLength = 64;
const workersKvFields = ["key", "value", "base64", "metadata", "expiration", "expiration_ttl"];

function workersKvValue(json: Json, path: string, nowMs: number): Dialectal {
  const read = { dialect: "workers-kv", entry: workersKvEntry(json, path, nowMs) } as const;
  const { value } = json;
  if (typeof value !== "string" || !value.includes("\uFFFD")) return read;
  return { ...read, loss: `${path} has U+FFFD, which \`wrangler kv bulk get\` prints in place of binary data.` };
}

function workersKvEntry(json: Json, path: string, nowMs: number): Entry {
  const fields = new Fields(json, path, workersKvFields);
  const text = fields.longText("value") ?? fields.refuse("value", "is required");
  return checkedEntry(fields, {
    key: encoder.encode(fields.longText("key") ?? fields.refuse("key", "is required")),
    value: fields.flag("base64") ? base64Of(fields, "value", text) : encoder.encode(text),
    contentType: "",
    metadata: dumpedMetadata(fields.value("metadata"), fields.refuse),
    lifetime: workersKvLifetime(fields, nowMs),
  });
}

/**
 * `expiration` is in seconds since 1970. If both are given, Workers KV ignores it. Programs write 0 for a field that is not
 * set, and `wrangler kv key put` omits it (2026-12).
 */
function workersKvLifetime(fields: Fields, nowMs: number): Lifetime | null {
  const name = ["expiration_ttl", "expiration"].find((one) => fields.number(one) > 0);
  if (name === undefined) return null;
  const leftMs = fields.number(name) * 1000 - (name === "expiration" ? nowMs : 0);
  return { leftMs: checkedTtlMs(fields, name, Math.max(0, leftMs)), lease: null };
}

const consulFields = [
  ...(["key", "flags", "value", "namespace", "partition"] as const),
  ...(["lockindex", "createindex", "modifyindex", "session"] as const),
];

/** From `consul kv export`, or from Consul's HTTP API, whose names are capitalized. The flags become metadata. */
function consulValue(json: Json, path: string): Pick<Dialectal, "entry" | "space"> {
  const lower = Object.fromEntries(Object.entries(json).map(([name, value]) => [name.toLowerCase(), value]));
  const fields = new Fields(lower, path, consulFields);
  const flags = fields.value("flags") ?? 0;
  const entry = checkedEntry(fields, {
    key: encoder.encode(fields.longText("key") ?? fields.refuse("key", "is required")),
    ...optionalValue(fields),
    contentType: "",
    metadata: Number(flags) === 0 ? "" : dumpedMetadata({ flags }, fields.refuse),
    lifetime: null,
  });
  const names = ["partition", "namespace"].map((name) => fields.text(name) ?? "");
  return { entry, space: names.map((name) => (name === "" ? "default" : name)).join("/") };
}

/** From `etcdctl get -w json`, which does not say how long leases last. */
function etcdEntry(json: Json, path: string): Entry {
  const fields = new Fields(json, path, ["key", "value", "create_revision", "mod_revision", "version", "lease"]);
  const lease = fields.int64("lease") ?? "0";
  return checkedEntry(fields, {
    key: base64Of(fields, "key", fields.longText("key") ?? ""),
    ...optionalValue(fields),
    contentType: "",
    metadata: "",
    lifetime: lease === "0" ? null : { leftMs: null, lease },
  });
}

/** etcd and Consul write no value for an empty one. A dump of keys alone looks the same. */
function optionalValue(fields: Fields): Pick<Entry, "value" | "lacksValue"> {
  const text = fields.longText("value");
  return { value: base64Of(fields, "value", text ?? ""), ...(text === undefined && { lacksValue: true }) };
}

const encoder = new TextEncoder();

function base64Of(fields: Fields, name: string, text: string): Uint8Array {
  return decodeBase64(text) ?? fields.refuse(name, "must be base64");
}
