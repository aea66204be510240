/** Checks that a deleted group stays deleted, and that a new one of its name uses no number again. */

import { demand } from "../breach.ts";
import { describe, isDone, type RecordedRequest, type RequestOf, requestsOf } from "../record.ts";
import type { SimulatedSystem } from "../simulated-system.ts";
import { tenant } from "../steps/groups.ts";
import { begin } from "../steps/step-kind.ts";

/** The time in which clients find out about a deletion, and a deletion reaches every node. */
const deletedWithinMs = 60_000;

export async function checkGroups(system: SimulatedSystem): Promise<void> {
  const asked = requestsOf(system.record, "tenant");
  checkNumbers(asked);
  const deletions = asked.filter(({ intent }) => intent.action === "delete");
  const isRecreated = asked.some(({ intent }) => intent.action === "recreate");
  if (isRecreated || !deletions.some(isDone)) return;
  for (const put of asked.filter(({ intent }) => intent.action === "put").filter(isDone)) {
    const before = deletions.find(
      (deletion) => isDone(deletion) && isComplete(deletion) && deletion.reply.atMs < put.atMs,
    );
    demand(before === undefined, "a deleted group stays deleted", () => describe(put));
  }
  // An isolate that knows nothing of the group.
  system.newIsolate();
  const client = system.clientOf(system.deployment.isolates.length - 1);
  const until = async (status: number, method: string, path: string): Promise<void> => {
    const ask = async (): Promise<void> => {
      for (let answer = await send(); answer !== status; answer = await send()) await pause(1000);
    };
    const send = async (): Promise<number | undefined> => {
      return (await client.ask({ kind: "tenant", action: "put" }, method, `groups/${tenant}${path}`, { body: "" }))
        ?.status;
    };
    const isOver = await system.until(begin(ask()), deletedWithinMs);
    demand(isOver, "a deleted group stays deleted", () => describe(system.record.at(-1) as RecordedRequest));
  };
  // One deleted member is enough. If the deletion reached none, its next attempt does. A recovery leaves a single member.
  const recoveries = asked.filter(({ intent }) => intent.action === "recover").filter(isDone);
  const hasBegun = deletions.filter(isDone).some(({ atMs, reply }) => {
    const survivor = recoveries.findLast((recovery) => recovery.reply.atMs <= atMs)?.reply.body["node"];
    const remaining = reply.body["remaining"] as readonly unknown[];
    return remaining.length < system.settings.members.length && !remaining.includes(survivor);
  });
  if (hasBegun) await until(410, "PUT", "/kv/key?timeout=5s");
  await until(200, "DELETE", `?confirm=${tenant}&timeout=5s`);
  for (const [name, object] of system.deployment.objects) {
    if (!name.startsWith(`${tenant}/`)) continue;
    const tables = object.sql.exec<{ name: string }>("SELECT name FROM sqlite_schema").toArray();
    demand(tables.length <= 1, "a deleted group stays deleted", () => `${name} has ${tables.length} tables`);
  }
}

function isComplete({ reply }: RecordedRequest): boolean {
  return reply?.body["state"] === "deleted";
}

/**
 * Of two writes, one after the other, the later one has the higher revision, whatever happens between them. A group that a later
 * recovery has replaced may serve until it learns of that. Its revisions are then lower, and must still differ.
 */
function checkNumbers(asked: readonly RequestOf<"tenant">[]): void {
  const puts = asked.filter(({ intent }) => intent.action === "put").filter(isDone);
  const revisionOf = ({ reply }: RecordedRequest): number => Number(reply?.body["revision"]);
  for (const later of puts) {
    const wrong = puts.find((one) => {
      if (one.reply.atMs >= later.atMs) return false;
      const isReplaced = later.reply.generation < one.reply.generation;
      return isReplaced ? revisionOf(one) === revisionOf(later) : revisionOf(one) >= revisionOf(later);
    });
    demand(
      wrong === undefined,
      "tokens and leases are given once",
      () => `${describe(later)}, after ${describe(wrong ?? later)}`,
    );
  }
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => void setTimeout(resolve, ms));
}
