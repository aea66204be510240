/**
 * Finds Node's `AsyncLocalStorage`, if the Worker has Node.js compatibility.
 *
 * A class from `replicate()` may wait for the outside only if the library can tell afterwards which instance the
 * resuming code belongs to. The async context shows that.
 */

export interface AsyncStorage<Value> {
  run<Result>(value: Value, work: () => Result): Result;
  getStore(): Value | undefined;
}

interface AsyncStorageClass {
  new <Value>(): AsyncStorage<Value>;
  snapshot(): <Result>(work: () => Result) => Result;
}

interface NodeGlobals {
  readonly process?: {
    getBuiltinModule?(name: string): { AsyncLocalStorage: AsyncStorageClass } | undefined;
  };
}

/** Undefined without Node.js compatibility. An `import` would keep a Worker with `no_nodejs_compat` from starting. */
export const asyncHooks = (globalThis as NodeGlobals).process?.getBuiltinModule?.("node:async_hooks");
