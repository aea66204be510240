/**
 * Reads the operations of a transaction from JSON.
 *
 * The store takes only durations, so an `expires_at` is converted with the current time, which the reader gets as
 * `nowMs`. Each result satisfies `Required`, so that a new field does not compile until it is read.
 */

import { parseExactJson } from "../../support/json/exact-json.ts";
import { maxReadOperations } from "../model/codec.ts";
import { metadataOfJson } from "./headers.ts";
import { Fields, type Wording } from "./body/json-fields.ts";
import { ApiError } from "../../group/base/errors.ts";
import {
  isHeaderText,
  maxContentTypeLength,
  maxKeyBytes,
  maxOperations,
  maxTxnDepth,
  maxValueBytes,
} from "../model/limits.ts";
import type {
  Compare,
  DeleteOperation,
  IncrementLimits,
  IncrementOperation,
  KeySpan,
  Operation,
  PutOperation,
  RangeOperation,
  TxnOperation,
} from "../model/model.ts";
import {
  allKeys,
  keysBetween,
  keysWithPrefix,
  oneKey,
  putOperation,
  rangeOperation,
  single,
} from "../model/operations.ts";
import { largeValueAdvice } from "../model/large-values.ts";
import { type ApiName, operationFields } from "./accepted.ts";
import { lifetimeOf, parseInt64, type Refuse, ttlMsOf } from "./parse.ts";
import { storeRefusal } from "../service/refusals.ts";
import { term } from "../model/terms.ts";

export function readKey(fields: Fields, name = "key"): Uint8Array {
  return readBytes(fields, name) ?? fields.refuse(name, "is required");
}

/**
 * Reads which keys an operation selects. Refuses an empty prefix, which may come from a variable that was never set.
 */
export function readSpan(fields: Fields): KeySpan {
  const all = fields.flag("all");
  const key = readBytes(fields, "key");
  const prefix = readBytes(fields, "prefix");
  const [start, end] = [readBytes(fields, "start") ?? null, readBytes(fields, "end") ?? null];
  const isRange = start !== null || end !== null;
  const ways = [all, key !== undefined, prefix !== undefined, isRange].filter(Boolean).length;
  if (ways !== 1) fields.refuseAll("must select keys with one of key, prefix, start and end, or all");
  if (key !== undefined) return oneKey(key);
  if (prefix !== undefined) return keysWithPrefix(prefix);
  return isRange ? keysBetween(start, end) : allKeys;
}

function readBytes(fields: Fields, name: string): Uint8Array | undefined {
  const bytes = fields.bytes(name, "key_encoding");
  if (bytes === undefined || (bytes.length >= 1 && bytes.length <= maxKeyBytes)) return bytes;
  return fields.refuse(name, `must be 1 to ${maxKeyBytes} bytes long`);
}

const results = { "=": "equal", "!=": "notEqual", "<": "less", ">": "greater" } as const;
const signs = ["=", "!=", "<", ">"] as const;
const targets = { version: "version", create_revision: "create", mod_revision: "mod" } as const;
const targetNames = ["value", "version", "create_revision", "mod_revision", "lease"] as const;

/**
 * `{"key": "a", "exists": true}`, or `{"key": "a", "target": "mod_revision", "op": "=", "to": 7}`. `op` defaults to
 * `=`. If there are several keys, the compare must hold for all.
 */
function readCompare(fields: Fields): Required<Compare> {
  const span = readSpan(fields);
  const exists = fields.has("exists");
  if (exists === fields.has("target")) fields.refuseAll("must have either exists or target");
  if (exists) {
    const isAlone = !["op", "to", "encoding"].some((name) => fields.has(name));
    if (!isAlone) fields.refuse("exists", "must be the only condition");
    return { ...span, target: "create", result: fields.flag("exists") ? "greater" : "equal", operand: 0 };
  }
  const target = fields.choice("target", targetNames) ?? fields.refuse("target", "is required");
  const result = results[fields.choice("op", signs) ?? "="];
  if (!fields.has("to")) fields.refuse("to", "is required");
  if (target === "value") return { ...span, result, target, operand: readValue(fields, "to") };
  if (target === "lease") return { ...span, result, target, operand: fields.int64("to") ?? "0" };
  return { ...span, result, target: targets[target], operand: fields.number("to") };
}

const contentFields = ["value", "encoding", "content_type", "metadata"] as const;

/**
 * `{"key": "a", "value": "1"}` and options. `previous` returns the item before the put; `keep_value` and `keep_lease`
 * keep the key's present value and lease.
 */
function readPut(fields: Fields, nowMs: number): PutOperation {
  const ignoreValue = fields.flag("keep_value");
  const hasContent = contentFields.some((name) => fields.has(name));
  if (ignoreValue && hasContent) fields.refuse("keep_value", "can't be combined with", contentFields);
  if (!ignoreValue && !fields.has("value")) fields.refuse("value", "is required");
  const words = {
    ttl: fields.words("ttl"),
    expires_at: fields.words("expires_at"),
    lease: fields.int64("lease"),
    keep_lease: fields.flag("keep_lease"),
  };
  return putOperation({
    key: readKey(fields),
    value: readValue(fields, "value"),
    contentType: contentTypeOf(fields),
    metadata: metadataOfJson(fields.value("metadata"), fields.refuse),
    ...lifetimeOf(words, nowMs, fields.refuse),
    previous: fields.flag("previous") ? "values" : "none",
    ignoreValue,
  } satisfies Required<Omit<PutOperation, "kind">>);
}

function readValue(fields: Fields, name: "value" | "to"): Uint8Array {
  const value = fields.bytes(name, "encoding") ?? new Uint8Array(0);
  if (value.length <= maxValueBytes) return value;
  const path = fields.pathOf(name);
  throw new ApiError(
    "too_large",
    (door) => `${term(door, "field", path)} must be at most ${maxValueBytes} bytes long. ${largeValueAdvice}`,
  );
}

function contentTypeOf(fields: Fields): string {
  const contentType = fields.text("content_type") ?? "";
  if (isHeaderText(contentType, maxContentTypeLength)) return contentType;
  return fields.refuse("content_type", `must be at most ${maxContentTypeLength} ASCII characters`);
}

const sortNames = ["key", "version", "create_revision", "mod_revision", "value"] as const;
const sortTargets = { ...targets, key: "key", value: "value" } as const;

/** `{"key": "a"}` or `{"prefix": "a/", "limit": 10, "sort": "mod_revision", "order": "descending"}`. */
function readRange(fields: Fields): RangeOperation {
  const sort = fields.choice("sort", sortNames);
  const order = fields.choice("order", ["ascending", "descending"]);
  return rangeOperation({
    ...readSpan(fields),
    limit: fields.number("limit"),
    revision: fields.number("revision"),
    sortTarget: sortTargets[sort ?? "key"],
    sortOrder: order === "descending" ? "descend" : sort === undefined && order === undefined ? "none" : "ascend",
    keysOnly: fields.flag("keys_only"),
    countOnly: fields.flag("count_only"),
    minModRevision: fields.number("min_mod_revision"),
    maxModRevision: fields.number("max_mod_revision"),
    minCreateRevision: fields.number("min_create_revision"),
    maxCreateRevision: fields.number("max_create_revision"),
  } satisfies Required<Omit<RangeOperation, "kind">>);
}

const openBound = "is null. To delete up to that edge of the store, leave it out";

const kinds = ["put", "get", "delete", "increment", "txn"] as const;

/**
 * Matches every JSON text that may have the field `expires_at`, also if letters of that name are written as `\u`
 * escapes.
 */
const mayHaveExpiry = /expires_at|\\u00[5-7]/;

/**
 * Validates a line of a batch or of a stream, and returns a function that builds its transaction for a given time.
 * Throws if the line is invalid whatever the time.
 *
 * Parsed metadata can take many times the memory of its text, so the function does not retain `value`. If the line has
 * an `expires_at`, the function parses the text again.
 *
 * @param text the line that `value` was parsed from. It can also have the `id` of a stream
 */
export function readLine(value: unknown, text: string, path: string): (nowMs: number) => TxnOperation {
  const txn = lineAt(0, value, path);
  return mayHaveExpiry.test(text) ? parsingAgain(text, path) : always(txn);
}

function lineAt(nowMs: number, value: unknown, path: string): TxnOperation {
  try {
    return single(new OperationReader(nowMs).operation(value, path));
  } catch (error) {
    // The error of a line is retained until the response, and the stack of this error would retain the parsed JSON. So
    // it is replaced by a copy.
    throw error instanceof ApiError
      ? new ApiError(error.code, (advice) => error.messageIn(advice), { facts: error.facts })
      : error;
  }
}

/** The number of operations and compares, with the nested ones. */
export function operationsIn({ compares, success, failure }: TxnOperation): number {
  const operations = [...success, ...failure];
  return operations.reduce((sum, one) => sum + 1 + (one.kind === "txn" ? operationsIn(one) : 0), compares.length);
}

// A closure in `readLine` would keep the parsed JSON in memory.
const always = (txn: TxnOperation) => (): TxnOperation => txn;
const parsingAgain =
  (text: string, path: string) =>
  (nowMs: number): TxnOperation => {
    const { id: _, ...operation } = parseExactJson(text) as Readonly<Record<string, unknown>>;
    return lineAt(nowMs, operation, path);
  };

/** Reads the operations of one command. */
export class OperationReader {
  private readonly nowMs: number;
  private readonly wording: Wording | undefined;
  /** The number of operations and compares that the command may still have. */
  private remaining = maxReadOperations;

  constructor(nowMs: number, wording?: Wording) {
    this.nowMs = nowMs;
    this.wording = wording;
  }

  /** `{"if": [compares], "then": [operations], "else": [operations]}`. Missing lists are empty. */
  txn(value: unknown, path: string, depth = 1): Required<TxnOperation> {
    const fields = new Fields(value, path, operationFields.txn, this.wording);
    const lists = (["if", "then", "else"] as const).map((name) => fields.list(name) ?? []);
    // Checks only the limits of the encoding. The store checks those that include nested transactions.
    const maxLength = Math.max(...lists.map((list) => list.length));
    this.remaining -= lists.reduce((sum, list) => sum + list.length, 0);
    if (maxLength > maxOperations || this.remaining < 0 || depth > maxTxnDepth) {
      throw storeRefusal({ reason: "too_many_operations" });
    }
    const [compares = [], success = [], failure = []] = lists;
    const operation = (name: string) => (one: unknown, at: number) =>
      this.operation(one, `${fields.pathOf(name)}[${at}]`, depth);
    const compare = (one: unknown, at: number): Compare =>
      readCompare(new Fields(one, `${fields.pathOf("if")}[${at}]`, operationFields.compare, this.wording));
    return {
      kind: "txn",
      compares: compares.map(compare),
      success: success.map(operation("then")),
      failure: failure.map(operation("else")),
    };
  }

  /** One of `{"put": …}`, `{"get": …}`, `{"delete": …}`, `{"increment": …}` and `{"txn": …}`. */
  operation(value: unknown, path: string, depth = 1): Operation {
    const fields = new Fields(value, path, kinds, this.wording);
    const [kind, ...more] = kinds.filter((name) => fields.has(name));
    if (kind === undefined || more.length > 0) {
      return fields.refuseAll(`must have exactly one of ${kinds.join(", ")}`);
    }
    return this.ofKind(kind, fields.value(kind), fields.pathOf(kind), depth);
  }

  /** Reads the object inside an operation. */
  ofKind(kind: (typeof kinds)[number], value: unknown, path: string, depth = 1): Operation {
    const fields = (known: readonly string[]): Fields => new Fields(value, path, known, this.wording);
    switch (kind) {
      case "put":
        return readPut(fields(operationFields.put), this.nowMs);
      case "get":
        return readRange(fields(operationFields.get));
      case "delete": {
        // `previous` returns the deleted items.
        const given = fields(operationFields.delete);
        if (given.has("start") || given.has("end")) given.withoutNull(openBound, ["start", "end"]);
        const [span, previous] = [readSpan(given), given.flag("previous") ? "values" : "none"] as const;
        return { kind, ...span, previous } satisfies Required<DeleteOperation>;
      }
      case "increment": {
        const given = fields(operationFields.increment);
        const [by, min, max] = [given.int64("by"), given.int64("min"), given.int64("max")];
        // JSON writes NaN as null, so this is usually a failed computation.
        given.withoutNull("must be a number, or be left out", ["by", "min", "max"]);
        return incrementOf(readKey(given), { by, ttl: given.words("ttl"), min, max }, given.refuse);
      }
      case "txn":
        return this.txn(value, path, depth + 1);
    }
  }
}

type IncrementOption = Exclude<ApiName<"increment">, "key" | "key_encoding">;

const minInt64 = String(-(2n ** 63n));
const maxInt64 = String(2n ** 63n - 1n);

/** @param words the parameters or fields as the client sent them. `by` defaults to 1 */
export function incrementOf(
  key: Uint8Array,
  words: Readonly<Record<IncrementOption, string | undefined>>,
  refuse: Refuse,
): IncrementOperation {
  const number = (name: Exclude<IncrementOption, "ttl">, otherwise: string): string =>
    parseInt64(words[name] ?? otherwise) ?? refuse(name, "must be a 64-bit integer in decimal digits");
  const operation = { kind: "increment", key, delta: number("by", "1") } satisfies Required<
    Omit<IncrementOperation, "limits">
  >;
  const { ttl } = words;
  if (ttl === undefined && words.min === undefined && words.max === undefined) return operation;
  const [min, max] = [number("min", minInt64), number("max", maxInt64)];
  if (BigInt(min) > BigInt(max)) refuse("min", "must not be greater than max");
  const limits: Required<IncrementLimits> = { ttlMs: ttl === undefined ? 0 : ttlMsOf(ttl, refuse), min, max };
  return { ...operation, limits };
}
