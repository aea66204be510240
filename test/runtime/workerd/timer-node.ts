/** Nodes that replicate timers, and groups of them. */

import { env } from "cloudflare:workers";
import type { Env } from "../../../src/support/settings/env.ts";
import { internalHeader, internalPath } from "../../../src/node/protocol/calls.ts";
import type { Sql } from "../../../src/support/sql/sql.ts";
import type { CommittedCommand, StateMachine } from "../../../src/node/state-machine.ts";
import { ReplicatedObject } from "../../../src/machines/replicated-object.ts";
import { faultyNetwork } from "./faulty-node.ts";
import { faults } from "./faults.ts";
import { bytes, json, TestGroup, text } from "./test-group.ts";

interface TimerEnv extends Env {
  readonly TIMERS: Env["RAFT_NODE"];
}

const { TIMERS } = env as unknown as TimerEnv;

/** A timer command that was applied, and the timers that were due by then. */
export interface Ring {
  readonly timeMs: number;
  readonly timers: readonly number[];
}

/** `set <ms>` sets a timer and returns the time when it is due; `ring` is the command of due timers. */
class TimerMachine implements StateMachine {
  readonly tables = ["timers", "rings"];
  private readonly sql: Sql;

  constructor(sql: Sql) {
    this.sql = sql;
    sql.exec("CREATE TABLE IF NOT EXISTS timers (due_ms INTEGER PRIMARY KEY)");
    sql.exec("CREATE TABLE IF NOT EXISTS rings (position INTEGER PRIMARY KEY, time_ms INTEGER, timers TEXT)");
  }

  apply(commands: readonly CommittedCommand[]): Uint8Array[] {
    return commands.map(({ command, timeMs }) => {
      const [word, inMs] = text(command).split(" ");
      if (word === "set") {
        this.sql.exec("INSERT OR IGNORE INTO timers VALUES (?)", timeMs + Number(inMs));
        return bytes(String(timeMs + Number(inMs)));
      }
      const due = this.sql.exec<{ due_ms: number }>("DELETE FROM timers WHERE due_ms <= ? RETURNING due_ms", timeMs);
      const timers = JSON.stringify(due.toArray().map((row) => row.due_ms));
      this.sql.exec("INSERT INTO rings (time_ms, timers) VALUES (?, ?)", timeMs, timers);
      return bytes("");
    });
  }

  query(): Uint8Array {
    const rows = this.sql.exec<{ time_ms: number; timers: string }>("SELECT * FROM rings ORDER BY position").toArray();
    return bytes(`[${rows.map(({ time_ms: timeMs, timers }) => `{"timeMs":${timeMs},"timers":${timers}}`).join()}]`);
  }

  nextTimerMs(): number | null {
    return this.sql.exec<{ next: number | null }>("SELECT min(due_ms) AS next FROM timers").toArray()[0]?.next ?? null;
  }

  timerCommand(): Uint8Array {
    return bytes("ring");
  }
}

export class TimerNode extends ReplicatedObject {
  constructor(ctx: DurableObjectState, given: TimerEnv) {
    const name = ctx.id.name ?? "";
    super(ctx, { ...given, ...faults.variablesOf(name), RAFT_NODE: faultyNetwork(given.TIMERS, name) });
  }

  protected override createStateMachine(sql: Sql): StateMachine {
    return new TimerMachine(sql);
  }
}

/** A group of such nodes. */
export class TimerGroup extends TestGroup {
  override stub(id: string): DurableObjectStub {
    return TIMERS.getByName(this.object(id));
  }

  /** Sets a timer, and returns the time when it is due. */
  async set(id: string, inMs: number): Promise<number> {
    const outcome = await this.propose(id, bytes(`set ${inMs}`));
    if (!("done" in outcome)) throw new Error(JSON.stringify(outcome));
    return Number(text(outcome.done));
  }

  /** The timer commands that a node has applied. */
  async rings(id: string): Promise<readonly Ring[]> {
    const stale = { [internalHeader.consistency]: "stale" };
    return json(await this.call(id, internalPath.query, bytes(""), stale)) as readonly Ring[];
  }
}
