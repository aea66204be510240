/**
 * Writes for other Workers.
 *
 * The caller's options are renamed to the fields of the HTTP API, such as `ifRevision` to `if_revision`, and passed to
 * the API's `OperationReader`. So both accept the same operations.
 */

import { type ApiName, apiNames, type NameRows, namesIn } from "../http/accepted.ts";
import { readCopy, reservePage } from "../http/routes/copy.ts";
import { copiedRevisionOption, missingValueIn } from "../../client/base/missing-values.ts";
import { addSumFacts, findSumFacts, incrementsIn } from "../../client/base/sum-facts.ts";
import { nextPage } from "../service/copy/copy.ts";
import { ApiError, hasCode } from "../../group/base/errors.ts";
import type { Position } from "../../group/routing/transport/node-call.ts";
import { revertKeyTo } from "../service/copy/revert.ts";
import { Fields } from "../http/body/json-fields.ts";
import { OperationReader } from "../http/operations.ts";
import type { IdempotencyKey } from "../service/idempotency.ts";
import type { KeyConditions, KeyOperation, KeyWrite, StoreClient } from "../service/store.ts";
import { isHeaderText, maxIdempotencyKeyLength } from "../model/limits.ts";
import type { CommandBody } from "../model/model.ts";
import { hasWritten, single } from "../model/operations.ts";
import { bytesFrom, gatheredBytes, valueFrom } from "./bytes.ts";
import { reserveResult, resultBytes, withMemoryFor } from "./call-memory.ts";
import { entryOf, resultOf, txnOf } from "./entries.ts";
import { keyOf } from "./reading.ts";
import type * as types from "./types.ts";
import {
  argumentFields,
  callerWording,
  checkBounds,
  refuse,
  toRestNames,
  withOptions,
  withoutEndlessTtl,
} from "./rest-names.ts";
import { spell } from "../../group/base/advice.ts";
import { bindingAdvice } from "./failure.ts";

/** Each page of a copy appends a slash and its number to the idempotency key. This leaves space for them. */
const maxPageSuffixLength = 8;
const conditionFields = ["if_revision", "if_absent", "if_present"] as const;
const writeFields = ["idempotency_key", ...conditionFields] as const;
/** The options that set the fields of each operation. Arguments set the key, the value and the amount. */
const optionFields: { readonly [Kind in KeyOperation["kind"]]: NameRows<Kind, ApiName<Kind>> } = {
  put: { ...apiNames.put, key: [], value: [], ignoreValue: [] },
  delete: { ...apiNames.delete, key: [], rangeEnd: [] },
  increment: { ...apiNames.increment, key: [], delta: [] },
};

export async function put(
  store: StoreClient,
  key: types.Bytes,
  value: unknown,
  options: types.PutOptions,
): Promise<types.PutResult> {
  if (value instanceof Blob) {
    const contentType = (options as types.PutOptions | null)?.contentType ?? value.type;
    return await put(store, key, value.stream(), withOptions(options, { contentType }));
  }
  return await withMemoryFor(value, store, async (memory) => {
    const bytes = value instanceof ReadableStream ? await gatheredBytes(value, memory) : valueFrom(value);
    return putResultOf(await change(store, "put", key, { value: bytes }, options));
  });
}

export async function revert(
  store: StoreClient,
  key: types.Bytes,
  revision: number,
  options: types.WriteOptions & types.Conditions,
): Promise<types.PutResult> {
  const { own } = split(options, []);
  const keyBytes = keyOf(key);
  const asked = new Fields({ revision }, "", ["revision"], callerWording);
  const at = asked.number("revision") || asked.refuse("revision", "must be a positive integer");
  return putResultOf(await revertKeyTo(store, keyBytes, at, conditionsIn(own)));
}

function putResultOf({ result, revision }: KeyWrite<"put">): types.PutResult {
  const { createRevision, modRevision, version, created } = result;
  const { lease, previous } = resultOf(result) as Extract<types.OperationResult, { readonly kind: "put" }>;
  return { revision, created, createRevision, modRevision, version, lease, previous };
}

/**
 * Copies or moves keys, one page after another. Each page has an idempotency key of its own, as in the client's `copy`.
 */
export async function copy(
  store: StoreClient,
  moves: boolean,
  from: types.CopySource,
  to: types.Bytes,
  options: types.CopyOptions,
): Promise<types.CopyResult> {
  const fields = argumentFields(options, ["existing", "idempotency_key", ...(moves ? [] : ["revision"])]);
  refuse(missingValueIn(Object(options) as object, copiedRevisionOption));
  const once = idempotencyIn(fields, maxIdempotencyKeyLength - maxPageSuffixLength);
  const isPrefix = typeof from === "object" && bytesFrom(from) === undefined;
  const source = isPrefix
    ? { prefix: keyOf(new Fields(from, "", ["prefix"], callerWording).value("prefix")) }
    : { key: keyOf(from) };
  const { idempotency_key: _, ...chosen } = fields.given;
  const request = readCopy({ ...source, to: keyOf(to), ...chosen }, moves, callerWording);
  const done = { keys: 0, skipped: 0, expired: 0 };
  for (let [after, count] = [request.after, 1]; ; count += 1) {
    const ofPage = once && { ...once, key: `${once.key}/${count}` };
    const { copied, skipped, expired, next, revision, warning } = await withMemoryFor(null, store, async (memory) => {
      await reservePage(request, memory);
      return await nextPage(store, { ...request, after }, ofPage);
    });
    done.keys += copied;
    done.skipped += skipped;
    done.expired += expired;
    if (next === null) {
      return { ...done, revision, ...(warning !== undefined && { warning: spell(warning, bindingAdvice) }) };
    }
    after = next;
  }
}

export async function remove(
  store: StoreClient,
  key: types.Bytes,
  options: types.DeleteOptions,
): Promise<types.DeleteResult> {
  const { result, revision } = await change(store, "delete", key, {}, options);
  return { revision, deleted: result.deleted, previous: result.previous.map(entryOf) };
}

export async function removeMany(
  store: StoreClient,
  span: types.Span | undefined,
  options: types.WriteOptions,
): Promise<types.DeleteResult> {
  const idempotencyKey = idempotencyIn(argumentFields(options, ["idempotency_key"]));
  checkBounds(span);
  const operation = toRestNames(span ?? {});
  const build = (nowMs: number): CommandBody =>
    single(new OperationReader(nowMs, callerWording).ofKind("delete", operation, ""));
  const { txn, revision } = await store.command("txn", build, { idempotencyKey });
  await reserveResult(store, resultBytes(txn), hasWritten(txn));
  const [result] = txn.results;
  if (result?.kind !== "delete") return { revision, deleted: 0, previous: [] };
  return { revision, deleted: result.deleted, previous: result.previous.map(entryOf) };
}

export async function increment(
  store: StoreClient,
  key: types.Bytes,
  by: number | bigint,
  options: types.IncrementOptions,
): Promise<types.IncrementResult> {
  const { result, revision } = await change(store, "increment", key, { by }, options).catch((error: unknown) => {
    if (isOutOfBounds(error)) addSumFacts(error, { ...options, key, by });
    throw error;
  });
  const { created, value, modRevision } = result;
  return { revision, created, value: BigInt(value), modRevision };
}

export async function transact(
  store: StoreClient,
  txn: types.Txn,
  options: types.WriteOptions,
): Promise<types.TxnResult> {
  const idempotencyKey = idempotencyIn(argumentFields(options, ["idempotency_key"]));
  return await withMemoryFor(txn, store, async () => {
    const restNames = toRestNames(txn, "too_many_operations");
    const build = (nowMs: number) => new OperationReader(nowMs, callerWording).txn(restNames, "");
    const written = await store.command("txn", build, { idempotencyKey }).catch(async (error: unknown) => {
      if (isOutOfBounds(error)) await findSumFacts(error, incrementsIn(txn), (reads) => transact(store, reads, {}));
      throw error;
    });
    await reserveResult(store, resultBytes(written.txn), hasWritten(written.txn));
    return txnOf(written.txn, written.revision);
  });
}

/**
 * Whether an increment has exceeded its `min` or `max`. Only then are the arguments used to add facts to the error,
 * because after any other error they may be invalid.
 */
function isOutOfBounds(error: unknown): boolean {
  return hasCode(error, "number_below_min", "number_above_max");
}

/** Writes one key, if the conditions hold. */
function change<Kind extends KeyOperation["kind"]>(
  store: StoreClient,
  kind: Kind,
  key: types.Bytes,
  content: object,
  options: object,
): Promise<KeyWrite<Kind>> {
  const { own, rest } = split(options, namesIn(optionFields[kind]));
  const keyBytes = keyOf(key);
  const conditions = conditionsIn(own);
  const operation = { ...rest, ...(toRestNames(content) as object), key: keyBytes };
  const build = (nowMs: number) =>
    new OperationReader(nowMs, callerWording).ofKind(kind, operation, "") as KeyOperation;
  return store.writeKey(build, conditions) as Promise<KeyWrite<Kind>>;
}

/** Separates the options of the write from those of its operation. */
function split(options: unknown, known: readonly string[]): { readonly own: Fields; readonly rest: object } {
  const { given } = new Fields(
    toRestNames(withoutEndlessTtl(options)) ?? {},
    "",
    [...known, ...writeFields],
    callerWording,
  );
  const all = Object.entries(given);
  const isOwn = ([name]: readonly [string, unknown]): boolean => writeFields.some((word) => word === name);
  const own = new Fields(Object.fromEntries(all.filter(isOwn)), "", writeFields, callerWording);
  return { own, rest: Object.fromEntries(all.filter((entry) => !isOwn(entry))) };
}

function conditionsIn(fields: Fields): KeyConditions {
  const [expected = null, ...more] = [
    ...(fields.has("if_revision") ? [fields.number("if_revision") || ("absent" as const)] : []),
    ...(["present", "absent"] as const).filter((state) => fields.flag(`if_${state}`)),
  ];
  if (more.length > 0) throw new ApiError("invalid_header", "Use only one of ifRevision, ifAbsent and ifPresent.");
  if (expected === null && fields.isNull("if_revision")) {
    throw new ApiError("invalid_parameter", "`ifRevision` is null. If the key must be absent, pass 0.");
  }
  return { expected, idempotencyKey: idempotencyIn(fields), mismatch };
}

function idempotencyIn(fields: Fields, maxLength = maxIdempotencyKeyLength): IdempotencyKey | null {
  const key = fields.text("idempotency_key");
  if (key === undefined) return null;
  if (key.length >= 1 && isHeaderText(key, maxLength)) return { key, session: "" };
  return fields.refuse("idempotency_key", `must have 1 to ${maxLength} ASCII characters`);
}

function mismatch(modRevision: number | null, position: Position): ApiError {
  const message = modRevision === null ? "There is no such key." : `The key's revision is ${modRevision}.`;
  return new ApiError("precondition_failed", message, { position, facts: { mod_revision: modRevision } });
}
