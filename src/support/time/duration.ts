/** Parses the durations that users write. */

const number = String.raw`\d{1,16}(?:\.\d{1,16})?(?:e[+ ]?\d{1,2})?`;
const seconds = new RegExp(`^${number}$`, "i");
const durationPart = new RegExp(String.raw`(${number})\s*(ms|min|s|m|h|d)\s*`, "giy");
export const unitMs = { ms: 1, s: 1000, m: 60_000, min: 60_000, h: 3_600_000, d: 86_400_000 } as const;

type Unit = keyof typeof unitMs;

/** The durations of ISO 8601, which Java prints, such as `PT1H30M`. Months and years have no fixed length. */
const isoDuration = /^P(?:([\d.]+D))?(?:T(?=\d)([\d.]+H)?([\d.]+M)?([\d.]+S)?)?$/i;

/**
 * Numbers with units, such as `30s`, `1.5h`, `1m30s` or `PT30S`, rounded to milliseconds. Undefined if the text is invalid
 * or has another unit.
 */
export function parseDurationMs(text: string, units: readonly Unit[] = ["ms", "s", "m"]): number | undefined {
  const [, ...parts] = isoDuration.exec(text.trim()) ?? [];
  const trimmed = parts.join("") || text.trim().replace(/^\+/, "");
  let length = 0;
  let milliseconds = 0;
  for (const [part, digits = "", unit = ""] of trimmed.matchAll(durationPart)) {
    const known = units.find((candidate) => candidate === unit.toLowerCase());
    // Outside ISO 8601, `6M` may mean months.
    if (known === undefined || (unit === "M" && parts.length === 0)) return undefined;
    length += part.length;
    milliseconds += Number(digits.replace(" ", "+")) * unitMs[known];
  }
  const rounded = Math.round(milliseconds);
  return length === trimmed.length && length > 0 && Number.isSafeInteger(rounded) ? rounded : undefined;
}

/** A duration with a unit, or a number of seconds. */
export function parseTtlMs(text: string): number | undefined {
  const trimmed = text.trim().replace(/^\+/, "");
  return parseDurationMs(seconds.test(trimmed) ? `${trimmed}s` : trimmed, ["ms", "s", "m", "h", "d"]);
}
