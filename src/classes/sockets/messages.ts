/**
 * The messages that an object has sent to its topics, of which the newest are kept for connections that come back.
 *
 * `this.send()` only adds a numbered row to this replicated table, in the same transaction as the method's other
 * writes. Each node then sends the rows that it has applied to its own clients (`Live`). A client remembers the last
 * number that it has seen. After a lost connection it continues from there, at any node. If there is a gap before the
 * oldest row, it gets the object's state again instead.
 */

import { numbersPerMs } from "../../node/protocol/membership.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { wholeJsonUpTo } from "../codec/bounded-json.ts";

/** `message` was sent by a method. The others announce that clients have connected or left. */
export type MessageEvent = "message" | "joined" | "left";

export interface SentMessage {
  /** Counted over all topics. */
  readonly number: number;
  readonly topic: string;
  readonly event: MessageEvent;
  /** JSON. */
  readonly body: string;
}

export interface SendingTime {
  readonly timeMs: number;
}

/**
 * How many messages are kept, and for how long. A connection that comes back later is told that it has missed
 * something.
 */
const keptMessages = 1000;
const keptMs = 3_600_000;
/**
 * Only one of this many new messages deletes old ones, unless one has expired. A deletion costs each node more than the
 * insertion does.
 */
const deletionInterval = 16;
/**
 * The most old messages that are deleted at once, by a new message and by the timer. An object whose storage is full
 * refuses calls, and so relies on the timer.
 */
const deletedAtOnce = { message: 3 * deletionInterval, timer: 100 } as const;

const maxMessageLength = 65_536;
/**
 * `after` stops at this many bytes, because a message that announces many connections can have more than a megabyte.
 */
const maxReadBytes = 1024 * 1024;
const maxTopicLength = 256;
/**
 * A forced recovery skips this many numbers. Clients may have seen messages that were lost with the majority, and must
 * not take new messages with the same numbers for those.
 */
const recoveryGap = 1_000_000;

type MessageRow = { number: number; topic: string; event: MessageEvent; body: string };

export class Messages {
  private readonly sql: Sql;

  constructor(sql: Sql) {
    this.sql = sql;
    sql.exec(`CREATE TABLE IF NOT EXISTS replicated_messages (number INTEGER PRIMARY KEY, time_ms INTEGER NOT NULL,
      topic TEXT NOT NULL, event TEXT NOT NULL, body TEXT NOT NULL)`);
  }

  /** Sends any value that can be serialized as JSON. */
  send(topic: string, message: unknown, time: SendingTime): void {
    checkTopic(topic);
    const body = wholeJsonUpTo(message, maxMessageLength, "A message");
    if (body === undefined) throw new TypeError("send() takes a topic, and a message that can be serialized as JSON.");
    this.add(topic, "message", body, time);
  }

  add(topic: string, event: MessageEvent, body: string, { timeMs }: SendingTime): void {
    // The statement computes the number itself. A number from the leader could be outdated when the statement is
    // repeated, because a forced recovery renumbers the messages.
    this.sql.exec(
      "INSERT INTO replicated_messages SELECT ifnull(max(number), 0) + 1, ?, ?, ?, ? FROM replicated_messages",
      timeMs,
      topic,
      event,
      body,
    );
    if (this.isDeletionDue(timeMs)) this.deleteOld(timeMs, "message");
  }

  private isDeletionDue(timeMs: number): boolean {
    const select = `SELECT time_ms < ? OR (SELECT max(number) FROM replicated_messages) % ? = 0 AS due
      FROM replicated_messages ORDER BY number LIMIT 1`;
    return this.sql.exec<{ due: number }>(select, timeMs - keptMs, deletionInterval).toArray()[0]?.due === 1;
  }

  hasOld(timeMs: number): boolean {
    const select = "SELECT number FROM replicated_messages WHERE time_ms < ? ORDER BY number LIMIT 1";
    const [oldest] = this.sql.exec<{ number: number }>(select, timeMs - keptMs).toArray();
    return oldest !== undefined && oldest.number < this.last;
  }

  /** The time at which the oldest message may be deleted, or null. A row without a topic is no message. */
  get firstExpiryMs(): number | null {
    const select = "SELECT time_ms AS timeMs FROM replicated_messages WHERE topic <> '' ORDER BY number LIMIT 1";
    const [oldest] = this.sql.exec<{ timeMs: number }>(select).toArray();
    return oldest === undefined ? null : oldest.timeMs + keptMs + 1;
  }

  /** Replaces the newest message, if it is the only one and has expired. A client that lacks it finds a gap. */
  deleteLast(timeMs: number): void {
    const { last } = this;
    if ((this.firstExpiryMs ?? Infinity) <= timeMs && this.number("min") === last) this.restartAt(last + 1, timeMs);
  }

  deleteOld(timeMs: number, by: keyof typeof deletedAtOnce): void {
    const [last, oldest] = [
      "SELECT max(number) FROM replicated_messages",
      "SELECT number, time_ms FROM replicated_messages",
    ];
    this.sql.exec(
      // The newest stays, because the next number follows from it.
      `DELETE FROM replicated_messages WHERE number IN (SELECT number FROM (${oldest} ORDER BY number LIMIT ?)
        WHERE number <= (${last}) - ? OR (time_ms < ? AND number < (${last})))`,
      deletedAtOnce[by],
      keptMessages,
      timeMs - keptMs,
    );
  }

  /** The number of the newest message; 0 before the first one. */
  get last(): number {
    return this.number("max");
  }

  /** Whether all messages after this one are still here. */
  hasAllAfter(number: number): boolean {
    return number <= this.last && number >= this.number("min") - 1;
  }

  /** Returns up to `limit` messages, and no further one after `maxReadBytes`. */
  after(number: number, limit: number): readonly SentMessage[] {
    const following = "FROM replicated_messages WHERE number > ? ORDER BY number LIMIT ?";
    const sizes = this.sql.exec<{ bytes: number }>(`SELECT octet_length(body) AS bytes ${following}`, number, limit);
    let sum = 0;
    const count = sizes.toArray().findIndex(({ bytes }) => (sum += bytes) >= maxReadBytes) + 1 || limit;
    return this.sql.exec<MessageRow>(`SELECT number, topic, event, body ${following}`, number, count).toArray();
  }

  /** Uses no number again that a lost node may have given to another message. */
  recovered(): void {
    const { last } = this;
    if (last === 0) return this.restartAt(recoveryGap, 0);
    this.sql.exec("DELETE FROM replicated_messages WHERE number < ?", last);
    this.sql.exec("UPDATE replicated_messages SET number = number + ?", recoveryGap);
  }

  /**
   * Makes every client get the state again, after a change that no message describes. The numbers continue from the time, because
   * a client can still have one of a deleted object.
   */
  restart({ timeMs }: SendingTime): void {
    this.restartAt(Math.max(this.last + 2, timeMs * numbersPerMs), timeMs);
  }

  /** No client has the empty topic. The gap before this number counts as deleted messages. */
  private restartAt(number: number, timeMs: number): void {
    this.sql.exec("INSERT INTO replicated_messages VALUES (?, ?, '', 'message', 'null')", number, timeMs);
    this.sql.exec("DELETE FROM replicated_messages WHERE number < ?", number);
  }

  private number(which: "min" | "max"): number {
    const select = `SELECT ifnull(${which}(number), 0) AS number FROM replicated_messages`;
    return this.sql.exec<{ number: number }>(select).toArray()[0]?.number ?? 0;
  }
}

export function checkTopic(topic: unknown): void {
  if (typeof topic === "string" && topic !== "" && topic.length <= maxTopicLength) return;
  throw new TypeError(`A topic must be a string of 1 to ${maxTopicLength} characters.`);
}
