/** Limits the questions about leaders that the Durable Objects of an isolate ask at a time, over all groups. */

import type { Target } from "../target.ts";
import { ageOf, mayShareCalls } from "./first-calls.ts";
import { firstDiscoveryMs, maxReports, promptMs } from "./group-view.ts";

/** For so long after two groups have not responded at all, discoveries take turns. */
const jammedForMs = 5000;
const maxTurnMs = firstDiscoveryMs / 2;

/**
 * All events of an object share its six calls, and a call that waits for them looks like one to a silent node. The questions about each
 * late call would keep that queue long for good.
 */
export class ObjectTurns {
  private reported = { group: "", sinceMs: Number.NEGATIVE_INFINITY };
  private lastUnanswered = { group: "", atMs: Number.NEGATIVE_INFINITY };
  private jammedAtMs = Number.NEGATIVE_INFINITY;
  private discovery: { readonly sinceMs: number } | null = null;

  /** Whether the caller may ask about a leader whose response is late. Objects do that for one group at a time. */
  async mayReport(target: Target): Promise<boolean> {
    if (!(await mayBeObject(target))) return true;
    const { group } = target;
    if (ageOf(this.reported.sinceMs) > maxReports * promptMs) this.reported = { group, sinceMs: Date.now() };
    return this.reported.group === group;
  }

  /** Whether the caller may read the records of all regions, which takes many calls. */
  async mayReadRegions(target: Target): Promise<boolean> {
    return ageOf(this.jammedAtMs) > jammedForMs || (await this.mayReport(target));
  }

  /** Called if all calls of a discovery have timed out. A single group may really hang. */
  unanswered(group: string): void {
    const { lastUnanswered: last } = this;
    if (last.group !== group && ageOf(last.atMs) < jammedForMs) this.jammedAtMs = Date.now();
    this.lastUnanswered = { group, atMs: Date.now() };
  }

  /** Returns undefined if it is the turn of another discovery. */
  async discover<Found>(target: Target, search: () => Promise<Found>): Promise<Found | undefined> {
    if (ageOf(this.jammedAtMs) > jammedForMs || !(await mayBeObject(target))) return await search();
    if (this.discovery !== null && ageOf(this.discovery.sinceMs) < maxTurnMs) return undefined;
    const own = { sinceMs: Date.now() };
    this.discovery = own;
    try {
      return await search();
    } finally {
      if (this.discovery === own) this.discovery = null;
    }
  }
}

async function mayBeObject(target: Target): Promise<boolean> {
  return mayShareCalls(target) && (target.keepAlive === undefined || (await target.keepAlive.mayBeObject?.()) === true);
}
