/** Parses a time that a user has typed. */

const moment = /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:\d\d)?)$/;

/** Returns RFC 3339. The text is local time unless it has an offset. `Date` alone finds a day in "rev 5" and in February 31. */
export function timeIn(text: string): string | undefined {
  const [, day = "", clock = ""] = moment.exec(text.trim()) ?? [];
  const time = new Date(`${day}T${clock}`);
  return !Number.isNaN(time.getTime()) && new Date(day).toISOString().startsWith(day) ? time.toISOString() : undefined;
}
