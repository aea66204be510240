/** The states of a backup that the user can choose or type. */

import type { Backup } from "../../../client/index.ts";
import { formatCount, formatTime, plural } from "../../../support/format.ts";
import { momentIn } from "../input.ts";

export type Moment = ReturnType<typeof momentIn>;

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

export function lastStateOf({ until_revision: revision, until: time }: Backup): State {
  return { revision, time };
}

/** Local time as the field takes it, such as `2026-01-31 18:00:00`. */
export function typedTime(time: string): string {
  const date = new Date(time);
  const local = new Date(date.getTime() - date.getTimezoneOffset() * 60_000);
  return local.toISOString().slice(0, 19).replace("T", " ");
}

export function describeSpan({ time, until, revision, until_revision: last }: Backup): string {
  const zone = new Intl.DateTimeFormat().resolvedOptions().timeZone;
  return `a time from ${typedTime(time)} to ${typedTime(until)} (${zone}), or a revision from ${revision} to ${last}`;
}

/** A state after the backup's last one is allowed, because the server then backs up the latest changes first. */
export function typedMoment(backup: Backup, text: string): Moment {
  // The page shows times without their milliseconds.
  const shown = [backup, lastStateOf(backup)].find(({ time }) => typedTime(time) === text.trim());
  if (shown !== undefined) return momentOf(shown);
  const moment = momentIn(text);
  const isOutside =
    "revision" in moment
      ? moment.revision < Math.max(1, backup.revision)
      : Date.parse(moment.time) < Date.parse(backup.time) || Date.parse(moment.time) > Date.now();
  if (isOutside) throw noSuchState(backup);
  return moment;
}

export function noSuchState(backup: Backup): Error {
  return new Error(`This backup does not have that state. Enter ${describeSpan(backup)}.`);
}
