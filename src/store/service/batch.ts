/**
 * Runs the lines of a batch, with the steps that streams share: writes through the log, and reads between them.
 *
 * A batch is a list of operations from one request, its lines. Each line succeeds or fails by itself, but they take
 * effect in their order.
 *
 * The writes go to the leader together, each as its own entry. A read that follows a write runs afterwards, at the
 * revision that this write has returned, so it sees the earlier lines and none of the later ones. With an idempotency
 * key, reads get entries too (`encodeLine`), so that a retry of the batch gets the same results.
 */

import type { CommandResult, TxnOperation } from "../model/model.ts";
import type { ReadsQuery } from "../model/query-model.ts";
import { hasWritten, onlyReads } from "../model/operations.ts";
import { decodeAnswer, encodeQuery } from "../model/query-codec.ts";
import { decodeResult } from "../model/result-codec.ts";
import { maxBatchAnswerBytes } from "../../node/protocol/batch.ts";
import { mapYielding } from "../../support/time/time.ts";
import type { ClusterClient, NodeAnswer } from "../../group/client/cluster-client.ts";
import { ApiError, type ErrorCode, hasCode, inDoubt, notUnderstood } from "../../group/base/errors.ts";
import { permitReads } from "./access/guard.ts";
import {
  encodeKeyCheck,
  encodeProbe,
  type IdempotencyKey,
  isProbeResult,
  type LineFlags,
  maxFirstLineBytes,
} from "./idempotency.ts";
import { buildAt, encodeWrite, isRefusal, outcomeIn, type StoreOutcome } from "./store.ts";
import { countdown, type Target } from "../../group/base/target.ts";
import { term } from "../model/terms.ts";
import type { ErrorMessage } from "../../group/base/advice.ts";

const expiredEarlier: ErrorMessage = (door) => `${term(door, "field", "expires_at")} had passed at an earlier attempt.`;

/**
 * A full store still returns the remembered result of a repeated command up to this size. It may refuse a longer one
 * although an earlier attempt took effect, so `Batch` then asks for that result with a short command.
 */
const shortCommandBytes = 4096;

/** One operation of a batch or of a stream, as a transaction. */
export interface TxnLine {
  /** Builds the transaction. It converts points in time, such as `expires_at`, to durations from `nowMs` on. */
  readonly build: (nowMs: number) => TxnOperation;
  readonly nowMs: number;
  readonly txn: TxnOperation;
  readonly isRead: boolean;
  /**
   * The error if the write's `expires_at` has passed, so that it can no longer be executed. An earlier attempt may have
   * arrived in time.
   */
  readonly expired?: ApiError;
}

export function txnLineOf(build: TxnLine["build"], nowMs: number): TxnLine {
  const txn = buildAt(build, nowMs);
  if (txn instanceof ApiError) return { build, nowMs, txn: build(0), isRead: false, expired: txn };
  return { build, nowMs, txn, isRead: onlyReads(txn) };
}

/**
 * Encodes the command of a line. With an idempotency key, even a read gets a command, which does nothing. The store
 * remembers its result, so a retry reads at the same revision. A write whose `expires_at` has passed gets a command
 * that only fetches the result of an earlier attempt.
 *
 * @param count the number of lines that share the response
 */
export function encodeLine(
  { build, nowMs, txn, isRead, expired }: TxnLine,
  once: IdempotencyKey | null,
  count: number,
  flags: LineFlags,
): Promise<Uint8Array> {
  if (once !== null && isRead) return encodeKeyCheck(txn, once, flags);
  if (once !== null && expired !== undefined) return encodeProbe(txn, once, flags);
  return encodeWrite(build, once, { maxAnswerBytes: Math.floor(maxBatchAnswerBytes / count), ...flags }, nowMs);
}

/** A read between the writes of a batch or of a stream. */
export interface LineRead {
  readonly at: number;
  readonly txn: TxnOperation;
  /** The revision to read, 0 for the present one, or why it is unknown. */
  readonly revision: number | ApiError;
  /**
   * Whether the read may use a later revision instead. That is true if no write follows it, and no earlier attempt has
   * decided its revision.
   */
  readonly mayMove: boolean;
}

/**
 * Runs each read at its revision, and returns the results by `at`. If that revision has been compacted, a read with
 * `mayMove` is repeated at the present revision.
 *
 * @param query returns one result for each read
 * @param hasLaterWrites whether writes have followed these lines meanwhile
 */
export async function runReads<Answer extends Pick<LineResult, "result">>(
  reads: readonly LineRead[],
  query: (reads: ReadsQuery["reads"]) => Promise<readonly (Answer | ApiError)[]>,
  hasLaterWrites = (): boolean => false,
): Promise<ReadonlyMap<number, Answer | ApiError>> {
  const run = async (some: readonly LineRead[]): Promise<Map<number, Answer | ApiError>> => {
    const asked = some.flatMap(({ txn, revision }) => (revision instanceof ApiError ? [] : { txn, revision }));
    const answers = (asked.length === 0 ? [] : await query(asked)).values();
    const next = (): Answer | ApiError => answers.next().value ?? notUnderstood();
    return new Map(some.map(({ at, revision }) => [at, revision instanceof ApiError ? revision : next()]));
  };
  const first = await run(reads);
  const isCompacted = (at: number): boolean => isRefusal(resultOf(first.get(at)), "compacted");
  const late = reads.filter(({ at, revision, mayMove }) => mayMove && revision !== 0 && isCompacted(at));
  const present = await run(late.map((read) => ({ ...read, revision: 0 })));
  return hasLaterWrites() ? first : new Map([...first, ...present]);
}

export interface BatchLine {
  /** The number of characters, which shows how long the line takes to encode. */
  readonly length: number;
  readonly build: TxnLine["build"];
  readonly idempotencyKey: IdempotencyKey | null;
}

interface LineResult extends Omit<NodeAnswer, "body"> {
  readonly result: CommandResult | undefined;
}

type Line = BatchLine & TxnLine;

export class Batch {
  private readonly cluster: ClusterClient;
  /** Returns the target with the time that is left. */
  private readonly target: () => Target;
  private readonly lines: readonly Line[];
  /** See `nameOfWrite`. Undefined for a batch without an idempotency key, which is never repeated. */
  private readonly name: string | undefined;
  private readonly results = new Map<number, LineResult | ApiError>();

  constructor(cluster: ClusterClient, target: Target, lines: readonly BatchLine[], name: string | undefined) {
    const nowMs = Date.now();
    this.cluster = cluster;
    this.lines = lines.map((line) => ({ ...line, ...txnLineOf(line.build, nowMs) }));
    this.name = name;
    this.target = countdown(target);
  }

  async run(): Promise<readonly (StoreOutcome<"txn"> | ApiError)[]> {
    const all = [...this.lines.keys()];
    const expired = this.lines.find((line) => line.expired !== undefined)?.expired;
    if (expired !== undefined && !(await this.hasBegun(all))) throw expired;
    const proposed = all.filter((at) => !this.lineAt(at).isRead || this.name !== undefined);
    const reads = all.filter((at) => this.lineAt(at).isRead);
    const [first = Number.POSITIVE_INFINITY] = proposed;
    await this.read(reads.filter((at) => at < first));
    await this.propose(proposed);
    await this.read(reads.filter((at) => at >= first && !this.isRefused(at)));
    return all.map((at) => this.outcome(at));
  }

  private outcome(at: number): StoreOutcome<"txn"> | ApiError {
    const found = this.results.get(at) ?? notUnderstood({ ambiguous: true });
    if (found instanceof ApiError) return found;
    if (isProbeResult(found.result)) {
      // The clock of another Worker may be ahead.
      return this.lineAt(at).expired ?? new ApiError("invalid_body", expiredEarlier);
    }
    try {
      return outcomeIn("txn", found.result, found);
    } catch (error) {
      if (error instanceof ApiError) return error;
      throw error;
    }
  }

  /** Whether an earlier request with the same idempotency key has come as far as the log with one of these lines. */
  private async hasBegun(indexes: readonly number[]): Promise<boolean> {
    const { name } = this;
    if (name === undefined) return false;
    const probes = indexes.flatMap((at) => {
      const { build, idempotencyKey: once } = this.lineAt(at);
      return once === null ? [] : encodeProbe(build(0), once);
    });
    const { answers } = await this.cluster.proposeLines(this.target(), await Promise.all(probes), name);
    return answers.some((answer) => {
      if (answer instanceof ApiError) throw answer;
      const result = decodeResult(answer.body);
      return result?.status === "refused" ? !refusalsOfKeys.has(result.refusal.reason) : !isProbeResult(result);
    });
  }

  private async propose(indexes: readonly number[]): Promise<void> {
    if (indexes.length === 0) return;
    const laterKeys = indexes.slice(1).flatMap((at) => this.lineAt(at).idempotencyKey?.key ?? []);
    const encodeFirst = async (at: number): Promise<Uint8Array> => {
      const command = await this.encode(at, laterKeys);
      return command.length > maxFirstLineBytes ? await this.encode(at, []) : command;
    };
    const encode = (at: number): Promise<Uint8Array> => (at === indexes[0] ? encodeFirst(at) : this.encode(at, []));
    const encoded = await Promise.all(await mapYielding(indexes, encode, (_, at) => this.lineAt(at).length));
    const answers = await this.send(encoded, this.name);
    for (const [at, answer] of answers.entries()) this.results.set(indexes[at] as number, answer);
    const refused = answers.findIndex((answer) => hasCode(answer, "store_full"));
    if ((encoded[refused]?.length ?? 0) <= shortCommandBytes) return;
    const mayBeDecided = await this.hasBegun(indexes.slice(refused, refused + 1)).catch(
      (error: unknown) => !hasCode(error, "store_full"),
    );
    if (!mayBeDecided) return;
    for (const at of indexes.slice(refused)) {
      const answer = this.results.get(at);
      if (answer instanceof ApiError) this.results.set(at, inDoubt(answer));
    }
  }

  private encode(at: number, laterKeys: readonly string[]): Promise<Uint8Array> {
    const line = this.lineAt(at);
    const { access } = this.target();
    // A probe does not show which keys the result has.
    if (access !== undefined && line.expired !== undefined) permitReads(access, line.txn);
    const once = line.idempotencyKey;
    return encodeLine(line, once, this.lines.length, once === null ? {} : { isLine: true, laterKeys });
  }

  private async send(commands: readonly Uint8Array[], name?: string): Promise<readonly (LineResult | ApiError)[]> {
    const [{ cluster }, target] = [this, this.target()];
    const { answers } = await (name === undefined
      ? cluster.proposeAll(target, commands, false)
      : cluster.proposeLines(target, commands, name));
    const decode = (answer: NodeAnswer | ApiError): LineResult | ApiError =>
      answer instanceof ApiError ? answer : { ...answer, result: decodeResult(answer.body) };
    return await mapYielding(answers, decode, (_, answer) => (answer instanceof ApiError ? 0 : answer.body.length));
  }

  /** Each read sees the writes before it, and none of those after it. */
  private async read(indexes: readonly number[]): Promise<void> {
    // With an idempotency key, an earlier request may have decided any read.
    const lastFixed = this.lines.findLastIndex(({ isRead }) => !isRead || this.name !== undefined);
    const reads = indexes.map((at) => {
      return { at, txn: this.lineAt(at).txn, revision: this.revisionBefore(at), mayMove: at > lastFixed };
    });
    for (const [at, result] of await runReads(reads, (asked) => this.query(asked))) this.results.set(at, result);
  }

  private async query(reads: ReadsQuery["reads"]): Promise<readonly (LineResult | ApiError)[]> {
    try {
      const query = encodeQuery({ kind: "reads", reads, maxAnswerBytes: maxBatchAnswerBytes });
      const { body, position } = await this.cluster.query(this.target(), query);
      const answer = decodeAnswer(body);
      const results = answer?.status === "reads" ? answer.results : [];
      return reads.map((_, at) => ({ result: results[at], position, ambiguous: false }));
    } catch (error) {
      // A request beyond the caller's rate is refused as a whole.
      if (!(error instanceof ApiError) || error.code === "quota_exceeded") throw error;
      return reads.map(() => error);
    }
  }

  /** The revision after the last command before a read, or after its own one. 0 for the present revision. */
  private revisionBefore(at: number): number | ApiError {
    for (let before = at; before >= 0; before -= 1) {
      const found = this.results.get(before);
      if (found instanceof ApiError && found.ambiguous && !this.lineAt(before).isRead) return unorderedRead(found.code);
      const result = resultOf(found);
      if (result !== undefined) return result.revision;
    }
    // All commands before the read were refused, but it must not see those after it.
    for (let after = at + 1; after < this.lines.length; after += 1) {
      const found = this.results.get(after);
      if (found instanceof ApiError && found.ambiguous) return unorderedRead(found.code);
      const result = resultOf(found);
      if (result?.status === "txn") return hasWritten(result.txn) ? result.revision - 1 : result.revision;
    }
    return 0;
  }

  private lineAt(at: number): Line {
    return this.lines[at] as Line;
  }

  private isRefused(at: number): boolean {
    const found = this.results.get(at);
    // A full store serves reads. No later line was proposed, so the read needs no command.
    return found instanceof ApiError
      ? found.code !== "store_full" || found.ambiguous
      : found?.result?.status === "refused";
  }
}

/** Refusals that do not come from an earlier request. */
const refusalsOfKeys: ReadonlySet<string> = new Set(["idempotency_key_reused", "too_many_keys", "malformed"]);

/** The error for a read that could miss an earlier write of its own sequence, or see a later one. */
export function unorderedRead(code: ErrorCode): ApiError {
  return new ApiError(code, "This read can't be ordered, because a neighbouring write has no known revision.");
}

function resultOf(answer: Pick<LineResult, "result"> | ApiError | undefined): CommandResult | undefined {
  return answer instanceof ApiError ? undefined : answer?.result;
}
