/** One deploy in virtual time: nodes change between a release and today's code under load and faults. */

import { formats, newestFormat } from "../../src/settings/format.ts";
import { deployedProtocol } from "../../src/settings/timing.ts";
import { KeyValueNode } from "../../src/kv-node.ts";
import { Random } from "../sim/random.ts";
import { checkPromises } from "../system/checks/check-promises.ts";
import { type Plot, play, type Step } from "../system/plot.ts";
import { drawSettings, ofEarlierProject, type Settings } from "../system/settings.ts";
import { SimulatedSystem } from "../system/simulated-system.ts";
import { type Listener, TraceHash } from "../system/trace-hash.ts";
import { faultSteps } from "../system/steps/faults.ts";
import { keySteps } from "../system/steps/keys.ts";
import { timeSteps } from "../system/steps/time.ts";
import { ask, begin, type Phase } from "../system/steps/step-kind.ts";

const ids = ["n1", "n2", "n3"];
/** The log is so short that a node that was away needs a snapshot. */
const logLimits = { keepEntries: 2, maxEntries: 4 };
const plainFaults: ReadonlySet<string> = new Set(["crash", "cut-off", "cut-line", "take-down", "heal"]);
const stepKinds = [...keySteps, ...faultSteps.filter(({ name }) => plainFaults.has(name)), ...timeSteps].filter(
  // In the first release, a batch in a session may take effect twice.
  ({ name }) => name !== "count-in-session",
);

const converted = "SELECT 1 FROM kv_conversion WHERE NOT EXISTS (SELECT 1 FROM kv_keys WHERE version = 0)";

type NodeClass = typeof KeyValueNode;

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

/** A group takes a raised format with the first write after its leader has heard from all members. The first write wakes them. */
async function writeTwice(system: SimulatedSystem, random: Random): Promise<void> {
  const client = system.newClient(random);
  for (const body of ["1", "2"]) {
    const headers = { "idempotency-key": `raised-${body}` };
    await system.until(begin(ask(client, random, { kind: "other" }, "PUT", "kv/raised", { body, headers })), 75_000);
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
}

export interface UpgradeOptions {
  /** The number of keys that a client deletes at once. */
  readonly manyKeys: number;
  readonly listener?: Listener | undefined;
  /** The project has the previous format, and raises it in a further deploy. Otherwise it stays at that of 0.3.0. */
  readonly raisesFormat?: boolean;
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

/** Deploys today's code node by node, then the release on some nodes, and then today's code on all. */
export async function upgrade(
  seed: number,
  released: NodeClass,
  { manyKeys, listener, raisesFormat = false }: UpgradeOptions,
): Promise<UpgradeResult> {
  const random = new Random(seed, "upgrade");
  let snapshots = 0;
  const trace = new TraceHash((atMs, actor, what) => {
    if (what.includes('"event":"snapshot"') && what.includes("installed")) snapshots += 1;
    listener?.(atMs, actor, what);
  });
  const settings = { ...drawUpgradeSettings(seed), ...(raisesFormat && { format: formats.at(-2)! }) };
  const system = new SimulatedSystem(settings, trace);
  /** A node may be away for so long that it needs a snapshot from a node of the other release. */
  const deploy = async (id: string, release: NodeClass): Promise<void> => {
    const object = system.deployment.object(id);
    if (random.chance(0.3)) {
      await system.until(begin(deleteMany(system, random, manyKeys)), random.pick([20, 100, 500]));
    }
    if (random.chance(0.7)) system.heal();
    system.runtime.note("plot", `${id} gets ${release === KeyValueNode ? "today's code" : "the release"}`);
    Object.assign(object["env"], { RAFT_LOG: logLimits });
    object.nodeClass = release;
    object.crash();
    if (random.chance(0.4)) {
      object.isDown = true;
      await play(drawPlot(random), system);
      object.isDown = false;
    }
    await play(drawPlot(random), system);
  };
  try {
    const order = random.shuffle(ids);
    const steps: [string, NodeClass][] = [
      ...ids.map((id): [string, NodeClass] => [id, released]),
      ...order.slice(0, 2).map((id): [string, NodeClass] => [id, KeyValueNode]),
      ...order.slice(0, random.below(3)).map((id): [string, NodeClass] => [id, released]),
      ...random.shuffle(ids).map((id): [string, NodeClass] => [id, KeyValueNode]),
    ];
    for (const id of ids) system.deployment.object(id).nodeClass = released;
    for (const [id, release] of steps) await deploy(id, release);
    for (const id of raisesFormat ? [...random.shuffle(ids), ...order.slice(0, 2)] : []) {
      Object.assign(system.deployment.object(id)["env"], { RAFT_FORMAT: newestFormat });
      await deploy(id, KeyValueNode);
    }
    system.heal();
    await system.until(() => system.record.every(({ open }) => !open), 75_000);
    await system.pass(15_000);
    if (raisesFormat) await writeTwice(system, random);
    await checkPromises(system);
    const isRaised = ids.every((id) => system.deployment.object(id).sql.exec(converted).toArray().length > 0);
    if (isRaised !== raisesFormat) throw new Error("the group does not have the format that its setting allows");
    return { failure: null, requests: system.record.length, snapshots };
  } catch (error) {
    return {
      failure: error instanceof Error ? error : new Error(String(error)),
      requests: system.record.length,
      snapshots,
    };
  } finally {
    system.close();
  }
}
