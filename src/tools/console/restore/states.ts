/** The states of a backup that the user can choose or type. */

import type { Backup } from "../../../client/index.ts";
import { formatCount, formatTime, plural } from "../../../support/format.ts";
import { type Moment, momentIn } from "../moments.ts";

export interface State {
  readonly revision: number;
  readonly time: string;
}

/** The API takes revision 0 for the newest state. */
export function momentOf({ revision, time }: State): Moment {
  return revision > 0 ? { revision } : { time };
}

export function describeState({ revision, time }: State, keys: number | null = null): string {
  return `${formatTime(time)} (revision ${formatCount(revision)}${keys === null ? "" : `, ${plural(keys, "key")}`})`;
}

/** A revision lasts from its write to the next one, so it has many times. A dialog names it by only one of them. */
export function knownAs(state: State, known: readonly State[]): State {
  return known.find(({ revision }) => revision === state.revision) ?? state;
}

export function lastStateOf(backup: Backup): State {
  return knownAs({ revision: backup.until_revision, time: backup.until }, [backup]);
}

export function describeSpan(backup: Backup): string {
  const zone = new Intl.DateTimeFormat().resolvedOptions().timeZone;
  const [first, last] = [backup, lastStateOf(backup)];
  const revisions = `a revision from ${formatCount(first.revision)} to ${formatCount(last.revision)}`;
  return `${revisions}, or a time from ${formatTime(first.time)} to ${formatTime(last.time)} (${zone})`;
}

/**
 * A state after the backup's last one is allowed, because the server then backs up the latest changes first.
 *
 * @param shown the states whose times the page has printed, without their milliseconds
 */
export function typedMoment(backup: Backup, shown: readonly State[], text: string): Moment {
  const moment = momentIn(text);
  if ("revision" in moment) {
    if (moment.revision < Math.max(1, backup.revision)) throw noSuchState(backup);
    return moment;
  }
  const timeMs = Date.parse(moment.time);
  const [meant, other] = shown.filter(({ time }) => new Date(time).setMilliseconds(0) === timeMs);
  if (meant !== undefined && other !== undefined) {
    const [one, another] = [meant, other].map(({ revision }) => formatCount(revision));
    throw new Error(`The revisions ${one} and ${another} are both of that second. Enter a revision.`);
  }
  if (meant !== undefined) return momentOf(meant);
  if (timeMs < Date.parse(backup.time) || timeMs > Date.now()) throw noSuchState(backup);
  return moment;
}

export function noSuchState(backup: Backup): Error {
  return new Error(`This backup does not have that state. Enter ${describeSpan(backup)}.`);
}
