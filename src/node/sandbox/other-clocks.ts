/** Lets the built-ins that read the clock without calling `Date.now` call it, so that one replacement moves all clocks. */

import { intercept } from "./global-patch.ts";

interface Zoned {
  toPlainDateTime(): unknown;
  toPlainDate(): unknown;
  toPlainTime(): unknown;
}

interface TemporalGlobal {
  readonly Now: { timeZoneId(): string };
  readonly Instant: { fromEpochMilliseconds(timeMs: number): { toZonedDateTimeISO(zone: unknown): Zoned } };
}

const orNow = (date: unknown): unknown => (date === undefined ? Date.now() : date);

/** Wraps `Temporal.Now` and `Intl.DateTimeFormat` for good. */
export function letClocksFollowNow(): void {
  intercept(Intl.DateTimeFormat.prototype, "formatToParts", (real, [date]) => real(orNow(date)));
  intercept(Intl.DateTimeFormat.prototype, "format", (real) => {
    const format = real() as (date: unknown) => string;
    return (date: unknown) => format(orNow(date));
  });
  // workerd has it from the compatibility date 2026-12-01 on.
  const { Temporal } = globalThis as { Temporal?: TemporalGlobal };
  if (Temporal === undefined) return;
  const { Now, Instant } = Temporal;
  const instant = () => Instant.fromEpochMilliseconds(Math.floor(Date.now()));
  const zoned = (zone: unknown = Now.timeZoneId()): Zoned => instant().toZonedDateTimeISO(zone);
  intercept(Now, "instant", instant);
  intercept(Now, "zonedDateTimeISO", (_, [zone]) => zoned(zone));
  intercept(Now, "plainDateTimeISO", (_, [zone]) => zoned(zone).toPlainDateTime());
  intercept(Now, "plainDateISO", (_, [zone]) => zoned(zone).toPlainDate());
  intercept(Now, "plainTimeISO", (_, [zone]) => zoned(zone).toPlainTime());
}

/**
 * Replaces `Date` and `File` for good, so that a subclass or a kept copy follows too. A module that was loaded earlier and
 * compares its own copy with the global then finds another class, so this is not for every Worker.
 */
export function letConstructorsFollowNow(): void {
  globalThis.Date = followingNow(Date);
  Reflect.set(Date.prototype, "constructor", Date);
  intercept(globalThis, "File", (real, args) => {
    const [parts, name, options] = args as [unknown, unknown, { type?: string; lastModified?: number } | null];
    if (args.length < 2 || options?.lastModified !== undefined) return real(...args);
    // The options can be another file, whose members are inherited.
    return real(parts, name, { type: options?.type, ...options, lastModified: Date.now() });
  });
}

const dates = new WeakMap<DateConstructor, DateConstructor>();

/** Returns a class in which `new Date()` and `Date()` call `Date.now`. That is `real` itself if this function has made it. */
export function followingNow(real: DateConstructor): DateConstructor {
  return dates.get(real) ?? wrapDate(real);
}

function wrapDate(real: DateConstructor): DateConstructor {
  const date: DateConstructor = new Proxy(real, {
    construct: (_, args: unknown[], target) =>
      Reflect.construct(real, args.length === 0 ? [real.now()] : args, target === date ? real : target) as Date,
    apply: () => String(new real(real.now())),
  });
  dates.set(real, date).set(date, date);
  return date;
}
