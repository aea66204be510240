/** The class of the fleet's rooms, and the ledger by which a room's data is checked. */

import assert from "node:assert/strict";
import { RpcTarget } from "cloudflare:workers";

export interface Content {
  readonly lines: readonly string[];
  /** A stored value that counts the lines. */
  readonly count: number | undefined;
}

interface Receipt {
  readonly position: number;
  readonly id: string;
}

export type Report = (line: string, position: number) => unknown;

export class Pen extends RpcTarget {
  readonly #room: PlainRoom;

  constructor(room: PlainRoom) {
    super();
    this.#room = room;
  }

  say(line: string): number {
    return this.#room.say(line).position;
  }

  sayEach(lines: readonly string[], report: Report): Promise<void> {
    return this.#room.sayEach(lines, report);
  }
}

export class PlainRoom {
  readonly #ctx: DurableObjectState;

  constructor(ctx: DurableObjectState) {
    this.#ctx = ctx;
    ctx.storage.sql.exec("CREATE TABLE IF NOT EXISTS lines (position INTEGER PRIMARY KEY, text TEXT)");
  }

  /** Returns the position of the first line. A repeated call adds the lines again. */
  say(...lines: string[]): Receipt {
    const { sql, kv } = this.#ctx.storage;
    const position = kv.get<number>("count") ?? 0;
    for (const text of lines) sql.exec("INSERT INTO lines (text) VALUES (?)", text);
    kv.put("count", position + lines.length);
    return { position, id: String(this.#ctx.id) };
  }

  /** Reports the position of each line before it adds the next one. */
  async sayEach(lines: readonly string[], report: Report): Promise<void> {
    for (const line of lines) await report(line, this.say(line).position);
  }

  pen(): Pen {
    return new Pen(this);
  }

  async remindAt(timeMs: number): Promise<void> {
    await this.#ctx.storage.setAlarm(timeMs);
  }

  /** No alarm is due within a scene, so the ledger rejects this line. */
  alarm(): void {
    this.say("an early alarm");
  }

  async content(): Promise<Content & { readonly alarmMs: number | null }> {
    const { storage } = this.#ctx;
    const rows = storage.sql.exec<{ text: string }>("SELECT text FROM lines ORDER BY position").toArray();
    return { lines: rows.map(({ text }) => text), count: storage.kv.get("count"), alarmMs: await storage.getAlarm() };
  }
}

const lineLength = 100;

/** What the callers of one room have sent, and what the room has acknowledged. */
export class Ledger {
  private readonly room: string;
  /** The position of each line. It is null if the call has failed, and so the line may or may not be there. */
  private readonly sent = new Map<string, number | null>();

  constructor(room: string) {
    this.room = room;
  }

  newLine(): string {
    const line = `line ${this.sent.size} of ${this.room}`.padEnd(lineLength);
    this.sent.set(line, null);
    return line;
  }

  acknowledge(lines: readonly string[], position: number): void {
    for (const [at, line] of lines.entries()) this.sent.set(line, position + at);
  }

  /** If both sides of a move had taken writes, two lines would have been given one position. */
  check({ lines, count }: Content, where: string): void {
    const fail = (line: string, fault: string): never => assert.fail(`${line.trim()} is ${fault} in ${where}`);
    for (const [at, line] of lines.entries()) {
      if (!this.sent.has(line)) fail(line, "unexpected");
      if (lines.indexOf(line) !== at) fail(line, "doubled");
    }
    for (const [line, position] of this.sent) {
      if (position !== null && lines[position] !== line) fail(line, lines.includes(line) ? "misplaced" : "lost");
    }
    assert.equal(count, lines.length, `the value of ${this.room} does not match its rows in ${where}`);
  }
}
