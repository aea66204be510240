/** The law of progress under load: a call fails only if its time can't be met, and an overload leaves no trace. */

import { expect, test } from "vitest";
import { Random } from "../../core/random.ts";
import { isLong, seeds } from "../../../harness/extent.ts";
import { type Door, doors, inRush, medianMs, type Purchase, type Rush, tally } from "./rush.ts";

const kinds = ["store", "class", "machine"] as const;
const doorsOf = (kind: string): Door[] => (Object.keys(doors) as Door[]).filter((door) => doors[door] === kind);

/** Each served call has taken effect once. Any other effect needs an ambiguous error. */
async function expectEffects(rush: Rush, purchases: readonly Purchase[]): Promise<void> {
  const counts = Map.groupBy(await rush.stored(), String);
  const wrong = purchases.filter(({ buyer, code, ambiguous }) => {
    const count = counts.get(buyer)?.length ?? 0;
    return code === "served" ? count !== 1 : count > Number(ambiguous);
  });
  expect(wrong).toEqual([]);
}

const bursts = kinds.flatMap((kind) => seeds({ share: 1, all: 20 }).map((seed) => [kind, seed] as const));

test.each(bursts)("a %s serves bursts that its rate allows, and a hurried call among them (seed %i)", (kind, seed) => {
  const random = new Random(seed, `bursts of a ${kind}`);
  // Slow threads make few calls a heavy burst. Only a user's code can make a write much slower than its request.
  const threads = { requestMs: random.pick([4, 8]), writeMs: random.pick(kind === "store" ? [1, 2] : [4, 6]) };
  const settings = { seed, door: random.pick(doorsOf(kind)), isolates: random.pick([1, 3, 10]), ...threads };
  return inRush(settings, async (rush) => {
    const count = 150 + random.below(100);
    const timeoutMs = Math.min(60_000, Math.ceil(10_000 + (6000 * count) / rush.capacity));
    const first = rush.burst(count, timeoutMs);
    await rush.sleep(random.pick([100, 1500, 3000]));
    const [second, hurried] = [rush.burst(count, timeoutMs), rush.buy(10_000)];
    const purchases = [...(await first), ...(await second), await hurried];
    expect({ settings, ...tally(purchases) }).toEqual({ settings, served: 2 * count + 1 });
    await expectEffects(rush, purchases);
  });
});

const overloaded: Door[] = isLong ? ["stubs", "raftGroup", "raftGroup with ctx", "HTTP", "client"] : ["raftGroup"];
const overloads = overloaded.map((door) => ({ door, isolates: 4, requestMs: 10, writeMs: 20 }));
// Each of these isolates has too few calls to notice the load by itself.
overloads.push({ door: "stubs", isolates: 40, requestMs: 2, writeMs: 18 });

test.each(overloads)(
  "three times the capacity through $door from $isolates isolates costs no throughput, and leaves no trace",
  (settings) =>
    inRush({ seed: 1, ...settings }, async (rush) => {
      const { capacity, elections } = rush;
      const durationMs = isLong ? 60_000 : 25_000;
      const before = await Promise.all(await rush.offer(capacity / 4, 3000));
      const endMs = rush.nowMs + durationMs;
      const offered = await rush.offer(3 * capacity, durationMs);
      await rush.sleep(5000);
      const after = await Promise.all(await rush.offer(capacity / 4, 3000));
      const purchases = await Promise.all(offered);
      const served = purchases.filter((one) => one.code === "served" && one.endMs <= endMs);
      expect(served.length / (durationMs / 1000) / capacity).toBeGreaterThan(0.9);
      expect(rush.elections).toBe(elections);
      expect(medianMs(after)).toBeLessThan(1.25 * medianMs(before));
      await expectEffects(rush, purchases);
    }),
);

test("calls that wait in a stub end at their timeout, and never start after it", () =>
  inRush({ seed: 1, door: "one stub", isolates: 1 }, async (rush) => {
    const outage = rush.outage(8000);
    const early = rush.burst(40, 2000);
    await rush.sleep(700);
    const purchases = [...(await rush.burst(40, 2000)), ...(await early)];
    expect(Math.max(...purchases.map(({ startMs, endMs }) => endMs - startMs))).toBeLessThan(2010);
    await outage;
    const later = await rush.burst(40, 20_000);
    expect(tally(later)).toEqual({ served: 40 });
    const buyers = await rush.stored();
    expect(buyers.slice(2)).toEqual(later.map(({ buyer }) => buyer));
  }));
