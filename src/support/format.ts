/** Numbers, sizes and times as people read them. */

export function formatCount(count: number): string {
  return Math.round(count).toLocaleString("en");
}

export function plural(count: number, one: string, many = `${one}s`): string {
  return `${formatCount(count)} ${count === 1 ? one : many}`;
}

const units = ["B", "kB", "MB", "GB", "TB"];

/** In decimal units, like Cloudflare's limits. */
export function formatBytes(bytes: number): string {
  let [size, unit] = [bytes, 0];
  while (size >= 999.5 && unit < units.length - 1) [size, unit] = [size / 1000, unit + 1];
  return `${size.toFixed(unit === 0 || size >= 99.95 ? 0 : 1)} ${units[unit] ?? ""}`;
}

/** Rounds to at most two units, as in `1 min 30 s`. */
export function formatDuration(ms: number): string {
  if (ms < 999.5) return `${Math.round(ms)} ms`;
  const [seconds, minutes] = [Math.round(ms / 1000), Math.round(ms / 60_000)];
  if (seconds < 60) return `${ms < 10_000 ? Number((ms / 1000).toFixed(1)) : seconds} s`;
  if (seconds < 3600) return inTwoUnits(seconds, 60, "min", "s");
  if (minutes < 2880 && minutes !== 1440) return inTwoUnits(minutes, 60, "h", "min");
  return inTwoUnits(Math.round(minutes / 60), 24, "d", "h");
}

function inTwoUnits(count: number, base: number, large: string, small: string): string {
  const whole = `${Math.floor(count / base)} ${large}`;
  return count % base === 0 ? whole : `${whole} ${count % base} ${small}`;
}

/** The clocks of the server and the browser differ, so a time can seem to be in the future. */
export function formatAge(time: string, nowMs: number): string {
  const ageMs = nowMs - Date.parse(time);
  return ageMs < 60_000 ? "Just now" : `${formatDuration(ageMs - (ageMs % 60_000))} ago`;
}

export const timeStyle = { dateStyle: "medium", timeStyle: "medium" } as const;

/** Formats a date, or a time in RFC 3339, as local time. */
export function formatTime(time: Date | string): string {
  return new Date(time).toLocaleString(undefined, timeStyle);
}
