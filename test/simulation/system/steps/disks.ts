/** Steps for nodes with small disks, which clients fill and empty. */

import type { Random } from "../../core/random.ts";
import { requestsOf, isDone } from "../record.ts";
import type { SimulatedSystem } from "../simulated-system.ts";
import { ask, atOnce, begin, type Done, send, type StepKind, txnJson } from "./step-kind.ts";

/** Writes large values to new keys, or to a single one, until the store is full. */
async function fill(system: SimulatedSystem, random: Random, isSameKey: boolean): Promise<void> {
  const client = system.newClient(random);
  const padding = "x".repeat(random.pick([5000, 20_000, 60_000]));
  const first = system.mark();
  for (let left = 60; left > 0; left -= 1) {
    const marker = `${system.mark()} ${padding}`;
    const key = `fill-${isSameKey ? first : marker.slice(0, marker.indexOf(" "))}`;
    const reply = await ask(client, random, { kind: "put", key, marker }, "PUT", `kv/${key}`, { body: marker });
    if (reply?.status === 507) return;
  }
}

/** Deletes some of the keys that filled the store. */
async function empty(system: SimulatedSystem, random: Random, share: number): Promise<void> {
  const client = system.newClient(random);
  const written = requestsOf(system.record, "put").filter(({ intent }) => intent.key.startsWith("fill-"));
  const keys = new Set(written.filter(isDone).map(({ intent }) => intent.key));
  for (const key of keys) {
    if (random.chance(share)) await ask(client, random, { kind: "delete", key }, "DELETE", `kv/${key}`);
  }
}

/** Writes long keys without values until the store is full. Their deletion needs as much room again. */
async function fillWithKeys(system: SimulatedSystem, random: Random): Promise<void> {
  const client = system.newClient(random);
  const padding = "k".repeat(random.pick([300, 800]));
  for (let left = random.pick([4, 20]); left > 0; left -= 1) {
    const puts = Array.from({ length: 100 }, () => ({ put: { key: `fill-${system.mark()}${padding}`, value: "" } }));
    const reply = await ask(client, random, { kind: "other" }, "POST", "txn", { body: txnJson(puts) });
    if (reply?.status === 507) return;
  }
}

/** Sends short commands of which each copies a large value. */
async function copyValues(system: SimulatedSystem, random: Random): Promise<void> {
  const client = system.newClient(random);
  const keys = [0, 1, 2, 3].map(() => `fill-${system.mark()}`);
  const body = "x".repeat(random.pick([50_000, 150_000]));
  for (const key of keys) await ask(client, random, { kind: "other" }, "PUT", `kv/${key}`, { body });
  const puts = keys.map((key) => ({ put: { key, keep_value: true, ttl: "1h" } }));
  const lines = random.pick([puts.map((put) => `${JSON.stringify(put)}\n`), [`{"txn":${txnJson(puts)}}\n`]]);
  await ask(client, random, { kind: "other" }, "POST", "batch", { body: lines.join("").repeat(random.pick([4, 12])) });
}

function started(work: Promise<void>): Done {
  return begin(work);
}

const sizes = [2_000_000, 2_500_000, 3_500_000];

/** These have a weight of 0, because only `drawDiskPlot` uses them. */
export const diskSteps: readonly StepKind[] = [
  {
    name: "small-disks",
    phase: "time",
    weight: 0,
    act(system, random) {
      const bytes = random.pick(sizes);
      for (const id of system.ids) system.deployment.object(id).resize(bytes);
      return atOnce;
    },
  },
  {
    /** Only for runs without partitions: a node that was away could find more data than fits on its disk. */
    name: "uneven-disks",
    phase: "time",
    weight: 0,
    act(system, random) {
      for (const id of system.ids) system.deployment.object(id).resize(random.pick(sizes));
      return atOnce;
    },
  },
  {
    name: "large-disks",
    phase: "time",
    weight: 0,
    act(system) {
      for (const id of system.ids) system.deployment.object(id).resize(null);
      return atOnce;
    },
  },
  { name: "fill", phase: "time", weight: 0, act: (system, random) => started(fill(system, random, false)) },
  { name: "overwrite", phase: "time", weight: 0, act: (system, random) => started(fill(system, random, true)) },
  { name: "fill-keys", phase: "time", weight: 0, act: (system, random) => started(fillWithKeys(system, random)) },
  { name: "copy-values", phase: "time", weight: 0, act: (system, random) => started(copyValues(system, random)) },
  {
    name: "empty-prefix",
    phase: "time",
    weight: 0,
    act: (system, random) => send(system, random, { kind: "other" }, "DELETE", "kv?prefix=fill-"),
  },
  { name: "empty", phase: "time", weight: 0, act: (system, random) => started(empty(system, random, 0.6)) },
];
