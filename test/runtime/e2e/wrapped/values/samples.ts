/** Builds values with parts that are easy to lose, and describes what has arrived of them. */

import { type Place, putAt } from "../../../../harness/places.ts";

class NotFound extends Error {
  override name = "NotFound";
  readonly query = "private";
}
class Unnamed extends RangeError {}
class Point {
  readonly x = 1;
}

type Leaves = Readonly<Record<string, () => unknown>>;

export const errors: Leaves = {
  error: () => new Error("failed"),
  silent: () => new Error(undefined as string | undefined),
  type: () => Object.assign(new TypeError("failed"), { code: 7 }),
  syntax: () => new SyntaxError("failed"),
  reference: () => new ReferenceError("failed"),
  uri: () => new URIError("failed"),
  eval: () => new EvalError("failed"),
  named: () => new NotFound("no user"),
  namedAndSilent: () => new NotFound(),
  unnamed: () => new Unnamed("far"),
  renamed: () => Object.assign(new Error("failed"), { name: "TypeError" }),
  caused: () => new Error("failed", { cause: new NotFound("no user") }),
  hidden: () => Object.defineProperty(new Error("failed"), "status", { value: 404 }),
  aborted: () => new DOMException("stop", "AbortError"),
  aggregate: () => new AggregateError([new NotFound("no user"), 2], "all"),
};

/** The platform treats their parts differently when they are thrown. */
export const onlyThrown: Leaves = {
  responseAsCause: () => new Error("not found", { cause: new Response(null, { status: 404 }) }),
  functionAsField: () => Object.assign(new NotFound("no user"), { retry: () => 1 }),
  typeWithFunction: () => Object.assign(new TypeError("failed"), { retry: () => 1 }),
  instanceAsField: () => Object.assign(new NotFound("no user"), { at: new Point() }),
  overloaded: () => Object.assign(new Error("busy"), { overloaded: true }),
  retryable: () => Object.assign(new Error("lost"), { retryable: true }),
};

export const others: Leaves = {
  namedItems: () => Object.assign([], { ada: 3 }),
  match: () => /b/.exec("abc"),
  timestamps: () => Object.assign([1], { 1_800_000_000_000: "late", [-1]: "early" }),
  holes: () => Object.assign(Array<unknown>(5), { 1: undefined, 3: "d" }),
  holeAndName: () => Object.assign(Array<unknown>(2), { 0: "a", total: 1 }),
  ring: () => {
    const list: unknown[] = [{}];
    return Object.assign(list, { self: list, first: list[0] });
  },
  stream: () => new Blob(["text"]).stream(),
};

export type Sample = readonly [leaf: string, path: readonly Place[]];

export function build([leaf, path]: Sample): unknown {
  const leaves = { ...errors, ...onlyThrown, ...others };
  return putAt(leaves[leaf]!(), path);
}

/** The marks of a call have their own test. */
const ignored = new Set(["stack", "name", "message", "remote", "durableObjectId"]);

export async function show(value: unknown, seen: unknown[] = []): Promise<unknown> {
  if (typeof value !== "object" || value === null) return `${typeof value} ${String(value)}`;
  if (seen.includes(value)) return `seen ${seen.indexOf(value)}`;
  seen.push(value);
  if (value instanceof ReadableStream) return `stream ${await new Response(value).text()}`;
  const shown: Record<string, unknown> = { kind: value.constructor.name };
  if (value instanceof Error) shown["text"] = [value.name, value.message];
  if (value instanceof Map || value instanceof Set) shown["items"] = await show([...value], seen);
  for (const name of Object.getOwnPropertyNames(value).toSorted()) {
    if (!ignored.has(name)) shown[`.${name}`] = await show(Reflect.get(value, name), seen);
  }
  return shown;
}
