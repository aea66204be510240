/** Reads the size of this node's storage, logs when it gets short of room, and estimates when it will be full. */

import type { StoreStatus } from "../../protocol/calls.ts";
import { FillForecast } from "./fill-forecast.ts";
import { fullAt, hasMuchRoom, shortAt } from "./room-keeper.ts";
import type { StoreSize } from "./store-size.ts";

type Level = "ok" | "short" | "full";
const levels: readonly Level[] = ["ok", "short", "full"];

/** The size has to fall this far below a threshold before the level does, so that the log does not repeat itself. */
const slack = 0.02;

/** How long a size is valid. SQLite takes a tenth of a millisecond to compute it, and every message carries it. */
const validMs = { withMuchRoom: 100, otherwise: 25 } as const;

export class StoreGauge {
  private readonly measure: () => StoreSize;
  private readonly onLevel: (level: Level, size: StoreSize) => void;
  private readonly forecast = new FillForecast();
  private level: Level = "ok";
  private latest: StoreSize = { bytes: 0, limit: 1 };
  private measuredAtMs = Number.NEGATIVE_INFINITY;

  /** @param onLevel is called when the level has changed */
  constructor(measure: () => StoreSize, onLevel: (level: Level, size: StoreSize) => void) {
    this.measure = measure;
    this.onLevel = onLevel;
  }

  /** Lets the next reading be a new one. */
  expire(): void {
    this.measuredAtMs = Number.NEGATIVE_INFINITY;
  }

  read(nowMs: number): StoreSize {
    const { latest } = this;
    if (nowMs - this.measuredAtMs < validMs[hasMuchRoom(latest) ? "withMuchRoom" : "otherwise"]) return latest;
    const size = this.measure();
    this.latest = size;
    this.measuredAtMs = nowMs;
    this.forecast.observe(size.bytes, nowMs);
    const share = size.bytes / size.limit;
    const [highest, lowest] = [levelAt(share), levelAt(share + slack)];
    const next = levels.indexOf(highest) > levels.indexOf(this.level) ? highest : lowerOf(this.level, lowest);
    if (next !== this.level) {
      this.level = next;
      this.onLevel(next, size);
    }
    return size;
  }

  status(nowMs: number): StoreStatus {
    const { bytes, limit } = this.read(nowMs);
    const isFull = bytes >= fullAt * limit;
    return { bytes, limit, isFull, fullInMs: this.forecast.fullInMs(bytes, fullAt * limit, nowMs) };
  }
}

function levelAt(share: number): Level {
  if (share >= fullAt) return "full";
  return share >= shortAt ? "short" : "ok";
}

function lowerOf(one: Level, other: Level): Level {
  return levels.indexOf(one) < levels.indexOf(other) ? one : other;
}
