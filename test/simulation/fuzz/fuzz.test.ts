/** Runs a small part of `node scripts/fuzz.ts`: invalid input never crashes a node, and always gets a documented error. */

import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from "vitest";
import { extent, isLong } from "../../harness/extent.ts";
import { endLeftTimers } from "../../harness/real-timers.ts";
import { emptyTally, fuzz } from "./campaign.ts";
import { targets } from "./targets.ts";

/** Each long run has new inputs. A failure prints the seed that repeats it. */
const seed = isLong ? Math.floor(Math.random() * 2 ** 31) : 1;
const inputs: Readonly<Record<string, { readonly share: number; readonly all: number }>> = {
  frames: { share: 600, all: 2500 },
  // A node accepts one of about twenty.
  snapshot: { share: 100, all: 200 },
  internal: { share: 100, all: 150 },
  rest: { share: 100, all: 400 },
  coordination: { share: 100, all: 200 },
  stream: { share: 100, all: 300 },
  etcd: { share: 400, all: 1500 },
};

beforeAll(() => {
  // Silences the nodes' log.
  vi.spyOn(console, "log").mockImplementation(() => undefined);
});
// A single node runs in real time, and the timeouts of its calls would fire within the next target's virtual time.
afterEach(endLeftTimers);
afterAll(() => vi.restoreAllMocks());

describe("invalid input", () => {
  test.each(targets)("to $name breaks nothing", async (target) => {
    const count = extent(inputs[target.name]!);
    const tally = emptyTally();
    expect(await fuzz(target, { inputs: count, seed }, tally)).toBeNull();
    expect(tally.inputs).toBe(count);
    // The inputs are only useful if some are accepted and some refused.
    expect(Math.min(tally.outcomes.refused, tally.outcomes.accepted)).toBeGreaterThan(0);
  });
});
