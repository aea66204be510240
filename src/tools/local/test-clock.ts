/**
 * Moves the clocks of a test's Workers together, and carries them over a restart.
 *
 * The main Worker and the one with the store's nodes each have a clock that runs ahead of the real one by an offset,
 * which a control route raises. A long advance is made in several jumps, which stop at the timers of replicated
 * objects. The offsets are in the Workers' memory, so this class saves them before a restart, and puts them into the
 * new bundles.
 */

import { type ClockState, stateGlobal } from "../emulator/clock/state.ts";
import { type Address, control } from "./control.ts";
import type { LocalCluster } from "./local-cluster.ts";
import { hostOf, type Project } from "./project.ts";

/**
 * The most timers at which one advance stops. The remaining time then passes in one jump. Each stop takes a commit. An
 * hourly alarm has 744 stops in a month, but an alarm for each second would delay a test for hours.
 */
const maxStops = 1000;
const maxAdvanceMs = 100 * 366 * 86_400_000;

export class TestClock {
  /**
   * The saved clocks: first that of the Worker with the nodes, then that of the main Worker if the two Workers differ.
   */
  private states: readonly ClockState[] = [];
  private lastAdvance: Promise<unknown> = Promise.resolve();

  nowMs(): number {
    return Date.now() + (this.states[0]?.aheadMs ?? 0);
  }

  async advance(cluster: LocalCluster, ms: number): Promise<void> {
    if (typeof ms !== "number" || !(ms >= 0 && ms <= maxAdvanceMs)) {
      const given = typeof ms === "number" ? ms : JSON.stringify(ms);
      throw new RangeError(`advance() takes a number of milliseconds from 0 to 100 years, not ${given}`);
    }
    const advanced = this.lastAdvance.then(async () => {
      try {
        await pass(cluster, Math.ceil(ms));
      } finally {
        await this.save(cluster);
      }
    });
    this.lastAdvance = advanced.catch(() => undefined);
    await advanced;
  }

  /**
   * Saves the state of each Worker's clock, and must be called before the cluster stops. If a failed restart has left
   * no cluster running, the states that were saved earlier are kept.
   */
  async save(cluster: LocalCluster): Promise<void> {
    const read = async (worker: Address): Promise<ClockState> =>
      JSON.parse(await control(worker, "GET", "test-clock")) as ClockState;
    this.states = await Promise.all(workersOf(cluster).map(read)).catch(() => this.states);
  }

  /** Returns the project with Workers that start from the saved states. */
  restoreIn(project: Project): Project {
    const restore = (one: Project): Project => {
      const state = JSON.stringify(this.states.at(one === hostOf(project) ? 0 : -1));
      return { ...one, worker: { ...one.worker, script: `globalThis.${stateGlobal} = ${state};${one.worker.script}` } };
    };
    return { ...restore(project), others: (project.others ?? []).map(restore) };
  }
}

/** Stops at each timer of a replicated object, so that an alarm sees its own time, and can set the next one. */
async function pass(cluster: LocalCluster, ms: number): Promise<void> {
  let nextInMs = await jump(cluster, 0);
  for (let leftMs = ms, stops = 0; leftMs > 0; stops += 1) {
    const byMs = stops < maxStops ? Math.min(leftMs, nextInMs) : leftMs;
    nextInMs = await jump(cluster, byMs);
    leftMs -= byMs;
  }
}

/** Moves the Workers' clocks forward by `byMs`, and returns the time until the next timer of a replicated object. */
async function jump(cluster: LocalCluster, byMs: number): Promise<number> {
  let nextInMs = Infinity;
  for (const worker of workersOf(cluster)) {
    const inMs = JSON.parse(await control(worker, "POST", "test-clock", { byMs })) as number | null;
    nextInMs = Math.min(nextInMs, inMs ?? Infinity);
  }
  return nextInMs;
}

function workersOf(cluster: LocalCluster): readonly Address[] {
  return cluster.host.url.port === cluster.url.port ? [cluster] : [cluster.host, cluster];
}
