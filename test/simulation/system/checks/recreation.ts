/** Checks that the creation of a group after its deletion ends, and that the group keeps what it has acknowledged. */

import { storeHash } from "../../../harness/store-hash.ts";
import { demand } from "../breach.ts";
import { describe, isDone, type RecordedRequest, requestsOf } from "../record.ts";
import type { SimulatedSystem } from "../simulated-system.ts";
import { tenant } from "../steps/groups.ts";
import { begin } from "../steps/step-kind.ts";

/** The time of a few elections, and of a founder that was away. */
const withinMs = 60_000;

export async function checkRecreation(system: SimulatedSystem): Promise<void> {
  const asked = requestsOf(system.record, "tenant");
  const actions = new Set(asked.map(({ intent }) => intent.action));
  // A recovery may lose writes, and leaves other members.
  if (!actions.has("recreate") || actions.has("recover")) return;
  system.newIsolate();
  const client = system.clientOf(system.deployment.isolates.length - 1);
  const ask = async (method: string, path: string): Promise<RecordedRequest> => {
    const number = system.record.length;
    await system.until(
      begin(client.ask({ kind: "tenant", action: "other" }, method, `groups/${tenant}${path}`)),
      withinMs,
    );
    return system.record[number] as RecordedRequest;
  };
  const created = await ask("PUT", "?recreate=true&timeout=30s");
  demand(isDone(created), "a group recovers from faults", () => describe(created));
  const last = await ask("PUT", "/kv/last?timeout=30s");
  demand(isDone(last), "a group recovers from faults", () => describe(last));

  const deletions = asked.filter(({ intent }) => intent.action === "delete");
  for (const put of asked.filter(isDone)) {
    // The former group may still serve while its deletion is incomplete, and a deletion that has failed may take effect late.
    const isKept = deletions.every(({ reply }) => reply?.body["state"] === "deleted" && reply.atMs < put.atMs);
    const isOfLast = put.reply.generation === last.reply.generation;
    if (put.intent.key === undefined || !(isKept || isOfLast)) continue;
    const read = await ask("GET", `/kv/${put.intent.key}?timeout=30s`);
    demand(isDone(read), "what was acknowledged is there", () => `${describe(put)}, but ${describe(read)}`);
  }

  const states = (): readonly string[] =>
    system.settings.members.map(({ id }) => {
      const { node, sql } = system.deployment.object(`${tenant}/${id}`);
      return node?.membership.status === "member" ? `${node.stored.identity.groupId} ${storeHash(sql)}` : id;
    });
  for (let waitedMs = 0; new Set(states()).size > 1 && waitedMs < withinMs; waitedMs += 1000) await system.pass(1000);
  demand(new Set(states()).size === 1, "replicas are equal", () => `the founders have ${states().join(", ")}`);
}
