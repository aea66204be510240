/**
 * Decides whether a group without data may start empty, for the store, objects and state machines alike.
 *
 * A Durable Object exists as soon as it is called. So a group that has lost all its nodes, or whose Worker has another
 * name or jurisdiction, looks like a new one. An application would find no result of an earlier payment there, and would
 * pay again. So before its first use the group asks each source that may have its data. It starts only when all have
 * responded that they have none, or when an administrator has accepted it as empty.
 */

import type { Refusal } from "../protocol/calls.ts";
import { awaitUpTo } from "../../support/time/time.ts";

/** Why a group must not start. The code `held` means that a source has not responded. */
export interface Obstacle extends Refusal {
  /** The data that was found, for `Sources.stands`. */
  readonly cause?: { readonly group: string; readonly savedMs: number } | "outside";
}

export interface Sources {
  /** Returns null if no source has the data. */
  find(): Promise<Obstacle | null>;
  /** Whether an administrator has yet to settle an obstacle that has a cause. It lists nothing. */
  stands(obstacle: Obstacle): Promise<boolean>;
  /** The refusal while the search is under way. */
  readonly silence: Obstacle;
}

export interface FoundObstacle {
  readonly obstacle: Obstacle;
  readonly untilMs: number;
}

/** Lets an obstacle outlast the node's instance. */
export interface ObstacleRecord {
  read(): FoundObstacle | undefined;
  write(found: FoundObstacle): void;
}

/** A call of R2 can't be aborted, so a search that hangs is only abandoned. */
const maxSearchMs = 20_000;
/** How long an obstacle refuses calls without another search. Its data may be deleted meanwhile. */
const keptMs = { found: 600_000, silent: 1000 };

/** Returns the obstacle that an administrator has to settle first. */
export function firstOf(found: readonly (Obstacle | null)[]): Obstacle | null {
  return found.find((one) => one !== null && one.code !== "held") ?? found.find((one) => one !== null) ?? null;
}

export function silence(message: string): Obstacle {
  return { code: "held", message, ambiguous: false };
}

export class StartCheck {
  hasPassed = false;
  private readonly sources: Sources;
  private readonly record: ObstacleRecord | undefined;
  private last: FoundObstacle | undefined;
  /** Concurrent calls share one search, and a later call joins a slow one. */
  private search: Promise<Obstacle | null> | null = null;

  constructor(sources: Sources, record?: ObstacleRecord) {
    this.sources = sources;
    this.record = record;
  }

  /** Whether the last search has found the group's data. */
  get hasFoundData(): boolean {
    return !this.hasPassed && this.last?.obstacle.cause !== undefined;
  }

  /** Returns null if the group may start. Never rejects. */
  async refusal(timeoutMs: number): Promise<Refusal | null> {
    if (this.hasPassed) return null;
    const ended = (found: Obstacle | null | undefined): Obstacle | null => {
      this.search = null;
      this.hasPassed = found === null;
      return found === undefined ? this.sources.silence : found;
    };
    this.search ??= awaitUpTo(this.find(), maxSearchMs).then(ended, () => ended(undefined));
    const found = await awaitUpTo(this.search, timeoutMs);
    if (found === null) return null;
    const { cause: _, ...refusal } = found ?? this.sources.silence;
    return refusal;
  }

  private async find(): Promise<Obstacle | null> {
    const last = (this.last ??= this.record?.read());
    if (last !== undefined && Date.now() < last.untilMs) {
      const { obstacle } = last;
      if (obstacle.cause === undefined || (await this.sources.stands(obstacle).catch(() => true))) return obstacle;
    }
    const obstacle = await this.sources.find();
    this.last = undefined;
    if (obstacle?.code === "held") this.last = { obstacle, untilMs: Date.now() + keptMs.silent };
    else if (obstacle?.cause !== undefined) {
      this.last = { obstacle, untilMs: Date.now() + keptMs.found };
      this.record?.write(this.last);
    }
    return obstacle;
  }
}
