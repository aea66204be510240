/**
 * Notices whether code sets the public fields of an instance.
 *
 * A setup that runs once per version can't load fields, because another instance serves the calls. `Construction`
 * notices that by comparing the fields before and after the setup, including the contents of their maps, sets and arrays.
 * An assignment counts even if it leaves the value as it was. Private fields can't be seen.
 */

export async function setsFields(object: object, work: () => Promise<unknown>): Promise<boolean> {
  const before = contentOf(object);
  let assignments = 0;
  // A setup often assigns `this.sql`, which holds no state.
  const names = Object.keys(object).filter((name) => name !== "sql");
  const stops = names.map((name) => onAssignment(object, name, () => (assignments += 1)));
  try {
    await work();
  } finally {
    for (const stop of stops) stop();
  }
  const after = contentOf(object);
  return assignments > 0 || after.length !== before.length || after.some((value, at) => !Object.is(value, before[at]));
}

/** Returns the function that makes it an ordinary field again. */
function onAssignment(object: object, name: string, notify: () => void): () => void {
  const field = Object.getOwnPropertyDescriptor(object, name);
  if (field?.writable !== true) return () => undefined;
  const set = (value: unknown): void => {
    field.value = value;
    notify();
  };
  Reflect.defineProperty(object, name, { get: (): unknown => field.value, set });
  return () => {
    if (Object.getOwnPropertyDescriptor(object, name)?.set === set) Reflect.defineProperty(object, name, field);
  };
}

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
