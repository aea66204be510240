/**
 * Reads the commands of a stream from JSON lines, and writes their answers.
 *
 * A client opens a WebSocket with `GET /stream`, and sends messages with one operation per line, without waiting for
 * the results. This code runs at the leader.
 *
 * The commands must appear to run in the order in which they were sent. The log orders the writes, but reads do not go
 * through it. Suppose that a client sends `put a=1`, `get a`, `put a=2`. Both puts may be applied before the read runs.
 * So the read is served from the history, at a revision after the first put and before the second.
 *
 * With a session, the ids of the commands are idempotency keys, and a client that reconnects sends its unanswered
 * commands again. A repeated read must not see the writes that followed it. So in a session, a read with an id also
 * gets a log entry, whose remembered result "pins" the revision to read.
 */

import { type Access, quotaBytesOf, rateOf } from "../service/access/access.ts";
import { decodeLimitedStream } from "../service/access/access-codec.ts";
import { encodeLine, runReads, type TxnLine, txnLineOf, unorderedRead } from "../service/batch.ts";
import { ApiError, notUnderstood, rateExceeded, returning } from "../../group/base/errors.ts";
import { checkEach, type LeaseLookup, permitCommand, permitReads } from "../service/access/guard.ts";
import { cancellationOf, isProbeResult, keyOfRead } from "../service/idempotency.ts";
import { finalError, lastError } from "../../group/routing/refusals.ts";
import { isRefusal } from "../service/store.ts";
import { isHeaderText, maxIdempotencyKeyLength, maxResponseBytes } from "../model/limits.ts";
import { withOrigin } from "../model/command-codec.ts";
import type { CommandResult, TxnOperation } from "../model/model.ts";
import type { ReadsQuery } from "../model/query-model.ts";
import { hasWritten } from "../model/operations.ts";
import { decodeAnswer, encodeQuery } from "../model/query-codec.ts";
import { decodeResult } from "../model/result-codec.ts";
import type { CallOutcome } from "../../node/protocol/calls.ts";
import { isObject } from "../../support/json/json.ts";
import {
  maxOpenCommands,
  type MessageReader,
  type StreamedAnswers,
  type StreamedCommands,
  type StreamNode,
} from "../../node/protocol/stream.ts";
import { isolate } from "../../support/memory/memory.ts";
import { linesOf } from "./body/body-text.ts";
import { parseJsonText } from "./body/json-fields.ts";
import { lineJson } from "./operation-results.ts";
import { operationsIn, readLine } from "./operations.ts";
import { jsonWithin } from "./respond.ts";
import { storeRefusal } from "../service/refusals.ts";
import { errorJson } from "./advice.ts";

/**
 * The most characters in the response to one message. JSON can be six times as long as the text in it, and an isolate
 * has several copies of a WebSocket message.
 */
const maxAnswerLength = 24 * 1024 * 1024;
/**
 * V8 stores a string with one byte per character, unless it has one of these, which makes it two. A response is in
 * memory twice, as lines and joined, so each of its characters takes `narrowBytes` or `wideBytes`.
 */
const wideCharacter = /[\u0100-\uffff]/;
const [narrowBytes, wideBytes] = [2, 4];
/**
 * How far a response may exceed the free part of the isolate's memory budget. That is allowed because the response is
 * in memory only for the moment of sending.
 */
const unbudgetedBytes = 32 * 1024 * 1024;

/**
 * The memory that a line takes until it is answered, and that each of its operations adds, however short their JSON is.
 */
const [lineBytes, operationBytes] = [1024, 256];

type Refused = Extract<CallOutcome, { readonly done: false }>;

/** The id that the client has given a line. The result of the line repeats it. */
type Id = string | number | undefined;

interface Command extends TxnLine {
  readonly kind: "write" | "read";
  readonly id: Id;
}

interface InvalidCommand {
  readonly kind: "mistake";
  readonly id: Id;
  readonly error: ApiError;
  /**
   * True for a write that was refused for a temporary reason, such as the token's rate, so that a retry may succeed.
   */
  readonly mayPass?: boolean;
}

type Line = Command | InvalidCommand;

/** The result of a command, or why it has none. */
type Written = CommandResult | ApiError;

/** A line, with the command that is proposed for it. */
interface Step {
  readonly line: Line;
  /**
   * The encoded command for the log. A write has one, and so has a read in a session, whose remembered result gives the
   * revision to read.
   */
  readonly command?: Uint8Array;
  /**
   * Whether the client may have sent this read over an earlier connection. The result of `command` may then be that of
   * the first attempt, and the read must use its revision.
   */
  readonly isPinned?: boolean;
}

/** A step with the outcome of its command. */
interface Settled extends Step {
  /** Missing for a line without a command. */
  readonly result?: Written;
  readonly lost?: StreamedAnswers["lost"];
}

/** The state that the messages of one connection share, so that their commands take effect in order. */
class StreamOrder {
  /** The latest revision that an answered command has seen or written. No later read may see an earlier one. */
  revision = 0;
  /** The messages whose commands are proposed and not answered yet, in their order. The first one is being answered. */
  readonly open: { readonly settled: Promise<readonly Settled[]>; readonly hasWrites: boolean }[] = [];
  /**
   * For each write that the node has refused without proposing it, a command that uses up its idempotency key and has
   * no effect. `proceed` returns them. See `cancellationOf`.
   */
  private readonly cancellations: Uint8Array[] = [];
  /**
   * Whether the outcome of a command is unknown, or a cancellation was refused. No later command may be proposed then.
   */
  isLost = false;
  /**
   * The ids of the reads so far, while a command may still be the repetition of one from an earlier connection. A client repeats
   * commands only at the beginning of a connection, and at most `maxOpenCommands`.
   */
  readIds: Set<string> | null = new Set();
  private commands = 0;

  /**
   * Counts the next command. Returns true for a read that may have been decided over an earlier connection. A read that only
   * uses an id again is a new one.
   */
  mayBeRepeatedRead(id: string | undefined): boolean {
    this.commands += 1;
    if (this.commands > maxOpenCommands) this.readIds = null;
    if (id === undefined || this.readIds === null || this.readIds.has(id)) return false;
    this.readIds.add(id);
    return true;
  }

  /** Records a write that the node has refused. A client repeats only its last `maxOpenCommands` writes. */
  refused(command: Uint8Array): void {
    const cancellation = cancellationOf(command);
    if (cancellation !== undefined) this.cancellations.push(cancellation);
    if (this.cancellations.length > maxOpenCommands) this.cancellations.shift();
  }

  /**
   * Lets the stream propose commands again after the node has refused one. Without this, the client of a full store
   * could not send the deletion that frees space.
   *
   * Returns the cancellations, which must be proposed first. The response with the refusal may be lost, and the client
   * would then repeat the refused writes, which would take effect after later ones.
   */
  async proceed(node: StreamNode): Promise<readonly Uint8Array[]> {
    if (!node.isStopped) return [];
    await Promise.all(this.open.map(({ settled }) => settled));
    if (this.isLost) return [];
    node.proceed();
    return this.cancellations.splice(0);
  }

  /** Whether a message after the one that is being answered has proposed a write. */
  get hasLaterWrites(): boolean {
    return this.open.slice(1).some(({ hasWrites }) => hasWrites);
  }

  /** The limit that the messages after the one that is being answered set for its reads. See `limitOf`. */
  async laterLimit(): Promise<number | ApiError> {
    for (const { settled, hasWrites } of this.open.slice(1)) {
      for (const one of hasWrites ? await settled : []) {
        const limit = limitOf(one);
        if (limit !== undefined) return limit;
      }
    }
    return Number.POSITIVE_INFINITY;
  }
}

/** The last revision that a read before this write may see, or an error if it is unknown. Undefined if the write had no effect. */
function limitOf({ line, result: written }: Settled): number | ApiError | undefined {
  if (line.kind !== "write" || written === undefined) return undefined;
  if (written instanceof ApiError) return written.ambiguous ? unorderedRead(written.code) : undefined;
  if (written.status === "txn") return hasWritten(written.txn) ? written.revision - 1 : undefined;
  return isRefusal(written, "result_forgotten") ? unorderedRead("result_forgotten") : undefined;
}

export class StreamReader implements MessageReader {
  readonly name: string;
  endsAtMs: number;
  readonly session: string;
  readonly isRepeatable: boolean;
  /** The rights of a limited client. */
  readonly access: Access | null;
  readonly order = new StreamOrder();
  /** The reason why this connection accepts no more writes. */
  refusal: ApiError | null = null;

  /** @param opening a session, which makes the ids of commands idempotency keys, or empty; or a `LimitedStream` */
  constructor(opening: string) {
    const limited = decodeLimitedStream(opening);
    this.session = limited?.session ?? opening;
    this.isRepeatable = this.session !== "";
    this.access = limited?.access ?? null;
    this.endsAtMs = limited?.endsAtMs ?? Number.POSITIVE_INFINITY;
    // Other clients can't close the streams of this one.
    this.name = this.session === "" ? "" : `${limited?.access.scope ?? ""}\n${this.session}`;
  }

  get heldBytes(): number {
    const { bytes = 0, callBytes = 0 } = this.access?.memory ?? {};
    return bytes + callBytes;
  }

  resumed(): void {
    this.order.readIds = null;
  }

  read(text: string, fits: (builtBytes: number) => boolean = () => true): StreamedCommands | null {
    const given = linesOf(text, maxOpenCommands);
    if (given === undefined) return null;
    const nowMs = Date.now();
    const lines: Line[] = [];
    const quotaBytes = this.access === null ? 0 : quotaBytesOf(this.access.origin);
    let builtBytes = 0;
    for (const { line: json, number } of given) {
      const line = readCommand(json, `Line ${number}`, this.isRepeatable, nowMs);
      builtBytes += lineBytes + quotaBytes + (line.kind === "mistake" ? 0 : operationsIn(line.txn)) * operationBytes;
      if (!fits(builtBytes)) return null;
      lines.push(line);
    }
    return new MessageCommands(lines, builtBytes, this);
  }

  /**
   * Refuses all further writes after a temporary refusal, and ends the connection at the next message. Otherwise a
   * retry of the refused write could take effect after them. The next connection begins with the commands that the
   * client repeats. The write could be cancelled instead, but that costs a log entry, which is what a rate limit is
   * meant to prevent.
   */
  stop(refusal: ApiError): void {
    this.refusal ??= refusal;
    this.endsAtMs = 0;
  }
}

/** A read of a message, and the revisions between which it belongs. */
interface Read {
  readonly at: number;
  readonly txn: TxnOperation;
  readonly earliest: number;
  /** Whether the log has decided that it reads `earliest`. */
  readonly isDecided: boolean;
}

class MessageCommands implements StreamedCommands {
  readonly count: number;
  readonly builtBytes: number;
  private readonly lines: readonly Line[];
  private readonly stream: StreamReader;
  private node: StreamNode | null = null;
  private settled: Promise<readonly Settled[]> = Promise.resolve([]);
  /** See `confirmedRevision`. Null until a read needs it. */
  private confirmed: Promise<number | ApiError> | null = null;

  constructor(lines: readonly Line[], builtBytes: number, stream: StreamReader) {
    this.count = lines.length;
    this.builtBytes = builtBytes;
    this.lines = lines;
    this.stream = stream;
  }

  async start(node: StreamNode): Promise<void> {
    this.node = node;
    const { order } = this.stream;
    const prepared = await checkEach(
      this.stream.access,
      this.lines,
      (query) => readLinearizably(node, query),
      (line, lookup) => this.prepare(line, node, lookup),
    );
    const steps = prepared.map((step) => this.keepOrder(step));
    if (steps.some(({ line, isPinned }) => line.kind === "read" && isPinned !== true)) {
      this.confirmed = confirmedRevision(node);
    }
    const commands = steps.flatMap(({ command }) => command ?? []);
    const cancellations = commands.length === 0 ? [] : await order.proceed(node);
    const all = [...cancellations, ...commands];
    const outcomes = all.length === 0 ? Promise.resolve([]) : node.propose(all);
    const settled = outcomes.then((ended) => this.settle(steps, cancellations, ended));
    order.open.push({ settled, hasWrites: steps.some(({ line }) => line.kind === "write") });
    this.settled = settled;
  }

  async answer(): Promise<StreamedAnswers> {
    const { order } = this.stream;
    const steps = await this.settled;
    const answers: (CommandResult | ApiError)[] = [];
    const reads: Read[] = [];
    let lost: StreamedAnswers["lost"] = null;
    for (const [at, { line, result, isPinned, ...step }] of steps.entries()) {
      lost = step.lost ?? null;
      if (lost !== null) break;
      const isDone = result !== undefined && !(result instanceof ApiError) && result.status === "txn";
      // A repeated command has its first result.
      if (isDone) order.revision = Math.max(order.revision, result.revision);
      // The revision of a repeated read may be forgotten, and later writes of the stream are in the present one.
      if (line.kind === "read" && !(isPinned === true && isRefusal(result, "result_forgotten"))) {
        reads.push({ at, txn: line.txn, earliest: order.revision, isDecided: isDone && isPinned === true });
      }
      answers.push(line.kind === "mistake" ? line.error : (result ?? notUnderstood()));
    }
    for (const [at, result] of await this.read(reads, steps)) answers[at] = result;
    order.open.shift();
    const textOf = (): string => this.textOf(answers);
    return {
      get text() {
        return textOf();
      },
      count: answers.length,
      lost,
    };
  }

  private textOf(answers: readonly (CommandResult | ApiError)[]): string {
    let [length, isWide] = [0, false];
    const texts = answers.map((answer, at) => {
      const line = this.lines[at] as Line;
      const next = { length, isWide };
      const text = jsonWithin(answerJson(answer, line), (added, part) => {
        next.length = length + added;
        next.isWide ||= wideCharacter.test(part);
        return next.length <= maxAnswerLength && fitsMemory(next.length * (next.isWide ? wideBytes : narrowBytes));
      });
      if (text === undefined) {
        return JSON.stringify(answerJson(next.length > maxAnswerLength ? tooLong(line) : lacksMemory(line), line));
      }
      ({ length, isWide } = next);
      return text;
    });
    return texts.join("\n");
  }

  /** Encodes the command of a line. Replaces a line that the client may not send by its error. */
  private async prepare(line: Line, node: StreamNode, lookup: LeaseLookup): Promise<Step> {
    const { access, order, session, isRepeatable } = this.stream;
    const pinId = isRepeatable && line.kind === "read" && line.id !== undefined ? String(line.id) : undefined;
    const isPinned = order.mayBeRepeatedRead(pinId);
    if (line.kind === "mistake") return { line };
    try {
      const rate = access === null ? undefined : rateOf(access);
      if (access !== null && rate !== undefined && !node.takeRequest(rate)) {
        throw rateExceeded(access.quotas.requestsPerSecond);
      }
      if (access !== null && (line.kind === "read" || line.expired !== undefined)) permitReads(access, line.txn);
      const once = { key: String(line.id), session };
      // The store remembers a line even if it has no effect.
      const marks = isRepeatable ? { isLine: true as const } : {};
      if (line.kind === "write") {
        const command = await encodeLine(line, isRepeatable ? once : null, this.count, marks);
        return { line, command: await this.permit(command, lookup) };
      }
      if (pinId === undefined) return { line };
      const check = await encodeLine(line, await keyOfRead(once), this.count, marks);
      // A client that may not store keys may still read.
      return await this.permit(check, lookup).then(
        (command) => ({ line, command, isPinned }),
        () => ({ line }),
      );
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      const mayPass = line.kind === "write" && !lasting.has(error.code);
      return { line: { kind: "mistake", id: line.id, error, mayPass } };
    }
  }

  /** Refuses a write that follows a temporarily refused one. Call it for the steps in their order. */
  private keepOrder(step: Step): Step {
    const { line } = step;
    const { stream } = this;
    if (stream.isRepeatable && line.kind === "mistake" && line.mayPass === true) stream.stop(line.error);
    if (line.kind !== "write" || stream.refusal === null) return step;
    return { line: { kind: "mistake", id: line.id, error: stream.refusal } };
  }

  /** Returns the command as a limited client may propose it. */
  private async permit(command: Uint8Array, lookup: LeaseLookup): Promise<Uint8Array> {
    const { access } = this.stream;
    if (access === null) return command;
    return withOrigin(await permitCommand(access, command, lookup), access.origin);
  }

  /** @param outcomes those of the cancellations, and then one for each step with a command */
  private settle(
    steps: readonly Step[],
    cancellations: readonly Uint8Array[],
    outcomes: readonly CallOutcome[],
  ): Settled[] {
    const { order } = this.stream;
    const inOrder = outcomes.values();
    const next = (command: Uint8Array, mustCancel: boolean): CallOutcome => {
      const outcome = inOrder.next().value as CallOutcome;
      if (lossIn(outcome) !== null) order.isLost = true;
      else if (!outcome.done && mustCancel) order.refused(command);
      return outcome;
    };
    const refusals = cancellations.map((cancellation) => next(cancellation, false)).filter(({ done }) => !done);
    // A store that is nearly full takes no cancellations, and the client must still get its deletion through.
    const isStuck = refusals.some((outcome) => lossIn(outcome) === null);
    if (isStuck) order.isLost = true;
    return steps.map((step) => {
      const { line, command } = step;
      if (command === undefined || line.kind === "mistake") return step;
      const outcome = next(command, this.stream.isRepeatable && line.kind === "write");
      return { ...step, result: resultIn(outcome, line), lost: isStuck ? stopped : lossIn(outcome) };
    });
  }

  /**
   * Runs the reads of a message. Each one must see all writes that were committed when it arrived, and none that follow
   * it in the stream. The confirmed revision includes the former. So does the revision just before the stream's next
   * write, so the read uses the earlier of the two.
   */
  private async read(reads: readonly Read[], steps: readonly Settled[]): Promise<[number, Written][]> {
    const { node } = this;
    if (node === null) return [];
    const latest = reads.every(({ isDecided }) => isDecided) ? [] : await this.latestRevisions(node, steps);
    const lastWrite = steps.findLastIndex(({ line }) => line.kind === "write");
    const ordered = reads.map(({ at, txn, earliest, isDecided }) => {
      const limit = isDecided ? earliest : (latest[at] ?? notUnderstood());
      const revision = limit instanceof ApiError ? limit : Math.max(earliest, limit);
      return { at, txn, revision, mayMove: !isDecided && at > lastWrite };
    });
    const hasLaterWrites = (): boolean => this.stream.order.hasLaterWrites;
    const answers = await runReads(ordered, (asked) => readAt(node, asked), hasLaterWrites);
    return Array.from(answers, ([at, answer]) => [at, answer instanceof ApiError ? answer : answer.result]);
  }

  /** For each step, the revision that a read at its position must see. */
  private async latestRevisions(node: StreamNode, steps: readonly Settled[]): Promise<readonly (number | ApiError)[]> {
    const confirmed = await (this.confirmed ?? confirmedRevision(node));
    if (confirmed instanceof ApiError) return steps.map(() => confirmed);
    // A write that is proposed after this line is not part of the confirmed revision.
    let limit = await this.stream.order.laterLimit();
    const latest = steps.toReversed().map((step) => {
      limit = limitOf(step) ?? limit;
      return limit instanceof ApiError ? limit : Math.min(limit, confirmed);
    });
    return latest.reverse();
  }
}

const stopped = { code: "stopped", ambiguous: false } as const;

/** Errors that a repetition gets again. */
const lasting: ReadonlySet<string> = new Set(["forbidden", "session_expired"]);

/**
 * A revision with all writes that were committed at the time of the call. The one that the leader has applied at that time may
 * lack some, which a follower has already shown to other clients.
 */
async function confirmedRevision(node: StreamNode): Promise<number | ApiError> {
  const answer = await readLinearizably(node, encodeQuery({ kind: "status" })).catch(returning());
  return answer instanceof ApiError ? answer : (decodeAnswer(answer)?.revision ?? notUnderstood());
}

function resultIn(outcome: CallOutcome, { expired }: Command): Written {
  if (!outcome.done) return errorOf(outcome);
  const result = decodeResult(outcome.result);
  if (!isProbeResult(result)) return result ?? notUnderstood({ ambiguous: true });
  const message = "This command was refused before, and later commands have run since. Send it with a new id.";
  return expired ?? new ApiError("idempotency_key_reused", message);
}

/** Without the confirmation, the applied state may lack a committed write. */
async function readLinearizably(node: StreamNode, query: Uint8Array): Promise<Uint8Array> {
  const confirmed = await node.confirm();
  const outcome = confirmed.done ? await node.query(query) : confirmed;
  if (outcome.done) return outcome.result;
  throw errorOf(outcome);
}

/** Reads each transaction at its revision. */
async function readAt(node: StreamNode, reads: ReadsQuery["reads"]): Promise<({ result: CommandResult } | ApiError)[]> {
  const outcome = await node.query(encodeQuery({ kind: "reads", reads, maxAnswerBytes: maxResponseBytes }));
  if (!outcome.done) return reads.map(() => errorOf(outcome));
  const answer = decodeAnswer(outcome.result);
  return answer?.status === "reads" ? answer.results.map((result) => ({ result })) : [];
}

function readCommand(text: string, path: string, isOfSession: boolean, nowMs: number): Line {
  let id: Id;
  try {
    const value = parseJsonText(text, path);
    if (!isObject(value)) throw new ApiError("invalid_body", `${path} must be a JSON object.`);
    const { id: given, ...operation } = value;
    id = readId(given, path);
    const line = txnLineOf(readLine(operation, text, path), nowMs);
    if (line.isRead) return { ...line, kind: "read", id };
    if (isOfSession && id === undefined) throw new ApiError("invalid_body", `${path}.id is required in a session.`);
    // Without a session there is no earlier attempt.
    if (!isOfSession && line.expired !== undefined) throw line.expired;
    return { ...line, kind: "write", id };
  } catch (error) {
    if (error instanceof ApiError) return { kind: "mistake", id, error };
    throw error;
  }
}

function readId(given: unknown, path: string): Id {
  if (given === undefined || given === null) return undefined;
  if (Number.isSafeInteger(given)) return given as number;
  if (typeof given === "string" && given !== "" && isHeaderText(given, maxIdempotencyKeyLength)) return given;
  const rule = `must be an integer or 1 to ${maxIdempotencyKeyLength} ASCII characters`;
  throw new ApiError("invalid_body", `${path}.id ${rule}.`);
}

/** A write without a result ends the stream, unless the node has refused this one alone. */
function lossIn(outcome: CallOutcome): StreamedAnswers["lost"] {
  if (outcome.done || outcome.code === "overloaded" || finalError(outcome) !== undefined) return null;
  return { code: outcome.code === "timeout" ? "timeout" : "moved", ambiguous: outcome.ambiguous };
}

function errorOf(refused: Refused): ApiError {
  const { code, message } = lastError(refused);
  return new ApiError(code, message, { ambiguous: refused.ambiguous });
}

/**
 * The error in place of a result that is too long. It is ambiguous for a write, which has taken effect all the same.
 */
function tooLong({ kind }: Line): ApiError {
  const message = "The response to this message would be too long, because JSON escapes many of its characters.";
  return new ApiError("answer_too_large", message, { ambiguous: kind === "write" });
}

function fitsMemory(bytes: number): boolean {
  return bytes <= Math.max(0, isolate.memory().spareBytes) + unbudgetedBytes;
}

function lacksMemory({ kind }: Line): ApiError {
  const message = "The response to this message does not fit into memory beside other work. Ask for less at a time.";
  return new ApiError("answer_too_large", message, { ambiguous: kind === "write" });
}

function answerJson(answer: CommandResult | ApiError, line: Line): object {
  const id = line.id === undefined ? {} : { id: line.id };
  if (answer instanceof ApiError) return { ...id, error: errorJson(answer) };
  if (answer.status === "refused") return answerJson(storeRefusal(answer.refusal, {}, answer.revision), line);
  if (answer.status !== "txn" || line.kind === "mistake") return { ...id, error: errorJson(notUnderstood()) };
  return { ...id, ...lineJson(answer, line.txn) };
}
