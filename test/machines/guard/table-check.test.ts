/** Compares the refusal of a command that leaves no table with a model, over drawn commands, batches and restarts. */

import { expect, test, vi } from "vitest";
import { exactlyOnce } from "../../../src/machines/exactly-once/exactly-once.ts";
import { MachineGuard } from "../../../src/machines/guard/machine-guard.ts";
import type { StateMachine } from "../../../src/node/state-machine.ts";
import type { Sql } from "../../../src/support/sql/sql.ts";
import { Random } from "../../simulation/core/random.ts";
import { NodeSql } from "../../harness/node-sql.ts";

const [encoder, decoder] = [new TextEncoder(), new TextDecoder()];
const commandOf = (text: string) => ({ index: 1, term: 1, timeMs: 0, command: encoder.encode(text) });

/** Its commands are SQL. */
function start(sql: NodeSql, isWrapped: boolean, more: Partial<StateMachine> = {}): StateMachine {
  const storage = { sql, transactionSync: sql.transaction.bind(sql) } as unknown as DurableObjectStorage;
  const create = (own: Sql): StateMachine => {
    const run = (command: Uint8Array) => new Uint8Array(own.exec(decoder.decode(command)).toArray().length);
    const machine = {
      apply: (all) => all.map(({ command }) => run(command)),
      query: run,
      ...more,
    } satisfies StateMachine;
    return isWrapped ? exactlyOnce(own, machine) : machine;
  };
  return new MachineGuard(storage, () => {}).create(sql, create, { aheadMs: 0, isRead: false });
}

/** Applies a batch as a node does: if it throws, it is undone, and its commands are applied one at a time. */
function apply(sql: NodeSql, machine: StateMachine, texts: readonly string[]): string[] {
  try {
    return sql.transaction(() => machine.apply(texts.map(commandOf))).map(() => "done");
  } catch (error) {
    if (texts.length > 1) return texts.flatMap((text) => apply(sql, machine, [text]));
    return [String(error).includes("`tables: []`") ? "refused" : "failed"];
  }
}

const creating = { a: "CREATE TABLE IF NOT EXISTS a (x)", b: "CREATE VIRTUAL TABLE IF NOT EXISTS b USING fts5 (x)" };

test("a command is refused exactly if it leaves no table, whatever the batches and restarts", () => {
  for (let seed = 0; seed < 60; seed += 1) {
    const [random, sql] = [new Random(seed), new NodeSql()];
    const [isWrapped, isStateless] = [seed % 3 === 1, seed % 5 === 4];
    let tables = new Set<string>();
    const draw = (): readonly [text: string, outcome: string] => {
      const after = new Set(tables);
      const texts = Array.from({ length: 1 + random.below(2) }, () => {
        const [verb, name] = [random.pick(["create", "drop", "drop", "other"]), random.pick(["a", "a", "b"] as const)];
        if (verb === "other") {
          return random.pick(["SELECT 1", "SELECT missing", "CREATE VIEW IF NOT EXISTS v AS SELECT 1"]);
        }
        after[verb === "create" ? "add" : "delete"](name);
        return verb === "create" ? creating[name] : `DROP TABLE IF EXISTS ${name}`;
      });
      const text = texts.join("; ");
      if (text.includes("missing")) return [text, "failed"];
      if (after.size === 0 && !isStateless) return [text, "refused"];
      tables = after;
      return [text, "done"];
    };
    let machine: StateMachine | undefined;
    for (let round = 0; round < 12; round += 1) {
      if (machine === undefined || random.below(2) === 0) {
        machine = start(sql, isWrapped, isStateless ? { tables: [] } : {});
      }
      const drawn = Array.from({ length: 1 + random.below(3) }, draw);
      const texts = drawn.map(([text]) => text);
      expect(apply(sql, machine, texts), `seed ${seed}: ${texts.join(" | ")}`).toEqual(
        drawn.map(([, outcome]) => outcome),
      );
    }
  }
});

test("once a table is found, no command looks for one", () => {
  const sql = new NodeSql();
  const machine = start(sql, false);
  apply(sql, machine, [creating.a]);
  const exec = vi.spyOn(sql, "exec");
  expect(apply(sql, machine, [creating.a, "SELECT 1"])).toEqual(["done", "done"]);
  expect(exec.mock.calls.filter(([text]) => text.includes("NOT GLOB 'sqlite_*'"))).toEqual([]);
});

test("no result is predicted while a command could be refused for want of a table", () => {
  const sql = new NodeSql();
  const machine = start(sql, false, { predictResult: () => new Uint8Array(0) });
  expect(machine.predictResult?.(commandOf("SELECT 1"))).toBeNull();
  apply(sql, machine, [creating.a]);
  expect(machine.predictResult?.(commandOf("SELECT 1"))).toEqual(new Uint8Array(0));
});
