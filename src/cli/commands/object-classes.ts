/** The replicated classes of a Worker, which commands report in place of a missing key-value store. */

import { type ObjectClasses, RaftError } from "../../client/index.ts";
import type { Connection } from "../connection.ts";
import { formatCount } from "../terminal/format.ts";
import type { Output } from "../terminal/output.ts";

/** Returns the classes if a call has failed because the Worker has no store. Otherwise it rethrows the error of that call. */
export async function classesInstead(connection: Connection, error: unknown): Promise<ObjectClasses> {
  if (!(error instanceof RaftError) || error.code !== "not_found") throw error;
  const found = await connection.administer((admin) => admin.listClasses()).catch(() => undefined);
  if (found?.has_store !== false) throw error;
  return found;
}

export async function printClasses({ classes, has_bucket: hasBucket }: ObjectClasses, output: Output): Promise<void> {
  const rows = classes.map(({ class: name, planned, last_run: run }) => [
    name,
    planned ? "planned" : "not planned",
    ...(run === null ? ["–", "–", "–", "–"] : [run.time, ...[run.saved, run.failed, run.waiting].map(formatCount)]),
  ]);
  await output.table([["CLASS", "BACKUPS", "LAST RUN", "SAVED", "FAILED", "WAITING"], ...rows]);
  if (!hasBucket) output.note("To list and back up objects, bind an R2 bucket as RAFT_BACKUPS.", "yellow");
  else if (classes.length === 0) output.note("No object has registered yet. That needs a RAFT_FORMAT of 0.5 or later.");
  for (const one of classes) {
    for (const { name, group, reason } of one.last_run?.failures ?? []) {
      output.note(`${one.class} ${JSON.stringify(name ?? group)} was not saved: ${reason}`, "yellow");
    }
  }
}
