/** A network whose links lose, delay, reorder, duplicate and block calls and responses. */

import type { NodeId } from "../../../src/raft/entry.ts";
import type { CallAnswer } from "../../../src/node/transport/transport.ts";
import type { Random } from "./random.ts";
import type { NetworkSettings } from "./settings.ts";
import type { World } from "./world.ts";

/** One direction between two places. */
export interface Line {
  blocked: boolean;
  /** The minimum latency. */
  cloggedUntilMs: number;
  /** The maximum random latency on top of it. */
  slowMs: number;
  /** Extra loss on all links, until a given time. */
  lossRate: number;
  /** The latest arrival of all messages so far. */
  lastArrivalMs: number;
}

/** A node's response to a call. */
export interface Reply {
  /** The node refused the call, with a reason. */
  readonly refused: boolean;
  readonly bytes: Uint8Array;
}

/** Answers a call or loses it. Calls one of the two functions once, or none of them ever. */
export interface Callee {
  arrive(answer: (reply: Reply) => void, lost: () => void): void;
}

export class Network {
  private readonly world: World;
  private readonly random: Random;
  private settings: NetworkSettings;
  private readonly lines = new Map<string, Map<string, Line>>();

  constructor(world: World, random: Random, settings: NetworkSettings) {
    this.world = world;
    this.random = random;
    this.settings = settings;
  }

  line(from: string, to: string): Line {
    let lines = this.lines.get(from);
    if (lines === undefined) this.lines.set(from, (lines = new Map<string, Line>()));
    let line = lines.get(to);
    if (line === undefined) {
      line = { blocked: false, cloggedUntilMs: 0, slowMs: 0, lossRate: 0, lastArrivalMs: 0 };
      lines.set(to, line);
    }
    return line;
  }

  /** The links between two places, in both directions. */
  between(one: string, other: string): readonly [Line, Line] {
    return [this.line(one, other), this.line(other, one)];
  }

  /** Renames the links of a place, with all messages on them. The old name gets new, open links. */
  rename(place: string, name: string): void {
    for (const lines of this.lines.values()) move(lines, place, name);
    move(this.lines, place, name);
  }

  /** Opens all links between the given places, in both directions. */
  heal(places: readonly string[]): void {
    for (const from of places) {
      for (const to of places) {
        const line = this.line(from, to);
        line.blocked = false;
        line.cloggedUntilMs = 0;
        line.slowMs = 0;
        line.lossRate = 0;
      }
    }
  }

  /** Causes no more random faults. */
  calm(): void {
    this.settings = { ...this.settings, lossRate: 0, duplicateRate: 0, strayRate: 0, silenceRate: 0 };
  }

  /** Carries a message in one direction. If it is lost and the sender notices, calls `lost`. */
  travel(from: string, to: string, arrive: () => void, lost: () => void): void {
    const line = this.line(from, to);
    if (this.random.chance(this.settings.lossRate + line.lossRate)) {
      this.world.count("lost message");
      lost();
      return;
    }
    const arrivesAtMs = Math.max(this.world.nowMs, line.cloggedUntilMs) + this.drawDelayMs(line);
    if (arrivesAtMs < line.lastArrivalMs) this.world.count("message overtaken");
    else line.lastArrivalMs = arrivesAtMs;
    this.world.at(arrivesAtMs, () => {
      if (!line.blocked) return arrive();
      this.world.count("message cut off");
      lost();
    });
  }

  /** Makes a call between nodes. Calls `settle` at most once, when the call ends. */
  call(from: NodeId, to: NodeId, callee: Callee, settle: (answer: CallAnswer | Reply) => void): void {
    const lost = (): void => this.lose(settle);
    const answer = (reply: Reply): void => this.travel(to, from, () => settle(reply), lost);
    const arrive = (): void => callee.arrive(answer, lost);
    this.travel(from, to, arrive, lost);
    if (!this.random.chance(this.settings.duplicateRate)) return;
    this.world.count("doubled call");
    this.world.after(this.random.exponential(this.settings.strayMs), () => {
      this.travel(from, to, arrive, () => {});
    });
  }

  private lose(settle: (answer: CallAnswer) => void): void {
    const { errorRate, silenceRate } = this.settings;
    if (this.random.chance(errorRate)) {
      const failure: CallAnswer = { result: "unreachable", detail: "the connection was lost" };
      this.world.after(this.drawDelayMs(), () => settle(failure));
    } else if (this.random.chance(silenceRate)) {
      this.world.count("silent loss");
      this.world.after(this.drawDelayMs(), () => settle({ result: "ok", messages: [] }));
    }
  }

  private drawDelayMs(line?: Line): number {
    const { latencyMs, jitterMs, strayRate, strayMs } = this.settings;
    const slowMs = line === undefined || line.slowMs === 0 ? 0 : this.random.between(0, line.slowMs);
    const delayMs = latencyMs + slowMs + this.random.exponential(jitterMs);
    if (!this.random.chance(strayRate)) return delayMs;
    this.world.count("stray message");
    return delayMs + this.random.exponential(strayMs);
  }
}

function move<Value>(values: Map<string, Value>, from: string, to: string): void {
  const value = values.get(from);
  if (value === undefined) return;
  values.delete(from);
  values.set(to, value);
}
