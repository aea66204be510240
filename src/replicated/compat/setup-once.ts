/**
 * Recognizes the setup that 05641c9 ran once for each version: a constructor's `blockConcurrencyWhile` in a class without `onCreate`.
 *
 * It can insert a first row or reset a value without any condition, so its writes must not be repeated. That release refused a
 * callback that sets fields, so such a one writes on each instance, as in a plain object.
 */

/** Returns a test whether any public field has changed since. */
export function watchFields(object: object): () => boolean {
  const before = contentOf(object);
  return () => {
    const after = contentOf(object);
    return after.length !== before.length || after.some((value, at) => !Object.is(value, before[at]));
  };
}

export const skippedSetup =
  "The writes of blockConcurrencyWhile() were skipped: a callback that changes no public field writes once for each version. " +
  "Raise the version to run it again, or define onCreate() to let it write on each instance.";

/** Lists the fields with all that their maps, sets, arrays and plain objects hold. Objects of libraries can have caches. */
function contentOf(object: object): readonly unknown[] {
  const content = valuesOf(object).flatMap(([name, value]) => (name === "env" ? [] : [name, value]));
  const seen = new Set<unknown>();
  for (const one of content) {
    if (seen.has(one) || !isContainer(one)) continue;
    seen.add(one);
    for (const pair of one instanceof Map || one instanceof Set ? one.entries() : valuesOf(one)) {
      content.push(...pair);
    }
  }
  return content;
}

/** A getter holds nothing: `databaseSize` of a kept `ctx.storage` grows with the tables. */
function valuesOf(holder: object): readonly (readonly unknown[])[] {
  return Object.keys(holder).map((name) => [name, Object.getOwnPropertyDescriptor(holder, name)?.value as unknown]);
}

function isContainer(value: unknown): value is object {
  if (typeof value !== "object" || value === null) return false;
  const prototypes: unknown[] = [Map.prototype, Set.prototype, Array.prototype, Object.prototype, null];
  return prototypes.includes(Object.getPrototypeOf(value));
}
