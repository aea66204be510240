/** The work of a caller that holds a lock, a permit or the claim of `once`, and the check that such work does not overlap. */

import type { KeptPlace } from "../../../src/client/index.ts";
import { demand } from "../../simulation/system/breach.ts";
import { type Call, type Caller, sleep, WorkError } from "./caller.ts";

/** One run of the work. */
export interface Holding {
  readonly call: Call;
  readonly token: number;
  readonly fromMs: number;
  /** The last moment at which the signal was not aborted. The client promises nothing about later ones. */
  safeUntilMs: number;
  isLost: boolean;
  hasReturned: boolean;
}

/** Short, so that the place of a caller that is cut off passes on soon. */
export const leaseTtlMs = 2000;
const lookEveryMs = 25;

/** Works for a while, and returns the id of the call. Some work throws, and some loses its connection until its lease is over. */
export async function hold(holdings: Holding[], caller: Caller, call: Call, place: KeptPlace): Promise<string> {
  const { random } = caller;
  const fromMs = performance.now();
  const holding = { call, token: place.token, fromMs, safeUntilMs: fromMs, isLost: false, hasReturned: false };
  holdings.push(holding);
  const isCutOff = random.chance(0.1);
  if (isCutOff) caller.cuts += 1;
  // The longest of the others needs a renewal.
  const endMs = fromMs + (isCutOff ? leaseTtlMs + random.below(1000) : random.pick([50, 50, 200, 800]));
  for (let nowMs = fromMs; nowMs < endMs; nowMs = performance.now()) {
    holding.isLost = place.signal.aborted;
    if (!holding.isLost) holding.safeUntilMs = nowMs;
    await sleep(lookEveryMs);
  }
  if (isCutOff) caller.cuts -= 1;
  if (random.chance(0.15)) throw new WorkError();
  holding.hasReturned = true;
  return call.id;
}

/** @param holdings in the order in which they began */
export function checkHoldings(holdings: readonly Holding[], slots: number): void {
  for (const [at, holding] of holdings.entries()) {
    const before = holdings.slice(0, at);
    const message = (others: readonly Holding[]) => (): string => [...others, holding].map(describeHolding).join(", ");
    const again = before.filter(({ call }) => call === holding.call);
    demand(again.length === 0, "once means once", message(again));
    // Work that begins with an aborted signal was promised nothing.
    if (holding.safeUntilMs === holding.fromMs && holding.isLost) continue;
    const working = before.filter(({ safeUntilMs }) => safeUntilMs > holding.fromMs);
    const promised = slots === 1 ? "a lock has one holder" : "permits do not exceed their slots";
    demand(working.length < slots, promised, message(working));
    // Permits that are free at the same time reach their callers in any order.
    const rivals = before.filter(({ token }) => (slots === 1 ? token >= holding.token : token === holding.token));
    demand(rivals.length === 0, "tokens and leases are given once", message(rivals));
  }
}

export function describeHolding({ call, token, fromMs, safeUntilMs }: Holding): string {
  return `${call.id} held token ${token} from ${fromMs.toFixed(0)} to ${safeUntilMs.toFixed(0)}`;
}
