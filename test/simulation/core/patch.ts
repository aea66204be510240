/** Replaces methods of the code under test while a mutant is installed. */

/** The patched object as a mutant sees it, with its private fields. */
export type Insides = Record<string, unknown>;

export type Undo = () => void;

/** Replaces a method. `original` calls the previous one. */
export function patchMethod(
  prototype: object,
  name: string,
  method: (self: Insides, inputs: readonly unknown[], original: (...inputs: readonly unknown[]) => unknown) => unknown,
): Undo {
  const descriptor = describe(prototype, name);
  const original: unknown = descriptor.value;
  if (typeof original !== "function") throw new Error(`${name} is not a method`);
  Object.defineProperty(prototype, name, {
    ...descriptor,
    value: function patched(this: Insides, ...inputs: readonly unknown[]): unknown {
      return method(this, inputs, (...given) => Reflect.apply(original, this, given));
    },
  });
  return () => void Object.defineProperty(prototype, name, descriptor);
}

/** Replaces the value of a getter. */
export function patchGetter(prototype: object, name: string, value: unknown): Undo {
  const descriptor = describe(prototype, name);
  if (descriptor.get === undefined) throw new Error(`${name} is not a getter`);
  Object.defineProperty(prototype, name, { ...descriptor, get: () => value });
  return () => void Object.defineProperty(prototype, name, descriptor);
}

function describe(prototype: object, name: string): PropertyDescriptor {
  const descriptor = Object.getOwnPropertyDescriptor(prototype, name);
  // Fails if the code has changed. Otherwise a mutant without effect would count as not found.
  if (descriptor === undefined) throw new Error(`there is no ${name} to replace`);
  return descriptor;
}
