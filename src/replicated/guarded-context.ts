/** Takes from the `ctx` of a replicated object every way past the log. */

/** What a class can use of the storage. */
export type GuardedStorage = Partial<Omit<DurableObjectStorage, "sql">> & {
  readonly sql: Pick<SqlStorage, "exec" | "databaseSize">;
};

const useConnections = "Use connect(), onMessage() and this.send().";
/** The node's own, and what a class uses in their place. */
const refused = {
  acceptWebSocket: useConnections,
  getWebSockets: useConnections,
  setWebSocketAutoResponse: useConnections,
  setHibernatableWebSocketEventTimeout: useConnections,
  facets: "Call other objects with this.after().",
} as const;

const advice: Readonly<Record<string, string>> = {
  deleteAll: "Delete the rows of your tables, or the whole object with $admin.delete() of its stub.",
  getCurrentBookmark: "Use $admin.export() of its stub.",
  getBookmarkForTime: "Use $admin.export() of its stub.",
  onNextSessionRestoreBookmark: "Use $admin.restore() of its stub.",
};

/**
 * Changes the context itself, because a constructor receives it from the platform and can keep any part of it. Returns the
 * context as it was, for the node.
 */
export function guardContext(ctx: DurableObjectState, guarded: GuardedStorage): DurableObjectState {
  const before = new Map(
    ["storage", "abort", "blockConcurrencyWhile", ...Object.keys(refused)].map((name) => [
      name,
      Reflect.get(ctx, name) as unknown,
    ]),
  );
  const storage = new Proxy(guarded, {
    get: (own, name) => {
      if (typeof name === "symbol" || name in own || !(name in (before.get("storage") as object))) {
        return Reflect.get(own, name) as unknown;
      }
      throw refusal(`storage.${name}`, advice[name] ?? "Keep values in tables with this.sql.");
    },
  });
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
    get: (_, name: string) => {
      const value: unknown = before.get(name) ?? Reflect.get(ctx, name);
      return typeof value === "function" ? (value.bind(ctx) as unknown) : value;
    },
  });
}

function refusal(name: string, instead: string): Error {
  return new Error(
    `ctx.${name} can't be used in a replicated object, because other nodes would not have it. ${instead}`,
  );
}
