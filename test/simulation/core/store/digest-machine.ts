/** A state machine with a digest of all applied commands, their order and their results. */

import type { Sink, Subscription } from "../../../../src/node/contract/streams.ts";
import type { DigestPart } from "../../../../src/support/sql/digest-tables.ts";
import type { HostedMachine } from "../../../../src/node/contract/internal.ts";
import type { CommittedCommand } from "../../../../src/node/state-machine.ts";
import type { AppliedCommand } from "../disk/write-record.ts";

export interface MachineListener {
  applied(command: AppliedCommand): void;
  /** Called before the state is read. */
  queried(): void;
  /** Called when a result is returned before its command is applied. */
  foreseen(): void;
}

export class DigestMachine implements HostedMachine {
  readonly predictResult?: (command: CommittedCommand) => Uint8Array | null;
  readonly predictAfter?: (earlier: readonly CommittedCommand[], command: CommittedCommand) => Uint8Array | null;
  readonly nextTimerMs?: () => number | null;
  readonly timerCommand?: () => Uint8Array;
  readonly subscribe?: (request: Uint8Array, sink: Sink) => Subscription;
  readonly isUnwatched?: (command: Uint8Array) => boolean;
  readonly publish?: () => void;
  readonly hasPendingMessages?: () => boolean;
  private readonly inner: HostedMachine;
  private readonly listener: MachineListener;
  private applied: number;

  /** @param digest the digest of all commands from before this node's start */
  constructor(inner: HostedMachine, digest: number, listener: MachineListener) {
    this.inner = inner;
    this.applied = digest;
    this.listener = listener;
    // Optional methods that the machine does not have must be missing here, too.
    if (inner.predictResult !== undefined) {
      this.predictResult = (command) => this.lookAhead(() => inner.predictResult?.(command));
    }
    if (inner.predictAfter !== undefined) {
      this.predictAfter = (earlier, command) => this.lookAhead(() => inner.predictAfter?.(earlier, command));
    }
    if (inner.nextTimerMs !== undefined) this.nextTimerMs = () => inner.nextTimerMs?.() ?? null;
    if (inner.timerCommand !== undefined) this.timerCommand = this.reading(inner.timerCommand.bind(inner));
    if (inner.subscribe !== undefined) this.subscribe = this.reading(inner.subscribe.bind(inner));
    if (inner.isUnwatched !== undefined) this.isUnwatched = inner.isUnwatched.bind(inner);
    if (inner.publish !== undefined) this.publish = this.reading(inner.publish.bind(inner));
    if (inner.hasPendingMessages !== undefined) {
      this.hasPendingMessages = this.reading(inner.hasPendingMessages.bind(inner));
    }
  }

  get tables(): readonly string[] | undefined {
    return this.inner.tables;
  }

  get rules(): number {
    return this.inner.rules ?? 0;
  }

  apply(commands: readonly CommittedCommand[]): Uint8Array[] {
    const results = this.inner.apply(commands);
    for (const [position, { index, timeMs, command }] of commands.entries()) {
      this.applied = addNumber(addNumber(this.applied, index), timeMs);
      const result = results[position] ?? new Uint8Array(0);
      this.applied = addBytes(addBytes(this.applied, command), result);
      this.listener.applied({ index, digest: this.applied, result });
    }
    return results;
  }

  /** Nodes compare the store's own digests. For a store without any, they compare what they have applied. */
  digest(from: string, work: number): DigestPart {
    this.listener.queried();
    // Short parts, so that a pass over a small store has several.
    return (
      this.inner.digest?.(from, Math.min(work, 16)) ?? { version: "", value: `${this.applied}`, next: "", work: 1 }
    );
  }

  /** After the storage was replaced, reads of the tables find none. */
  private reading<Inputs extends readonly unknown[], Result>(
    look: (...inputs: Inputs) => Result,
  ): (...inputs: Inputs) => Result {
    return (...inputs) => {
      this.listener.queried();
      return look(...inputs);
    };
  }

  private lookAhead(predict: () => Uint8Array | null | undefined): Uint8Array | null {
    this.listener.queried();
    const result = predict() ?? null;
    if (result !== null) this.listener.foreseen();
    return result;
  }

  query(query: Uint8Array, timeMs: number): Uint8Array {
    this.listener.queried();
    return this.inner.query(query, timeMs);
  }
}

function addNumber(digest: number, value: number): number {
  return Math.imul(digest ^ (value >>> 0), 0x0100_0193) >>> 0;
}

/** The Fowler-Noll-Vo hash, 32 bits. */
function addBytes(digest: number, bytes: Uint8Array): number {
  let hash = addNumber(digest, bytes.length);
  for (const byte of bytes) hash = Math.imul(hash ^ byte, 0x0100_0193);
  return hash >>> 0;
}
