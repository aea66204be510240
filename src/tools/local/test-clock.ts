/**
 * Moves the clocks of a test's Workers together, and carries them over a restart.
 *
 * The main Worker and the one with the store's nodes each have a clock that runs ahead of the real one by an offset,
 * which a control route raises. A long advance is made in several jumps, which stop at the timers of replicated
 * objects. The offsets are in the Workers' memory, so this class saves them before a restart, and puts them into the
 * new bundles.
 */

import { Advances } from "../emulator/clock/advances.ts";
import { type ClockState, stateGlobal } from "../emulator/clock/state.ts";
import { type Address, control } from "./control.ts";
import type { LocalCluster } from "./local-cluster.ts";
import { hostOf, type Project } from "./project.ts";

export class TestClock {
  /**
   * The saved clocks: first that of the Worker with the nodes, then that of the main Worker if the two Workers differ.
   */
  private states: readonly ClockState[] = [];
  private readonly advances = new Advances();

  nowMs(): number {
    return Date.now() + (this.states[0]?.aheadMs ?? 0);
  }

  advance(cluster: LocalCluster, ms: number): Promise<void> {
    return this.advances.pass(
      ms,
      (byMs) => jump(cluster, byMs),
      () => this.save(cluster),
    );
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
