/** Nodes that replicate a list of numbers, and groups of them. */

import { env } from "cloudflare:workers";
import type { Env } from "../../../src/support/settings/env.ts";
import type { Sql } from "../../../src/support/sql/sql.ts";
import type { StateMachine } from "../../../src/node/state-machine.ts";
import { ReplicatedObject } from "../../../src/machines/replicated-object.ts";
import { NumberMachine } from "../../harness/number-machine.ts";
import { runScript, type Script } from "./drawn-sql.ts";
import { faultyNetwork } from "./faulty-node.ts";
import { faults } from "./faults.ts";
import { bytes, TestGroup, text } from "./test-group.ts";

interface NumberEnv extends Env {
  readonly NUMBERS: Env["RAFT_NODE"];
}

const { NUMBERS } = env as unknown as NumberEnv;

export class NumberNode extends ReplicatedObject {
  constructor(ctx: DurableObjectState, given: NumberEnv) {
    const name = ctx.id.name ?? "";
    faults.starts.set(name, (faults.starts.get(name) ?? 0) + 1);
    super(ctx, { ...given, ...faults.variablesOf(name), RAFT_NODE: faultyNetwork(given.NUMBERS, name) });
  }

  protected override createStateMachine(sql: Sql): StateMachine {
    // A foreign key that is checked at the commit, and is invalid then.
    sql.exec("CREATE TABLE IF NOT EXISTS parents (id INTEGER PRIMARY KEY)");
    sql.exec("CREATE TABLE IF NOT EXISTS children (id INTEGER REFERENCES parents (id) DEFERRABLE INITIALLY DEFERRED)");
    for (const statement of faults.startSql) sql.exec(statement);
    const unguarded = this.ctx.storage.sql;
    const machine = new NumberMachine(sql);
    const apply = machine.apply.bind(machine);
    const query = machine.query.bind(machine);
    machine.query = (given?: Uint8Array) => (given && scripted(sql, given)) ?? query();
    machine.apply = (commands) => {
      const results = commands.flatMap((one) => scripted(sql, one.command) ?? apply([one]));
      for (const { command } of commands) if (text(command).startsWith("sql ")) run(sql, text(command).slice(4));
      if (commands.some(({ command }) => text(command) === "late")) {
        void Promise.resolve().then(() => run(sql, "INSERT INTO parents VALUES (1)"));
      }
      if (commands.some(({ command }) => text(command) === "abort")) this.ctx.abort("the program gives up");
      faults.meetPoison(commands);
      if (faults.takeSpoil(this.ctx.id.name ?? "")) unguarded.exec("INSERT INTO children VALUES (404)");
      return results;
    };
    return Object.assign(machine, faults.members);
  }
}

function scripted(sql: Sql, request: Uint8Array): Uint8Array | undefined {
  if (!text(request).startsWith("script ")) return undefined;
  return bytes(JSON.stringify(runScript(sql, JSON.parse(text(request).slice(7)) as Script)));
}

/** Like a state machine that catches every error, and reads no rows. */
function run(sql: Sql, statement: string): void {
  try {
    sql.exec(statement);
  } catch {
    // The command has its result all the same.
  }
}

/** A group of such nodes. */
export class NumberGroup extends TestGroup {
  /** The environment of a Worker in front of the group. */
  readonly env: Env = { ...(env as unknown as Env), RAFT_NODE: NUMBERS };

  override stub(id: string): DurableObjectStub {
    return NUMBERS.getByName(this.object(id));
  }

  /** The number of streams and WebSockets that a node serves. */
  async subscribers(id: string): Promise<number> {
    return await this.metric(id, "durable_raft_subscribers");
  }

  /** Adds a number to the list, and returns its position. */
  async add(id: string, number: number | string): Promise<number> {
    const outcome = await this.propose(id, bytes(String(number)));
    if (!("done" in outcome)) throw new Error(JSON.stringify(outcome));
    return Number(text(outcome.done));
  }
}
