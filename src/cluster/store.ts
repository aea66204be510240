/** Typed client of one group's key-value store: results are values, and refusals are errors. */

import { encodeCommand } from "../kv/command-codec.ts";
import { decodeAnswer, encodeQuery } from "../kv/query-codec.ts";
import { maxResponseBytes } from "../kv/limits.ts";
import type {
  Command,
  CommandBody,
  CommandResult,
  LeaseId,
  Query,
  QueryAnswer,
  RangeOperation,
  TxnOperation,
} from "../kv/model.ts";
import { onlyReads, returnsMany } from "../kv/operations.ts";
import { decodeResult } from "../kv/result-codec.ts";
import type { ClusterClient, NodeAnswer } from "./cluster-client.ts";
import { ApiError, notUnderstood, storeRefusal } from "./errors.ts";
import { drawLeaseId } from "./lease-id.ts";
import { askNodes, type ReadOptions } from "./node-query.ts";
import type { Position } from "./position.ts";
import type { Target } from "./target.ts";

/** The result of a command, with the position of the node that returned it. */
export type StoreOutcome<Status extends CommandResult["status"]> = Extract<
  CommandResult,
  { readonly status: Status }
> & {
  readonly position: Position;
  /** True if an earlier attempt may also have taken effect, before or after this one. */
  readonly ambiguous: boolean;
};
/** The result of a query, with the position of the node that returned it. */
export type Found<Status extends QueryAnswer["status"]> = Extract<QueryAnswer, { readonly status: Status }> & {
  readonly position: Position;
};

/** A command with this key takes effect once, however often it is sent. */
export interface IdempotencyKey {
  readonly key: string;
  /** The session that the key belongs to. Empty for none. */
  readonly session: string;
}

/** Makes a command safe to send again after its result was lost. Without either option it is sent once. */
export interface Repetition {
  /** A string is a key without a session. */
  readonly idempotencyKey?: IdempotencyKey | string | null;
  /** The command may take effect several times, in any order with others. */
  readonly harmless?: boolean;
}

/** Builds a command in which points in time are durations from `nowMs` on. Throws an `ApiError` for invalid input. */
export type BuildCommand = (nowMs: number) => CommandBody;

/** All methods throw an `ApiError` if the store refuses the request, or no leader responds in time. */
export class StoreClient {
  readonly cluster: ClusterClient;
  readonly target: Target;

  constructor(cluster: ClusterClient, target: Target) {
    this.cluster = cluster;
    this.target = target;
  }

  /** The same store with another timeout. */
  withTimeout(timeoutMs: number): StoreClient {
    return new StoreClient(this.cluster, { ...this.target, timeoutMs });
  }

  txn(operation: TxnOperation, repetition: Repetition = {}): Promise<StoreOutcome<"txn">> {
    return this.command("txn", operation, repetition);
  }

  grantLease(id: LeaseId, ttlMs: number, repetition: Repetition = {}): Promise<StoreOutcome<"lease">> {
    return this.command("lease", { kind: "leaseGrant", id, ttlMs }, repetition);
  }

  /** Grants a lease with a random id. If a repeated attempt finds the id in use, an earlier attempt has granted it. */
  async grantNewLease(ttlMs: number): Promise<StoreOutcome<"lease">> {
    const id = drawLeaseId();
    try {
      return await this.command("lease", { kind: "leaseGrant", id, ttlMs }, { harmless: true });
    } catch (error) {
      const isGranted = error instanceof ApiError && error.code === "lease_exists" && error.ambiguous;
      if (!isGranted) throw error;
      const { ttlsMs, ...kept } = await this.keepAlive([id]);
      // A short lease may have expired before its result arrived.
      if (ttlsMs[0] === null) return await this.grantNewLease(ttlMs);
      return { ...kept, status: "lease", id, ttlMs };
    }
  }

  /** Also deletes the lease's keys. */
  async revokeLease(id: LeaseId): Promise<Pick<StoreOutcome<"revoked">, "revision" | "position">> {
    const answer = await this.propose({ kind: "leaseRevoke", id }, { harmless: true });
    const result = decodeResult(answer.body);
    const isGone = result?.status === "refused" && result.refusal.reason === "lease_not_found";
    // The first attempt may have revoked the lease. A further request to find out could fail.
    if (isGone && answer.ambiguous) return { revision: result.revision, position: answer.position };
    return outcomeOf("revoked", answer);
  }

  /** Returns the new time to live of each lease in the order of the ids, null for an unknown lease. */
  keepAlive(ids: readonly LeaseId[]): Promise<StoreOutcome<"keptAlive">> {
    return this.command("keptAlive", { kind: "leaseKeepAlive", ids }, { harmless: true });
  }

  range(operation: RangeOperation): Promise<Found<"range">> {
    return this.query("range", operation);
  }

  /** Replicates a command, and returns its result if that has the expected status. */
  async command<Status extends CommandResult["status"]>(
    status: Status,
    command: CommandBody | BuildCommand,
    repetition: Repetition = {},
  ): Promise<StoreOutcome<Status>> {
    const body = typeof command === "function" ? command(Date.now()) : command;
    if (body.kind === "txn" && onlyReads(body)) return await this.read(status, body, repetition);
    return outcomeOf(status, await this.propose(command, repetition));
  }

  /** Reads with the given consistency, linearizable by default. */
  async query<Status extends QueryAnswer["status"]>(
    status: Status,
    query: Query,
    options: ReadOptions = {},
  ): Promise<Found<Status>> {
    return foundIn(status, await askNodes(this.cluster, this.target, options, encodeQuery(query)));
  }

  /** A transaction that only reads needs no entry in the log. */
  private async read<Status extends CommandResult["status"]>(
    status: Status,
    txn: TxnOperation,
    repetition: Repetition,
  ): Promise<StoreOutcome<Status>> {
    const once = keyOf(repetition);
    const startMs = Date.now();
    if (once !== null) {
      const check = await encodeKeyCheck(txn, once);
      outcomeOf("txn", await this.cluster.propose(this.target, check, true, await nameOfWrite(once)));
    }
    const timeoutMs = Math.max(1, this.target.timeoutMs - (Date.now() - startMs));
    const reads = { kind: "reads", reads: [{ txn, revision: 0 }], maxAnswerBytes: maxResponseBytes } as const;
    const { body, position } = await this.cluster.query({ ...this.target, timeoutMs }, encodeQuery(reads));
    const answer = decodeAnswer(body);
    // Nodes of an earlier version do not know this query.
    const isUnknown = answer?.status === "refused" && answer.refusal.reason === "malformed";
    if (isUnknown) return outcomeOf(status, await this.propose(txn, repetition));
    if (answer?.status !== "reads") throw notUnderstood({ position });
    return outcomeIn(status, answer.results[0], { position, ambiguous: false });
  }

  private async propose(command: CommandBody | BuildCommand, repetition: Repetition): Promise<NodeAnswer> {
    const once = keyOf(repetition);
    const harmless = repetition.harmless === true;
    const bytes = await encodeWrite(command, once);
    return await this.cluster.propose(this.target, bytes, harmless || once !== null, await nameOfWrite(once));
  }
}

function keyOf({ idempotencyKey = null }: Repetition): IdempotencyKey | null {
  return typeof idempotencyKey === "string" ? { key: idempotencyKey, session: "" } : idempotencyKey;
}

/** Decodes the result of a command. Throws if the store refused the command, or the result has another status. */
export function outcomeOf<Status extends CommandResult["status"]>(
  status: Status,
  { body, ...facts }: NodeAnswer,
): StoreOutcome<Status> {
  return outcomeIn(status, decodeResult(body), facts);
}

/** The same for a decoded result. Undefined if it was invalid. */
export function outcomeIn<Status extends CommandResult["status"]>(
  status: Status,
  result: CommandResult | undefined,
  { position, ambiguous }: Omit<NodeAnswer, "body">,
): StoreOutcome<Status> {
  // The refusal belongs to the last attempt. An earlier attempt may still take effect.
  if (result?.status === "refused") throw storeRefusal(result.refusal, { position, ambiguous }, result.revision);
  if (result?.status !== status) throw notUnderstood({ position, ambiguous: true });
  return { ...(result as Extract<CommandResult, { readonly status: Status }>), position, ambiguous };
}

/** Decodes the result of a query. Throws if the store refused the query, or the result has another status. */
export function foundIn<Status extends QueryAnswer["status"]>(
  status: Status,
  { body, position }: Pick<NodeAnswer, "body" | "position">,
): Found<Status> {
  const answer = decodeAnswer(body);
  if (answer?.status === "refused") throw storeRefusal(answer.refusal, { position }, answer.revision);
  if (answer?.status !== status) throw notUnderstood({ position });
  return { ...(answer as Extract<QueryAnswer, { readonly status: Status }>), position };
}

const encoder = new TextEncoder();

/** Encodes a command, with an idempotency key if it has one. */
export async function encodeWrite(
  command: CommandBody | BuildCommand,
  once: IdempotencyKey | null,
  limits: Pick<Command, "maxAnswerBytes"> = {},
): Promise<Uint8Array<ArrayBuffer>> {
  const build = typeof command === "function" ? command : () => command;
  const body = build(Date.now());
  const isLarge = body.kind === "txn" && returnsMany(body);
  const all = { ...(isLarge && { maxAnswerBytes: maxResponseBytes }), ...limits };
  if (once === null) return encodeCommand({ body, idempotency: null, ...all });
  // The fingerprint must be the same for each attempt, so points in time count from 1970.
  const idempotency = { ...once, fingerprint: await fingerprintOf(build(0)) };
  return encodeCommand({ body, idempotency, ...all });
}

/**
 * Encodes a command that does nothing, under the idempotency key of a transaction that only reads. It is refused if
 * another request has used the key, and renews the session of the key.
 */
export async function encodeKeyCheck(txn: TxnOperation, once: IdempotencyKey): Promise<Uint8Array<ArrayBuffer>> {
  const idempotency = { ...once, fingerprint: await fingerprintOf(txn) };
  return encodeCommand({ body: { kind: "txn", compares: [], success: [], failure: [] }, idempotency });
}

/** Identifies a request among those with the same idempotency key. */
async function fingerprintOf(body: CommandBody): Promise<Uint8Array> {
  return new Uint8Array(await crypto.subtle.digest("SHA-256", encodeCommand({ body, idempotency: null })));
}

/** A name that all requests with this key share. Undefined without a key. */
export async function nameOfWrite(once: IdempotencyKey | null): Promise<string | undefined> {
  if (once === null) return undefined;
  const digest = await crypto.subtle.digest("SHA-256", encoder.encode(`${once.session}\n${once.key}`));
  return Array.from(new Uint8Array(digest, 0, 16), (byte) => byte.toString(16).padStart(2, "0")).join("");
}
