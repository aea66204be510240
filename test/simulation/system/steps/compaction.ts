/** A step in which a node with a watch applies changes together with their compaction. */

import type { Random } from "../../core/random.ts";
import { EventReader } from "../../../harness/event-reader.ts";
import { Breach } from "../breach.ts";
import type { Client } from "../client.ts";
import type { SimulatedSystem } from "../simulated-system.ts";
import { begin, type StepKind } from "./step-kind.ts";

/** A group of its own, because the other checks need the whole history of the default group. */
const group = "compacted";

/** Fails the run if the watch receives a change without all earlier ones from `from` on. Each revision changes its key. */
async function watch(system: SimulatedSystem, client: Client, query: string, from: number): Promise<void> {
  const response = await client.fetch("GET", `groups/${group}/watch?${query}&from=${from}`);
  if (response.status !== 200) return;
  const reader = new EventReader(response as unknown as Response);
  let next = from;
  for (let told = await reader.next(); told !== undefined; told = await reader.next()) {
    if (told.event !== "put" && told.event !== "delete") continue;
    const revision = Number(told.data["mod_revision"]);
    if (revision !== next) {
      system.timeline.fail(
        new Breach("a watch misses nothing", `${client.name} is told ${revision} instead of ${next}`),
      );
    }
    next = revision + 1;
  }
}

async function overtakeWatch(system: SimulatedSystem, random: Random): Promise<void> {
  const client = system.newClient(random);
  const put = async (): Promise<number> => {
    const reply = await client.ask({ kind: "tenant", action: "other" }, "PUT", `groups/${group}/kv/key`, {
      body: system.mark(),
    });
    return Number(reply?.body["revision"]);
  };
  let revision = await put();
  if (Number.isNaN(revision)) return;
  const { id } = random.pick(system.settings.members);
  const query = `key=key&consistency=stale&node=${id}`;
  watch(system, system.newClient(random), query, revision + random.below(4)).catch(() => undefined);
  await new Promise((resolve) => setTimeout(resolve, 100));
  const lines = system.settings.members.map((other) => [`${group}/${other.id}`, `${group}/${id}`] as const);
  for (const [from, to] of lines) system.network.cut(from, to, false);
  for (let left = 1 + random.below(3); left > 0; left -= 1) await put();
  // After a deletion the compaction leaves no earlier row of the key.
  if (random.chance(0.7)) await client.ask({ kind: "tenant", action: "other" }, "DELETE", `groups/${group}/kv/key`);
  revision = await put();
  await client.ask({ kind: "tenant", action: "other" }, "POST", `groups/${group}/compact`, {
    body: JSON.stringify({ revision }),
  });
  for (const [from, to] of lines) system.network.mend(from, to);
  await put();
}

/** These have a weight of 0, because only `drawLimitPlot` uses them. */
export const compactionSteps: readonly StepKind[] = [
  { name: "overtake-watch", phase: "time", weight: 0, act: (system, random) => begin(overtakeWatch(system, random)) },
];
