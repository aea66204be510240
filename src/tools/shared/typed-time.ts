/** Parses a time that a user has typed. */

const moment = /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:\d\d)?)$/;

/**
 * Returns the time in RFC 3339, or undefined for an invalid text. The text is local time unless it has an offset.
 * `Date` alone would accept "rev 5" and February 31.
 */
export function timeIn(text: string): string | undefined {
  const [, day = "", clock = ""] = moment.exec(text.trim()) ?? [];
  const time = new Date(`${day}T${clock}`);
  return !Number.isNaN(time.getTime()) && new Date(day).toISOString().startsWith(day) ? time.toISOString() : undefined;
}
