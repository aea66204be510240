/** Runs the workloads of the shipped client against the processes, each on a new name every few seconds. */

import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "../../../src/client/index.ts";
import type { Connection } from "../../harness/workloads/caller.ts";
import { checkWorkload, compete, type Workload } from "../../harness/workloads/workload.ts";
import { type WorkloadKind, workloadKinds } from "../../harness/workloads/workloads.ts";
import { Random } from "../../simulation/core/random.ts";
import { Breach } from "../../simulation/system/breach.ts";
import { note } from "./http.ts";
import type { Verdict } from "./verdict.ts";

/** It only ends a check that would hang. */
const patienceMs = 60_000;
const lookEveryMs = 100;

export class CallLoad {
  private readonly lanes: readonly Lane[];
  private readonly urls: () => readonly string[];
  private stopped = false;
  private hushed = false;

  constructor(seed: number, urls: () => readonly string[]) {
    this.lanes = workloadKinds.map((kind) => ({ kind, random: new Random(seed, kind.method), workloads: [] }));
    this.urls = urls;
  }

  async run(): Promise<void> {
    await Promise.all(
      this.lanes.map(async (lane) => {
        while (!this.stopped) {
          if (!this.hushed) await this.play(lane);
          const wakeAtMs = performance.now() + lane.random.between(500, 3000);
          while (!this.stopped && performance.now() < wakeAtMs) await sleep(lookEveryMs);
        }
      }),
    );
  }

  stop(): void {
    this.stopped = true;
  }

  /** Pauses or resumes the workloads. Calls that have begun continue. */
  hush(isQuiet: boolean): void {
    this.hushed = isQuiet;
  }

  /** Call it after `run` has ended, and all faults too. */
  check(): Promise<Verdict[]> {
    return Promise.all(this.lanes.map((lane) => this.checkLane(lane)));
  }

  private async checkLane(lane: Lane): Promise<Verdict> {
    const { kind, random, workloads } = lane;
    const countReturned = (): number => workloads.flatMap(({ calls }) => calls.filter((call) => call.returned)).length;
    // On a slow machine the faults may have left no time for a call, and a history of errors proves nothing.
    while (countReturned() === 0) await this.play(lane);
    const raft = connect({ ...this.connect(random), timeoutMs: patienceMs });
    const findings: string[] = [];
    for (const workload of workloads) {
      // A process may be paused between reading its clock and using it.
      await checkWorkload(workload, { raft, patienceMs, hasTrueClocks: false }).catch((error: unknown) => {
        if (!(error instanceof Breach)) throw error;
        findings.push(error.message);
      });
    }
    const calls = workloads.flatMap((workload) => workload.calls).length;
    const text = `${kind.method}: ${kind.promise}: ${calls} calls, ${countReturned()} of them returned`;
    return { passed: findings.length === 0, text, findings: findings.slice(0, 3) };
  }

  private play({ kind, random, workloads }: Lane): Promise<void> {
    const workload = kind.create(`${kind.method}-${workloads.length}`, random);
    workloads.push(workload);
    return compete(workload, () => this.connect(random), random);
  }

  /** Each request goes to any of the processes, as behind a load balancer. */
  private connect(random: Random): Connection {
    const url = random.pick(this.urls());
    const send = async (address: string, init: RequestInit): Promise<Response> => {
      const path = address.slice(url.length);
      const response = await fetch(random.pick(this.urls()) + path, init);
      note(response.status, `${init.method} ${path}`, response.status === 500 ? await response.clone().text() : "");
      if (response.status === 421) throw new Error("another process has this address now");
      return response;
    };
    return { url, fetch: send };
  }
}

/** The workloads of one kind, which run one after another. */
interface Lane {
  readonly kind: WorkloadKind;
  readonly random: Random;
  readonly workloads: Workload[];
}
