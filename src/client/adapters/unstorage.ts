/**
 * A driver for unstorage, the storage layer of Nitro and Nuxt.
 *
 * An application passes `raftDriver()` to unstorage, which then stores each item under the key `base` + the item's
 * name. The same group may have other keys: locks, sessions, or the items of another storage. `getKeys`, `watch` and
 * above all `clear` must leave those alone. A base such as `app:` is enough for that. With a base such as `app`, which
 * is also a prefix of `apples`, the driver marks each item in its metadata (`Namespace`).
 */

import { checked, invalid } from "../base/arguments.ts";
import { textOf } from "../base/bytes.ts";
import {
  connect,
  type ConnectOptions,
  type Entry,
  type PutOptions,
  type RaftBinding,
  type RaftClient,
  RaftError,
} from "../index.ts";
import { connectOptions, missingStore } from "../transport/connect-options.ts";
import { bindingOf } from "./named-binding.ts";

export interface RaftDriverOptions extends ConnectOptions {
  /** A service binding to the store, in place of `url`. The configuration of Nitro or Nuxt gives its name, such as `RAFT`. */
  readonly binding?: string | RaftBinding;
  /** The prefix of all keys in the store, used verbatim. End it with a separator, as in `app:`. `clear` needs it. */
  readonly base?: string;
  /**
   * Declares that all keys that begin with `base` belong to this storage, although `base` is empty or has no separator.
   * Otherwise `clear` throws without deleting anything if there is no base, or if it finds a key that is not marked as an item.
   */
  readonly ownsPrefix?: boolean;
  /** The lifetime of items in seconds, unless `setItem` sets another. Default: unlimited. */
  readonly ttl?: number;
}

/** The third argument of `setItem`. */
export interface RaftItemOptions {
  /** Seconds. */
  readonly ttl?: number;
  /** Throws an error with the code `precondition_failed` if the item exists. */
  readonly ifAbsent?: boolean;
}

export interface RaftDriver {
  readonly name: string;
  readonly options: RaftDriverOptions;
  getInstance(): RaftClient;
  hasItem(key: string): Promise<boolean>;
  getItem(key: string): Promise<string | null>;
  getItems(items: readonly { readonly key: string }[]): Promise<{ key: string; value: string | null }[]>;
  getItemRaw(key: string): Promise<Uint8Array | null>;
  /** `size` is in bytes, and `ttl` the seconds that are left. */
  getMeta(key: string): Promise<{ size: number; ttl?: number } | null>;
  setItem(key: string, value: string, options?: RaftItemOptions): Promise<void>;
  setItemRaw(key: string, value: Uint8Array | string, options?: RaftItemOptions): Promise<void>;
  removeItem(key: string): Promise<void>;
  getKeys(base?: string): Promise<string[]>;
  clear(base?: string): Promise<void>;
  watch(callback: (event: "update" | "remove", key: string) => unknown): Promise<() => void>;
  dispose(): void;
}

/** The most keys that the store accepts in one read (`maxKeys`) and in one batch (`maxWrites`). */
const maxKeys = 100;
const maxWrites = 1000;

/** Distinguishes the items of a storage from other keys that begin with its base. */
class Namespace {
  readonly base: string;
  /** The base `app` is also a prefix of `apples`, so its items are marked in their metadata. */
  readonly isShared: boolean;
  /** Whether the items can be told from other programs' keys well enough to delete them. */
  readonly mayClear: boolean;

  constructor(base: string, ownsPrefix: boolean) {
    this.base = base;
    this.isShared = /[\p{L}\p{M}\p{N}]$/u.test(base) && !ownsPrefix;
    this.mayClear = base !== "" || ownsPrefix;
  }

  get isExclusive(): boolean {
    return this.base !== "" && !this.isShared;
  }

  get mark(): PutOptions {
    return this.isShared ? { metadata: { unstorageBase: this.base } } : {};
  }

  /**
   * Returns whether a key below the base is an item of this storage. Earlier versions did not mark items, so with a
   * shared base the owner of an unmarked key is unknown.
   */
  ownerOf({ key, metadata }: Entry): "own" | "other" | "unknown" {
    if (this.isExclusive) return "own";
    const { unstorageBase } = (metadata ?? {}) as { readonly unstorageBase?: unknown };
    if (unstorageBase !== undefined) return unstorageBase === this.base ? "own" : "other";
    // unstorage replaces these characters, so such a key is that of a lock, a session or another program.
    if (/[/\\?]/.test(key.slice(this.base.length))) return "other";
    return this.isShared ? "unknown" : "own";
  }
}

const driverOptions = ["base", "ownsPrefix", "ttl", "binding", ...connectOptions, "driver"];

/** Returns a driver for `createStorage` of unstorage. It is also the default export. See docs/build/adapters.md. */
export function raftDriver(options: RaftDriverOptions = {}): RaftDriver {
  // Nitro passes the name of the driver along.
  const { driver: _, ...own }: RaftDriverOptions & { readonly driver?: unknown } = checked(options, driverOptions);
  const { base = "", ownsPrefix = false, ttl: defaultTtl = 0, binding, ...connection } = own;
  if (typeof base !== "string" && !Number.isFinite(base)) throw invalid("`base` must be text.");
  if (typeof ownsPrefix !== "boolean") throw invalid("`ownsPrefix` must be true or false.");
  if (binding !== undefined && (connection.url ?? connection.fetch) !== undefined) {
    throw invalid("Give either `binding`, or `url` and `fetch`.");
  }
  const isNamed = (binding ?? connection.url ?? connection.fetch) !== undefined;
  if (!isNamed && ["binding", "url", "fetch"].some((name) => name in options)) throw missingStore();
  const raft = binding === undefined ? connect(connection) : connect(bindingOf(binding), connection);
  const namespace = new Namespace(base, ownsPrefix);
  lifetimeOf(defaultTtl);
  const watches = new Set<AbortController>();
  const itemOf = (entry: Entry | null | undefined) => (entry?.value ? textOf(entry.value) : null);
  const put: RaftDriver["setItemRaw"] = async (key, value, given = {}) => {
    const { ttl = defaultTtl, ifAbsent = false } = checked(given, ["ttl", "ifAbsent"]);
    await raft.put(base + key, value, { ifAbsent, ...namespace.mark, ...lifetimeOf(ttl) });
  };
  return {
    name: "durable-raft",
    options,
    getInstance: () => raft,
    hasItem: async (key) => (await raft.txn({ if: [{ key: base + key, exists: true }] })).succeeded,
    getItem: (key) => raft.getText(base + key),
    getItems: async (items) => {
      const keys = items.map(({ key }) => key);
      const entries = await readAll(
        raft,
        keys.map((key) => base + key),
      );
      return keys.map((key, index) => ({ key, value: itemOf(entries[index]) }));
    },
    getItemRaw: async (key) => (await raft.get(base + key))?.value ?? null,
    getMeta: (key) => readMeta(raft, base + key),
    setItem: put,
    setItemRaw: put,
    removeItem: async (key) => void (await raft.delete(base + key)),
    getKeys: async (within = "") => (await listItems(raft, namespace, within)).map(({ key }) => key.slice(base.length)),
    clear: (within = "") => clear(raft, namespace, within),
    watch: async (callback) => {
      const end = new AbortController();
      watches.add(end);
      end.signal.addEventListener("abort", () => watches.delete(end));
      await watchItems(raft, namespace, callback, end.signal);
      return () => end.abort();
    },
    dispose: () => {
      for (const end of watches) end.abort();
      raft.close();
    },
  };
}

/** `seconds` may be text from a variable. As in other drivers, 0 or less means no lifetime. */
function lifetimeOf(seconds: number): PutOptions {
  const ttlMs = Math.ceil(seconds * 1000);
  if (Number.isNaN(ttlMs) || typeof seconds === "boolean") {
    throw invalid(`\`ttl\` must be a number of seconds, such as 3600 for an hour, but is ${String(seconds)}.`);
  }
  return ttlMs > 0 ? { ttlMs } : {};
}

const advice =
  'End a new base with ":". To keep this one, and claim all keys that begin with it, pass ownsPrefix: true.';

/** The sizes of the values are unknown, so a read that is too large is repeated with half of its keys. */
async function readAll(raft: RaftClient, keys: readonly string[]): Promise<(Entry | null)[]> {
  const entries: (Entry | null)[] = [];
  for (let count = maxKeys; entries.length < keys.length;) {
    const part = keys.slice(entries.length, entries.length + count);
    try {
      entries.push(...(await raft.getMany(part)));
    } catch (error) {
      if (!hasCode(error, "answer_too_large") || part.length === 1) throw error;
      count = Math.ceil(part.length / 2);
    }
  }
  return entries;
}

async function readMeta(raft: RaftClient, key: string): ReturnType<RaftDriver["getMeta"]> {
  for (let ended: string | undefined; ;) {
    const { results } = await raft.txn({ success: [{ get: { key, keysOnly: true } }] });
    const [entry] = results[0]?.entries ?? [];
    if (entry === undefined || entry.lease === ended) return null;
    if (entry.lease === null) return { size: entry.valueBytes };
    try {
      return { size: entry.valueBytes, ttl: Math.ceil((await raft.timeToLive(entry.lease)) / 1000) };
    } catch (error) {
      // The item has expired meanwhile, or was set again with another lease.
      if (!hasCode(error, "lease_not_found")) throw error;
      ended = entry.lease;
    }
  }
}

async function listItems(raft: RaftClient, namespace: Namespace, within: string): Promise<Entry[]> {
  const items: Entry[] = [];
  for await (const entry of raft.list({ prefix: namespace.base + within, keysOnly: true })) {
    if (namespace.ownerOf(entry) !== "other") items.push(entry);
  }
  return items;
}

async function clear(raft: RaftClient, namespace: Namespace, within: string): Promise<void> {
  if (!namespace.mayClear) {
    throw invalid(
      "Nothing was deleted, because without a `base`, the keys of other programs look like items. " +
        'Give a new storage a base such as "app:". If this storage has the whole group, pass ownsPrefix: true.',
    );
  }
  if (namespace.isExclusive) return void (await raft.deleteMany({ prefix: namespace.base + within }));
  const items = await listItems(raft, namespace, within);
  const unmarked = items.find((entry) => namespace.ownerOf(entry) === "unknown");
  if (unmarked !== undefined) {
    const message = `Nothing was deleted, because the key "${unmarked.key}" may not belong to the base "${namespace.base}".`;
    throw new RaftError("invalid_parameter", `${message} ${advice}`);
  }
  for (let at = 0; at < items.length; at += maxWrites) {
    const deletions = items.slice(at, at + maxWrites).map(({ keyBytes }) => ({ delete: { key: keyBytes } }));
    const error = (await raft.batch(deletions)).find((result) => result instanceof RaftError);
    if (error !== undefined) throw error;
  }
}

/** Returns when the watch has started. */
async function watchItems(
  raft: RaftClient,
  namespace: Namespace,
  callback: Parameters<RaftDriver["watch"]>[0],
  signal: AbortSignal,
): Promise<void> {
  const { base, isShared } = namespace;
  // The mark of a deleted item is in its previous entry.
  const open = () => raft.watch({ ...(base === "" ? { all: true } : { prefix: base }), previous: isShared, signal });
  const first = await open();
  const report = async (): Promise<never> => {
    // A watch ends when its next changes were compacted during an outage.
    for (let watch = first; ; watch = await open()) {
      for await (const message of watch) {
        for (const { type, entry, previous } of message.type === "changes" ? message.changes : []) {
          if (namespace.ownerOf(type === "put" ? entry : (previous ?? entry)) === "other") continue;
          try {
            callback(type === "put" ? "update" : "remove", entry.key.slice(base.length));
          } catch (error) {
            // oxlint-disable-next-line no-console -- Later changes must still be reported.
            console.error("durable-raft: a callback of the storage's watch failed.", error);
          }
        }
      }
    }
  };
  report().catch((error: unknown) => {
    // No caller awaits this promise, and an unhandled rejection would end a Node.js process.
    // oxlint-disable-next-line no-console
    if (!signal.aborted) console.error("durable-raft: the watch of the storage has ended.", error);
  });
}

function hasCode(error: unknown, code: string): boolean {
  return error instanceof RaftError && error.code === code;
}

// Nitro imports drivers by their default export.
// oxlint-disable-next-line import/no-default-export
export default raftDriver;
