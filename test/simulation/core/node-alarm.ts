/** The alarm of a simulated Durable Object, which survives crashes, and may be late, repeated or lost. */

import type { AlarmStorage } from "../../../src/node/base/timers.ts";
import type { NodeClock } from "./node-clock.ts";
import type { Random } from "./random.ts";
import type { AlarmSettings } from "./settings.ts";
import type { World } from "./world.ts";

const done = Promise.resolve();
export class NodeAlarm implements AlarmStorage {
  private readonly world: World;
  private readonly clock: NodeClock;
  private readonly random: Random;
  private readonly settings: AlarmSettings;
  /** Runs the alarm's handler. If the handler fails, returns when to retry it. */
  private readonly handler: () => number | null;
  /** Only the event of the newest alarm counts. */
  private setting = 0;
  private firesAtMs = Number.POSITIVE_INFINITY;
  private punctual = false;

  constructor(world: World, clock: NodeClock, random: Random, settings: AlarmSettings, handler: () => number | null) {
    this.world = world;
    this.clock = clock;
    this.random = random;
    this.settings = settings;
    this.handler = handler;
  }

  /** Only the expiry asks, which the simulated nodes lack. */
  getAlarm(): Promise<null> {
    return Promise.resolve(null);
  }

  setAlarm(scheduledTime: number): Promise<void> {
    this.fireAt(this.clock.toTrueMs(scheduledTime) + this.drawLatenessMs());
    return done;
  }

  /** Handles the end of an instance. Unless all of its writes are durable, that of the alarm may be lost. */
  crashed(allDurable: boolean): void {
    if (this.firesAtMs === Number.POSITIVE_INFINITY || !this.random.chance(this.settings.lossRate)) return;
    if (allDurable) return;
    this.world.count("lost alarm");
    this.setting += 1;
    this.firesAtMs = Number.POSITIVE_INFINITY;
  }

  /** Deletes the alarm. */
  clear(): void {
    this.setting += 1;
    this.firesAtMs = Number.POSITIVE_INFINITY;
  }

  /** The alarm is neither late nor repeated from now on. */
  bePunctual(): void {
    this.punctual = true;
    if (this.firesAtMs !== Number.POSITIVE_INFINITY) {
      this.fireAt(Math.min(this.firesAtMs, this.world.nowMs + this.settings.lateMs));
    }
  }

  private fireAt(atMs: number): void {
    this.setting += 1;
    const setting = this.setting;
    this.firesAtMs = Math.max(atMs, this.world.nowMs);
    this.world.at(this.firesAtMs, () => {
      if (setting === this.setting) this.fire();
    });
  }

  private fire(): void {
    this.firesAtMs = Number.POSITIVE_INFINITY;
    const setting = this.setting;
    const retryAtMs = this.handler();
    const again = !this.punctual && this.random.chance(this.settings.twiceRate);
    if (again) {
      this.world.count("doubled alarm");
      this.world.after(1, () => void this.handler());
    }
    // A new alarm replaces one that waits for its retry.
    if (retryAtMs !== null && setting === this.setting) this.fireAt(retryAtMs);
  }

  private drawLatenessMs(): number {
    if (this.punctual) return this.settings.lateMs;
    if (this.random.chance(this.settings.veryLateRate)) {
      this.world.count("late alarm");
      return this.random.exponential(this.settings.veryLateMs);
    }
    return this.random.exponential(this.settings.lateMs);
  }
}
