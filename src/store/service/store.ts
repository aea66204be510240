/**
 * Typed client of one group's key-value store: results are values, and refusals are errors.
 *
 * The client decides how a write can be retried after a lost response. A command with an idempotency key carries a
 * fingerprint of its request, and the store returns the first result to each repetition. A harmless command may simply
 * be applied twice.
 */

import { seriesNamed } from "../../client/transport/numbered-keys.ts";
import { encodeCommand } from "../model/command-codec.ts";
import { encodeQuery } from "../model/query-codec.ts";
import { maxResponseBytes } from "../model/limits.ts";
import {
  type Command,
  type CommandBody,
  type CommandResult,
  type Compare,
  type LeaseHolder,
  type DeleteOperation,
  type IncrementOperation,
  type LeaseId,
  noLease,
  type OperationResult,
  type PutOperation,
  type RangeOperation,
  type StoreRefusal,
  type TxnOperation,
} from "../model/model.ts";
import type { Query, QueryAnswer } from "../model/query-model.ts";
import { conditional, keyHas, onlyReads, returnsMany } from "../model/operations.ts";
import { decodeResult } from "../model/result-codec.ts";
import { shownTxn } from "../model/shown-results.ts";
import type { Consistency, ReadBounds } from "../../node/protocol/calls.ts";
import { writesNextFormats } from "../../support/bytes/next-formats.ts";
import { Deadline } from "../../support/time/time.ts";
import type { ClusterClient, NodeAnswer } from "../../group/client/cluster-client.ts";
import { ApiError, inDoubt, notUnderstood } from "../../group/base/errors.ts";
import { permitReads, sparedKeys } from "./access/guard.ts";
import type { Position } from "../../group/routing/transport/node-call.ts";
import { type AnswerKind, type Found, foundIn } from "./answers.ts";
import {
  emptyTxn,
  encodeKeyCheck,
  encodeProbe,
  fingerprintOf,
  type IdempotencyKey,
  isProbeResult,
  keyOfRead,
  nameOfWrite,
} from "./idempotency.ts";
import { drawLeaseId } from "./lease-id.ts";
import type { Target } from "../../group/base/target.ts";
import { storeRefusal } from "./refusals.ts";

type ResultKind = CommandResult["status"];

/** The result of a command, with the position of the node that returned it. */
export type StoreOutcome<Status extends ResultKind> = Extract<CommandResult, { readonly status: Status }> & {
  readonly position: Position;
  /** True if an earlier attempt may also have taken effect, before or after this one. */
  readonly ambiguous: boolean;
};

/** Makes a command safe to send again after its result was lost. Without either option it is sent once. */
export interface Repetition {
  /** A string is a key without a session. */
  readonly idempotencyKey?: IdempotencyKey | string | null;
  /**
   * Whether the command may take effect several times, in any order with others. That is not true of a command that
   * creates or ends something by a name, if another client can use that name in between. Such a command needs
   * `exactlyOnce`.
   */
  readonly harmless?: boolean;
}

/** For a command that the Worker repeats by itself, although its client has sent no idempotency key. Numbered keys share rows. */
export function exactlyOnce(): Repetition {
  return { idempotencyKey: seriesNamed("worker").next("run") };
}

/** Builds a command in which points in time are durations from `nowMs` on. Throws an `ApiError` for invalid input. */
export type BuildCommand = (nowMs: number) => CommandBody;

/** The state in which a write expects its key: at a revision, existing or missing. Null for any state. */
export type ExpectedKey = number | "present" | "absent" | null;

export interface KeyConditions {
  readonly expected: ExpectedKey;
  readonly idempotencyKey: IdempotencyKey | null;
  /** Creates the error for a key in another state. `modRevision` is null for a missing key. */
  readonly mismatch: (modRevision: number | null, position: Position) => ApiError;
}

export type KeyOperation = PutOperation | DeleteOperation | IncrementOperation;

/** The outcome of a write to one key. */
export type KeyWrite<Kind extends KeyOperation["kind"]> = StoreOutcome<"txn"> & {
  readonly result: Extract<OperationResult, { readonly kind: Kind }>;
};

/** All methods throw an `ApiError` if the store refuses the request, or no leader responds in time. */
export class StoreClient {
  readonly cluster: ClusterClient;
  readonly target: Target;

  constructor(cluster: ClusterClient, target: Target) {
    this.cluster = cluster;
    this.target = target;
  }

  withTimeout(timeoutMs: number): StoreClient {
    return new StoreClient(this.cluster, { ...this.target, timeoutMs });
  }

  txn(operation: TxnOperation, repetition: Repetition = {}): Promise<StoreOutcome<"txn">> {
    return this.command("txn", operation, repetition);
  }

  /** Writes one key if it is in the expected state. For a function as `operation`, see `BuildCommand`. */
  async writeKey<Operation extends KeyOperation>(
    operation: Operation | ((nowMs: number) => Operation),
    conditions: KeyConditions,
  ): Promise<KeyWrite<Operation["kind"]>> {
    const build = (nowMs: number): TxnOperation => {
      const built = typeof operation === "function" ? operation(nowMs) : operation;
      return conditional(built, comparesOf(built.key, conditions.expected), built.key);
    };
    const written = await this.command("txn", build, conditions);
    return { ...written, result: resultIfMatched(written, conditions) } as KeyWrite<Operation["kind"]>;
  }

  /**
   * Grants a lease. For `noLease` the Worker draws a random id, because before `liveRules` the store would choose the
   * same ids as all other groups.
   */
  async grantLease(id: LeaseId, ttlMs: number, repetition: Repetition = {}): Promise<StoreOutcome<"lease">> {
    const [asked, once] = [{ kind: "leaseGrant", id, ttlMs } as const, keyOf(repetition)];
    if (id !== noLease) return await this.command("lease", asked, repetition);
    if (once === null) return await this.grantNewLease(ttlMs);
    // A retry draws another id, so the fingerprint leaves it out.
    const idempotency = { ...once, fingerprint: await fingerprintOf(asked) };
    const command = encodeCommand({ body: { ...asked, id: drawLeaseId() }, idempotency });
    return outcomeOf("lease", await this.propose(command, once, false));
  }

  /** Grants a lease with a random id. If a repeated attempt finds the id in use, an earlier attempt has granted it. */
  private async grantNewLease(ttlMs: number): Promise<StoreOutcome<"lease">> {
    const id = drawLeaseId();
    try {
      return await this.grantLease(id, ttlMs, { harmless: true });
    } catch (error) {
      const isGranted = error instanceof ApiError && error.code === "lease_exists" && error.ambiguous;
      if (!isGranted) throw error;
      const { ttlsMs, ...kept } = await this.keepAlive([id]);
      // A short lease may have expired before its result arrived.
      if (ttlsMs[0] === null) return await this.grantNewLease(ttlMs);
      return { ...kept, status: "lease", id, ttlMs };
    }
  }

  /**
   * Revokes a lease, and deletes its keys. Another client may then grant the same id, so a repetition must not be
   * executed. The Worker therefore adds an idempotency key if the caller has none.
   */
  async revokeLease(id: LeaseId, idempotencyKey: IdempotencyKey | null = null): Promise<StoreOutcome<"revoked">> {
    try {
      return await this.revoke(id, keyOf(idempotencyKey === null ? exactlyOnce() : { idempotencyKey }));
    } catch (error) {
      // A full store may have no space for the Worker's key. Without one there is a single attempt.
      const isFull = error instanceof ApiError && error.code === "store_full" && !error.ambiguous;
      if (!isFull || idempotencyKey !== null) throw error;
      return await this.revoke(id, null);
    }
  }

  /**
   * Also returns whether the holder's key still existed just before the revocation. A retry has the same result.
   *
   * Before `leanRules` the check is a command of its own, which goes in the same call. An earlier attempt may have taken
   * either way, so each falls back on the other's result.
   */
  async checkAndRevoke(
    holder: LeaseHolder,
    id: LeaseId,
    given: IdempotencyKey | null,
  ): Promise<StoreOutcome<"revoked"> & { readonly wasHeld: boolean }> {
    const once = given ?? { key: crypto.randomUUID(), session: "" };
    const [plain, spared] = [{ kind: "leaseRevoke", id } as const, sparedKeys(this.target.access)];
    const [body, idempotency] = [
      { ...plain, ...(spared && { spared }) },
      { ...once, fingerprint: await fingerprintOf(plain) },
    ];
    if (writesNextFormats()) {
      const answer = await this.propose(encodeCommand({ body: { ...body, holder }, idempotency }), once, false);
      const outcome = isRefusal(decodeResult(answer.body), "malformed") ? undefined : outcomeOf("revoked", answer);
      if (outcome?.wasHeld !== undefined) return { ...outcome, wasHeld: outcome.wasHeld };
    }
    const check = { ...emptyTxn, compares: [keyHas(holder.key, "create", holder.createRevision)] };
    // A forbidden line would not stop the next one.
    if (this.target.access !== undefined) permitReads(this.target.access, check);
    const lines = [
      await encodeWrite(check, await keyOfRead(once), { isLine: true }),
      // No line follows, so this is an ordinary command, whose key shares a row with the client's other keys.
      encodeCommand({ body, idempotency }),
    ];
    const { answers } = await this.cluster.proposeLines(this.target, lines, await nameOfWrite(once));
    const [checked = notUnderstood(), revoked = notUnderstood()] = answers;
    if (revoked instanceof ApiError) throw revoked;
    const outcome = outcomeOf("revoked", revoked);
    if (checked instanceof ApiError) throw inDoubt(checked);
    return { ...outcome, wasHeld: outcome.wasHeld ?? outcomeOf("txn", { ...checked, ambiguous: true }).txn.succeeded };
  }

  /** Returns the new time to live of each lease in the order of the ids, null for an unknown lease. */
  keepAlive(ids: readonly LeaseId[]): Promise<StoreOutcome<"keptAlive">> {
    return this.command("keptAlive", { kind: "leaseKeepAlive", ids }, { harmless: true });
  }

  range(operation: RangeOperation): Promise<Found<"range">> {
    return this.query("range", operation);
  }

  /** A linearizable read whose answer is not decoded. */
  readonly ask = (query: Query): Promise<NodeAnswer> => askNodes(this.cluster, this.target, {}, query);

  /** Replicates a command, and returns its result if that has the expected status. */
  async command<Status extends ResultKind>(
    status: Status,
    command: CommandBody | BuildCommand,
    repetition: Repetition = {},
  ): Promise<StoreOutcome<Status>> {
    const build = typeof command === "function" ? command : () => command;
    const nowMs = Date.now();
    const body = buildAt(build, nowMs);
    if (body instanceof ApiError) return await this.recall(status, build(0), repetition, body);
    const once = keyOf(repetition);
    if (body.kind === "txn" && onlyReads(body)) return await this.read(status, body, once);
    const bytes = await encodeWrite(build, once, {}, nowMs);
    const outcome = outcomeOf(status, await this.propose(bytes, once, repetition.harmless === true));
    const result: CommandResult = outcome;
    return body.kind === "txn" && result.status === "txn" ? { ...outcome, txn: shownTxn(result.txn, body) } : outcome;
  }

  /** The same for a caller that has another way. Undefined if the store refuses the command. */
  async tryCommand<Status extends ResultKind>(
    status: Status,
    body: CommandBody,
    repetition: Repetition,
  ): Promise<StoreOutcome<Status> | undefined> {
    const once = keyOf(repetition);
    const answer = await this.propose(await encodeWrite(body, once), once, repetition.harmless === true);
    const result = decodeResult(answer.body);
    const hadNoEffect = result?.status === "refused" && !isRefusal(result, "result_forgotten");
    return hadNoEffect ? undefined : outcomeIn(status, result, answer);
  }

  /**
   * Returns the result that an earlier request with the same idempotency key got, for a command that can no longer be
   * executed. Throws `reason` if there is none.
   *
   * @param command with points in time that count from 1970
   */
  async recall<Status extends ResultKind>(
    status: Status,
    command: CommandBody,
    repetition: Repetition,
    reason: ApiError,
  ): Promise<StoreOutcome<Status>> {
    const once = keyOf(repetition);
    if (once === null) throw reason;
    const { cluster, target } = this;
    // The probe does not show which keys the result has.
    if (target.access !== undefined && command.kind === "txn") permitReads(target.access, command);
    const answer = await cluster.propose(target, await encodeProbe(command, once), true, await nameOfWrite(once));
    if (isProbeResult(decodeResult(answer.body))) throw reason;
    return outcomeOf(status, answer);
  }

  /** Reads with the given consistency, linearizable by default. */
  async query<Status extends AnswerKind>(
    status: Status,
    query: Query,
    options: ReadOptions = {},
  ): Promise<Found<Status>> {
    const answer = await askNodes(this.cluster, this.target, options, query);
    options.checkPosition?.(answer.position);
    return foundIn(status, answer);
  }

  private async revoke(id: LeaseId, once: IdempotencyKey | null): Promise<StoreOutcome<"revoked">> {
    const [body, spared] = [{ kind: "leaseRevoke", id } as const, sparedKeys(this.target.access)];
    if (spared === undefined) return await this.command("revoked", body, { idempotencyKey: once });
    const idempotency = once && { ...once, fingerprint: await fingerprintOf(body) };
    const bytes = encodeCommand({ body: { ...body, spared }, idempotency });
    return outcomeOf("revoked", await this.propose(bytes, once, false));
  }

  private async propose(command: Uint8Array, once: IdempotencyKey | null, isHarmless: boolean): Promise<NodeAnswer> {
    if (once === null) return await this.cluster.propose(this.target, command, isHarmless);
    return await this.cluster.propose(this.target, command, true, await nameOfWrite(once));
  }

  /** A transaction that only reads needs no entry in the log. */
  private async read<Status extends ResultKind>(
    status: Status,
    txn: TxnOperation,
    once: IdempotencyKey | null,
  ): Promise<StoreOutcome<Status>> {
    const deadline = new Deadline(this.target.timeoutMs);
    if (once !== null) await this.proposeOnce("txn", await encodeKeyCheck(txn, once), once);
    const reads = { kind: "reads", reads: [{ txn, revision: 0 }], maxAnswerBytes: maxResponseBytes } as const;
    const found = foundIn("reads", await this.withTimeout(deadline.timeoutMs).ask(reads));
    return outcomeIn(status, found.results[0], { position: found.position, ambiguous: false });
  }

  /** Replicates an encoded command that has this idempotency key. */
  async proposeOnce<Status extends ResultKind>(
    status: Status,
    command: Uint8Array,
    once: IdempotencyKey,
  ): Promise<StoreOutcome<Status>> {
    return outcomeOf(status, await this.propose(command, once, false));
  }
}

export interface ReadOptions {
  /** Default `linearizable`. */
  readonly consistency?: Consistency | undefined;
  /** The node to read from. Missing: any. */
  readonly node?: string | undefined;
  readonly bounds?: ReadBounds | undefined;
  /** The generation of the caller's bookmark. */
  readonly minGeneration?: number | undefined;
  /** Throws if the result of a node at this position must not be used. */
  readonly checkPosition?: (position: Position) => void;
}

/** Reads with the given consistency. Throws an `ApiError` if no node can. */
async function askNodes(
  cluster: ClusterClient,
  target: Target,
  { consistency = "linearizable", node, bounds = {}, minGeneration }: ReadOptions,
  given: Query,
): Promise<NodeAnswer> {
  const query = encodeQuery(given);
  const asked = { query, consistency, bounds };
  if (node !== undefined) {
    return await cluster.queryNodes(target, { ...asked, members: [await cluster.findMember(target, node)] });
  }
  if (consistency === "linearizable") {
    return await (isShort(given) ? cluster.queryQuorum(target, query, bounds) : cluster.query(target, query, bounds));
  }
  const { maxStalenessMs } = bounds;
  if (maxStalenessMs === undefined) return await cluster.queryNodes(target, asked);
  const traits = { isShort: isShort(given), isCacheable: ["range", "getMany", "list"].includes(given.kind) };
  return await cluster.queryRecent(target, { query, ...bounds, maxStalenessMs, minGeneration, ...traits });
}

/**
 * The most single keys in a read that goes to all voters. Each voter reads them all, and each value can have a
 * megabyte.
 */
const maxFewKeys = 4;

/** The default length of a page. */
const maxShortPage = 100;

/**
 * Whether a query suits a quorum read, in which each voter runs it. It must be cheap. Its result must also follow from
 * the log alone, so no query that reads the time qualifies.
 */
function isShort(query: Query): boolean {
  if (query.kind === "getMany") return query.keys.length <= maxFewKeys;
  if (query.kind === "list") return query.after === null && (query.keysOnly || query.limit <= maxShortPage);
  if (query.kind !== "reads") return query.kind === "range" && query.rangeEnd === null;
  const parts = query.reads.flatMap(({ txn }) => [...txn.compares, ...txn.success, ...txn.failure]);
  if (parts.length === 0 || parts.length > maxFewKeys) return false;
  return parts.every((part) => "rangeEnd" in part && part.rangeEnd === null);
}

export function comparesOf(key: Uint8Array, expected: ExpectedKey): readonly Compare[] {
  if (expected === null) return [];
  const exists: Compare = { ...keyHas(key, "create", 0), result: "greater" };
  if (typeof expected === "string") return [expected === "present" ? exists : keyHas(key, "create", 0)];
  // A missing key compares as revision 0, but no key was ever put at that revision.
  return [keyHas(key, "mod", expected), ...(expected === 0 ? [exists] : [])];
}

/** The result of the operation in a `conditional`. Throws if the key was not in the expected state. */
export function resultIfMatched({ txn, position }: StoreOutcome<"txn">, { mismatch }: KeyConditions): OperationResult {
  const [result] = txn.results;
  const [item] = result?.kind === "range" ? result.items : [];
  if (!txn.succeeded) throw mismatch(item?.modRevision ?? null, position);
  if (result === undefined) throw notUnderstood({ position, ambiguous: true });
  return result;
}

export function isRefusal(
  result: CommandResult | QueryAnswer | ApiError | undefined,
  reason: StoreRefusal["reason"],
): boolean {
  return result !== undefined && "refusal" in result && result.refusal.reason === reason;
}

function keyOf({ idempotencyKey = null }: Repetition): IdempotencyKey | null {
  return typeof idempotencyKey === "string" ? { key: idempotencyKey, session: "" } : idempotencyKey;
}

/** Decodes the result of a command. Throws if the store refused the command, or the result has another status. */
export function outcomeOf<Status extends ResultKind>(status: Status, answer: NodeAnswer): StoreOutcome<Status> {
  return outcomeIn(status, decodeResult(answer.body), answer);
}

/** The same for a decoded result. Undefined if it was invalid. */
export function outcomeIn<Status extends ResultKind>(
  status: Status,
  result: CommandResult | undefined,
  { position, ambiguous }: Omit<NodeAnswer, "body">,
): StoreOutcome<Status> {
  // The refusal belongs to the last attempt. An earlier attempt may still take effect.
  if (result?.status === "refused") throw storeRefusal(result.refusal, { position, ambiguous }, result.revision);
  if (result?.status !== status) throw notUnderstood({ position, ambiguous: true });
  return { ...(result as Extract<CommandResult, { readonly status: Status }>), position, ambiguous };
}

/**
 * Encodes a command, with an idempotency key if it has one.
 *
 * @param nowMs the time from which its durations count
 */
export async function encodeWrite(
  command: CommandBody | BuildCommand,
  once: IdempotencyKey | null,
  options: Pick<Command, "maxAnswerBytes" | "isLine" | "laterKeys"> = {},
  nowMs = Date.now(),
): Promise<Uint8Array<ArrayBuffer>> {
  const build = typeof command === "function" ? command : () => command;
  const body = build(nowMs);
  const isLarge = body.kind === "txn" && returnsMany(body);
  const all = { ...(isLarge && { maxAnswerBytes: maxResponseBytes }), ...options };
  if (once === null) return encodeCommand({ body, idempotency: null, ...all });
  // The fingerprint must be the same for each attempt, so points in time count from 1970.
  const idempotency = { ...once, fingerprint: await fingerprintOf(build(0)) };
  return encodeCommand({ body, idempotency, ...all });
}

/**
 * Builds a command for the present time. Returns the error if only the time is against it, such as an `expires_at` that has
 * passed: an earlier attempt may have come in time. Throws all other errors.
 */
export function buildAt<Body>(build: (nowMs: number) => Body, nowMs: number): Body | ApiError {
  try {
    return build(nowMs);
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    build(0);
    return error;
  }
}
