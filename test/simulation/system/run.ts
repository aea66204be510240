/** One run: the steps of a seed, a quiet time, and the checks of all responses. */

import { Random } from "../core/random.ts";
import { begin } from "./steps/step-kind.ts";
import { drawCallPlot } from "./call-plot.ts";
import { checkPromises } from "./checks/check-promises.ts";
import {
  adjust,
  drawDiskPlot,
  drawGroupPlot,
  drawLimitPlot,
  drawPlatformPlot,
  drawPlot,
  drawRecreationPlot,
  onNetwork,
  type Plot,
  play,
  prepare,
  withKeptLeader,
  withLargeNumbers,
  withSlowCommits,
  withWorldRouting,
} from "./plot.ts";
import { drawRefillPlot } from "./refill-plot.ts";
import { drawRepairPlot } from "./repair-plot.ts";
import { drawSettings } from "./settings.ts";
import { SimulatedSystem } from "./simulated-system.ts";
import { type Listener, TraceHash } from "./trace-hash.ts";

export interface RunOptions {
  /** Replaces the plot of the seed. */
  readonly plot?: Plot;
  readonly listener?: Listener;
}

export interface RunResult {
  readonly seed: number;
  readonly plot: Plot;
  /** Null if no promise was broken. */
  readonly failure: Error | null;
  readonly events: number;
  readonly simulatedMs: number;
  readonly requests: number;
  /** The hash of the trace. */
  readonly hash: string;
}

/** Long enough for any group to become quiescent, and for its objects to leave memory. */
const leastQuietMs = 15_000;
/** Long enough for a stream to notice that its node has ended. */
const quietForWatchesMs = 45_000;
/** Longer than any client waits for a response. */
const mostQuietMs = 75_000;

export async function run(seed: number, { plot = drawPlotOf(seed), listener }: RunOptions = {}): Promise<RunResult> {
  const trace = new TraceHash(listener);
  const system = new SimulatedSystem(adjust(plot, drawSettings(seed)), trace);
  const failure = await runSteps(system, plot);
  system.close();
  const { timeline, record } = system;
  const { events, nowMs: simulatedMs } = timeline;
  return { seed, plot, failure, events, simulatedMs, requests: record.length, hash: trace.value };
}

/** Each of these has about one in ten of the seeds without calls of the shipped client. */
const specialPlots = {
  disks: drawDiskPlot,
  groups: drawGroupPlot,
  recreation: drawRecreationPlot,
  limits: drawLimitPlot,
  refills: drawRefillPlot,
  platform: drawPlatformPlot,
  repairs: drawRepairPlot,
};

/** @param networkShare the share of the seeds that run under the rules of Cloudflare's network */
export function drawPlotOf(seed: number, networkShare = 0.25): Plot {
  const special = Object.entries(specialPlots).flatMap(([name, draw]) => {
    const random = new Random(seed, name);
    return random.chance(0.1) ? [draw(random)] : [];
  });
  // Every fourth seed, so that even a short campaign has some.
  const drawn =
    seed % 4 === 0 ? drawCallPlot(new Random(seed, "calls")) : (special[0] ?? drawPlot(new Random(seed, "plot")));
  const rules = new Random(seed, "rules");
  const ruled = rules.chance(networkShare) ? onNetwork(drawn, rules) : drawn;
  const routing = new Random(seed, "routing");
  const routed = routing.chance(0.9) ? withWorldRouting(ruled, routing) : ruled;
  const kept = new Random(seed, "leader").chance(0.9) ? withKeptLeader(routed) : routed;
  const commits = new Random(seed, "commits");
  const plot = commits.chance(0.5) ? withSlowCommits(kept, commits) : kept;
  return new Random(seed, "numbers").chance(0.2) ? withLargeNumbers(plot) : plot;
}

async function runSteps(system: SimulatedSystem, plot: Plot): Promise<Error | null> {
  try {
    await prepare(plot, system);
    await bootstrap(system);
    await play(plot, system);
    system.runtime.note("plot", "heals and ends");
    system.heal();
    await waitUntilQuiet(system);
    await checkPromises(system);
    return null;
  } catch (error) {
    return error instanceof Error ? error : new Error(String(error));
  }
}

/** Clients send no more requests. Pending responses and watched changes must still arrive. */
async function waitUntilQuiet(system: SimulatedSystem): Promise<void> {
  const waits = system.watchers.length > 0 || system.configuration?.promoting.length !== 0;
  await system.until(() => system.workloads.every(({ hasEnded }) => hasEnded()), 2 * mostQuietMs);
  await system.pass(waits ? quietForWatchesMs : leastQuietMs);
  await system.until(() => [...system.record, ...system.streams].every(({ open }) => !open), mostQuietMs);
  // Watches also receive the changes that late responses cause, such as a place in a lock that is given up.
  await system.pass(waits ? leastQuietMs : 0);
}

/** Creates the group with all of its first members. */
async function bootstrap(system: SimulatedSystem): Promise<void> {
  const client = system.newClient(new Random(0));
  const changes = system.settings.grown.map((id) => ({ add: { id, promote: true } }));
  const body = JSON.stringify(changes.length === 0 ? {} : { changes });
  const growing = async (): Promise<void> => {
    await client.ask({ kind: "other" }, "PUT", "kv/a", { body: "first" });
    if (changes.length > 0) await client.ask({ kind: "other" }, "POST", "cluster/members?force=true", { body });
  };
  await system.until(begin(growing()), 10_000);
  await system.until(() => system.configuration?.promoting.length === 0, 10_000);
}
