/** Prints the result of a restore. */

import type { ImportResult } from "../../../client/index.ts";
import type { RestoreFlags } from "../commands/backup-file.ts";
import { withoutTerms } from "../cli-terms.ts";
import { type Context, reportChange } from "../context.ts";
import { CliError, exitCode } from "../exit.ts";
import { plural } from "../../../support/format.ts";

/**
 * Returns warnings, each with a remedy, about writes that the target is missing after a restore from the bucket. Those
 * are changes of the source since its backup, and values of the target that the restore overwrites.
 */
export function lossesOf(result: ImportResult, isPreview: boolean, { connection: { group } }: Context): string[] {
  const { from, overwritten = 0, undo_revision: revision } = result;
  const losses: string[] = [];
  if (result.source_changed === true) {
    const advice = `To take the changes along, stop its writers, run \`raftctl --group ${from} backup\`, and restore again. Add --exact to delete the keys that it has deleted.`;
    losses.push(`The source ${from} has changed since this backup. ${advice}`);
  }
  if (overwritten === 0) return losses;
  const keys = `${plural(overwritten, "key")} with other content in ${group}, which may be newer`;
  const undo =
    revision === undefined
      ? "`raftctl log KEY` shows the earlier values while the history has them."
      : `\`raftctl --group ${group} restore --into ${group} --revision ${revision} --only PREFIX\` brings the earlier values back.`;
  const cause = isPreview ? `The restore would overwrite ${keys}.` : `The restore has overwritten ${keys}. ${undo}`;
  return [...losses, `${cause} --keep-existing restores only missing keys.`];
}

/**
 * Prints the counts and all warnings of a restore. Throws if the target differs from the backup.
 *
 * @param mayBeEmpty whether a backup without keys is normal and needs no warning, as in one of many partitions
 */
export async function reportRestore(
  sent: ImportResult,
  flags: RestoreFlags,
  target: Context,
  mayBeEmpty = false,
): Promise<void> {
  const { output } = target;
  const { result, warning, losses } = withoutTerms(sent);
  const { created, replaced, skipped, expired, deleted = 0, differing = 0, extra = 0 } = result;
  const counts = [`${plural(created, "key")} created, ${replaced} replaced, ${skipped} skipped, ${expired} expired`];
  if (deleted > 0) counts.push(`${deleted} deleted`);
  if (result.time !== undefined) counts.push(`as of revision ${result.revision} at ${result.time}`);
  if (result.verified === true && flags.dryRun !== true) counts.push("verified");
  const means = flags.dryRun === true ? "Nothing was written. A restore would result in: " : "";
  await reportChange(target, result, means + counts.join(", "));
  for (const loss of losses) output.note(loss, "yellow");
  if (expired > 0 && flags.leaseTtl === undefined && result.from !== undefined) {
    output.note("The backup does not say how long some leases last. Give their keys a TTL with --lease-ttl.");
  }
  if (result.from !== undefined) {
    const isEmpty = created + replaced + skipped + expired === 0;
    if (isEmpty && !mayBeEmpty) output.note(`The backup of ${result.from} has no such keys at that time.`, "yellow");
    else if (!output.isJson && !mayBeEmpty) output.note(`from the backup of ${result.from}`);
    if (!isEmpty && warning !== "") output.note(warning, "yellow");
    for (const loss of lossesOf(result, flags.dryRun === true, target)) output.note(loss, "yellow");
  } else if (created + replaced + skipped + expired + deleted === 0 && !mayBeEmpty) {
    const advice =
      result.format === "export" || result.format === "etcd"
        ? ""
        : " Without --remote, Wrangler reads its local namespace.";
    output.note(`The file has no keys to restore. Check the command that made it.${advice}`, "yellow");
  } else if (result.warning !== undefined) output.note(result.warning, "yellow");
  const wantedMs = /^\d{11,}$/.test(flags.time ?? "") ? Number(flags.time) : Date.parse(flags.time ?? "");
  if (Date.parse(result.time ?? "") < wantedMs) {
    output.note(`No backup has the state at ${flags.time}. This is the last one before it.`, "yellow");
  }
  if (result.other_deployment === true) output.note("Another deployment has made this backup.", "yellow");
  if (result.revoked !== undefined) {
    const cause = `Skipped ${plural(result.revoked, "record")} of tokens or users that may have been revoked or changed since.`;
    const advice = flags.reviveTokens === true ? "" : " --revive-tokens restores their old secrets and rights.";
    output.note(cause + advice, "yellow");
  }
  if (result.deleted_groups !== undefined) {
    output.note(
      `Left out all rights in these groups, which were deleted since: ${result.deleted_groups.join(", ")}.`,
      "yellow",
    );
  }
  if (result.remembered === true) {
    output.note("An earlier attempt already wrote some keys. They were not written again.");
  }
  if (flags.continue !== undefined && result.remembered !== true && flags.dryRun !== true) {
    output.note("No earlier attempt with this id had written keys of the backup, so all were restored now.", "yellow");
  }
  if (result.revision_raised === false) {
    const cause = "the token is not an admin's, or the bucket is unavailable. Fix that, and restore again.";
    output.note(`Fencing tokens may be lower than those of the source, because ${cause}`, "yellow");
  }
  if (extra > 0) {
    const advice = flags.exact === true ? "" : " --exact deletes such keys.";
    output.note(`The group also has ${plural(extra, "key")} that the backup does not have.${advice}`, "yellow");
  }
  const isWrong = flags.keepExisting !== true && (differing > 0 || (flags.exact === true && extra > 0));
  if (!isWrong) return;
  const message = `The restore finished, but the group differs from the backup in ${plural(differing + extra, "key")}.`;
  throw new CliError(message, exitCode.ambiguous);
}
