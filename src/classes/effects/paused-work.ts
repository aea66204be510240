/**
 * Pauses the alarm, the schedules and the effects on a node that `RAFT_MAINTENANCE` has closed.
 *
 * During maintenance no code of the class may run, and nothing may be sent. Such work runs through the object's parts,
 * so a closed node gets a placeholder that leaves the due work in its tables.
 */

import { reopeningPauseMs } from "../../group/base/maintenance.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { readMark, writeMark } from "../base/marks.ts";
import type { Clock, Part } from "../base/parts.ts";
import type { Parts, ReplicatedClass } from "../base/replicated-class.ts";

/** The cluster time at which a closed group wakes next. An open node ignores it, and so runs due work as soon as it starts. */
export const wakeMark = "closed until";

/** Returns the parts that run, by their `partNumbers`. A closed node leaves out those that can reach the class or the outside. */
export function activeParts(
  sql: Sql,
  parts: Parts,
  { isClosed, isWrapped, isRehearsal }: ReplicatedClass,
): readonly Part[] {
  if (isRehearsal === true) return [{}, {}, {}];
  const clients = isWrapped === true ? {} : parts.presence;
  return isClosed?.() === true ? [new PausedWork(sql, parts), {}, clients] : [parts.schedules, parts.effects, clients];
}

/**
 * No deploy wakes an idle object, so the object can learn of its reopening only from its own alarm. While work is due, the group
 * therefore wakes at growing intervals. A group without due work stays idle.
 */
class PausedWork implements Part {
  private readonly sql: Sql;
  private readonly parts: Parts;

  constructor(sql: Sql, parts: Parts) {
    this.sql = sql;
    this.parts = parts;
  }

  nextTimerMs(): number | null {
    const { dueMs } = this;
    return dueMs === Infinity ? null : Math.max(dueMs, readMark(this.sql, wakeMark) ?? 0);
  }

  timeHasCome(clock: Clock): void {
    // Restored work can have been due before this group began, which says nothing about the length of the maintenance.
    const lateMs = clock.clusterMs - Math.max(0, this.dueMs);
    if (lateMs < 0) return;
    this.parts.effects.hold(clock);
    writeMark(this.sql, wakeMark, Math.ceil(clock.clusterMs + reopeningPauseMs(lateMs)));
  }

  private get dueMs(): number {
    const { schedules, effects } = this.parts;
    return Math.min(schedules.nextTimerMs() ?? Infinity, effects.nextTimerMs() ?? Infinity);
  }
}
