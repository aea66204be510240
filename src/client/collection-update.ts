/** Applies the function of an update to the stored JSON, and keeps the fields that the schema does not know. */

import { copyOf, differences, fieldAt, isEqual, isRecord, lossyText, withFields } from "./collection-paths.ts";
import type { KeySchema } from "./collection-schema.ts";
import type { ClientEntry } from "./types.ts";
import { remove, skip } from "./update.ts";

/**
 * Returns the new JSON, or the function's `skip`, `remove` or undefined.
 *
 * @param entry null for a missing key
 */
export async function updatedJson(
  schema: KeySchema,
  entry: ClientEntry | null,
  modify: (value: never) => unknown,
): Promise<unknown> {
  const stored = entry === null ? undefined : schema.jsonIn(entry);
  const current = stored === undefined ? undefined : await schema.decode(stored);
  // The function may change its argument, and a second read would generate other defaults.
  const before = copyOf(current);
  const next = await modify(current as never);
  if (next === skip || next === remove || next === undefined) return next;
  if (stored === undefined) return await schema.encode(next);
  const after = await schema.parse(next);
  const json = await schema.jsonFor(after);

  // The schema may trim a changed field, or parse its text. It must not overwrite the change.
  for (const path of differences(next, after)) {
    const [old, wanted, found] = [before, next, after].map((value) => fieldAt(value, path));
    if (wanted === undefined || found === undefined || isEqual(wanted, old)) continue;
    // No schema of JSON accepts a symbol, unless it ignores the field.
    const probe = withFields(json, [path], () => skip);
    if ((await schema.misread(probe, after)).length === 0) {
      const message = "The schema computes this field, so `update` can't set it. Change the fields that it comes from.";
      throw schema.error({ issues: [{ path, message }] });
    }
  }
  // A field of an earlier format may override the change, if the schema migrates it. Such a value is stored in the new format.
  const whole = withUnknown(json, after, before, stored);
  return isEqual(whole, json) || (await schema.misread(whole, after)).length > 0 ? json : whole;
}

/** Puts back the stored fields that the schema has stripped, which a newer version of the program may have written. */
function withUnknown(value: unknown, after: unknown, before: unknown, stored: unknown): unknown {
  const mapped = (name: PropertyKey, origin: PropertyKey): unknown =>
    withUnknown(fieldAt(value, [name]), fieldAt(after, [name]), fieldAt(before, [origin]), fieldAt(stored, [origin]));
  if (isRecord(value) && isRecord(before) && isRecord(stored)) {
    const hidden = Object.entries(stored).filter(([name]) => !Object.hasOwn(before, name));
    const fields = Object.keys(value).map((name) => [name, mapped(name, name)] as const);
    return Object.fromEntries([...hidden, ...fields].filter(([, field]) => field !== undefined));
  }
  if (!Array.isArray(value) || !Array.isArray(after) || !Array.isArray(before) || !Array.isArray(stored)) return value;
  if (value.length !== after.length || before.length !== stored.length) return value;
  return originsOf(after, before).map((origin, at) => mapped(at, origin));
}

/**
 * The earlier index of each element, or -1 for a new one. An element is recognized by its `id`, or else by its content. If no
 * element was added, removed or moved, a changed one without an `id` is recognized by its position.
 */
function originsOf(after: readonly unknown[], before: readonly unknown[]): number[] {
  const idOf = (element: unknown): unknown => fieldAt(element, ["id"]);
  const markOf = (element: unknown): string => lossyText(idOf(element) ?? element);
  const [marks, oldMarks] = [after.map(markOf), before.map(markOf)];
  const moved = new Map<string, number[]>();
  for (const [at, mark] of oldMarks.entries()) {
    if (mark !== marks[at] && moved.get(mark)?.push(at) === undefined) moved.set(mark, [at]);
  }
  const origins = marks.map((mark, at) => (mark === oldMarks[at] ? at : (moved.get(mark)?.shift() ?? -1)));
  const isInPlace = after.length === before.length && origins.every((origin, at) => origin === at || origin < 0);
  return origins.map((origin, at) => (isInPlace && idOf(after[at]) === undefined ? at : origin));
}
