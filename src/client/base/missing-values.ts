/**
 * Finds the options that are present but have no value, where leaving them out would select more than the caller meant.
 *
 * `ifRevision: entry?.modRevision` is undefined for a missing key, and `prefix: prefixes[user]` for an unknown user. If
 * they counted as absent, the write would have no condition, and the list would have every key.
 */

type Fields = Readonly<Record<string, unknown>>;

interface Narrowing {
  /** Completes "Pass a value, or leave it out to". */
  readonly without: string;
  /** If one of these options is set, it takes the place of the missing one. */
  readonly unless?: readonly string[];
  /** Null or the empty text, if it is a value of this option. A missing key has null as its revision and its lease. */
  readonly accepts?: null | "";
}

const narrowing = {
  ifRevision: {
    without: "write in any case. If the key must be absent, pass 0",
    unless: ["ifAbsent", "ifPresent"],
    accepts: null,
  },
  if: { without: "run the operations in any case" },
  prefix: { without: "use no prefix", unless: ["key"], accepts: "" },
  base: { without: "use no prefix", accepts: "" },
  by: { without: "add 1" },
  min: { without: "set no lower bound" },
  max: { without: "set no upper bound" },
  lease: { without: "use no lease of yours", unless: ["ttlMs", "expiresAt", "keepLease", "token"], accepts: null },
  group: { without: "use the default group", accepts: "" },
  map: { without: "send the whole values" },
  only: { without: "restore all keys" },
  backup: { without: "restore the last backup", unless: ["time"] },
} as const satisfies Readonly<Record<string, Narrowing>>;

/** Anything but undefined. */
type Value = string | number | bigint | boolean | object | null;

type Rules = typeof narrowing & typeof tokenLimits;

/** The options that the call accepts without a value, because `Given` has one that takes their place. */
type Replaced<Given> = {
  [Name in keyof Rules]: Rules[Name] extends { readonly unless: readonly (infer Other)[] }
    ? [Other & keyof Given] extends [never]
      ? never
      : Name
    : never;
}[keyof Rules];

/** Those of the names that `Given` always has, but whose values may be undefined. */
type Unset<Given, Names> = {
  [Name in keyof Given]-?: Name extends Exclude<Names, Replaced<Given>>
    ? undefined extends Given[Name]
      ? Given extends Record<Name, unknown>
        ? Name
        : never
      : never
    : never;
}[keyof Given];

/**
 * `Options`, except that the compiler refuses a value that may be undefined where the call would refuse it, as in
 * `{ prefix: query ?? undefined }`. Leave such an option out, or give it a value. The compiler infers `Given`.
 */
// Through a mapped type, the compiler infers a plain type even from a generic argument. `Given` is not part of the result
// for a valid argument, so a misspelled option is still an error.
export type Defined<Options, Given, More extends string = never> = Options &
  ([Unset<Given, keyof typeof narrowing | More>] extends [never]
    ? unknown
    : { [Name in keyof Given]: Given[Name] } & Record<Unset<Given, keyof typeof narrowing | More>, Value>);

/** The fields of a token. Without them, it has more rights, or has them for longer. */
export const tokenLimits = {
  groups: { without: "set no limit on groups" },
  prefixes: { without: "set no limit on keys" },
  ttl: { without: "set no expiry", unless: ["expires_at"] },
  expires_at: { without: "set no expiry", unless: ["ttl"] },
} as const satisfies Readonly<Record<string, Narrowing>>;

/** The options of a copy. Without its revision, it would write the present values over those that it should bring back. */
export const copiedRevisionOption: Readonly<Record<string, Narrowing>> = {
  revision: { without: "copy the present values" },
};

/**
 * Like `Defined`, for the `prefix` of a list. It infers nothing, because a loop that takes its `cursor` from the result
 * of a generic call does not compile.
 */
export type WithPrefix<Options extends { readonly end?: unknown }> =
  // An index signature accepts an optional property, but not one that is present and may be undefined.
  | (Options & { readonly [name: `p${string}refix`]: Value })
  // An interface matches no index signature. These accept one with a prefix, one without, and those of the package.
  | (Options & { readonly prefix: Value })
  | (Options & { readonly prefix?: { readonly never: never } })
  | Pick<Options, "end">;

/** Returns the error message for the first option without a value. Returns undefined if all have one. */
export function missingValueIn(
  options: object,
  names: Readonly<Record<string, Narrowing>> = narrowing,
): string | undefined {
  const fields = options as Fields;
  // As text, NaN would pass as a key, a bound or an idempotency key.
  const failed = Object.keys(fields).find((name) => Number.isNaN(fields[name]));
  if (failed !== undefined) return `\`${failed}\` is NaN. Check the computation that it comes from.`;
  for (const [name, { without, unless = [], accepts }] of Object.entries(names)) {
    const value = fields[name];
    const isMissing = name in fields && (value === undefined || ((value ?? "") === "" && value !== accepts));
    if (isMissing && !unless.some((other) => Boolean(fields[other]))) return missing(name, value, without);
  }
  return undefined;
}

/**
 * The same for the range of a deletion or a watch, which would reach the edge of the store. A list may have an open
 * bound, because its first page has no key to continue from.
 */
export function missingBoundIn(span: unknown): string | undefined {
  const fields = Object(span) as Fields;
  const bounds = ["start", "end"].filter((name) => name in fields);
  const name = bounds.find((one) => (fields[one] ?? "") === "");
  // Without any bound, the span is not a range.
  if (name === undefined || bounds.every((one) => (fields[one] ?? "") === "")) return undefined;
  return missing(name, fields[name], `reach the ${name} of the store`);
}

export function missing(name: string, value: unknown, without: string): string {
  return `\`${name}\` is ${value === "" ? "empty" : String(value)}. Pass a value, or leave it out to ${without}.`;
}

/** Other stores have an option of this name, some in seconds and some in milliseconds. */
export function ttlRefusal(ttl: unknown): string {
  const count = Number(ttl) > 0 ? Number(ttl) : 60;
  return `Unknown option \`ttl\`. Use \`ttlMs: ${count * 1000}\` for ${count} seconds, or \`ttlMs: ${count}\` for milliseconds.`;
}

/** The same for the amount of an increment, which is 1 only if the call has no such argument. */
export function missingAmountIn(call: IArguments, position = 1): string | undefined {
  const problem = call.length > position ? missingValueIn({ by: call[position] as unknown }) : undefined;
  return problem === undefined ? undefined : `${problem} Before options, pass 1.`;
}
