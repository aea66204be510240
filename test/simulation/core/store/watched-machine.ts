/** Adds subscriptions to a small store: subscribers receive its newest revision. */

import { ByteReader, ByteWriter } from "../../../../src/support/bytes/records.ts";
import type { Sink, Subscription } from "../../../../src/node/contract/streams.ts";
import type { CommittedCommand, StateMachine } from "../../../../src/node/state-machine.ts";
import { TimedMachine } from "./timed-machine.ts";

interface Subscriber {
  readonly sink: Sink;
  toldRevision: number;
}

export class WatchedMachine implements StateMachine {
  readonly nextTimerMs?: () => number | null;
  readonly timerCommand?: () => Uint8Array;
  private readonly inner: StateMachine;
  private readonly revision: () => number;
  private readonly subscribers = new Set<Subscriber>();

  constructor(inner: StateMachine, revision: () => number) {
    this.inner = inner;
    this.revision = revision;
    if (!(inner instanceof TimedMachine)) return;
    this.nextTimerMs = () => inner.nextTimerMs();
    this.timerCommand = () => inner.timerCommand();
  }

  get tables(): readonly string[] | undefined {
    return this.inner.tables;
  }

  apply(commands: readonly CommittedCommand[]): Uint8Array[] {
    return this.inner.apply(commands);
  }

  predictResult(command: CommittedCommand): Uint8Array | null {
    return this.inner.predictResult?.(command) ?? null;
  }

  predictAfter(earlier: readonly CommittedCommand[], command: CommittedCommand): Uint8Array | null {
    return this.inner.predictAfter?.(earlier, command) ?? null;
  }

  query(query: Uint8Array, timeMs: number): Uint8Array {
    return this.inner.query(query, timeMs);
  }

  subscribe(request: Uint8Array, sink: Sink): Subscription {
    const subscriber: Subscriber = { sink, toldRevision: decodeRevision(request) };
    this.subscribers.add(subscriber);
    this.tell(subscriber);
    return {
      resumption: () => encodeRevision(subscriber.toldRevision),
      close: () => void this.subscribers.delete(subscriber),
    };
  }

  publish(): void {
    for (const subscriber of this.subscribers) this.tell(subscriber);
  }

  private tell(subscriber: Subscriber): void {
    const revision = this.revision();
    if (revision <= subscriber.toldRevision) return;
    subscriber.toldRevision = revision;
    subscriber.sink.write(encodeRevision(revision));
  }
}

export function encodeRevision(revision: number): Uint8Array {
  return new ByteWriter(8).u53(revision).finish();
}

export function decodeRevision(bytes: Uint8Array): number {
  return new ByteReader(bytes).u53();
}
