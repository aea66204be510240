/** Runs the world of one seed until all its work is complete or a rule is broken. */

import { drawSettings } from "./draw-settings.ts";
import { demandLiveness } from "./liveness.ts";
import { demandQuietEnd } from "./search/quiet-end.ts";
import type { Settings } from "./settings.ts";
import type { Tampering } from "./setup.ts";
import { Simulation } from "./simulation.ts";
import type { Trace } from "./trace.ts";

export interface RunOptions {
  readonly trace?: Trace;
  readonly tampering?: Tampering;
  /** Changes the settings that were drawn from the seed. */
  readonly adjust?: (settings: Settings) => Settings;
}

export interface RunResult {
  readonly settings: Settings;
  /** Null if every rule held. */
  readonly failure: Error | null;
  readonly events: number;
  readonly simulatedMs: number;
  readonly faults: ReadonlyMap<string, number>;
  readonly elected: number;
  readonly committed: number;
  readonly operations: number;
  readonly acknowledged: number;
  /** The verdict on the history of the clients; null if there was nothing to check. */
  readonly history: "linearizable" | "undecided" | null;
}

export async function runSeed(seed: number, options: RunOptions = {}): Promise<RunResult> {
  const drawn = drawSettings(seed);
  const settings = options.adjust?.(drawn) ?? drawn;
  const simulation = new Simulation(settings, options);
  const { failure, history } = await judge(simulation);
  simulation.close();
  const { world, checks } = simulation.setup;
  return {
    settings,
    failure,
    history,
    events: world.events,
    simulatedMs: world.nowMs,
    faults: world.faults,
    elected: checks.elections.elected,
    committed: checks.committedLog.lastIndex,
    operations: simulation.history.operations.length,
    acknowledged: checks.attempts.acknowledged + (checks.store?.commands.acknowledged ?? 0),
  };
}

async function judge(simulation: Simulation): Promise<Pick<RunResult, "failure" | "history">> {
  const { options, faults, faultyMs } = simulation.setup.settings;
  try {
    simulation.start();
    await simulation.runFor(faultyMs);
    if (simulation.setup.settings.search !== null) await demandQuietEnd(simulation);
    // Without pre-votes or check-quorum, a faulty node may disturb the others forever (thesis, section 9.6).
    const isLive = options.preVote && options.checkQuorum;
    // That phase leaves a minority faulty without a duration, and needs clients that hardly pause.
    if (isLive && faults.maxLossMs === undefined) await demandLiveness(simulation);
    return { failure: null, history: simulation.storeHistory.check() };
  } catch (error) {
    return { failure: error instanceof Error ? error : new Error(String(error)), history: null };
  }
}
