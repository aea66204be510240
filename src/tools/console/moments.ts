/** Parses a revision or a time, in each form in which the page prints one. */

import { timeStyle } from "../../support/format.ts";
import { timeIn } from "../shared/typed-time.ts";

export type Moment = { readonly revision: number } | { readonly time: string };

const [minuteMs, dayMs] = [60_000, 86_400_000];
const searchedDays = 3700;
const revisionText = /^(?:.*\brevision\s+)?(\d{1,3}(?:,\d{3})+|\d+)(?:\)|, .*| of [\d,]+)?$/i;

/** A time is local unless it has an offset. A text with both a time and a revision means the revision. */
export function momentIn(typed: string): Moment {
  const text = plain(typed);
  const time = timeIn(text) ?? printedTimeIn(text);
  if (time !== undefined) return { time };
  const [whole, digits] = revisionText.exec(text) ?? [];
  if (digits !== undefined && (whole === digits || /revision/i.test(text))) {
    return { revision: Number(digits.replaceAll(",", "")) };
  }
  throw new Error("Enter a revision, a time that this page shows, or one such as 2026-01-31 18:00.");
}

/** Formats have blanks and marks of direction that a keyboard lacks. */
function plain(text: string): string {
  return text
    .replaceAll(/\p{Cf}/gu, "")
    .replaceAll(/\s+/g, " ")
    .trim();
}

/** No API parses a local format. So this looks for the day, the minute and the second that are printed as the text. */
function printedTimeIn(text: string): string | undefined {
  if (!/\p{Nd}.*[:.]\p{Nd}/u.test(text)) return undefined;
  const whole = new Intl.DateTimeFormat(undefined, timeStyle);
  const date = new Intl.DateTimeFormat(undefined, { dateStyle: timeStyle.dateStyle });
  const isPrinted = (ms: number): boolean => plain(whole.format(ms)) === text;
  const hasMinute = (ms: number): boolean => {
    const parts = whole.formatToParts(ms).map(({ type, value }) => (type === "second" ? "\0" : value));
    const [before = "", after = ""] = plain(parts.join("")).split("\0");
    return text.startsWith(before) && text.endsWith(after);
  };
  const noonMs = new Date().setHours(36, 0, 0, 0);
  // The offset from UTC may have changed since, so each day is searched well beyond its ends.
  const found = steps(noonMs, -dayMs, searchedDays)
    .filter((ms) => text.includes(plain(date.format(ms))))
    .flatMap((ms) => steps(ms - 15 * 60 * minuteMs, minuteMs, 30 * 60))
    .filter(hasMinute)
    .flatMap((ms) => steps(ms, 1000, 60))
    .find(isPrinted);
  return found === undefined ? undefined : new Date(found).toISOString();
}

function* steps(first: number, step: number, count: number): Generator<number, undefined> {
  for (let at = 0; at < count; at += 1) yield first + at * step;
}
