/** A simulated deployment for `raftctl check`, which a test can break. */

import { onTestFinished } from "vitest";
import { deployedProtocol } from "../../../src/support/settings/timing.ts";
import { runBackups } from "../../../src/store/backup/archive/schedule.ts";
import { type CheckPlan, runCheck } from "../../../src/tools/cli/check/run.ts";
import type { CheckReport } from "../../../src/tools/cli/check/verdict.ts";
import type { Fetch } from "../../../src/client/index.ts";
import type { Env } from "../../../src/support/settings/env.ts";
import { callContext } from "../../../src/support/platform/observed.ts";
import { fakeBucket } from "../../store/backup/fake-bucket.ts";
import { exchange } from "./exchange.ts";
import { Isolate } from "./isolate.ts";
import { drawSettings } from "./settings.ts";
import { SimulatedSystem } from "./simulated-system.ts";
import { begin } from "./steps/step-kind.ts";
import { TraceHash } from "./trace-hash.ts";

export const apiToken = "the-first-admin";
export const scratchName = "raftctl-check-test";

/** Stands between the check and the Worker, like a proxy. */
export type Proxy = (url: string, init: RequestInit, forward: Fetch) => Promise<Response>;

export class CheckedSystem {
  readonly system: SimulatedSystem;
  readonly bucket = fakeBucket();
  readonly env: Env;
  proxy: Proxy = (url, init, forward) => forward(url, init);
  isolate: Isolate;

  constructor(env: Partial<Env> = {}, timingChange: object = {}) {
    const members = ["n1", "n2", "n3"].map((id) => ({ id, role: "voter" }) as const);
    const timing = {
      ...deployedProtocol,
      heartbeatMs: 100,
      electionMinMs: 400,
      electionMaxMs: 800,
      idleAfterMs: 3000,
      ...timingChange,
    };
    const network = { latencyMs: 5, jitterMs: 2, slowShare: 0 };
    this.system = new SimulatedSystem({ ...drawSettings(1), members, grown: [], timing, network }, new TraceHash());
    const access = { API_TOKEN: apiToken, RAFT_ACCESS: { createGroupsByUse: false } };
    this.env = { ...this.system.deployment.envOf("edge"), ...access, RAFT_BACKUPS: this.bucket, ...env };
    // Without the rules of the network the simulator has no requests to tell apart. It restores this function.
    callContext.remember = () => {
      const own = (callers += 1);
      return () => own === callers;
    };
    this.isolate = new Isolate("edge", this.env, this.system.timeline);
    onTestFinished(() => this.system.close());
  }

  /** Reaches the Worker without the proxy. */
  readonly forward: Fetch = async (url, init) => {
    // The client takes the simulation for a Worker. In raftctl its watches use streams.
    if (new Headers(init.headers).has("upgrade")) return new Response(null, { status: 400 });
    const call = { from: "raftctl", callee: this.isolate, what: "request", url, init };
    return (await exchange(this.system.runtime, call as Parameters<typeof exchange>[1])) as unknown as Response;
  };

  check(plan: Partial<CheckPlan> = {}, { url = "https://raft.test", token = apiToken } = {}): Promise<CheckReport> {
    const fetch: Fetch = (input, init) => this.proxy(input, init, this.forward);
    const quiet = { signal: new AbortController().signal, onProgress: () => {}, onVerdict: () => {} };
    const whole = { group: scratchName, soakMs: 0, calmMs: 300, secrets: [token], ...quiet, ...plan };
    return this.wait(runCheck({ url, token, fetch, plainFetch: fetch }, whole));
  }

  async ask(method: string, path: string, body?: object, token = apiToken): Promise<Record<string, unknown>> {
    const init = { method, headers: { authorization: `Bearer ${token}` }, ...(body && { body: JSON.stringify(body) }) };
    return await this.wait(this.forward(`https://raft.test${path}`, init).then((response) => response.json()));
  }

  fireTrigger(): Promise<void> {
    return this.wait(runBackups(this.env));
  }

  /** The scratch groups in the directory, and their objects in the bucket. */
  async leftovers(): Promise<string[]> {
    const { groups } = (await this.ask("GET", "/v1/groups")) as { groups: { group: string }[] };
    const { objects } = await this.bucket.list({});
    const names = [...groups.map(({ group }) => group), ...objects.map(({ key }) => key)];
    return names.filter((name) => name.startsWith(scratchName));
  }

  async wait<Result>(work: Promise<Result>): Promise<Result> {
    if (!(await this.system.until(begin(work), 600_000))) throw new Error("the work does not end");
    return await work;
  }
}

/** Over all runs, because the Worker remembers its last caller. */
let callers = 0;
