/** Retries or cancels the work that an operator has selected. */

import type { CommandContext } from "../base/parts.ts";
import type { Parts } from "../base/replicated-class.ts";
import { findWork, type Found, type WorkListCursor, type WorkQuery } from "./work-list.ts";

export interface Steering extends WorkQuery {
  readonly action: "retry" | "cancel";
}

export interface Steered {
  readonly count: number;
  /** Where another write has to continue, because the work of one is bounded. */
  readonly next: WorkListCursor | null;
}

export function steer(parts: Parts, { action, ...query }: Steering, command: CommandContext): Steered {
  const { found, next } = findWork(parts, query, command.timeMs);
  let count = 0;
  for (const [at, one] of found.entries()) {
    if (action === "cancel") cancel(parts, one, command);
    if (action === "cancel" || retry(parts, one, command)) count += 1;
    if (command.isFull && at + 1 < found.length) return { count, next: one.position };
  }
  return { count, next };
}

function retry({ effects, schedules }: Parts, { source }: Found, command: CommandContext): boolean {
  return "effect" in source ? effects.retry(source, command) : schedules.retry(source, command);
}

function cancel({ effects, schedules }: Parts, { source }: Found, command: CommandContext): void {
  if ("effect" in source) effects.cancel(source, command);
  else if (source.id > 0) schedules.remove(source.id);
  else schedules.deleteAlarm();
}
