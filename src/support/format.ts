/** Numbers, sizes and times as people read them. */

export function formatCount(count: number): string {
  return count.toLocaleString("en");
}

export function plural(count: number, one: string, many = `${one}s`): string {
  return `${formatCount(count)} ${count === 1 ? one : many}`;
}

const units = ["bytes", "kB", "MB", "GB", "TB"];

export function formatBytes(bytes: number): string {
  if (bytes === 1) return "1 byte";
  let [size, unit] = [bytes, 0];
  while (size >= 1000 && unit < units.length - 1) [size, unit] = [size / 1000, unit + 1];
  const digits = unit === 0 || size >= 100 ? 0 : 1;
  return `${size.toFixed(digits)} ${units[unit] ?? ""}`;
}

const steps = [
  [1000, "ms", 1],
  [60_000, "s", 1000],
  [3_600_000, "min", 60_000],
  [86_400_000, "h", 3_600_000],
  [Number.POSITIVE_INFINITY, "days", 86_400_000],
] as const;

export function formatDuration(ms: number): string {
  const [, unit, size] = steps.find(([below]) => ms < below) ?? steps[0];
  const value = ms / size;
  if (unit === "days" && value === 1) return "1 day";
  return `${value >= 10 || Number.isInteger(value) ? Math.round(value) : value.toFixed(1)} ${unit}`;
}

/** The clocks of the server and the browser differ, so a time can seem to be in the future. */
export function formatAge(time: string, nowMs: number): string {
  const ageMs = nowMs - Date.parse(time);
  return ageMs < 60_000 ? "Just now" : `${formatDuration(ageMs)} ago`;
}

/** Formats a date, or a time in RFC 3339, as local time. */
export function formatTime(time: Date | string): string {
  return new Date(time).toLocaleString(undefined, { dateStyle: "medium", timeStyle: "medium" });
}
