/** Holds committed commands that are applied together, because each transaction takes time on the disk. */

import type { Entry } from "../../raft/entry.ts";
import type { RaftOptions } from "../../raft/options.ts";

export interface HeldCommand {
  readonly entry: Entry;
  /** What its caller was told. Null for a command without a caller here. */
  readonly result: Uint8Array | null;
}

/** The most commands, and their most bytes, that wait. */
const mostCommands = 64;
const mostBytes = 256 * 1024;
/** After this time they are applied by the next turn that writes, which costs the disk nothing more. */
const sharedAfterMs = 25;
/** After this time they are applied without any other write. */
const aloneAfterMs = 50;
/** By how much a timer may seem early, because the clock shows whole milliseconds. */
export const clockErrorMs = 1;

export class HeldCommands {
  private readonly options: Pick<RaftOptions, "maxApplyBytes">;
  private held: HeldCommand[] = [];
  private bytes = 0;
  private sinceMs = 0;

  constructor(options: Pick<RaftOptions, "maxApplyBytes">) {
    this.options = options;
  }

  get isEmpty(): boolean {
    return this.held.length === 0;
  }

  get entries(): readonly Entry[] {
    return this.held.map(({ entry }) => entry);
  }

  hasRoomFor(entries: readonly Entry[]): boolean {
    const bytes = entries.reduce((sum, { data }) => sum + data.length, this.bytes);
    return this.held.length + entries.length <= mostCommands && bytes < Math.min(mostBytes, this.options.maxApplyBytes);
  }

  add(entry: Entry, result: Uint8Array | null, nowMs: number): void {
    if (this.isEmpty) this.sinceMs = nowMs;
    this.bytes += entry.data.length;
    this.held.push({ entry, result });
  }

  /** Returns all of them, to be applied now. */
  take(): readonly HeldCommand[] {
    const { held } = this;
    this.held = [];
    this.bytes = 0;
    return held;
  }

  /** Whether a turn that writes has to apply them. */
  areRipe(nowMs: number): boolean {
    return !this.isEmpty && nowMs - this.sinceMs >= sharedAfterMs;
  }

  /** When they have waited for such a turn in vain. */
  get overdueAtMs(): number {
    return this.isEmpty ? Number.POSITIVE_INFINITY : this.sinceMs + aloneAfterMs;
  }
}
