/** A plain class that runs programs, and reports each turn to a history that no fault can reach. */

import { outsideRuns } from "../../../../src/classes/sandbox/late-code.ts";
import type { Timeline } from "../../../simulation/system/timeline.ts";
import { serviceUrl } from "../generated.ts";
import { type History, markOf } from "./history.ts";
import { type Program, type Step, writing } from "./program.ts";

export interface Outside {
  readonly history: History;
  readonly timeline: Timeline;
  /** Whether the constructor and the programs use `blockConcurrencyWhile`. */
  readonly mayBlock: boolean;
  /** Is called in each turn that writes. */
  onTurn(node: string, step: string): void;
  /** A way out that the library does not know. @param path the next step and the last turn */
  onSent(path: string): void;
}

/** In the environment, the library would take it for a binding. */
export const present = {} as { outside: Outside };

/** Each turn that writes gets a number. It stores that first in `begun`, then in its rows and values, and last in `ended`. */
export class Waiter {
  readonly #ctx: DurableObjectState;
  readonly #outside = present.outside;
  readonly #polls = new Set<() => void>();
  /** The number of the last turn that has written. */
  #head: number;

  constructor(ctx: DurableObjectState) {
    this.#ctx = ctx;
    for (const table of ["begun", "rows"]) ctx.storage.sql.exec(`CREATE TABLE IF NOT EXISTS ${table} (turn INTEGER)`);
    ctx.storage.sql.exec("CREATE VIRTUAL TABLE IF NOT EXISTS ended USING fts5(word)");
    this.#head = ctx.storage.kv.get("head") ?? 0;
    if (this.#outside.mayBlock) void ctx.blockConcurrencyWhile(() => new Promise((end) => void setTimeout(end, 5)));
  }

  /** Returns the head after each turn. */
  async run({ name, steps, isDetached = false }: Program): Promise<number[]> {
    const heads: number[] = [];
    const take = async (from: number, to: number): Promise<void> => {
      for (let at = from; at < to; at += 1) heads.push(await this.#take(`${name}.${at}`, steps[at]!));
    };
    await take(0, isDetached ? 1 : steps.length);
    if (isDetached) take(1, steps.length).catch(() => undefined);
    return [...heads];
  }

  async alarm(): Promise<void> {
    const { kv } = this.#ctx.storage;
    const due = kv.get("due");
    await this.run(writing(`alarm${(this.#outside.history.alarms += 1)}`, ["service"]));
    if (kv.get("due") === due) kv.delete("due");
  }

  hasDueAlarm(): boolean {
    return this.#ctx.storage.kv.get("due") !== undefined;
  }

  async #take(name: string, step: Step): Promise<number> {
    if (step.wait === "block") {
      return await this.#ctx.blockConcurrencyWhile(() => this.#take(name, { ...step, wait: "service" }));
    }
    if (step.wait === "listener") return await this.#listen(name, step);
    if (step.wait !== null) await this.#wait(name, step);
    this.#compareFields(name);
    this.#outside.history.read(name, this.#head);
    return step.rows === 0 ? this.#head : await this.#write(name, step);
  }

  #listen(name: string, step: Step): Promise<number> {
    const { timeline } = this.#outside;
    return new Promise((resolve) => {
      const listener = (): void => resolve(this.#take(name, { ...step, wait: null }));
      timeline.after(step.delayMs, timeline.current, () => outsideRuns(listener));
    });
  }

  async #wait(name: string, { wait, delayMs }: Step): Promise<void> {
    const [{ timeline }, path] = [this.#outside, `${name}/${this.#head}`];
    const { promise, resolve } = Promise.withResolvers<void>();
    if (wait === "service") return void (await fetch(serviceUrl + path).catch(() => undefined));
    if (wait === "sync") return await this.#ctx.storage.sync().then(() => this.#outside.onSent(path));
    if (wait === "unseen") timeline.after(delayMs, timeline.current, resolve);
    else setTimeout(resolve, delayMs);
    if (wait === "other") this.#polls.add(resolve);
    await promise;
    this.#polls.delete(resolve);
  }

  #compareFields(name: string): void {
    const { sql, kv } = this.#ctx.storage;
    const found = sql.exec("SELECT rowid AS turn FROM ended('turn') ORDER BY rowid DESC LIMIT 1").toArray();
    this.#outside.history.met(name, this.#head, [kv.get("head") ?? 0, found[0]?.["turn"] ?? 0]);
  }

  async #write(name: string, { rows, delayMs, awaitsStorage, setsAlarm }: Step): Promise<number> {
    const [{ storage }, { history, timeline }] = [this.#ctx, this.#outside];
    const turn = history.begin({ step: name, instance: this, parent: this.#head, rows });
    storage.sql.exec("INSERT INTO begun VALUES (?)", turn);
    for (let row = 0; row < rows; row += 1) {
      storage.sql.exec("INSERT INTO rows VALUES (?)", turn);
      if (awaitsStorage === true) await storage.get("head");
    }
    if (setsAlarm === true) await Promise.all([storage.put("due", turn), storage.setAlarm(Date.now() + delayMs)]);
    storage.kv.put("head", turn);
    storage.sql.exec("INSERT INTO ended (rowid, word) VALUES (?, ?)", turn, markOf(turn));
    this.#head = turn;
    this.#outside.onTurn(timeline.current.name.split("#")[0]!, name);
    this.#polls.values().next().value?.();
    return turn;
  }
}
