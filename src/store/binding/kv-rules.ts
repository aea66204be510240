/**
 * Checks input as Workers KV does, and with its messages (tried with the KV of Miniflare 5 on 2026-11-21).
 *
 * The entrypoint `KvNamespace` (`kv-namespace.ts`) replaces a namespace of Workers KV, and existing programs may rely
 * on what that accepts and throws. So these functions copy its limits, its conversions and its error texts, even where
 * the store would allow more. They throw a `KvError`, whose cause reaches the caller unchanged.
 */

import { lossOverRpc } from "../../support/json/json-loss.ts";
import type { RequestMemory } from "../http/body/request-memory.ts";
import { maxMetadataBytes, maxTtlMs, maxValueBytes } from "../model/limits.ts";
import { isHuge } from "../../support/memory/size.ts";
import { largeValueAdvice } from "../model/large-values.ts";
import { gatheredBytes } from "./bytes.ts";
import { KvError } from "./failure.ts";

/** The options of `KVNamespace.get`: a type, or an object. */
export type GetOptions = string | { readonly type?: string; readonly cacheTtl?: number } | undefined;

export interface PutOptions {
  /** In seconds since 1970. */
  readonly expiration?: unknown;
  /** In seconds from now. */
  readonly expirationTtl?: unknown;
  readonly metadata?: unknown;
}

const maxNameBytes = 512;
const maxNames = 100;
const minCacheTtl = 30;
const minTtl = 60;
/** The maximum TTL of the store in seconds, less one second that may pass until the write. */
const maxTtl = maxTtlMs / 1000 - 1;
const maxListed = 1000;

const encoder = new TextEncoder();

/** Converts any value to text as JavaScript does. Callers in other Workers can send any type. */
export function textIn(value: unknown): string {
  return typeof value === "string" ? value : String(modest(value));
}

/**
 * Returns the value, or throws if it is huge. Call it before `String` or `Number`, which write out each item of a list.
 */
function modest<Value>(value: Value): Value {
  if (!isHuge(value)) return value;
  throw new KvError(new TypeError("A name or an option is far too large."));
}

function wholeIn(value: unknown): number {
  const whole = Math.trunc(Number(modest(value)));
  return Number.isFinite(whole) ? whole : 0;
}

/** Returns a required argument. Throws if it is undefined, which would otherwise become the text "undefined". */
export function given(method: "get" | "put" | "delete", position: 1 | 2, value: unknown): unknown {
  if (value !== undefined) return value;
  const type = position === 2 ? "string or Object" : method === "get" ? "string or Array" : "string";
  const message = `Failed to execute '${method}' on 'KvNamespace': parameter ${position} is not of type '${type}'.`;
  throw new KvError(new TypeError(message));
}

/** Returns the options of a call. Throws for a prefix or a lifetime in their place, which would otherwise be ignored. */
export function optionsIn<Options extends object>(method: "put" | "list", options: Options | null): Partial<Options> {
  if (typeof options === "object") return options ?? {};
  const [position, type] = method === "put" ? [3, "PutOptions"] : [1, "ListOptions"];
  const message = `Failed to execute '${method}' on 'KvNamespace': parameter ${position} is not of type '${type}'.`;
  throw new KvError(new TypeError(message));
}

export function complain(method: string, status: number, message: string): KvError {
  return new KvError(new Error(`KV ${method} failed: ${status} ${message}`));
}

export function nameBytes(method: string, name: string): Uint8Array {
  if (name === "") throw new KvError(new TypeError("Key name cannot be empty."));
  if (name === "." || name === "..") throw new KvError(new TypeError(`"${name}" is not allowed as a key name.`));
  return shortBytes(method, name);
}

/**
 * Encodes a key name or a prefix, and checks that it is valid Unicode and not too long. A prefix needs no other check.
 */
export function shortBytes(method: string, name: string): Uint8Array {
  const bytes = encoder.encode(name);
  if (!name.isWellFormed()) throw complain(method, 400, "Could not URL-decode key name");
  if (bytes.length <= maxNameBytes) return bytes;
  throw complain(method, 414, `UTF-8 encoded length of ${bytes.length} exceeds key length limit of ${maxNameBytes}.`);
}

export function manyNames(wanted: readonly unknown[]): readonly string[] {
  const method = "GET_BULK";
  if (wanted.length === 0) throw complain(method, 400, "You must request a minimum of 1 key");
  if (wanted.length > maxNames) throw complain(method, 400, `You can request a maximum of ${maxNames} keys`);
  const names = wanted.map(textIn);
  for (const name of names) {
    if (name === "") throw complain(method, 400, "Key names must not be empty");
    if (name === "." || name === "..") {
      throw complain(method, 400, `Illegal key name "${name}". Please use a different name.`);
    }
    shortBytes(method, name);
  }
  return names;
}

/**
 * Returns the type in which `get` is to return the value, such as `text` or `json`. `cacheTtl` is checked but has no
 * effect, because each read returns the latest write.
 */
export function typeIn(options: GetOptions): string {
  if (typeof options === "string") return modest(options);
  const { type, cacheTtl } = options ?? {};
  if (cacheTtl !== undefined && !(modest(cacheTtl) >= minCacheTtl)) {
    const message = `Invalid cache_ttl of ${cacheTtl}. Cache TTL must be at least ${minCacheTtl}.`;
    throw complain("GET", 400, message);
  }
  return modest(type) ?? "text";
}

export function bulkType(type: string): "text" | "json" {
  if (type === "text" || type === "json") return type;
  throw complain("GET_BULK", 400, `"${type}" is not a valid type. Use "json" or "text"`);
}

/** When a key expires, in seconds since 1970. Undefined if it does not. */
export function expirationOf(options: PutOptions, nowMs: number): number | undefined {
  const { expiration, expirationTtl } = options;
  const now = Math.floor(nowMs / 1000);
  if (expirationTtl !== undefined) return now + ttlOf(expirationTtl);
  if (expiration === undefined) {
    refuseOwnOptions(options, ["ttlMs", "expiresAt", "lease"], "Use `expirationTtl` or `expiration`, in seconds.");
    return undefined;
  }
  const time = wholeIn(expiration);
  if (time > now + maxTtl) {
    throw complain(
      "PUT",
      400,
      `Invalid expiration of ${time}. Please specify seconds, at most ${maxTtl} in the future.`,
    );
  }
  if (time <= now) {
    const rule = "Please specify integer greater than the current number of seconds since the UNIX epoch.";
    throw complain("PUT", 400, `Invalid expiration of ${time}. ${rule}`);
  }
  if (time >= now + minTtl) return time;
  const rule = `Expiration times must be at least ${minTtl} seconds in the future.`;
  throw complain("PUT", 400, `Invalid expiration of ${time}. ${rule}`);
}

/** Workers KV has no conditional writes. */
export function refuseConditions(options: PutOptions): void {
  refuseOwnOptions(
    options,
    ["ifAbsent", "ifPresent", "ifRevision"],
    "For a condition, use `put` of durable-raft/client.",
  );
}

/** Workers KV ignores unknown options, but a caller that passes one of the store's own relies on its effect. */
function refuseOwnOptions(options: PutOptions, names: readonly string[], advice: string): void {
  const name = names.find((one) => (Reflect.get(options, one) ?? false) !== false);
  if (name !== undefined) throw complain("PUT", 400, `Unknown option \`${name}\`. ${advice}`);
}

function ttlOf(expirationTtl: unknown): number {
  const ttl = wholeIn(expirationTtl);
  if (ttl >= minTtl && ttl <= maxTtl) return ttl;
  if (ttl > maxTtl) {
    throw complain("PUT", 400, `Invalid expiration_ttl of ${ttl}. Expiration TTL must be at most ${maxTtl}.`);
  }
  const rule = ttl <= 0 ? "Please specify integer greater than 0." : `Expiration TTL must be at least ${minTtl}.`;
  throw complain("PUT", 400, `Invalid expiration_ttl of ${ttl}. ${rule}`);
}

/** The metadata as JSON text. Empty if there is none. */
export function metadataText({ metadata }: PutOptions): string {
  if (metadata === undefined || metadata === null) return "";
  if (isHuge(metadata)) throw complain("PUT", 413, `Metadata length exceeds limit of ${maxMetadataBytes}.`);
  const loss = lossOverRpc(metadata);
  if (loss !== undefined) {
    throw new KvError(
      new TypeError(`The metadata ${loss} Or wrap the binding in kvNamespace() of durable-raft/client.`),
    );
  }
  const text = jsonOf(metadata);
  const { length } = encoder.encode(text);
  if (length <= maxMetadataBytes) return text;
  throw complain("PUT", 413, `Metadata length of ${length} exceeds limit of ${maxMetadataBytes}.`);
}

function jsonOf(metadata: unknown): string {
  try {
    const text: unknown = JSON.stringify(metadata);
    // The result is undefined for values that JSON cannot express, such as functions.
    return typeof text === "string" ? text : "";
  } catch (error) {
    throw new KvError(new TypeError(error instanceof Error ? error.message : String(error)));
  }
}

export function limitOf(limit: unknown): number {
  const number = wholeIn(limit);
  if (number <= 0) return maxListed;
  if (number <= maxListed) return number;
  const rule = `Please specify an integer less than ${maxListed}.`;
  throw complain("GET", 400, `Invalid key_count_limit of ${number}. ${rule}`);
}

/** The bytes of a value. Workers KV allows 25 MiB. Here a value must fit into one command. */
export async function valueBytes(value: unknown, memory: RequestMemory): Promise<Uint8Array> {
  const isPrimitive = typeof value !== "object" || value === null;
  const bytes = isPrimitive ? encoder.encode(textIn(value)) : await gatheredBytes(value, memory);
  if (bytes === undefined) {
    const types = "strings, ArrayBuffers, ArrayBufferViews, and ReadableStreams";
    throw new KvError(new TypeError(`KV put() accepts only ${types} as values.`));
  }
  if (bytes.length <= maxValueBytes) return bytes;
  throw complain("PUT", 413, `Value length of ${bytes.length} exceeds limit of ${maxValueBytes}. ${largeValueAdvice}`);
}
