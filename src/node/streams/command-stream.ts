/**
 * A client's WebSocket of commands at the leader, which answers them in their order.
 *
 * The client sends messages, each with one or more commands, without waiting for their answers. A `MessageReader`
 * parses them, and this class proposes them in order and writes one answer for each. A message is open from its arrival
 * until it is answered.
 *
 * A WebSocket has no flow control here: a message that has arrived can't wait for memory. So the stream counts its open
 * messages in shares of the isolate's memory budget. If they do not fit, if the client stops reading, or if another
 * node leads, it closes with a code that tells the client how to continue.
 */

import type { CallOutcome } from "../protocol/calls.ts";
import {
  commandTimeoutMs,
  maxMessageLength,
  maxOpenCommands,
  maxOpenLength,
  type MessageReader,
  type StreamedCommands,
  type StreamEnd,
  type StreamNode,
  streamEnds,
} from "../protocol/stream.ts";
import { isolate, maxCommandBytes, smallBytes } from "../../support/memory/memory.ts";
import type { Node } from "../node.ts";
import { notLeader } from "../base/refusals.ts";
import type { CommandSequence } from "../turn/proposals.ts";
import type { SocketConnection } from "./socket-connection.ts";
import { maxFullMs } from "./unread-bytes.ts";

/** The state that survives hibernation. */
export interface KeptStream {
  readonly name: string;
  readonly term: number;
  /**
   * How many commands were answered. Null while any command is unanswered, because the stream then can't be resumed.
   */
  readonly answered: number | null;
}

export interface CommandStreamHost {
  readonly reader: MessageReader;
  readonly connection: Pick<SocketConnection, "pendingBytes" | "write" | "onRoom" | "keep" | "close">;
  running(): Node | null;
  onClosed(): void;
}

type End = Omit<StreamEnd, "answered">;

/** A client may have this much unread data, the same as a watch (`watch-limits.ts`). Further answers then wait. */
const maxUnreadBytes = 1024 * 1024;
/** How long a client with more unread data may keep a large answer waiting, if other answers need that memory. */
const maxBlockingMs = 2000;
/** An open message is in memory three times: as text, in parsed form, and as commands. */
const messageCopies = 3;
/** The memory that any message takes for its event and its promises, however short it is. */
const messageBytes = 2 * 1024;
/**
 * A stream whose open messages take at most this much counts in a pool of its own, `fewCommands`. So streams with large
 * messages can't crowd out a client with a few commands.
 */
const fewBytes = 4 * smallBytes;
/**
 * Parsed commands can take more memory than their text (`StreamedCommands.builtBytes`). If the open ones take more than
 * this, the stream accepts no further message, even if no other stream needs the memory.
 */
const maxBuiltBytes = 16 * 1024 * 1024;
/**
 * This much of each result is taken to be covered by the memory of its command. Only the rest is counted in addition.
 */
const shortResultBytes = 1024;
/**
 * The most bytes of results that may wait for earlier answers to be sent. It is more than the results of all commands
 * that a node applies together.
 */
const maxResultBytes = 32 * 1024 * 1024;

/** The size of the open messages. */
interface Open {
  commands: number;
  /** Their characters. */
  length: number;
  /** Their `builtBytes` and `messageBytes`. */
  built: number;
  /** The long results of their writes. */
  results: number;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: false });
const moved: End = { code: "moved", ambiguous: false };

/**
 * A stream belongs to one term of its node. So its commands are in the log in the order in which they were sent, and if
 * another leader overwrites one of these entries, it overwrites all later ones too. A client that then continues at the
 * next leader with the first unanswered command neither skips nor repeats a command.
 */
export class CommandStream implements StreamNode {
  /** The name with which the stream was opened. */
  private readonly opening: string;
  private readonly host: CommandStreamHost;
  private term: number;
  private answered: number;
  private readonly open: Open = { commands: 0, length: 0, built: 0, results: 0 };
  /** The part of `open` that belongs to the message whose commands were proposed last. */
  private starting: Open = { ...this.open };
  /** What was read for the message that is being answered. */
  private readBytes = 0;
  /** The messages whose commands are proposed and not answered. */
  private inFlight = 0;
  private sequence: CommandSequence;
  private started: Promise<unknown> = Promise.resolve();
  private answering: Promise<unknown> = Promise.resolve();
  /** Why the stream takes no more commands. */
  private end: End | null = null;
  private isClosed = false;
  /** The memory of the open messages. */
  private readonly share = isolate.memory().share("commands").withinObject();
  /** The memory of the open messages beyond `maxCommandBytes`, which is taken from the pool for request bodies. */
  private readonly excess = isolate.memory().share("bodies").withinObject();
  /**
   * Takes the place of `share` up to `fewBytes`. It needs no timer to renew it, because it lapses only after its
   * commands have timed out.
   */
  private readonly few = isolate.memory().share("fewCommands");
  /** Ends the wait for the client. */
  private stopWaiting: (() => void) | null = null;

  constructor({ name, term, answered }: KeptStream, host: CommandStreamHost) {
    this.opening = name;
    this.term = term;
    this.answered = answered ?? 0;
    this.host = host;
    this.sequence = this.newSequence();
  }

  /** A new stream replaces an earlier one with this name. */
  get name(): string {
    return this.host.reader.name ?? this.opening;
  }

  /** Resolves when the message is answered: until then its object must not hibernate. */
  async receive(message: string | ArrayBuffer): Promise<void> {
    try {
      await this.take(message);
    } catch {
      this.close({ code: "internal", ambiguous: true });
    }
  }

  /** Takes no more commands, and closes the stream when those that it has taken are answered. */
  finish(code: End["code"]): void {
    // A replaced stream must propose nothing more, even if it was about to end for another reason.
    if (this.end === null || code === "replaced") this.end = { code, ambiguous: false };
    if (this.open.commands === 0) this.close(this.end);
  }

  /** Called when the client has closed its end, which must be answered, or the connection has failed. */
  leave(): void {
    this.closeWith(1000, "");
  }

  /**
   * Stores how the stream continues after its node has left memory. It can't continue if commands are unanswered. Nor
   * can it after the node has refused a command without a log entry: only this instance knows that a repetition of that
   * command must not take effect after later ones.
   */
  keep(): void {
    const { opening: name, term, open } = this;
    const continues = open.commands === 0 && !this.isStopped && this.host.reader.endsAtMs !== 0;
    const kept: KeptStream = { name, term, answered: continues ? this.answered : null };
    this.host.connection.keep(encoder.encode(JSON.stringify(kept)));
  }

  get isStopped(): boolean {
    return this.sequence.stoppedBy !== undefined;
  }

  proceed(): void {
    this.sequence = this.newSequence();
  }

  async propose(commands: readonly Uint8Array[]): Promise<readonly CallOutcome[]> {
    const { leader: node, sequence, starting } = this;
    if (node === null) sequence.refusal ??= notLeader;
    else {
      const outcomes = await node.requests.proposeAll(commands, commandTimeoutMs, sequence);
      this.holdResults(starting, outcomes);
      // A closed stream would keep the results until it has the last one.
      if (!this.isClosed) return outcomes;
    }
    return commands.map(() => notLeader);
  }

  async confirm(): Promise<CallOutcome> {
    const node = this.leader;
    return node === null ? notLeader : ((await node.requests.catchUpWith(linearizable)) ?? nothingRead);
  }

  takeRequest(rate: string): boolean {
    const node = this.host.running();
    return node === null || node.requests.rates.take(rate, node.nowMs());
  }

  async query(query: Uint8Array): Promise<CallOutcome> {
    const outcome = (await this.host.running()?.requests.query(query, present)) ?? notLeader;
    if (outcome.done) this.readBytes += outcome.result.length;
    return outcome;
  }

  /** Commands of a replaced stream may still wait at the leader, and its client need not repeat all of them. */
  private newSequence(): CommandSequence {
    return { refusal: null, stopsAtRefusal: this.host.reader.isRepeatable === true, write: this.name || undefined };
  }

  /** This object's node, if it may propose commands of this stream. */
  private get leader(): Node | null {
    const node = this.host.running();
    return node !== null && !this.isOver && leadsIn(node, this.term) ? node : null;
  }

  /** Whether the client may have sent the next commands to another node, or over another connection. */
  private get isOver(): boolean {
    return this.isClosed || this.end?.code === "moved" || this.end?.code === "replaced";
  }

  private async take(message: string | ArrayBuffer): Promise<void> {
    if (this.end !== null || this.isClosed) return;
    if (Date.now() >= (this.host.reader.endsAtMs ?? Number.POSITIVE_INFINITY)) return this.finish("expired");
    const text = textOf(message);
    if (text === undefined) return this.finish("invalid_text");
    if (text.length > maxMessageLength) return this.finish("too_large");
    const { open } = this;
    if (open.length + text.length > maxOpenLength) return this.finish("too_many_commands");
    // A message that has arrived cannot wait for memory.
    let isFitting = open.built <= maxBuiltBytes;
    const fits = (built: number): boolean =>
      (isFitting &&= this.fits(messageBytes + messageCopies * text.length + built));
    const commands = fits(0) ? this.host.reader.read(text, fits) : null;
    if (!fits(commands?.builtBytes ?? 0)) return this.finish("overloaded");
    if (commands === null || open.commands + commands.count > maxOpenCommands) {
      return this.finish("too_many_commands");
    }
    if (commands.count === 0) return;
    const built = messageBytes + (commands.builtBytes ?? 0);
    const own: Open = { commands: commands.count, length: text.length, built, results: 0 };
    this.add(own, 1);
    if (open.commands === own.commands) this.keep();
    const started = this.started.then(() => this.start(commands, own));
    this.started = started;
    const answered = this.answering.then(async () => {
      const isStarted = await started;
      // The reads of a closed stream would take memory for nothing.
      if (this.isClosed) return;
      if (isStarted) await this.answer(commands, own, message);
      else this.close(this.end ?? moved);
    });
    this.answering = answered;
    await answered;
  }

  /** Returns false if this node may not propose the commands. */
  private async start(commands: StreamedCommands, own: Open): Promise<boolean> {
    if (this.inFlight === 0) await this.rejoin();
    if (this.leader === null) this.end ??= moved;
    if (this.isOver) return false;
    this.inFlight += 1;
    this.starting = own;
    await commands.start(this);
    return true;
  }

  /**
   * A node that has left memory leads again only in another term. It may continue the stream if no other node has led since:
   * the client may have sent the same commands to that one.
   */
  private async rejoin(): Promise<void> {
    const node = this.host.running();
    if (node === null || leadsIn(node, this.term)) return;
    const [{ driver }, nowMs] = [node, node.nowMs()];
    driver.wakeGroup(null, nowMs);
    const isLed = (): true | undefined => (driver.raft.role === "leader" || isLedElsewhere(node) ? true : undefined);
    await driver.waitUntil(isLed, nowMs + commandTimeoutMs, nowMs);
    if (!leadsIn(node, this.term + 1) || (await node.requests.catchUpWith(linearizable)) !== null) return;
    if (leadsIn(node, this.term + 1)) this.term += 1;
  }

  private async answer(commands: StreamedCommands, own: Open, message: string | ArrayBuffer): Promise<void> {
    this.readBytes = 0;
    const answers = await commands.answer();
    const { count, lost } = answers;
    this.inFlight -= 1;
    if (count > 0 && !(await this.drains(this.readBytes))) return this.close({ code: "slow", ambiguous: true });
    if (this.isClosed) return;
    // Only now, so that no two long texts are in the isolate at once.
    const { text } = answers;
    if (text !== "") this.host.connection.write(typeof message === "string" ? text : encoder.encode(text));
    this.answered += count;
    this.add(own, -1);
    if (lost !== null) {
      return this.close(this.end?.code === "replaced" ? { ...this.end, ambiguous: lost.ambiguous } : lost);
    }
    if (this.open.commands > 0) return;
    if (this.end === null) this.keep();
    else this.close(this.end);
  }

  /** Waits until the client has read enough. Returns false if it does not. Meanwhile what was read counts as unsent. */
  private async drains(length: number): Promise<boolean> {
    const { connection } = this.host;
    if (this.isClosed || connection.pendingBytes <= maxUnreadBytes) return true;
    const memory = isolate.memory();
    const share = memory.share("answers").withinObject();
    const { promise, resolve } = Promise.withResolvers<boolean>();
    const sinceMs = Date.now();
    share.hold(length > smallBytes ? length : 0);
    share.keep(() => {
      const isBlocking =
        (share.bytes > 0 && memory.load("answers") >= 1) ||
        [this.share, this.excess].some(({ bytes, isWanted }) => bytes > 0 && isWanted);
      if (Date.now() - sinceMs >= (isBlocking ? maxBlockingMs : maxFullMs)) resolve(false);
    });
    this.stopWaiting = () => resolve(false);
    connection.onRoom(() => resolve(true));
    return await promise.finally(() => share.release());
  }

  private close({ code, ambiguous }: End): void {
    const reason: StreamEnd = { code, ambiguous, answered: this.answered };
    this.closeWith(streamEnds[code], JSON.stringify(reason));
  }

  private closeWith(code: number, reason: string): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.share.release();
    this.excess.release();
    this.few.release();
    this.stopWaiting?.();
    this.host.connection.close(code, reason);
    this.host.onClosed();
  }

  /**
   * Counts the memory of results that wait to be sent. The writes have taken effect, so their results can only wait or
   * be dropped. They do not count in the pool `answers`, because the reads of their own message would then wait for
   * them.
   */
  private holdResults(own: Open, outcomes: readonly CallOutcome[]): void {
    let bytes = 0;
    for (const outcome of outcomes) if (outcome.done) bytes += Math.max(0, outcome.result.length - shortResultBytes);
    if (bytes === 0 || this.isClosed) return;
    const results = this.open.results + bytes;
    const mustWait = this.open.results > 0 || this.host.connection.pendingBytes > maxUnreadBytes;
    if (results > maxResultBytes || (results > fewBytes && mustWait && !this.fits(bytes))) {
      return this.close({ code: "overloaded", ambiguous: true });
    }
    own.results += bytes;
    this.add({ commands: 0, length: 0, built: 0, results: bytes }, 1);
  }

  /** Whether there is memory for so much more. */
  private fits(moreBytes: number): boolean {
    const bytes = bytesOf(this.open) + moreBytes;
    if (bytes <= fewBytes) return this.few.fits(bytes);
    // The two shares would each pass this check.
    if (isolate.memory().isCrowdedOut("bodies", bytes)) return false;
    return this.share.fits(Math.min(bytes, maxCommandBytes)) && this.excess.fits(bytes - maxCommandBytes);
  }

  private add({ commands, length, built, results }: Open, sign: 1 | -1): void {
    const { open } = this;
    open.commands += sign * commands;
    open.length += sign * length;
    open.built += sign * built;
    open.results += sign * results;
    const bytes = bytesOf(open);
    this.few.hold(bytes <= fewBytes ? bytes : 0, commandTimeoutMs + maxFullMs);
    this.share.holdBeyond(fewBytes, Math.min(bytes, maxCommandBytes));
    this.excess.holdBeyond(0, bytes - maxCommandBytes);
  }
}

function bytesOf({ length, built, results }: Open): number {
  return messageCopies * length + built + results;
}

const linearizable = { consistency: "linearizable", bounds: {}, timeoutMs: commandTimeoutMs } as const;
const present = { consistency: "stale", bounds: {}, timeoutMs: commandTimeoutMs } as const;
const nothingRead: CallOutcome = { done: true, result: new Uint8Array(0), index: 0 };

function leadsIn({ driver }: Node, term: number): boolean {
  return driver.raft.role === "leader" && driver.raft.term === term;
}

/** Whether the node knows that another one leads. */
export function isLedElsewhere({ driver }: Node): boolean {
  const { id, leader } = driver.raft;
  return leader !== null && leader !== id;
}

/** Undefined for bytes that are not UTF-8. */
function textOf(message: string | ArrayBuffer): string | undefined {
  if (typeof message === "string") return message;
  try {
    return decoder.decode(message);
  } catch {
    return undefined;
  }
}
