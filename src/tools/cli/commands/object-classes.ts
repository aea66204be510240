/**
 * The replicated classes of a Worker, which commands report in place of a missing key-value store.
 *
 * A Worker can use this package only to replicate its own Durable Object classes, and then has no key-value store.
 * `status` and `login` would fail there, so they ask for the classes instead.
 */

import { type ObjectClasses, type ObjectIdentity, RaftError } from "../../../client/index.ts";
import type { Connection } from "../connection.ts";
import { formatCount, plural } from "../../../support/format.ts";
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
  else if (classes.length === 0) output.note("No object has registered yet.");
  for (const one of classes) {
    for (const { name, group, reason } of one.last_run?.failures ?? []) {
      output.note(`${one.class} ${JSON.stringify(name ?? group)} was not saved: ${reason}`, "yellow");
    }
  }
  noteLeftBehind(classes, output);
}

/** Names the objects whose newest data is in an earlier deployment. */
export function noteLeftBehind(classes: ObjectClasses["classes"], output: Output): void {
  for (const {
    class: className,
    left_behind: { count, objects },
  } of classes) {
    for (const { reason, unsaved, last_backup: last, ...identity } of objects) {
      const fact =
        reason === "missing"
          ? "is not restored from an earlier deployment."
          : "has changed in an earlier deployment after the restored backup.";
      const advice =
        unsaved || last === null
          ? "Its last changes are in no backup. Back it up there, and restore it here."
          : `Its newest data is in the backup ${last.id}`;
      output.note(`${titleOf({ ...identity, class: className })} ${fact} ${advice}`, "yellow");
    }
    const more = count - objects.length;
    if (more > 0) output.note(`${className} has ${plural(more, "more such object")}.`, "yellow");
  }
}

export function titleOf({ class: className, name, group }: ObjectIdentity & { readonly class: string }): string {
  return `${className} ${name === null ? `(group ${group})` : JSON.stringify(name)}`;
}
