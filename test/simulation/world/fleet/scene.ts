/** Moves a fleet of rooms in, backs it up and moves it back, with a bill for each phase. */

import assert from "node:assert/strict";
import { prices } from "../../../../src/support/platform/prices.ts";
import { type Bill, dollarsOf } from "../meter.ts";
import { play } from "../world.ts";
import type { RoomsWorld } from "./rooms-world.ts";
import { Fleet, inLanes } from "./fleet.ts";

/** From the page "Pricing" of R2, for standard storage. Puts and lists are of class A, gets of class B, and deletions are free. */
const bucketPrices = { classA: 4.5e-6, classB: 0.36e-6, byteMonth: 0.015e-9 };
/** A phase also pays for the timers that it leaves behind. */
const settleMs = 3_600_000;

interface Usage extends Bill {
  readonly classA: number;
  readonly classB: number;
}

export interface Phase extends Usage {
  readonly name: string;
  readonly dollars: number;
  readonly tookMs: number;
}

export interface FleetReport {
  readonly phases: readonly Phase[];
  readonly calls: Fleet["calls"];
  /** The cron triggers that the first backup of all rooms has taken. */
  readonly triggers: number;
  /** After that backup. */
  readonly storage: readonly { readonly name: string; readonly bytes: number; readonly dollarsPerMonth: number }[];
}

interface FleetSettings {
  readonly count: number;
  readonly seed: number;
  /** The share of the rooms that have callers during each deploy. */
  readonly busyPercent: number;
}

export function playFleet(
  { count, seed, busyPercent }: FleetSettings,
  onPhase?: (phase: Phase) => void,
): Promise<FleetReport> {
  return play(new Fleet(seed), async (fleet) => {
    const phases: Phase[] = [];
    const phase = async <Result>(name: string, work: () => Promise<Result>): Promise<Result> => {
      const [before, sinceMs] = [usageOf(fleet), fleet.nowMs];
      const result = await work();
      const tookMs = fleet.nowMs - sinceMs;
      await fleet.sleep(settleMs);
      const billed = { name, tookMs, ...billBetween(before, usageOf(fleet)) };
      phases.push(billed);
      onPhase?.(billed);
      return result;
    };
    await fleet.populate(count);
    await phase("move in", () => fleet.rollOut("plain", "in", busyPercent).then(() => fleet.sweep("in")));
    const triggers = await phase("back up all", () => fleet.backUp("in"));
    await fleet.checkBackups();
    const storage = await storageOf(fleet);

    const idle = fleet.random.shuffle(fleet.rooms);
    const active = idle.splice(0, Math.ceil(count / 10));
    const requests = fleet.requestsOf(idle);
    await phase("write to a tenth", () => inLanes(active, (room) => fleet.say(room, "in")));
    await phase("back up that tenth", () => fleet.backUp("in"));
    await phase("an idle day", async () => {
      for (let hour = 0; hour < 24; hour += 1) await Promise.all([fleet.triggerIn("in"), fleet.sleep(3_600_000)]);
    });
    assert.equal(fleet.requestsOf(idle), requests, "idle rooms were woken");
    await fleet.checkBackups();

    await phase("move back", () => fleet.rollOut("in", "back", busyPercent).then(() => fleet.sweep("back")));
    await fleet.checkPlain();
    return { phases, calls: fleet.calls, triggers, storage };
  });
}

export function usageOf(fleet: RoomsWorld): Usage {
  const { put = 0, list = 0, get = 0, head = 0 } = fleet.bucketCalls;
  return { ...fleet.bill(), classA: put + list, classB: get + head };
}

export function billBetween(before: Usage, after: Usage): Usage & { readonly dollars: number } {
  const used = { ...after };
  for (const item of Object.keys(used) as (keyof Usage)[]) used[item] -= before[item];
  return { ...used, dollars: dollarsOf(used) + used.classA * bucketPrices.classA + used.classB * bucketPrices.classB };
}

async function storageOf(fleet: Fleet): Promise<FleetReport["storage"]> {
  const { objects } = await fleet.request("in", () => fleet.bucket.list({}));
  const priced = (name: string, bytes: number, price: number) => ({ name, bytes, dollarsPerMonth: bytes * price });
  const inBucket = objects.reduce((sum, { size }) => sum + size, 0);
  return [
    priced("nodes", fleet.storedBytes("replicated"), prices.byteMonth),
    priced("plain objects", fleet.storedBytes("plain"), prices.byteMonth),
    priced("bucket", inBucket, bucketPrices.byteMonth),
  ];
}
