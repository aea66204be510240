/** Keeps the commands of one connection in their order, also if the client repeats them over the next one. */

import { unorderedRead } from "../cluster/store/batch.ts";
import { ApiError } from "../cluster/errors.ts";
import { cancellationOf } from "../cluster/store/idempotency.ts";
import type { CommandResult } from "../kv/model.ts";
import { hasWritten } from "../kv/operations.ts";
import { maxOpenCommands, type StreamNode } from "../protocol/stream.ts";

/** The result of a command, or why it has none. */
export type Written = CommandResult | ApiError;

/** The outcome of a line. */
export interface Outcome {
  readonly isWrite?: boolean;
  /** Missing for a line without a command. */
  readonly result?: Written;
}

/** A message whose commands are proposed, and not answered yet. */
interface OpenMessage {
  readonly settled: Promise<readonly Outcome[]>;
  readonly hasWrites: boolean;
}

export class StreamOrder {
  /** The latest revision that an answered command has seen or written. */
  revision = 0;
  private readonly open: OpenMessage[] = [];
  /** One for each write that the node has refused before the log could decide it; see `cancellationOf`. */
  private readonly cancellations: Uint8Array[] = [];
  private isLost = false;
  /** The ids of the reads so far, while a command may still be the repetition of one from an earlier connection. */
  private readIds: Set<string> | null = new Set();
  private commands = 0;

  /** A client repeats commands only at the beginning of a connection, and at most `maxOpenCommands`. */
  endRepetitions(): void {
    this.readIds = null;
  }

  /**
   * Counts the next command. Returns true for a read that may have been decided over an earlier connection. A read that only
   * uses an id again is a new one.
   */
  mayBeRepeatedRead(readId: string | undefined): boolean {
    this.commands += 1;
    if (this.commands > maxOpenCommands) this.endRepetitions();
    if (readId === undefined || this.readIds === null || this.readIds.has(readId)) return false;
    this.readIds.add(readId);
    return true;
  }

  /** Records a write that the node has refused. A client repeats only its last `maxOpenCommands` writes. */
  refused(command: Uint8Array): void {
    const cancellation = cancellationOf(command);
    if (cancellation !== undefined) this.cancellations.push(cancellation);
    if (this.cancellations.length > maxOpenCommands) this.cancellations.shift();
  }

  /**
   * Resumes a stream that a refusal has stopped, so that its client can free space. Returns what must be proposed first: the
   * answer with the refusal may be lost, and a repetition would then put the refused writes behind the next ones.
   */
  async proceed(node: StreamNode): Promise<readonly Uint8Array[]> {
    if (!node.isStopped) return [];
    await Promise.all(this.open.map(({ settled }) => settled));
    if (this.isLost) return [];
    node.proceed();
    return this.cancellations.splice(0);
  }

  proposed(message: OpenMessage): void {
    this.open.push(message);
  }

  /** Called for a command without a result or a final refusal. No later one may be proposed. */
  lost(): void {
    this.isLost = true;
  }

  /** Called for one message after the other. */
  answered(): void {
    this.open.shift();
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
export function limitOf({ isWrite, result: written }: Outcome): number | ApiError | undefined {
  if (isWrite !== true || written === undefined) return undefined;
  if (written instanceof ApiError) return written.ambiguous ? unorderedRead(written.code) : undefined;
  if (written.status === "txn") return hasWritten(written.txn) ? written.revision - 1 : undefined;
  return isForgotten(written) ? unorderedRead("result_forgotten") : undefined;
}

export function isForgotten(written: Written | undefined): boolean {
  if (written === undefined || written instanceof ApiError) return false;
  return written.status === "refused" && written.refusal.reason === "result_forgotten";
}
