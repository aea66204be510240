/**
 * Keeps a replicated class from bypassing the log through its `ctx`.
 *
 * A user's class and its Raft node are the same Durable Object, and get the same `ctx`. A write through the real
 * `ctx.storage` would change one node only. So before the class's constructor runs, `guardContext` redirects the
 * storage to the replicated one, and makes the members that can't be replicated throw an error that names an
 * alternative.
 */

/** What a class can use of the storage. */
export type GuardedStorage = Partial<Omit<DurableObjectStorage, "sql">> & {
  readonly kv: SyncKvStorage;
  readonly sql: Pick<SqlStorage, "exec" | "databaseSize">;
};

interface ContextHost {
  /**
   * Whether the running code belongs to the class. Code that wraps the node, as Sentry does, keeps the node's own `kv`
   * for its notes, which the class never sees.
   */
  readonly isClassCode: () => boolean;
  /** Called first by `abort` of the node's context. */
  readonly beforeAbort: () => void;
  readonly refused: (error: Error) => void;
}

const useConnections = "Use connect(), onMessage() and this.send().";
/** The members of `ctx` that a class must not use, each with the advice for its error. */
const refused = {
  acceptWebSocket: useConnections,
  getWebSockets: useConnections,
  setWebSocketAutoResponse: useConnections,
  setHibernatableWebSocketEventTimeout: useConnections,
  facets: "Use separate objects, which a Replicated class calls with this.after().",
} as const;

const advice: Readonly<Record<string, string>> = {
  getCurrentBookmark: "Use $admin.export() of its stub.",
  getBookmarkForTime: "Use $admin.export() of its stub.",
  onNextSessionRestoreBookmark: "Use $admin.restore() of its stub.",
};

/**
 * Changes the context and its storage themselves, because a constructor receives them from the platform and can keep any part, even
 * before it calls `super`. Returns the context as it was, for the node.
 */
export function guardContext(ctx: DurableObjectState, guarded: GuardedStorage, host: ContextHost): DurableObjectState {
  const { isClassCode, beforeAbort } = host;
  const refusal = (name: string, instead: string): Error => {
    const message = `ctx.${name} can't be used in a replicated object, because durable-raft can't copy it to other nodes. ${instead}`;
    const error = new Error(message);
    host.refused(error);
    return error;
  };
  const real = ofPlatform(ctx).storage;
  const before = new Map(
    [
      "id",
      "blockConcurrencyWhile",
      "waitUntil",
      "getTags",
      "getWebSocketAutoResponseTimestamp",
      ...Object.keys(refused),
    ].map((name) => [name, Reflect.get(ctx, name) as unknown]),
  );
  const abort = Reflect.get(ctx, "abort");
  before.set("abort", (...args: Parameters<DurableObjectState["abort"]>) => {
    beforeAbort();
    abort.apply(ctx, args);
  });
  const storage = new Proxy(guarded, {
    get: (own, name) => {
      if (typeof name === "symbol" || name in own || !(name in real)) {
        return Reflect.get(own, name) as unknown;
      }
      throw refusal(`storage.${name}`, advice[name] ?? "Keep values in tables with this.sql.");
    },
  });
  const [sql, kv] = [divert(real.sql, guarded.sql), divert(real.kv, guarded.kv, isClassCode)];
  before.set("storage", Object.defineProperties(divert(real, storage), { sql: { value: sql }, kv: { value: kv } }));
  Object.defineProperty(ctx, "storage", { get: () => storage, configurable: true });
  for (const [name, instead] of Object.entries(refused)) {
    const refuse = (): never => {
      throw refusal(name, instead);
    };
    // Libraries bind these methods without ever calling them.
    Object.defineProperty(ctx, name, {
      value: new Proxy(refuse, name === "facets" ? { get: refuse } : {}),
      configurable: true,
    });
  }
  return new Proxy({} as DurableObjectState, {
    get: (own, name: string) => {
      // The clock of a test replaces members.
      const value: unknown = Object.hasOwn(own, name)
        ? Reflect.get(own, name)
        : (before.get(name) ?? Reflect.get(ctx, name));
      return typeof value === "function" ? (value.bind(ctx) as unknown) : value;
    },
  });
}

/**
 * Replaces the methods of the platform's object `real` with ones that call those of `guarded`. Returns an object with
 * the original members of `real`, and its prototype.
 */
function divert(real: object, guarded: object, applies = (): boolean => true): object {
  const prototype = Object.getPrototypeOf(real) as object;
  const [original, members] = [Object.create(prototype) as object, Object.getOwnPropertyDescriptors(prototype)];
  for (const [name, member] of Object.entries(members)) {
    if (name === "constructor") continue;
    if (typeof member.value !== "function") {
      Object.defineProperty(original, name, { get: () => Reflect.get(real, name) as unknown, configurable: true });
      continue;
    }
    Reflect.set(original, name, (Reflect.get(real, name) as () => unknown).bind(real));
    const value = (...args: unknown[]): unknown =>
      Reflect.apply(Reflect.get(applies() ? guarded : original, name) as () => unknown, guarded, args);
    Object.defineProperty(real, name, { value, configurable: true, writable: true });
  }
  return original;
}

/**
 * Returns the platform's own context, if `ctx` is derived from it. Sentry derives such a context, whose storage would
 * trace the node's statements, with timers that are refused during a replicated call.
 */
export function ofPlatform(ctx: DurableObjectState): DurableObjectState {
  const base = Object.getPrototypeOf(ctx) as DurableObjectState | null;
  return base === null || Object.hasOwn(base, "constructor") ? ctx : ofPlatform(base);
}
