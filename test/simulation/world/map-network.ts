/** Delivers messages after the distance between their places. */

import { distances, sickness, transferMs } from "../../../src/tools/emulator/network/rules.ts";
import type { Random } from "../core/random.ts";
import { type Delivery, Network, type Passage } from "../system/network.ts";
import type { Geography } from "./geography.ts";
import type { TracedTimeline } from "./traced-timeline.ts";

/** `hanging` loses all messages silently and `down` with an error. `failing` fails some calls, and `slow` delays all. */
export type Fault = "hanging" | "down" | "failing" | "slow";

const jitterMs = 0.2;

export class MapNetwork extends Network {
  /** By region. */
  readonly faults = new Map<string, Fault>();
  /** Whether round trips vary as those that were measured on the network. */
  hasTails = false;
  /** Whether a large request takes longer, as measured on the network. */
  hasSizes = false;
  /** The share of all calls that fail, wherever they go. */
  failedShare = 0;
  private readonly timeline: TracedTimeline;
  private readonly geography: Geography;
  private readonly chance: Random;

  constructor(timeline: TracedTimeline, geography: Geography, chance: Random) {
    super(chance, { latencyMs: 0, jitterMs: 0, slowShare: 0 });
    this.timeline = timeline;
    this.geography = geography;
    this.chance = chance;
  }

  override isCut(from: string, to: string): boolean {
    return this.suffers("hanging", from, to) || this.suffers("down", from, to);
  }

  override deliveryOf({ from, to, what, way, bytes = 0 }: Passage): Delivery {
    if (this.suffers("hanging", from, to)) return { kind: "lost", noticedAfterMs: null };
    const routeMs = this.geography.routeMs(from, to);
    const share = this.suffers("failing", from, to) ? sickness.failedShare.value : this.failedShare;
    const fails = way === "request" && routeMs > 0 && share > 0 && this.chance.chance(share);
    if (fails || this.suffers("down", from, to)) return { kind: "lost", noticedAfterMs: routeMs };
    const addedMs = this.suffers("slow", from, to) ? this.chance.next() * sickness.addedMs.value : 0;
    const sizeMs = this.hasSizes ? transferMs(bytes, routeMs) : 0;
    const text = way === "answer" ? `${what} answered` : what;
    return { kind: "arrives", afterMs: this.latencyOf(from, to, text) + addedMs + sizeMs };
  }

  override heal(): void {
    super.heal();
    this.faults.clear();
  }

  override latencyOf(from: string, to: string, what = "message"): number {
    const { timeline } = this;
    const gateMs = this.gateMs(from);
    const routeMs = this.geography.routeMs(from, to);
    if (routeMs === 0) return gateMs;
    timeline.nextTrip = { text: `${from} > ${to}: ${what}`, gateMs };
    return gateMs + routeMs / 2 + (this.hasTails ? this.drawTailMs(routeMs) : this.chance.next() * jitterMs);
  }

  /** One message in 200 is late, and so one round trip in 100. */
  private drawTailMs(routeMs: number): number {
    const lateMs = this.chance.chance(1 / 200) ? routeMs * (distances.tail.value.far - 1) : 0;
    return (routeMs / 2) * this.chance.next() * (distances.spread.value - 1) + lateMs;
  }

  private suffers(fault: Fault, ...ends: readonly string[]): boolean {
    return this.faults.size > 0 && ends.some((end) => this.faults.get(this.geography.placeOf(end)) === fault);
  }
}
