/** Finds Node's async context, without which a wrapped class can't wait. */

import { nodeCompatSetting } from "../../support/class-requirements.ts";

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

/** An import would keep a Worker with `no_nodejs_compat` from starting. */
export const asyncHooks = (globalThis as NodeGlobals).process?.getBuiltinModule?.("node:async_hooks");

/** Follows each advice to raise the format, which would not help without Node.js compatibility. Empty if the Worker has that. */
export const nodeCompatAdvice =
  asyncHooks === undefined ? ` This Worker has no Node.js compatibility: it needs ${nodeCompatSetting}.` : "";
