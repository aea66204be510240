/**
 * Lets `randomInt` of `node:crypto` draw each number from the global `crypto`.
 *
 * That function fills a buffer of its own from `crypto.getRandomValues`, and reads a thousand numbers from it with
 * `readUIntBE` (workerd 1.20270101). So a number depends on all earlier calls of the isolate. A named import can't be
 * replaced, but that buffer's method can. The buffer is found when it is first filled, so no Worker loads `node:crypto` for this.
 */

interface NodeBuffer extends Uint8Array {
  readUIntBE(offset: number, length: number): number;
}

interface NodeGlobals {
  readonly process?: { getBuiltinModule?(name: string): { randomInt(max: number): number } | undefined };
}

/** Undefined until it was looked for, and null if there is none. */
let pool: ArrayBufferLike | null | undefined;
let isLooking = false;

/** Call it before a view is filled with random values. If it returns true, nothing reads the view, and it must not be filled. */
export function isPoolOfRandomInt(view: unknown): boolean {
  if (!(view instanceof Uint8Array && "readUIntBE" in view)) return false;
  if (isLooking) return true;
  if (pool === undefined) pool = takeOverPool(Object.getPrototypeOf(view) as NodeBuffer);
  return view.buffer === pool;
}

/** Calls `randomInt` once, to see which buffer it reads. */
function takeOverPool(prototype: NodeBuffer): ArrayBufferLike | null {
  const real: unknown = Reflect.get(prototype, "readUIntBE");
  let found: ArrayBufferLike | null = null;
  prototype.readUIntBE = function (this: NodeBuffer) {
    this.readUIntBE = (_, length) =>
      crypto.getRandomValues(new Uint8Array(length)).reduce((sum, byte) => sum * 256 + byte, 0);
    found = this.buffer;
    return 0;
  };
  isLooking = true;
  try {
    (globalThis as NodeGlobals).process?.getBuiltinModule?.("node:crypto")?.randomInt(2);
  } finally {
    isLooking = false;
    Reflect.set(prototype, "readUIntBE", real);
  }
  return found;
}
