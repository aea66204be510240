/** Tests the verdict on a node, as a table of cases. */

import { expect, test } from "vitest";
import {
  receptionOf,
  recordSignal,
  type Signal,
  unknownHealth,
  verdictOn,
} from "../../../../src/group/routing/health/node-health.ts";

// Each call begins at 0.
test.each<[Partial<Record<Signal, number>>, number, string]>([
  [{ called: 0 }, 400, "healthy unheard"],
  [{ called: 0 }, 401, "doubted unheard"],
  [{ called: 0, withdrawn: 1 }, 401, "healthy unheard"],
  [{ called: 0, responded: 500 }, 600, "healthy clear"],
  [{ called: 0, responded: 1500 }, 1600, "healthy unheard"],
  [{ responded: 10, failed: 20 }, 30, "doubted lossy"],
  [{ responded: 10, failed: 20 }, 4000, "doubted unheard"],
  [{ failed: 10, responded: 20 }, 30, "healthy clear"],
  [{ responded: 500, measured: 500 }, 600, "slow clear"],
  [{ stranded: 0 }, 9000, "stranded unheard"],
  [{ stranded: 0 }, 10_000, "healthy unheard"],
])("after %j, a node at %i ms is %s", (signals, nowMs, expected) => {
  const health = { ...unknownHealth };
  for (const [signal, atMs] of Object.entries(signals)) recordSignal(health, signal as Signal, 0, atMs);
  expect(`${verdictOn(health, nowMs, () => false)} ${receptionOf(health, nowMs)}`).toBe(expected);
});

test("the queue of a caller excuses silence, but no failure", () => {
  expect(verdictOn({ ...unknownHealth, silentSinceMs: 0 }, 900, () => true)).toBe("healthy");
  expect(verdictOn({ ...unknownHealth, hasFailed: true }, 900, () => true)).toBe("doubted");
});
