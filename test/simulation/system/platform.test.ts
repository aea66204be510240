/** Tests the whole product under the rules of Cloudflare's network, and those rules themselves. */

import { expect, test } from "vitest";
import { Random } from "../core/random.ts";
import { seeds } from "../../harness/extent.ts";
import { Invocation } from "./invocation.ts";
import { parsePlot, withQuotas } from "./plot.ts";
import { drawPlotOf, run } from "./run.ts";
import { Timeline } from "./timeline.ts";

/** `platform-mutants.ts` shows that these stories can fail. Seed 15 has the jump before the commit. */
test.each([
  ["long reads leave the clock and the heartbeats running", "slow-steps read-long", 1],
  ["a leader whose clock stands keeps its group", "stand-still", 1],
  ["a lifetime that begins while the clocks of the leader and the Worker stand does not end early", "outlive", 15],
  ["a leader whose clock stands does not read by a lease that has ended", "lease-reads read-behind", 1],
  ["five voters serve while two hang", "five-voters hang", 1],
  ["seven voters serve while three hang", "seven-voters hang", 1],
  ["five voters serve while two begin to hang and a call to a third is lost", "five-voters hang-and-lose", 1],
  ["seven voters serve while three begin to hang and a call to a fourth is lost", "seven-voters hang-and-lose", 1],
  ["nine voters serve while four begin to hang and a call is lost", "nine-voters lease-reads hang-and-lose", 21],
  ["a voter that returns completes a majority while three others hang", "seven-voters return-last", 1],
])("%s", async (_, steps, seed) => {
  expect((await run(seed, { plot: parsePlot(`on-network far ${steps}`, seed) })).failure).toBeNull();
});

test.each([
  [
    "a sole voter is elected again while its learners still name it",
    "grant.8939 rest.4713 wipe.5207 demote.4654 lag.7939 demote.7931 keep-leader.0",
    950_397,
  ],
  [
    "a request for a lock that spans a forced recovery gets the new token",
    "grant.6275 count-keyless.7994 ambush.3577 get.5824 acquire.9506 recover.8983 count-keyless.1831",
    950_454,
  ],
  [
    "a leader whose clock stands during a survey keeps its group",
    "far.1655 slow-steps.2224 stand-still.5271 stand-still.4764 keep-leader.0",
    819,
  ],
])("%s", async (_, steps, seed) => {
  expect((await run(seed, { plot: parsePlot(steps, seed) })).failure).toBeNull();
});

test("the seventh call waits for one of the six, and the seventeenth of a chain fails", async () => {
  const invocation = new Invocation();
  const ends: (() => void)[] = [];
  const calls = Array.from({ length: 7 }, () => invocation.call(() => new Promise<void>((end) => ends.push(end))));
  expect(ends).toHaveLength(6);
  ends[0]!();
  await calls[0];
  expect(ends).toHaveLength(7);
  invocation.received(16);
  await expect(invocation.call(() => Promise.resolve())).rejects.toThrow("depth limit");
});

test("the timers of a request end with it", async () => {
  const timeline = new Timeline();
  const fired: number[] = [];
  timeline.request.run(Object.assign(new Invocation(), { endsAtMs: 30_000 }), () => {
    timeline.startTimer(12_000, () => fired.push(timeline.nowMs), 12_000);
  });
  await timeline.run(60_000);
  expect(fired).toEqual([12_000, 24_000]);
});

test("all promises hold while a quota refuses statements again and again", async () => {
  let aborts = 0;
  const listener = (_atMs: number, _actor: string, what: string) => void (aborts += Number(what.includes('"abort"')));
  // At 403 one instance fails nine times.
  for (const seed of [...seeds({ share: 3, all: 8 }), 403]) {
    const plot = withQuotas(drawPlotOf(seed, 1), new Random(seed, "quotas"));
    // The stories of distant groups demand that each write succeeds.
    if (plot.some(({ kind }) => kind.name === "far")) continue;
    expect(await run(seed, { plot, listener })).toMatchObject({ seed, failure: null });
  }
  expect(aborts).toBeGreaterThan(10);
});
