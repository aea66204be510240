/** Writes: each takes effect once, even if the client sends it again. */

import type { Api } from "./api.ts";
import { RaftError, sentenceOf } from "./errors.ts";
import { type CallOptions, lineError } from "./http.ts";
import { isObject, type JsonObject, jsonText, resultOf, toApi, type TxnJson, txnResultOf } from "./json.ts";
import type { Bytes, Compare, Conditions, Operation, OperationResult, Txn, TxnResult, WriteOptions } from "./types.ts";

/** The result of one operation of a batch, or its error. */
export type BatchResult = (OperationResult & { readonly revision: number }) | RaftError;

export async function transact(
  api: Api,
  txn: Txn,
  { idempotencyKey, ...options }: WriteOptions & CallOptions,
): Promise<TxnResult> {
  const writes = hasWrites(txn);
  const startMs = Date.now();
  const streamed = idempotencyKey === undefined ? await stream(api, txn, writes, options) : undefined;
  if (streamed !== undefined) return streamed;
  const wanted = { method: "POST", path: "/txn", body: jsonText(toApi(txn)) } as const;
  // The search for a WebSocket has taken a part of the time.
  const left = { ...options, timeoutMs: (options.timeoutMs ?? api.server.timeoutMs) - (Date.now() - startMs) };
  const response = writes
    ? await api.write(wanted, left, idempotencyKey)
    : await api.call({ ...wanted, writes: false }, left);
  const { revision, ...result } = JSON.parse(response.text) as TxnJson & { readonly revision: number };
  return { ...txnResultOf(result), revision };
}

/** Undefined if the client sends requests instead. */
async function stream(api: Api, txn: Txn, writes: boolean, options: CallOptions): Promise<TxnResult | undefined> {
  if (api.pipeline === null) return undefined;
  const { if: compares = [], success = [], failure = [] } = txn;
  // A single operation is the shortest command.
  const [single] = compares.length === 0 && failure.length === 0 && success.length === 1 ? success : [];
  const answer = await api.pipeline.run(toApi(single ?? { txn }), writes, options);
  if (answer === undefined) return undefined;
  api.hasUnmarkedWrites ||= writes;
  const revision = Number(answer["revision"]);
  if (single !== undefined) return { succeeded: true, results: [resultOf(answer)], revision };
  return { ...txnResultOf(answer["txn"] as TxnJson), revision };
}

/** Writes one key, if the conditions hold. */
export async function change<Result>(
  api: Api,
  kind: "put" | "delete" | "increment",
  key: Bytes,
  content: object,
  options: WriteOptions & Conditions & CallOptions,
): Promise<Result> {
  const { ifRevision, ifAbsent, ifPresent, idempotencyKey, signal, timeoutMs, ...rest } = options;
  const compares = comparesOf(key, { ifRevision, ifAbsent, ifPresent });
  const operation = { [kind]: { ...rest, ...content, key } } as unknown as Operation;
  // Shows the key's revision if a condition does not hold.
  const failure: Operation[] = compares.length === 0 ? [] : [{ get: { key, keysOnly: true } }];
  const once = idempotencyKey === undefined ? {} : { idempotencyKey };
  const txn = { if: compares, success: [operation], failure };
  const written = transact(api, txn, { ...once, signal, timeoutMs }).catch((error: unknown) => {
    throw withoutPlace(error);
  });
  const { succeeded, results, revision } = await written;
  if (!succeeded) throw preconditionFailed(results[0]);
  const { kind: _, ...result } = results[0] as OperationResult;
  return { revision, ...result } as Result;
}

/** The caller has made no transaction, so its places mean nothing. */
function withoutPlace(error: unknown): unknown {
  if (!(error instanceof RaftError) || error.code !== "invalid_body") return error;
  return new RaftError(error.code, sentenceOf(error).replace(/^success\[0\]\.\w+\.(\w+)/, "`$1`"), error);
}

export async function batch(
  api: Api,
  operations: readonly Operation[],
  { idempotencyKey, ...options }: WriteOptions & CallOptions,
): Promise<BatchResult[]> {
  if (operations.length === 0) return [];
  if (api.pipeline !== null && idempotencyKey === undefined) {
    return await Promise.all(operations.map((operation) => streamOne(api, operation, options)));
  }
  const body = operations.map((operation) => jsonText(toApi(operation))).join("\n");
  const { text, isRepeated = false } = await api.write(
    { method: "POST", path: "/batch", body },
    options,
    idempotencyKey,
  );
  return text
    .trimEnd()
    .split("\n")
    .map((line) => batchResultOf(line, isRepeated));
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
  { ifRevision, ifAbsent, ifPresent }: { readonly [Name in keyof Conditions]: Conditions[Name] | undefined },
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
function hasWrites({ success = [], failure = [] }: Txn): boolean {
  return [...success, ...failure].some((one) => ("txn" in one ? hasWrites(one.txn) : !("get" in one)));
}
