/**
 * Translates between the names of the binding and those of the REST API, so that one reader checks the input of both.
 *
 * An RPC caller writes `{ success: [{ put: { key, ttlMs: 5000 } }] }`, where the HTTP API has
 * `{"then": [{"put": {"key": …, "ttl": "5000ms"}}]}`. `toRestNames` makes a copy of an argument in the second form.
 * `callerWording` translates the names back for error messages.
 */

import { Fields, type Wording } from "../http/body/json-fields.ts";
import { maxJsonValues } from "../../support/json/json-limits.ts";
import { missingBoundIn, missingValueIn, ttlRefusal } from "../../client/base/missing-values.ts";
import { ApiError } from "../../group/base/errors.ts";
import { maxTtlMs } from "../model/limits.ts";
import type { FieldOf } from "../../client/base/option-names.ts";
import type { LimitOptions } from "../../client/coordination/rate-limit.ts";
import type { ApiName, PartKind } from "../http/accepted.ts";
import { bytesFrom } from "./bytes.ts";
import type * as types from "./types.ts";

/** Longer names are not translated. No valid field has one, and the translation takes memory for each letter. */
const maxNameLength = 100;
/** The deepest nesting of an argument. It is above that of the deepest valid transaction. */
const maxLevels = 500;
/** Fields whose values are names of fields. */
const fieldsWithNames: readonly string[] = ["target", "sort"];

/**
 * The names that differ in more than their case. The binding can't use `then`, because an object with such a member
 * would count as a promise.
 */
const restNames: ReadonlyMap<string, string> = new Map([
  ["success", "then"],
  ["failure", "else"],
  ["ttlMs", "ttl"],
]);
const callerNames: ReadonlyMap<string, string> = new Map(Array.from(restNames, ([name, rest]) => [rest, name]));

type CamelCase<Name> = Name extends `${infer First}_${infer Rest}`
  ? `${First}${Capitalize<CamelCase<Rest>>}`
  : Name & string;
/** The names for which `Options` has no field. The field of a duration ends in `Ms`. */
type Without<Options, Name> = Name extends unknown
  ? [FieldOf<Options> & `${CamelCase<Name>}${"" | "Ms"}`] extends [never]
    ? Name
    : never
  : never;
type Missing<Kind extends PartKind, Options = object> = Without<
  Options,
  Exclude<ApiName<Kind>, "key_encoding" | "encoding">
>;
type Excused<Names extends Listed, Listed = never> = Names;

/**
 * Compiles only if the types of the client and the binding have a field for each name of the REST API. The client can't
 * import those names. A row lists the exceptions: names that are arguments, have another spelling, or are not offered.
 */
export type NamesWithoutOption = [
  Excused<Missing<"put", types.PutOperation["put"]>, "keep_value">,
  Excused<Missing<"get", types.GetOperation["get"]>, `${"min" | "max"}_${"mod" | "create"}_revision`>,
  Excused<Missing<"delete", types.DeleteOperation["delete"]>>,
  Excused<Missing<"increment", types.IncrementOperation["increment"]>>,
  Excused<Missing<"txn", types.Txn>, "then" | "else">,
  Excused<Missing<"compare", types.Compare>>,
  Excused<Missing<"waiter", types.PlaceName>>,
  Excused<Missing<"limit", LimitOptions>>,
  Excused<Missing<"leaseGrant">, "ttl" | "id">,
  Excused<Missing<"leaseRevoke">>,
  Excused<Missing<"leaseKeepAlive">>,
  Excused<Missing<"trimSessions">>,
  Excused<Missing<"compact">, "revision">,
  Excused<Missing<"sessionOpen">, "ttl">,
];

/**
 * Returns a copy of the argument with the REST API's names for all fields, including nested ones. The content of
 * `metadata` is not renamed, because it is the caller's own JSON.
 *
 * @param excess the code of the error if the argument has too many values or levels
 */
export function toRestNames(
  argument: unknown,
  excess: "invalid_body" | "too_many_operations" = "invalid_body",
): unknown {
  let [values, levels] = [0, 0];
  const copy: Copy = (value) => {
    values += 1;
    levels += 1;
    if (values > maxJsonValues) throw new ApiError(excess, `The argument has more than ${maxJsonValues} values.`);
    if (levels > maxLevels) {
      throw new ApiError(excess, `The argument has more than ${maxLevels} levels, or contains itself.`);
    }
    const copied = renamed(value, copy);
    levels -= 1;
    return copied;
  };
  return copy(argument);
}

type Copy = (value: unknown) => unknown;

function renamed(value: unknown, copy: Copy): unknown {
  if (Array.isArray(value)) return value.map(copy);
  if (typeof value === "bigint") return value.toString();
  if (value instanceof Date) return timeText(value);
  const isPlain = typeof value === "object" && value !== null && bytesFrom(value) === undefined;
  if (!isPlain) return typeof value === "string" ? value : (bytesFrom(value) ?? value);
  refuse(missingValueIn(value));
  return Object.fromEntries(Object.keys(value).map((name) => toRestField(name, Reflect.get(value, name), copy)));
}

/** Errors use the caller's names: `then[0].put.key_encoding` is `success[0].put.keyEncoding`. */
export const callerWording: Wording = {
  whole: "The argument",
  object: "an object",
  nameOf: (name) => callerNames.get(name) ?? camelCase(name),
};

/** The fields of an argument, by their names in the REST API. */
export function argumentFields(argument: unknown, known: readonly string[]): Fields {
  return new Fields(toRestNames(argument), "", known, callerWording);
}

/**
 * Returns the caller's options with more fields. If the caller has passed text or bytes as options, a spread would
 * create a field for each byte. So those are returned unchanged, and the later validation refuses them.
 */
export function withOptions<Options extends object>(options: Options, more: object): Options {
  return (bytesFrom(options)?.length ?? 0) > 0 ? options : { ...options, ...more };
}

/**
 * Removes `ttlMs: Infinity` from the options. As in the client, it means that the key has no TTL. Leases and locks must
 * have a TTL, so only writes of keys call this.
 */
export function withoutEndlessTtl(options: unknown): unknown {
  if ((options as { readonly ttlMs?: unknown } | null)?.ttlMs !== Infinity) return options;
  const { ttlMs: _, ...rest } = options as { readonly ttlMs: number };
  return rest;
}

export function checkBounds(span: unknown): void {
  refuse(missingBoundIn(span));
}

export function refuse(problem: string | undefined): void {
  if (problem !== undefined) throw new ApiError("invalid_parameter", problem);
}

function toRestField(name: string, field: unknown, copy: Copy): readonly [string, unknown] {
  if (name === "metadata") return [name, field];
  if (name === "ttl") refuse(ttlRefusal(field));
  if (name === "delete") checkBounds(field);
  if (name === "put" || name === "increment") return [name, copy(withoutEndlessTtl(field))];
  if (name === "ttlMs" || name === "ttl_ms") return ["ttl", isNumeric(field) ? durationText(Number(field)) : field];
  const restName = restNames.get(name) ?? snakeCase(name);
  const isName = fieldsWithNames.includes(name) && typeof field === "string";
  return [restName, isName ? snakeCase(field) : copy(field)];
}

function snakeCase(name: string): string {
  if (name.length > maxNameLength) return name;
  return name.replaceAll(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
}

function camelCase(name: string): string {
  if (name.length > maxNameLength) return name;
  return name.replaceAll(/(?<=[a-z])_([a-z])/g, (_, letter: string) => letter.toUpperCase());
}

/** Numbers may come as text, too. */
function isNumeric(field: unknown): field is number | bigint | string {
  return (
    typeof field === "number" || typeof field === "bigint" || (typeof field === "string" && /^[\d.]+$/.test(field))
  );
}

function durationText(ttlMs: number): string {
  if (Number.isInteger(ttlMs) && ttlMs >= 1 && ttlMs <= maxTtlMs) return `${ttlMs}ms`;
  throw new ApiError("invalid_body", `ttlMs must be a whole number from 1 to ${maxTtlMs}.`);
}

function timeText(date: Date): string {
  if (!Number.isNaN(date.getTime())) return date.toISOString();
  throw new ApiError("invalid_body", "A Date must be valid.");
}
