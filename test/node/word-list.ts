/** A state machine for tests, with a database that survives restarts. */

import { SqlNodeStorage } from "../../src/node/storage/sql-storage.ts";
import type { Sql } from "../../src/support/sql/sql.ts";
import type { CommittedCommand, StateMachine } from "../../src/node/state-machine.ts";
import type { Configuration } from "../../src/raft/configuration.ts";
import { NodeSql } from "../harness/node-sql.ts";

/** The database of a node, which survives restarts. */
export class Disk {
  readonly sql = new NodeSql();

  constructor(configuration: Configuration) {
    const identity = { group: "g", node: "n1", groupId: "f00d", storageId: "beef" };
    this.storage().create(identity, configuration);
  }

  storage(): SqlNodeStorage {
    return new SqlNodeStorage(this.sql, (work) => this.sql.transaction(work));
  }

  /** All applied commands, in order. */
  words(): string[] {
    return new WordList(this.sql).words();
  }
}

/**
 * Stores words, and returns all words so far as the result of each. The word `timer <ms>` sets a timer, which adds the
 * word `ring` when it is due.
 */
export class WordList implements StateMachine {
  readonly tables = ["words"];
  /** Throws for this word after writing it. */
  failsAt: string | null = null;
  /** Returns one result too few. */
  forgetsResult = false;
  private readonly sql: Sql;

  constructor(sql: Sql) {
    this.sql = sql;
    sql.exec("CREATE TABLE IF NOT EXISTS words (position INTEGER PRIMARY KEY, word TEXT)");
  }

  apply(commands: readonly CommittedCommand[]): Uint8Array[] {
    const results = commands.map(({ command, timeMs }) => {
      const word = decode(command) === ring ? `${ring} ${timeMs}` : decode(command);
      this.sql.exec("INSERT INTO words (word) VALUES (?)", word);
      if (word === this.failsAt) throw new Error(`broken by ${word}`);
      return encode(this.words().join(" "));
    });
    return this.forgetsResult ? results.slice(1) : results;
  }

  query(query: Uint8Array): Uint8Array {
    return encode(`${decode(query)}: ${this.words().join(" ")}`);
  }

  nextTimerMs(): number | null {
    const words = this.words();
    const rungMs = Math.max(...this.times(words, ring));
    const waiting = this.times(words, "timer").filter((timerMs) => timerMs > rungMs);
    return waiting.length === 0 ? null : Math.min(...waiting);
  }

  timerCommand(): Uint8Array {
    return encode(ring);
  }

  words(): string[] {
    const rows = this.sql.exec<{ word: string }>("SELECT word FROM words ORDER BY position");
    return rows.toArray().map(({ word }) => word);
  }

  private times(words: readonly string[], kind: string): number[] {
    return words.filter((word) => word.startsWith(`${kind} `)).map((word) => Number(word.slice(kind.length + 1)));
  }
}

const ring = "ring";

export function encode(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}

export function decode(bytes: Uint8Array): string {
  return new TextDecoder().decode(bytes);
}
