/**
 * Recognizes the unfinished attempts of a restore in the records of its target.
 *
 * Suppose that a restore of revision 900 is interrupted, and the cron trigger then saves revision 905. The same command
 * may now be meant to finish that restore, because revision 905 lacks keys. It may also be meant to undo that restore
 * or a later accident, and revision 900 lacks the writes since then. Nothing in the group tells these apart, so the
 * restore is refused, and the error spells out a request for each state.
 */

import { ApiError } from "../../../group/base/errors.ts";
import { digestOf, type StoredRestoreRecord } from "../../model/restore-records.ts";
import type { Archive } from "../archive/archive.ts";
import { hasState, type Moment } from "../archive/backup.ts";
import type { RestoreRequest } from "./request.ts";
import { term } from "../../model/terms.ts";
import type { Advice } from "../../../group/base/advice.ts";

/** The record that a restore keeps in its target group until it has finished. */
type Unfinished = StoredRestoreRecord<"unfinished">;

/** The ways in which a restore can treat the keys of its target. */
const modes = [
  { exact: false, ifAbsent: false, allowsEmpty: false },
  { exact: false, ifAbsent: true, allowsEmpty: false },
  { exact: true, ifAbsent: false },
];

function digestWith({ from, choices: { only, prefix } }: RestoreRequest, ...rest: unknown[]): number {
  return digestOf(new TextEncoder().encode(JSON.stringify([from.group, digestOf(only), digestOf(prefix), ...rest])));
}

/**
 * Returns the digest for a record's field `command`, which identifies the mode of the restore. Records are stored in
 * slots that are reused. If a release that does not know `command` reuses a slot, it overwrites the other fields and
 * leaves the old `command`. So the digest also covers the fields `request` and `revision`, and a leftover digest no
 * longer matches them.
 */
function commandOf(one: RestoreRequest, { request, revision }: Pick<Unfinished, "request" | "revision">): number {
  return digestWith(one, one.choices.exact, one.choices.ifAbsent, request, revision);
}

/** The fields of a record that identify a request and its state. */
export function identityOf(
  one: RestoreRequest,
  revision: number,
): Pick<Unfinished, "request" | "revision" | "command"> {
  const fields = { request: digestWith(one, one.choices.exact && one.wanted), revision };
  return { ...fields, command: commandOf(one, fields) };
}

/**
 * Returns `request` with the mode (one of `modes`) in which the recorded restore was begun. Returns null if that
 * restore had another source or other prefixes. A record of an earlier release has no mode, so a matching `request` is
 * returned unchanged.
 */
function begunAs(record: Unfinished, request: RestoreRequest): RestoreRequest | null {
  const variants = modes.map((mode) => ({ ...request, choices: { ...request.choices, ...mode } }));
  const begun = [request, ...variants].find((one) => commandOf(one, record) === record.command);
  return begun ?? (identityOf(request, record.revision).request === record.request ? request : null);
}

/**
 * Whether `request` completes the recorded restore. It does if it is the same request, or if it writes the same state
 * and replaces or deletes at least the same keys.
 */
export function isFinishedBy(record: Unfinished, request: RestoreRequest, { revision }: Moment): boolean {
  const begun = begunAs(record, request);
  if (begun === null) return false;
  return begun === request || (record.revision === revision && (request.choices.exact || begun.choices.ifAbsent));
}

export function isAttemptOf(record: Unfinished, request: RestoreRequest, { revision }: Moment): boolean {
  return record.revision === revision && begunAs(record, request) === request;
}

/** Throws if an unfinished restore of the same keys from the same source has another state than the newest one. */
export async function refuseTwoStates(
  request: RestoreRequest,
  records: readonly Unfinished[],
  archive: Archive,
  newest: Moment,
): Promise<void> {
  for (const record of records.toReversed()) {
    const begun = begunAs(record, request);
    if (begun === null || record.revision === newest.revision) continue;
    // Before it continues an exact restore of partitions, raftctl looks for keys with a dry run that is not exact.
    if (request.choices.dryRun && begun !== request) continue;
    const isSaved = (await archive.list()).some((one) => one.after === null && hasState(one, record));
    // The record is of a restore from the group's own backups.
    if (!isSaved && archive.isFormer) continue;
    const cause = `A restore of ${stateOf(record)} has not finished, and the latest backup has ${stateOf(newest)}.`;
    const orLatest = (door: Advice): string =>
      `To restore the latest backup, which may lack keys, run ${textOf(door, request, archive, newest)}.`;
    const gone = "The first state has been deleted, or is among the backups of a deleted group, which need";
    if (!isSaved) {
      throw new ApiError("not_found", (door) => `${cause} ${gone} ${term(door, "flag", "former")}. ${orLatest(door)}`);
    }
    const finish = (door: Advice): string =>
      `To finish that restore, which can undo later writes, run ${textOf(door, begun, archive, record)}.`;
    throw new ApiError("not_confirmed", (door) => `${cause} ${finish(door)} ${orLatest(door)}`);
  }
}

function stateOf({ revision, timeMs }: Omit<Moment, "backup">): string {
  return `revision ${revision} from ${new Date(timeMs).toISOString()}`;
}

/** Returns the HTTP request that restores `state`, for the advice in an error. */
function textOf(door: Advice, request: RestoreRequest, archive: Archive, state: Pick<Moment, "revision">): string {
  const { from, into, choices } = request;
  const { only, prefix, exact, allowsEmpty, ifAbsent, leaseTtlMs, dryRun } = choices;
  const parameters = {
    into: into.group,
    only: escaped(only),
    prefix: prefix.join() !== only.join() && escaped(prefix),
    exact,
    allow_empty: allowsEmpty,
    if_absent: ifAbsent,
    lease_ttl: leaseTtlMs !== null && `${leaseTtlMs}ms`,
    former: archive.isFormer,
    accept_loss: request.acceptsLoss,
    revive_tokens: request.revivesTokens,
    dry_run: dryRun,
    revision: state.revision,
  };
  const given = Object.entries(parameters).filter(([, value]) => value !== false && value !== "");
  const query = given.map((pair) => pair.join("=")).join("&");
  return `\`${term(door, "restore", `${from.group}?${query}`)}\``;
}

function escaped(bytes: Uint8Array): string {
  const percent = (char: string): string => `%${char.charCodeAt(0).toString(16).padStart(2, "0")}`;
  return String.fromCharCode(...bytes).replaceAll(/[^\w./:-]/g, percent);
}
