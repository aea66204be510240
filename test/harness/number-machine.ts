/** A state machine that appends numbers to a list, and sends each to its subscribers with its position. */

import type { Sink, Subscription } from "../../src/node/contract/streams.ts";
import type { Sql } from "../../src/support/sql/sql.ts";
import type { CommittedCommand, StateMachine } from "../../src/node/state-machine.ts";

/** The request of a subscriber. */
export interface NumbersRequest {
  /** The first position to send; null for the next one. */
  readonly from: number | null;
  /** If true, the stream begins with `opened <count>`. */
  readonly opening: boolean;
  readonly binary: boolean;
  /** The stream ends with `slow` if its connection has more unsent bytes than this. */
  readonly maxPendingBytes: number;
  /** If true, `at <milliseconds>` is written when time passes. */
  readonly ticks: boolean;
  /** The stream ends after this position. */
  readonly to: number | null;
  /** If true, the subscriber may send messages, which are returned. */
  readonly echo: boolean;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder();

export function numbersRequest(request: Partial<NumbersRequest> = {}): Uint8Array {
  return encoder.encode(JSON.stringify(request));
}

interface Subscriber {
  readonly sink: Sink;
  readonly request: NumbersRequest;
  /** The next position. */
  next: number;
}

export class NumberMachine implements StateMachine {
  readonly tables = ["numbers"];
  private readonly sql: Sql;
  private readonly subscribers = new Set<Subscriber>();

  constructor(sql: Sql) {
    this.sql = sql;
    sql.exec("CREATE TABLE IF NOT EXISTS numbers (place INTEGER PRIMARY KEY, number TEXT NOT NULL)");
  }

  apply(commands: readonly CommittedCommand[]): Uint8Array[] {
    return commands.map(({ command }) => {
      this.sql.exec("INSERT INTO numbers (number) VALUES (?)", decoder.decode(command));
      return encoder.encode(String(this.count()));
    });
  }

  query(): Uint8Array {
    return encoder.encode(String(this.count()));
  }

  subscribe(bytes: Uint8Array, sink: Sink): Subscription {
    const given = JSON.parse(decoder.decode(bytes)) as Partial<NumbersRequest>;
    const defaults = { from: null, opening: false, binary: false, maxPendingBytes: 1e9, ticks: false, to: null };
    const request: NumbersRequest = { echo: false, ...defaults, ...given };
    const subscriber: Subscriber = { sink, request, next: request.from ?? this.count() + 1 };
    this.subscribers.add(subscriber);
    if (request.echo) sink.onMessage?.(async (message) => this.write(subscriber, `echo ${JSON.stringify(message)}`));
    if (request.opening) this.write(subscriber, `opened ${this.count()}`);
    this.tell(subscriber);
    return {
      resumption: () => numbersRequest({ ...request, opening: false, from: subscriber.next }),
      close: () => void this.subscribers.delete(subscriber),
      ...(request.ticks && { tick: (nowMs: number) => this.write(subscriber, `at ${nowMs}`) }),
    };
  }

  publish(): void {
    for (const subscriber of this.subscribers) this.tell(subscriber);
  }

  private tell(subscriber: Subscriber): void {
    const { sink, request } = subscriber;
    const found = this.sql.exec<{ place: number; number: string }>(
      "SELECT * FROM numbers WHERE place >= ? ORDER BY place",
      subscriber.next,
    );
    for (const { place, number } of found) {
      if (sink.pendingBytes > request.maxPendingBytes) return this.end(subscriber, `slow ${subscriber.next}`);
      this.write(subscriber, `${place}=${number}`);
      subscriber.next = place + 1;
      if (place === request.to) return this.end(subscriber, "complete");
    }
  }

  private end(subscriber: Subscriber, reason: string): void {
    this.write(subscriber, reason);
    subscriber.sink.end();
    this.subscribers.delete(subscriber);
  }

  private write({ sink, request }: Subscriber, message: string): void {
    sink.write(request.binary ? encoder.encode(message) : message);
  }

  private count(): number {
    const [row] = this.sql.exec<{ count: number }>("SELECT count(*) AS count FROM numbers");
    return row?.count ?? 0;
  }
}
