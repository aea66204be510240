/** Takes a deployment from a release to today's code in virtual time, under load and faults. */

import { createApp } from "../../src/deployment/app.ts";
import { deployedProtocol } from "../../src/support/settings/timing.ts";
import { KeyValueNode } from "../../src/store/node.ts";
import { Random } from "../simulation/core/random.ts";
import { checkPromises } from "../simulation/system/checks/check-promises.ts";
import { type Plot, play, type Step } from "../simulation/system/plot.ts";
import { drawSettings, ofEarlierProject, type Settings } from "../simulation/system/settings.ts";
import { SimulatedSystem } from "../simulation/system/simulated-system.ts";
import { type Listener, TraceHash } from "../simulation/system/trace-hash.ts";
import { faultSteps } from "../simulation/system/steps/faults.ts";
import { keySteps } from "../simulation/system/steps/keys.ts";
import { placeSteps } from "../simulation/system/steps/places.ts";
import { timeSteps } from "../simulation/system/steps/time.ts";
import { ask, begin, type Phase } from "../simulation/system/steps/step-kind.ts";
import type { Release } from "./nodes.ts";

const ids = ["n1", "n2", "n3"];
/** The log is so short that a node that was away needs a snapshot. */
const logLimits = { keepEntries: 2, maxEntries: 4 };
const plainFaults: ReadonlySet<string> = new Set(["crash", "cut-off", "cut-line", "take-down", "heal"]);
const stepKinds = [
  ...keySteps,
  ...placeSteps,
  ...faultSteps.filter(({ name }) => plainFaults.has(name)),
  ...timeSteps,
].filter(
  // In the first release, a batch in a session may take effect twice.
  ({ name }) => name !== "count-in-session",
);

const unappliedEntries = "SELECT (SELECT max(last_index) FROM raft_log) - applied_index AS count FROM raft_state";
const converted = "SELECT 1 FROM kv_conversion WHERE NOT EXISTS (SELECT 1 FROM kv_keys WHERE version = 0)";

function drawStep(random: Random, phase: Phase): Step {
  return { kind: random.pick(stepKinds.filter((kind) => kind.phase === phase)), choice: random.below(10_000) };
}

/** Writes many keys and deletes them at once. A deploy may interrupt this. */
async function deleteMany(system: SimulatedSystem, random: Random, count: number): Promise<void> {
  const client = system.newClient(random);
  const prefix = `many-${system.mark()}/`;
  const puts = Array.from({ length: count / 2 }, (_, at) => `{"put":{"key":"${prefix}${at}","value":"v"}}\n`).join("");
  const headers = { "idempotency-key": prefix };
  for (let batch = 0; batch < 2; batch += 1) {
    const body = puts.replaceAll(prefix, `${prefix}${batch}/`);
    await ask(client, random, { kind: "other" }, "POST", "batch", { body });
  }
  await ask(client, random, { kind: "other" }, "DELETE", `kv?prefix=${prefix}`, { headers });
}

/** The conversion begins with the first write after the leader has heard from all members. The first write wakes them. */
async function writeTwice(system: SimulatedSystem, random: Random): Promise<void> {
  const client = system.newClient(random);
  for (const body of ["1", "2"]) {
    const headers = { "idempotency-key": `last-${body}` };
    await system.until(begin(ask(client, random, { kind: "other" }, "PUT", "kv/last", { body, headers })), 75_000);
    await system.pass(5000);
  }
}

/** Several changes of keys, and sometimes a fault. */
function drawPlot(random: Random): Plot {
  return Array.from({ length: 4 + random.below(8) }, () => drawStep(random, random.chance(0.1) ? "fault" : "change"));
}

export interface UpgradeResult {
  /** Null if no promise was broken. */
  readonly failure: Error | null;
  readonly requests: number;
  /** The number of installed snapshots. */
  readonly snapshots: number;
  /** The entries that nodes had stored and not applied when they all stopped. */
  readonly unapplied: number;
}

export interface UpgradeOptions {
  /** The number of keys that a client deletes at once. */
  readonly manyKeys: number;
  readonly listener?: Listener | undefined;
  /** The release's `RAFT_FORMAT`. Missing: it has no such variable. */
  readonly format?: string | undefined;
}

/** Every fifth seed has a timing without the protocol's flags, like the wrangler.toml of the first releases. */
export function drawUpgradeSettings(seed: number): Settings {
  const drawn = drawSettings(seed);
  const timing = seed % 5 === 2 ? drawn.timing : { idleAfterMs: 400, ...drawn.timing, ...deployedProtocol };
  return {
    ...drawn,
    ...ofEarlierProject,
    timing,
    members: ids.map((id) => ({ id, role: "voter" }) as const),
    grown: [],
  };
}

class Deploy {
  readonly system: SimulatedSystem;
  readonly random: Random;
  readonly present: Release = { KeyValueNode, default: createApp() };
  snapshots = 0;
  unapplied = 0;
  private readonly manyKeys: number;

  constructor(seed: number, released: Release, { manyKeys, listener, format }: UpgradeOptions) {
    this.random = new Random(seed, "upgrade");
    this.manyKeys = manyKeys;
    const trace = new TraceHash((atMs, actor, what) => {
      if (what.includes('"event":"snapshot"') && what.includes("installed")) this.snapshots += 1;
      listener?.(atMs, actor, what);
    });
    this.system = new SimulatedSystem({ ...drawUpgradeSettings(seed), format }, trace);
    for (const id of ids) this.system.deployment.object(id).nodeClass = released.KeyValueNode;
  }

  /** Restarts a node with a release. It may be away for so long that it needs a snapshot. */
  async node(id: string, release: Release): Promise<void> {
    const { system, random } = this;
    const object = system.deployment.object(id);
    if (random.chance(0.3)) await system.until(begin(this.deleteMany()), random.pick([20, 100, 500]));
    if (random.chance(0.7)) system.heal();
    system.runtime.note("plot", `${id} gets ${this.nameOf(release)}`);
    Object.assign(object["env"], { RAFT_LOG: logLimits });
    object.nodeClass = release.KeyValueNode;
    object.crash();
    if (random.chance(0.4)) {
      object.isDown = true;
      await this.use();
      object.isDown = false;
    }
    await this.use();
  }

  /** Gives each isolate of the Worker one of these releases. */
  workers(...releases: readonly Release[]): void {
    for (const isolate of this.system.deployment.isolates) {
      const release = this.random.pick(releases);
      this.system.runtime.note("plot", `${isolate.name} gets ${this.nameOf(release)}`);
      Object.assign(isolate, { app: release.default });
    }
  }

  use(): Promise<void> {
    return play(drawPlot(this.random), this.system);
  }

  deleteMany(): Promise<void> {
    return deleteMany(this.system, this.random, this.manyKeys);
  }

  /** Ends the faults, and throws unless all promises have held and the group has the newest format. */
  async check(): Promise<void> {
    const { system } = this;
    system.heal();
    await system.until(() => system.record.every(({ open }) => !open), 75_000);
    await system.pass(15_000);
    await writeTwice(system, this.random);
    await checkPromises(system);
    const isConverted = ids.every((id) => system.deployment.object(id).sql.exec(converted).toArray().length > 0);
    if (!isConverted) throw new Error("the group does not have the newest format");
  }

  private nameOf(release: Release): string {
    return release === this.present ? "today's code" : "the release";
  }
}

export type Upgrade = (seed: number, released: Release, options: UpgradeOptions) => Promise<UpgradeResult>;

function upgradeBy(steps: (deploy: Deploy, released: Release) => Promise<void>): Upgrade {
  return async (seed, released, options) => {
    const deploy = new Deploy(seed, released, options);
    let failure: Error | null = null;
    try {
      await steps(deploy, released);
      await deploy.check();
    } catch (error) {
      failure = error instanceof Error ? error : new Error(String(error));
    } finally {
      deploy.system.close();
    }
    const { system, snapshots, unapplied } = deploy;
    return { failure, requests: system.record.length, snapshots, unapplied };
  };
}

/** Nodes and Workers get today's code one by one, some get the release again, and then all get today's code. */
export const rollingUpgrade = upgradeBy(async (deploy, released) => {
  const { random, present } = deploy;
  deploy.workers(released);
  for (const id of ids) await deploy.node(id, released);
  const order = random.shuffle(ids);
  const steps = [
    ...order.slice(0, 2 + random.below(2)).map((id) => [id, present] as const),
    ...order.slice(0, random.below(4)).map((id) => [id, released] as const),
    ...random.shuffle(ids).map((id) => [id, present] as const),
  ];
  for (const [id, release] of steps) {
    deploy.workers(released, present);
    await deploy.node(id, release);
  }
  deploy.workers(present);
});

/** All nodes of the release stop in the middle of their work, and start with today's code. */
export const stoppedUpgrade = upgradeBy(async (deploy, released) => {
  const { system, random, present } = deploy;
  deploy.workers(released);
  for (const id of ids) await deploy.node(id, released);
  system.heal();
  await system.until(() => system.record.every(({ open }) => !open), 75_000);
  await system.pass(5000);
  const nodes = ids.map((id) => system.deployment.object(id));
  const countUnapplied = (): number =>
    nodes.reduce((sum, { sql }) => sum + Math.max(0, Number(sql.exec(unappliedEntries).toArray()[0]?.["count"])), 0);
  void begin(deploy.deleteMany());
  await system.pass(random.below(100));
  await system.until(() => countUnapplied() > 0, 5000);
  deploy.unapplied = countUnapplied();
  for (const node of nodes) Object.assign(node, { nodeClass: present.KeyValueNode }).crash();
  deploy.workers(present);
  await deploy.use();
});
