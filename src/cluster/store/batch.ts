/** Runs the lines of a batch: writes through the log, and reads at the revisions between them. */

import type { CommandResult, ReadsQuery, TxnOperation } from "../../kv/model.ts";
import { hasWritten, onlyReads } from "../../kv/operations.ts";
import { decodeAnswer, encodeQuery } from "../../kv/query-codec.ts";
import { decodeResult } from "../../kv/result-codec.ts";
import { maxBatchAnswerBytes } from "../../protocol/batch.ts";
import { Breaks, pause } from "../../support/time.ts";
import type { ClusterClient, NodeAnswer } from "../cluster-client.ts";
import { ApiError, type ErrorCode, inDoubt, notUnderstood } from "../errors.ts";
import { permitReads } from "../access/guard.ts";
import { encodeKeyCheck, encodeProbe, type IdempotencyKey, isProbeResult } from "./idempotency.ts";
import { maxFirstLineBytes } from "./lines.ts";
import { buildAt, encodeWrite, outcomeIn, type StoreOutcome } from "./store.ts";
import type { Target } from "../target.ts";

/** A full store answers a repeated command of this size. It may refuse a longer one although it has decided it. */
const shortCommandBytes = 4096;

export interface BatchLine {
  /** The number of characters, which shows how long the line takes to encode. */
  readonly length: number;
  /** Points in time are durations from `nowMs` on. */
  readonly build: (nowMs: number) => TxnOperation;
  readonly idempotencyKey: IdempotencyKey | null;
}

/** The result of a line, with the position of its node. */
interface LineResult extends Omit<NodeAnswer, "body"> {
  readonly result: CommandResult | undefined;
}

/** @param name see `nameOfWrite`. Undefined for a batch without an idempotency key */
export async function runBatch(
  cluster: ClusterClient,
  target: Target,
  lines: readonly BatchLine[],
  name: string | undefined,
): Promise<readonly (StoreOutcome<"txn"> | ApiError)[]> {
  const batch = new Batch(cluster, target, lines, name);
  await batch.run();
  return lines.map((_, at) => batch.outcome(at));
}

class Batch {
  private readonly cluster: ClusterClient;
  private readonly target: Target;
  private readonly lines: readonly BatchLine[];
  /** Undefined for a batch without an idempotency key, which is never repeated. */
  private readonly name: string | undefined;
  private readonly startMs = Date.now();
  /** An error for a line whose moment of expiry has passed. */
  private readonly txns: readonly (TxnOperation | ApiError)[];
  private readonly isRead: readonly boolean[];
  private readonly results = new Map<number, LineResult | ApiError>();

  constructor(cluster: ClusterClient, target: Target, lines: readonly BatchLine[], name: string | undefined) {
    this.cluster = cluster;
    this.target = target;
    this.lines = lines;
    this.name = name;
    this.txns = lines.map(({ build }) => buildAt(build, this.startMs));
    this.isRead = this.txns.map((txn) => !(txn instanceof ApiError) && onlyReads(txn));
  }

  async run(): Promise<void> {
    const expired = this.txns.find((txn) => txn instanceof ApiError);
    if (expired !== undefined && !(await this.hasBegun())) throw expired;
    const places = [...this.lines.keys()];
    // A read with an idempotency key has a command that does nothing. Its remembered result has the revision to read.
    const proposed = places.filter((at) => this.isRead[at] === false || this.name !== undefined);
    const reads = places.filter((at) => this.isRead[at] === true);
    const [first = Number.POSITIVE_INFINITY] = proposed;
    await this.read(reads.filter((at) => at < first));
    await this.propose(proposed);
    await this.read(reads.filter((at) => at >= first && !this.isRefused(at)));
  }

  outcome(at: number): StoreOutcome<"txn"> | ApiError {
    const found = this.results.get(at) ?? notUnderstood({ ambiguous: true });
    if (found instanceof ApiError) return found;
    if (isProbeResult(found.result)) {
      const txn = this.txns[at];
      // The clock of another Worker may be ahead.
      return txn instanceof ApiError
        ? txn
        : new ApiError("invalid_body", "expires_at had passed at an earlier attempt.");
    }
    try {
      return outcomeIn("txn", found.result, found);
    } catch (error) {
      if (error instanceof ApiError) return error;
      throw error;
    }
  }

  /** Whether an earlier request with the same idempotency key has come as far as the log with one of these lines. */
  private async hasBegun(places: readonly number[] = [...this.lines.keys()]): Promise<boolean> {
    const { name } = this;
    if (name === undefined) return false;
    const probes = places.flatMap((at) => {
      const { build, idempotencyKey: once } = this.lines[at] as BatchLine;
      return once === null ? [] : encodeProbe(build(0), once);
    });
    const { answers } = await this.cluster.proposeLines(this.remainingTarget, await Promise.all(probes), name);
    return answers.some((answer) => {
      if (answer instanceof ApiError) throw answer;
      const result = decodeResult(answer.body);
      return result?.status === "refused" ? !refusalsOfKeys.has(result.refusal.reason) : !isProbeResult(result);
    });
  }

  private async propose(places: readonly number[]): Promise<void> {
    if (places.length === 0) return;
    const breaks = new Breaks();
    const commands: Promise<Uint8Array>[] = [];
    for (const at of places) {
      commands.push(at === places[0] ? this.encodeFirst(at, places.slice(1)) : this.encode(at, []));
      if (breaks.areDueAfter((this.lines[at] as BatchLine).length)) await pause(0);
    }
    const encoded = await Promise.all(commands);
    await this.send(places, encoded, this.name);
    const answers = places.map((at) => this.results.get(at));
    const refused = answers.findIndex((answer) => answer instanceof ApiError && answer.code === "store_full");
    if ((encoded[refused]?.length ?? 0) <= shortCommandBytes) return;
    const mayBeDecided = await this.hasBegun(places.slice(refused, refused + 1)).catch(
      (error: unknown) => !(error instanceof ApiError && error.code === "store_full"),
    );
    if (!mayBeDecided) return;
    for (const at of places.slice(refused)) {
      const answer = this.results.get(at);
      if (answer instanceof ApiError) this.results.set(at, inDoubt(answer));
    }
  }

  /** @param later the lines that follow it */
  private async encodeFirst(at: number, later: readonly number[]): Promise<Uint8Array> {
    const laterKeys = later.flatMap((place) => this.lines[place]?.idempotencyKey?.key ?? []);
    const command = await this.encode(at, laterKeys);
    return command.length > maxFirstLineBytes ? await this.encode(at, []) : command;
  }

  private encode(at: number, laterKeys: readonly string[]): Promise<Uint8Array> {
    const { build, idempotencyKey: once } = this.lines[at] as BatchLine;
    const maxAnswerBytes = Math.floor(maxBatchAnswerBytes / this.lines.length);
    if (once === null) return encodeWrite(build, null, { maxAnswerBytes }, this.startMs);
    const line = { isLine: true, laterKeys } as const;
    if (this.isRead[at] === true) return encodeKeyCheck(build(0), once, line);
    const isExpired = this.txns[at] instanceof ApiError;
    if (!isExpired) return encodeWrite(build, once, { maxAnswerBytes, ...line }, this.startMs);
    // The probe does not show which keys the result has.
    if (this.target.access !== undefined) permitReads(this.target.access, build(0));
    return encodeProbe(build(0), once, line);
  }

  private async send(places: readonly number[], commands: readonly Uint8Array[], name?: string): Promise<void> {
    const { cluster, remainingTarget: target } = this;
    const { answers } = await (name === undefined
      ? cluster.proposeAll(target, commands, false)
      : cluster.proposeLines(target, commands, name));
    const breaks = new Breaks();
    for (const [position, at] of places.entries()) {
      const answer = answers[position];
      if (answer === undefined) continue;
      const isError = answer instanceof ApiError;
      this.results.set(at, isError ? answer : { ...answer, result: decodeResult(answer.body) });
      if (!isError && breaks.areDueAfter(answer.body.length)) await pause(0);
    }
  }

  /** Each read sees the writes before it, and none of those after it. */
  private async read(places: readonly number[]): Promise<void> {
    if (places.length === 0) return;
    const revisions = new Map<number, number>();
    for (const at of places) {
      const revision = this.revisionBefore(at);
      if (revision instanceof ApiError) this.results.set(at, revision);
      else revisions.set(at, revision);
    }
    await this.readAt(revisions);
    // A compaction may have passed the last write. The present serves as well, unless an earlier request has decided the read.
    if (this.name !== undefined) return;
    const lastWrite = this.isRead.lastIndexOf(false);
    const late = places.filter((at) => at > lastWrite && revisions.get(at) !== 0 && isCompacted(this.resultAt(at)));
    await this.readAt(new Map(late.map((at) => [at, 0])));
  }

  /** @param revisions by the places of the reads */
  private async readAt(revisions: ReadonlyMap<number, number>): Promise<void> {
    if (revisions.size === 0) return;
    const places = [...revisions.keys()];
    const reads = Array.from(revisions, ([at, revision]) => ({ txn: this.txns[at] as TxnOperation, revision }));
    try {
      const query = encodeQuery({ kind: "reads", reads, maxAnswerBytes: maxBatchAnswerBytes });
      const { body, position } = await this.cluster.query(this.remainingTarget, query);
      const answer = decodeAnswer(body);
      // Nodes of an earlier version do not know this query.
      if (answer?.status === "refused") return await this.send(places, await Promise.all(reads.map(encodeRead)));
      const results = answer?.status === "reads" ? answer.results : [];
      for (const [place, at] of places.entries()) {
        this.results.set(at, { result: results[place], position, ambiguous: false });
      }
    } catch (error) {
      // A request beyond the caller's rate is refused as a whole.
      if (!(error instanceof ApiError) || error.code === "quota_exceeded") throw error;
      for (const at of places) this.results.set(at, error);
    }
  }

  /** The revision after the last command before a read, or after its own one. 0 for the present revision. */
  private revisionBefore(at: number): number | ApiError {
    for (let before = at; before >= 0; before -= 1) {
      const result = this.resultAt(before);
      if (result !== undefined) return result.revision;
    }
    // All commands before the read were refused, but it must not see those after it.
    for (let after = at + 1; after < this.lines.length; after += 1) {
      const found = this.results.get(after);
      if (found instanceof ApiError && found.ambiguous) return unplacedRead(found.code);
      const result = this.resultAt(after);
      if (result?.status === "txn") return hasWritten(result.txn) ? result.revision - 1 : result.revision;
    }
    return 0;
  }

  private resultAt(at: number): CommandResult | undefined {
    const found = this.results.get(at);
    return found instanceof ApiError ? undefined : found?.result;
  }

  private isRefused(at: number): boolean {
    const found = this.results.get(at);
    // A full store serves reads. No later line was proposed, so the read needs no command.
    return found instanceof ApiError
      ? found.code !== "store_full" || found.ambiguous
      : found?.result?.status === "refused";
  }

  private get remainingTarget(): Target {
    return { ...this.target, timeoutMs: Math.max(1, this.startMs + this.target.timeoutMs - Date.now()) };
  }
}

/** Refusals that do not come from an earlier request. */
const refusalsOfKeys: ReadonlySet<string> = new Set(["idempotency_key_reused", "too_many_keys", "malformed"]);

/** The error for a read that could see a later write of its own sequence. */
export function unplacedRead(code: ErrorCode): ApiError {
  return new ApiError(code, "This read must not see a later write, and the revision of that write is unknown.");
}

export function isCompacted(result: CommandResult | undefined): boolean {
  return result?.status === "refused" && result.refusal.reason === "compacted";
}

/** The command for a read, for nodes that do not know the query. */
function encodeRead({ txn, revision }: ReadsQuery["reads"][number]): Promise<Uint8Array> {
  return encodeWrite(revision === 0 ? txn : atRevision(txn, revision), null);
}

function atRevision({ compares, success, failure }: TxnOperation, revision: number): TxnOperation {
  const fix = (operation: TxnOperation["success"][number]): typeof operation => {
    if (operation.kind === "txn") return atRevision(operation, revision);
    return operation.kind === "range" && operation.revision <= 0 ? { ...operation, revision } : operation;
  };
  return { kind: "txn", compares, success: success.map(fix), failure: failure.map(fix) };
}
