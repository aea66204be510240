/** Finds Node's `AsyncLocalStorage`, which shows to which call the present code belongs. */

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

/** Undefined in browsers, and without Node.js compatibility. An `import` would keep a Worker with `no_nodejs_compat` from starting. */
export function findAsyncHooks(): { AsyncLocalStorage: AsyncStorageClass } | undefined {
  return (globalThis as NodeGlobals).process?.getBuiltinModule?.("node:async_hooks");
}

/** Only for replicated classes. The first use of `process` slows the start of a Worker, so other bundles drop this. */
export const asyncHooks = /* @__PURE__ */ findAsyncHooks();
