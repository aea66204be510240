/** One node of a replicated class over a database in memory, for tests that pass it commands. */

import {
  type CallResult,
  callIdBytes,
  decodeResult,
  encodeCall,
  encodeWrite,
  seedBytes,
} from "../../src/classes/codec/call-codec.ts";
import { ClassMachine } from "../../src/classes/machine/class-machine.ts";
import { Instances } from "../../src/classes/instance/instances.ts";
import type { ReplicatedClass, Scope } from "../../src/classes/base/replicated-class.ts";
import type { Effects } from "../../src/classes/effects/effects.ts";
import { thrownText } from "../../src/classes/base/thrown-text.ts";
import type { FreeSpace } from "../../src/node/contract/preparation.ts";
import type { Sql } from "../../src/support/sql/sql.ts";
import type { CommittedCommand } from "../../src/node/state-machine.ts";
import { NodeSql } from "../harness/node-sql.ts";

/** A class under test, without the Durable Object around it. */
export abstract class TestClass {
  scope!: Scope;

  get sql(): Sql {
    return this.scope.sql;
  }

  abstract create(): unknown;
  migrate(_from: number): unknown {
    return undefined;
  }
}

export interface ClassOptions {
  readonly version?: number;
  readonly reads?: readonly string[];
  readonly earlierValues?: Record<string, unknown>;
  /** Leaves it to the log to create the tables of a new node. */
  readonly isEmpty?: boolean;
  /** The storage of an earlier node with other code. A new node gets its tables at once. */
  readonly sql?: NodeSql;
}

export class ClassNode {
  readonly sql: NodeSql;
  readonly machine: ClassMachine;
  readonly object: ReplicatedClass;
  /** The errors of methods that no caller waited for. */
  readonly failures: string[] = [];
  /** The last entry of the log that the node has applied. */
  index = 0;
  /** What it has applied. */
  readonly log: CommittedCommand[] = [];
  /** What the node's clock shows. */
  nowMs = 0;
  space: FreeSpace | undefined;

  constructor(instance: TestClass, options: ClassOptions = {}) {
    const { version = 1, reads = [], isEmpty = false, sql = new NodeSql() } = options;
    this.sql = sql;
    this.object = {
      version,
      leads: () => false,
      reads,
      storedBytes: () => this.sql.databaseSize,
      methodOf: (name) => {
        const method: unknown = Reflect.get(instance, name);
        if (typeof method !== "function") return undefined;
        return { run: (...args) => method.apply(instance, args) as unknown, isAsync: false };
      },
      migration: (from) => ({ run: () => (from === 0 ? instance.create() : instance.migrate(from)), isAsync: false }),
      instances: new Instances(),
      earlierValues: () => Object.entries(options.earlierValues ?? {}),
      validationError: () => null,
      enter: (scope) => {
        instance.scope = scope;
        return () => undefined;
      },
      attemptAsync: (work) => this.attemptAsync(work),
      attempt: (work) => this.attempt(work),
      circumstances: () => ({ timeMs: this.nowMs, seed: new Uint8Array(seedBytes).fill(this.index % 256), hosts: [] }),
      makeEffects: () => {},
      clients: { changed: () => {}, receive: async () => {}, refused: () => {}, updateTables: async () => {} },
      effectFailed: ({ effect, outcome, reason }) => this.failures.push(`${effect} ${outcome}: ${reason}`),
      failed: (method, error) => this.failures.push(`${method}: ${thrownText(error)}`),
    };
    this.machine = new ClassMachine(this.sql, this.object);
    if (!isEmpty && options.sql === undefined) this.apply(this.machine.timerCommand());
  }

  /** Runs the command as the leader of a group, and applies its effects here and on `others`. */
  apply(
    command: Uint8Array,
    { timeMs = 0, rules = this.machine.rules }: Partial<CommittedCommand> = {},
    others: readonly ClassNode[] = [],
  ): CallResult {
    const [entries = []] = this.machine.prepare([command], {
      index: this.index + 1,
      timeMs,
      most: 100,
      rules,
      space: this.space,
    });
    let result = new Uint8Array(0);
    for (const entry of entries) {
      const committed = {
        index: this.index + 1,
        term: 1,
        timeMs,
        command: entry,
        rules,
      };
      for (const node of [this, ...others]) {
        const own = node.commit(committed);
        if (node === this) result = new Uint8Array(own);
      }
    }
    return decodeResult(result);
  }

  /** Applies an entry of the log, and returns its encoded result. */
  commit(committed: CommittedCommand): Uint8Array {
    const [result = new Uint8Array(0)] = this.sql.transaction(() => this.machine.apply([committed]));
    this.index = committed.index;
    this.log.push(committed);
    return result;
  }

  read(method: string, ...args: readonly unknown[]): CallResult {
    const result = decodeResult(this.machine.query(encodeCall({ method, args })));
    return result.kind === "notARead" && result.needsLog === true ? this.apply(write(method, ...args)) : result;
  }

  get effects(): Effects {
    return this.machine.parts.effects;
  }

  /** All rows of all tables. */
  get state(): unknown {
    return this.machine.tables.map((table) => [table, this.sql.exec(`SELECT * FROM "${table}"`).toArray()]);
  }

  private async attemptAsync<Result>(work: () => Promise<Result>): Promise<Result> {
    this.sql.exec("SAVEPOINT later");
    try {
      return await work();
    } catch (error) {
      this.sql.exec("ROLLBACK TO later");
      throw error;
    } finally {
      this.sql.exec("RELEASE later");
    }
  }

  private attempt<Result>(work: () => Result): Result {
    const { sql } = this;
    sql.exec("SAVEPOINT attempt");
    try {
      const result = work();
      sql.exec("RELEASE attempt");
      return result;
    } catch (error) {
      sql.exec("ROLLBACK TO attempt");
      sql.exec("RELEASE attempt");
      throw error;
    }
  }
}

let calls = 0;

/** Encodes a call with an id of its own. */
export function write(method: string, ...args: readonly unknown[]): Uint8Array {
  calls += 1;
  const id = new Uint8Array(callIdBytes);
  new DataView(id.buffer).setUint32(0, calls);
  return encodeWrite({ id, keptMs: 60_000, method, args });
}
