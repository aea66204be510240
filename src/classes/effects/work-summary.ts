/** Sums up the failing work of an object for its node's status, which can be read at every turn. */

import type { FailingWork, WorkItem } from "../../node/protocol/work.ts";
import type { Parts } from "../base/replicated-class.ts";
import type { Change } from "../tables/change.ts";
import { itemOfCall, itemOfEffect } from "./work-list.ts";

type Counts = Pick<FailingWork, "failing" | "setAside" | "waiting">;

/** More items than this are counted at most once in `recountMs`. */
const maxFreshCount = 100;
const recountMs = 10_000;
const workTables = /replicated_(?:effects|schedules|targets)/;

export class WorkSummary {
  private readonly parts: Pick<Parts, "effects" | "schedules">;
  private cached: { readonly value: FailingWork | undefined; readonly untilMs: number } | null = null;
  private counted: { readonly counts: Counts; readonly untilMs: number } | null = null;

  constructor(parts: WorkSummary["parts"]) {
    this.parts = parts;
  }

  /** Call it with the changes of each applied record. */
  applied(changes: readonly Change[]): void {
    if (changes.some(({ statement }) => workTables.test(statement))) this.cached = null;
  }

  get value(): FailingWork | undefined {
    const nowMs = Date.now();
    if (this.cached !== null && nowMs < this.cached.untilMs) return this.cached.value;
    const oldest = this.oldest(nowMs);
    if (oldest === undefined) {
      [this.cached, this.counted] = [{ value: undefined, untilMs: Infinity }, null];
      return undefined;
    }
    const { kind, target, failingSinceMs, error } = oldest;
    const { counts, untilMs } = this.counts(nowMs);
    this.cached = { value: { ...counts, kind, target, sinceMs: failingSinceMs ?? nowMs, error: error ?? "" }, untilMs };
    return this.cached.value;
  }

  private oldest(nowMs: number): WorkItem | undefined {
    const [{ table }, { schedules }] = [this.parts.effects, this.parts];
    const queues = [table.failures.oldest?.name, table.queues("aside", 1)[0]?.target];
    const effects = queues.flatMap((name) => (name === undefined ? [] : (table.next(name, 0) ?? [])));
    const items = [
      ...effects.map((due) => itemOfEffect(table, due, nowMs)),
      ...schedules.oldestFailing.map(itemOfCall),
    ];
    return items.toSorted((one, other) => (one.failingSinceMs ?? 0) - (other.failingSinceMs ?? 0))[0];
  }

  /** Returns the counts, and until when they may be used if no record changes them. */
  private counts(nowMs: number): { readonly counts: Counts; readonly untilMs: number } {
    const few = this.count(maxFreshCount + 1);
    if (few.failing <= maxFreshCount && few.setAside <= maxFreshCount) {
      this.counted = null;
      return { counts: few, untilMs: Infinity };
    }
    if (this.counted !== null && nowMs < this.counted.untilMs) return this.counted;
    this.counted = { counts: this.count(-1), untilMs: nowMs + recountMs };
    return { counts: this.counted.counts, untilMs: Infinity };
  }

  private count(limit: number): Counts {
    const [{ table }, { schedules }] = [this.parts.effects, this.parts];
    const { failing, waiting } = table.failures.count(limit);
    return { failing: failing + schedules.countFailing(limit), setAside: table.countAside(limit), waiting };
  }
}
