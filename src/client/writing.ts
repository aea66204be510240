/** Sends writes, each of which takes effect once even if it is retried. */

import type { Api } from "./api.ts";
import { checkArguments, checked, invalid, warn, writeOptions } from "./arguments.ts";
import { fieldsOf } from "./bytes.ts";
import { RaftError, sentenceOf } from "./errors.ts";
import { type CallOptions, jsonWith, lineError } from "./http.ts";
import { isObject, type JsonObject, jsonText, resultOf, toApi, type TxnJson, txnResultOf } from "./json.ts";
import type { Transports } from "./pipeline.ts";
import type { Bytes, Compare, Conditions, Operation, OperationResult, Txn, TxnResult, WriteOptions } from "./types.ts";

/** The result of one operation of a batch, or its error. */
export type BatchResult = (OperationResult & { readonly revision: number }) | RaftError;

/** `then` and `else` are the names of the HTTP API. */
const txnFields = ["if", "success", "failure", "then", "else"];

export async function transact(api: Api, txn: Txn, options: WriteOptions & CallOptions): Promise<TxnResult> {
  const { idempotencyKey } = checked(options, writeOptions);
  const writes = hasWrites(checked(txn, txnFields, true));
  // The request may wait for earlier calls, while the caller uses its arrays and buffers again.
  const wanted = { method: "POST", path: "/txn", body: jsonText(toApi(txn)), writes } as const;
  const request = async (left: CallOptions): Promise<TxnResult> => {
    const decode = (text: string): TxnResult => {
      const json = jsonWith<TxnJson & { readonly revision: number }>(text, "succeeded", "revision");
      return { ...txnResultOf(json), revision: json.revision };
    };
    return await (writes ? api.writeNow(wanted, left, decode) : api.call(wanted, left, decode));
  };
  const line = api.pipeline === null || idempotencyKey !== undefined ? undefined : lineOf(api, txn, writes);
  return await api.inOrder({ writes, line, request }, options);
}

/** The transaction as a command of a stream. A single operation is the shortest one. */
function lineOf(api: Api, txn: Txn, writes: boolean): Transports<TxnResult>["line"] {
  const { success = [], ...others } = fieldsOf(txn);
  const isPlain = Object.values<readonly unknown[] | undefined>(others).every((list = []) => list.length === 0);
  const [single] = isPlain && success.length === 1 ? success : [];
  const decode = (reply: JsonObject): TxnResult => {
    api.needsBookmark ||= writes;
    const revision = Number(reply["revision"]);
    if (single !== undefined) return { succeeded: true, results: [resultOf(reply)], revision };
    return { ...txnResultOf(reply["txn"] as TxnJson), revision };
  };
  return { operation: toApi(single ?? { txn }), decode };
}

/** Writes one key, if the conditions hold. */
export async function change<Result>(
  api: Api,
  kind: "put" | "delete" | "increment",
  key: Bytes,
  content: object,
  options: WriteOptions & Conditions & CallOptions,
): Promise<Result> {
  const { ifRevision, ifAbsent, ifPresent, idempotencyKey, signal, timeoutMs, ...rest } = checked(options);
  // Without a key, an option such as `prefix` would select the keys.
  checkArguments({ key });
  const twice = Object.keys(rest).find((name) => name === "key" || name in content);
  if (twice !== undefined) throw invalid(`\`${twice}\` is an argument, not an option.`);
  const compares = comparesOf(key, { ifRevision, ifAbsent, ifPresent });
  const operation = { [kind]: { ...rest, ...content, key } } as unknown as Operation;
  // Shows the key's revision if a condition does not hold.
  const failure: Operation[] = compares.length === 0 ? [] : [{ get: { key, keysOnly: true } }];
  const txn = { if: compares, success: [operation], failure };
  const written = transact(api, txn, { idempotencyKey, signal, timeoutMs } as CallOptions).catch((error: unknown) => {
    throw withoutPath(error);
  });
  const { succeeded, results, revision } = await written;
  if (!succeeded) throw preconditionFailed(results[0]);
  const { kind: _, ...result } = results[0] as OperationResult;
  return { revision, ...result } as Result;
}

/** The caller wrote no transaction, so the error must not name a path within one. */
function withoutPath(error: unknown): unknown {
  if (!(error instanceof RaftError) || error.code !== "invalid_body") return error;
  return new RaftError(error.code, sentenceOf(error).replace(/^success\[0\]\.\w+\.(\w+)/, "`$1`"), error);
}

export async function batch(
  api: Api,
  operations: readonly Operation[],
  options: WriteOptions & CallOptions,
): Promise<BatchResult[]> {
  const { idempotencyKey } = checked(options, writeOptions);
  checkArguments({ operations });
  for (const operation of operations) checkOperation(operation);
  if (operations.length === 0) return [];
  if (api.pipeline?.isStreaming === true && idempotencyKey === undefined) {
    return await Promise.all(operations.map((operation) => streamOne(api, operation, options)));
  }
  const sent = operations.map((operation) => jsonText(toApi(operation)));
  return await api.write({ method: "POST", path: "/batch", body: sent.join("\n") }, options, (text, isRepeated) => {
    const lines = text.trimEnd().split("\n");
    if (lines.length !== sent.length) throw new TypeError("unknown result");
    return lines.map((line) => batchResultOf(line, isRepeated));
  });
}

async function streamOne(api: Api, operation: Operation, options: CallOptions): Promise<BatchResult> {
  try {
    const { results, revision } = await transact(api, { success: [operation] }, options);
    return { ...(results[0] as OperationResult), revision };
  } catch (error) {
    if (error instanceof RaftError) return error;
    throw error;
  }
}

function batchResultOf(line: string, isRepeated: boolean): BatchResult {
  const json = JSON.parse(line) as JsonObject;
  if (isObject(json["error"])) return lineError(json["error"] as JsonObject, isRepeated);
  return { ...resultOf(json), revision: Number(json["revision"]) };
}

export function comparesOf(
  key: Bytes,
  { ifRevision, ifAbsent, ifPresent }: { readonly [Name in keyof Conditions]?: Conditions[Name] | undefined },
): Compare[] {
  const conditions: Compare[][] = [];
  if (ifRevision !== undefined) {
    // A missing key has revision 0, but no key was ever put at that revision.
    const exists = ifRevision === 0 ? [{ key, exists: true }] : [];
    conditions.push([{ key, target: "modRevision", to: ifRevision }, ...exists]);
  }
  if (ifPresent === true) conditions.push([{ key, exists: true }]);
  if (ifAbsent === true) conditions.push([{ key, exists: false }]);
  if (conditions.length <= 1) return conditions[0] ?? [];
  throw new RaftError("invalid_header", "Use only one of ifRevision, ifAbsent and ifPresent.");
}

function preconditionFailed(result: OperationResult | undefined): RaftError {
  const [entry] = result?.kind === "get" ? result.entries : [];
  const sentence = entry === undefined ? "There is no such key." : `The key's revision is ${entry.modRevision}.`;
  return new RaftError("precondition_failed", sentence, { facts: { mod_revision: entry?.modRevision ?? null } });
}

/** Whether the transaction has a write, on either path. One that only reads needs no idempotency key. */
function hasWrites(txn: Txn): boolean {
  const operations = Object.entries(txn).flatMap(([name, list = []]) =>
    name === "if" ? [] : (list as readonly Operation[]),
  );
  for (const operation of operations) checkOperation(operation);
  return operations.some((one) => ("txn" in one ? hasWrites(checked(one.txn, txnFields, true)) : !("get" in one)));
}

function checkOperation(operation: unknown): void {
  if (!isObject(operation)) throw invalid("An operation must be an object: {put:{key,value}}.");
  // A bound without a value may come from a variable that was never set, and deletes to the end of the store.
  const { start, end } = { start: "", end: "", ...fieldsOf((operation as { readonly delete: object }).delete) };
  if (![start, end].some(Boolean)) return;
  if ([start, end].includes(undefined as never)) warn("A deletion with an undefined start or end has no bound.");
  else checkArguments({ start, end });
}
