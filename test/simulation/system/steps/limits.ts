/** Steps that meet the limits of the store: many keys, long keys, reads of the past, and deletions of prefixes. */

import { internalHeader, internalOrigin, internalPath } from "../../../../src/node/protocol/calls.ts";
import type { FoundRequest } from "../../../../src/node/protocol/membership.ts";
import type { Random } from "../../core/random.ts";
import { nodeWithLowLimits } from "../low-limits.ts";
import type { SimulatedSystem } from "../simulated-system.ts";
import { epochMs } from "../timeline.ts";
import { ask, atOnce, begin, type Done, send, type StepKind, txnJson } from "./step-kind.ts";

const folders = ["many/a/", "many/b/", "many/c/"];

/** Creates or changes keys of very different lengths. */
function putMany(system: SimulatedSystem, random: Random): Done {
  const puts = Array.from({ length: random.pick([10, 40, 100]) }, (_, at) => {
    const key = `${random.pick(folders)}${random.below(3)}-${at}${"k".repeat(random.pick([0, 0, 0, 300]))}`;
    return { put: { key, value: "v" } };
  });
  const [path, body] = random.chance(0.5)
    ? ["txn", txnJson(puts)]
    : ["batch", puts.map((put) => `${JSON.stringify(put)}\n`).join("")];
  return send(system, random, { kind: "other" }, "POST", path, { body });
}

/** Sends writes that also read, each more than the one before. So the last ones exceed a limit, and some come close. */
async function readAndPut(system: SimulatedSystem, random: Random, readsOf: (size: number) => object[]): Promise<void> {
  const client = system.newClient(random);
  for (let size = 1; size <= 64; size = Math.ceil(size * random.between(1.2, 2))) {
    const [key, marker] = [random.pick(system.settings.keys), system.mark()];
    const body = txnJson([...readsOf(size), { put: { key, value: marker } }]);
    await ask(client, random, { kind: "put", key, marker }, "POST", "txn", { body });
  }
}

function readPast(system: SimulatedSystem, random: Random): Done {
  const revisions = system.record.flatMap(({ reply }) => reply?.body["revision"] ?? []);
  const get = { prefix: random.pick(["many/", ...folders]), revision: random.pick(revisions), count_only: true };
  return begin(readAndPut(system, random, (size) => Array.from({ length: size }, () => ({ get }))));
}

function readSorted(system: SimulatedSystem, random: Random): Done {
  const sorted = { prefix: "many/", sort: "mod_revision", order: random.pick(["ascending", "descending"]) };
  return begin(readAndPut(system, random, (limit) => [{ get: { ...sorted, limit, keys_only: true } }]));
}

function deleteMany(system: SimulatedSystem, random: Random): Done {
  const narrow = folders.flatMap((folder) => [0, 1, 2].map((number) => `${folder}${number}-`));
  const prefixes = random.chance(0.5) ? narrow.filter(() => random.chance(0.6)) : [random.pick(["many/", ...folders])];
  const body = txnJson(prefixes.map((prefix) => ({ delete: { prefix } })));
  return send(system, random, { kind: "other" }, "POST", "txn", { body });
}

/** Lets the default group begin like one that was created again, so that its revisions and indexes have 16 digits. */
async function beginWithLargeNumbers(system: SimulatedSystem): Promise<void> {
  const { members } = system.settings;
  const ids = (role: string): string[] => members.filter((member) => member.role === role).map(({ id }) => id);
  const epoch = epochMs / 1000 - 1;
  const founding = { generation: epoch, startMs: epoch * 1000, voters: ids("voter"), learners: ids("learner") };
  const body = JSON.stringify({ epoch, founding } satisfies FoundRequest);
  const { RAFT_NODE: objects } = system.deployment.envOf("plot");
  const calls = members.map(({ id }) => {
    const headers = { [internalHeader.group]: "default", [internalHeader.node]: id };
    return objects
      .getByName(`default/${id}`)
      .fetch(internalOrigin + internalPath.found, { method: "POST", headers, body });
  });
  await system.until(begin(Promise.all(calls)), 10_000);
}

/** These have a weight of 0, because only `drawLimitPlot` and `drawPlotOf` use them. */
export const limitSteps: readonly StepKind[] = [
  {
    name: "low-limits",
    phase: "time",
    weight: 0,
    prepare(system, random) {
      system.deployment.nodeClass = nodeWithLowLimits(random, system.timeline);
    },
    act: () => atOnce,
  },
  { name: "large-numbers", phase: "time", weight: 0, prepare: beginWithLargeNumbers, act: () => atOnce },
  { name: "put-many", phase: "time", weight: 0, act: putMany },
  { name: "read-past", phase: "time", weight: 0, act: readPast },
  { name: "read-sorted", phase: "time", weight: 0, act: readSorted },
  { name: "delete-many", phase: "time", weight: 0, act: deleteMany },
];
