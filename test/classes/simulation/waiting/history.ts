/**
 * Checks what a wrapped class is promised about its turns.
 *
 * Each turn that writes names the turn whose rows it has met, so all turns of all instances form a tree. Those that any node applies
 * must form one line in it, and nothing outside may learn of the others.
 */

import { isHalfRestored } from "../../../../src/classes/base/marks.ts";
import { hasTable } from "../../../../src/support/sql/definitions.ts";
import type { Sql } from "../../../../src/support/sql/sql.ts";

export const promises = {
  whole: "a turn survives whole or not at all",
  prefix: "what survives is a prefix of the turns",
  once: "a call runs at most once",
  committed: "nothing leaves before its commit",
  dropped: "an instance meets only the rows that it has left",
  fresh: "a call sees all that was acknowledged before it",
  current: "a result shows all that was acknowledged before the end of a wait",
  ends: "a call ends with its result, or with an error that a fault explains",
  reads: "a read adds no entry",
  alarms: "an alarm runs at least once",
} as const;

interface Turn {
  /** The name of its program, and its position there. */
  readonly step: string;
  readonly instance: object;
  /** 0 for the empty object. */
  readonly parent: number;
  readonly rows: number;
}

/** A turn writes this text last. It shows which logs have the turn. */
export function markOf(turn: number): string {
  return `(turn ${turn})`;
}

export class History {
  alarms = 0;
  /** The last turn of the line. Numbers grow along it. */
  latest = 0;
  /** The latest turn of which a caller has learned. */
  acknowledged = 0;
  private restored: number | null = null;
  /** The first node without this turn has applied the restore. */
  private toUndo: number | null = null;
  private undone: number | null = null;
  private readonly turns: Turn[] = [];
  private readonly applied = new Set([0]);
  private readonly appliedSteps = new Set<string>();
  /** Those with applied turns. Only `writer` may have more. */
  private readonly instances = new Set<object>();
  private writer: object | null = null;
  /** The turns of which the outside has learned, by the program or the step that has shown them. */
  private readonly shown = new Map<string, readonly number[]>();
  /** The steps that have met other rows than the latest acknowledged ones. A deposed leader may run them, but not return their results. */
  private readonly stale = new Set<string>();
  private readonly fail: (error: Error) => void;

  constructor(fail: History["fail"]) {
    this.fail = fail;
  }

  /** It does not throw, because the class would pass that error on to its caller. */
  demand(promise: keyof typeof promises, holds: boolean, otherwise: string): void {
    if (!holds) this.fail(new Error(`${promises[promise]}, but ${otherwise}`));
  }

  /** Returns its number. */
  begin(turn: Turn): number {
    return this.turns.push(turn);
  }

  isApplied(step: string): boolean {
    return this.appliedSteps.has(step);
  }

  met(step: string, inField: number, stored: readonly unknown[]): void {
    const fits = stored.every((one) => one === inField);
    this.demand("dropped", fits, `${step} follows turn ${inField}, and finds ${stored.join(" and ")}`);
  }

  read(step: string, head: number): void {
    if (head < this.acknowledged && head !== this.restored) this.stale.add(step);
  }

  /** Call it when an outgoing call leaves that the class has made after this turn. */
  released(step: string, turn: number, nodes: readonly { readonly sql: Sql }[]): void {
    const select = "SELECT 1 FROM raft_log WHERE instr(entries, CAST(? AS BLOB))";
    const hasEntry = ({ sql }: { readonly sql: Sql }): boolean =>
      hasTable(sql, "raft_log") && sql.exec(select, markOf(turn)).toArray().length > 0;
    const isStored = this.applied.has(turn) || nodes.filter(hasEntry).length > nodes.length / 2;
    this.demand("committed", isStored, `the call before ${step} has left before a majority had turn ${turn}`);
    this.demand("once", !this.shown.has(step), `the call before ${step} has left twice`);
    this.shown.set(step, [turn]);
  }

  /** @param known what `acknowledged` was when the call began */
  returned(program: string, heads: readonly number[], known: number): void {
    const [first = 0] = heads;
    this.demand("fresh", first >= known || first === this.restored, `${program} has seen turn ${first} after ${known}`);
    const stale = heads.findIndex((_, at) => at > 0 && this.stale.has(`${program}.${at}`));
    this.demand("current", stale < 0, `${program}.${stale} has returned turn ${heads[stale]}`);
    this.acknowledged = Math.max(this.acknowledged, ...heads);
    this.shown.set(program, heads);
  }

  /** Call it for each node between events. */
  observe(node: string, sql: Sql): void {
    if (!hasTable(sql, "begun") || (hasTable(sql, "replicated_imports") && isHalfRestored(sql))) return;
    const head = Number(sql.exec("SELECT max(turn) AS turn FROM begun").toArray()[0]?.["turn"]);
    if (this.toUndo !== null && !this.lineTo(head).includes(this.toUndo)) {
      [this.latest, this.writer, this.undone, this.toUndo] = [this.restored ?? 0, null, this.toUndo, null];
    }
    if (this.applied.has(head)) return;
    for (const turn of this.lineTo(head)) if (!this.applied.has(turn)) this.extend(turn);
    this.compareRows(node, sql, head);
  }

  /** Call it before a restore, when all nodes have a turn that its export lacks. @param exported the last turn of the export */
  expectRestore(exported: number): void {
    [this.restored, this.toUndo] = [exported, this.latest];
  }

  /** Call it when all nodes have all entries. A leader can respond before it applies an entry, so what it has shown is checked only now. */
  end(nodes: readonly { readonly name: string; readonly sql: Sql }[]): void {
    this.demand("prefix", this.toUndo === null, "the restore has undone nothing");
    for (const { name, sql } of nodes) this.compareRows(name, sql, this.latest);
    for (const [source, heads] of this.shown) {
      // One event can apply a turn and the restore after it, so that no node is observed with that turn.
      const lost = heads.filter((turn) => !this.applied.has(turn) && !this.lineTo(turn).includes(this.undone ?? -1));
      this.demand("committed", lost.length === 0, `${source} has shown the lost turns ${lost.join()}`);
    }
  }

  private extend(turn: number): void {
    const { step, instance, parent } = this.turns[turn - 1]!;
    this.demand("dropped", instance === this.writer || !this.instances.has(instance), `that of ${step} was replaced`);
    this.demand("prefix", parent === this.latest, `${step} follows turn ${parent} instead of ${this.latest}`);
    this.demand("once", !this.appliedSteps.has(step), `${step} was applied twice`);
    this.applied.add(turn);
    this.appliedSteps.add(step);
    this.instances.add(instance);
    [this.latest, this.writer] = [turn, instance];
  }

  private compareRows(node: string, sql: Sql, head: number): void {
    const line = this.lineTo(head);
    const expected = {
      "SELECT turn FROM begun": line,
      "SELECT turn FROM rows": line.flatMap((turn) => Array.from({ length: this.turns[turn - 1]!.rows }, () => turn)),
      "SELECT rowid AS turn FROM ended('turn')": line,
    };
    for (const [select, turns] of Object.entries(expected)) {
      const found = Array.from(sql.exec<{ turn: number }>(`${select} ORDER BY rowid`), ({ turn }) => turn).join();
      this.demand("whole", found === turns.join(), `${node} has ${found} instead of ${turns.join()} for ${select}`);
    }
  }

  private lineTo(turn: number): readonly number[] {
    return turn === 0 ? [] : [...this.lineTo(this.turns[turn - 1]!.parent), turn];
  }
}
