/** Proposes a single command. */

import type { Driver } from "../../src/node/turn/driver.ts";
import type { CallOutcome } from "../../src/node/protocol/calls.ts";

export async function proposeOne(
  driver: Driver,
  command: Uint8Array,
  expiresAtMs: number,
  nowMs: number,
): Promise<CallOutcome> {
  const [outcome] = await driver.proposals.submit([command], expiresAtMs, nowMs);
  return outcome!;
}
