/** Decides whether an isolate may remember what it has learned about stored data. */

import { BoundedMap } from "../memory/bounded-map.ts";

/**
 * This does not read `process.env`, because the first use of `process` makes workerd load 390 kB of Node's modules
 * (2027-01). That would add a tenth to the start of a node.
 */
export function isInVitestPlugin(): boolean {
  if (!("__vitest_worker__" in globalThis)) return false;
  const { navigator } = globalThis as { readonly navigator?: { readonly userAgent: string } };
  return navigator?.userAgent === "Cloudflare-Workers";
}

/**
 * Returns false in Cloudflare's vitest plugin. There `reset()` empties all objects without notifying the isolate, so a
 * cache of stored data would show a test the data of the previous test. Such caches therefore ask this function.
 *
 * Two kinds of knowledge are remembered anyway. Leaders and members are only hints, which the nodes correct.
 * Registrations of groups and names run in the background, so a repeated registration could write after the reset.
 */
export function mayRememberData(): boolean {
  return !isInVitestPlugin();
}

/** The clock of `durable-raft/testing` in the plugin. */
export interface PluginClock {
  /** Takes the object of a node, during its constructor, with the platform's context and the one that the node uses. */
  adopt(object: object, given: DurableObjectState, own: DurableObjectState): void;
  /** @param restart ends the instance of an object, and returns a new stub */
  advance(
    ms: number,
    namespaces: ReadonlyMap<string, DurableObjectNamespace>,
    restart: (id: DurableObjectId) => Promise<DurableObjectStub | undefined>,
  ): Promise<void>;
  reset(): void;
}

interface InPlugin {
  /** The ids of the nodes that have started since the last reset, which needs them to find those that have left memory. */
  readonly nodes: Map<string, DurableObjectId>;
  /** How often a test has deleted all data. */
  resets: number;
  clock?: PluginClock;
}

/** What the nodes share with the tests. It is a global, because the plugin can load the library's modules again while the nodes keep their data. */
export function inPlugin(): InPlugin {
  const globals = globalThis as Record<symbol, InPlugin | undefined>;
  return (globals[Symbol.for("durable-raft.inPlugin")] ??= { nodes: new Map(), resets: 0 });
}

/** A cache that stays empty where the isolate may not remember data. */
export class KnownData<Key, Value> extends BoundedMap<Key, Value> {
  override set(key: Key, value: Value): this {
    return mayRememberData() ? super.set(key, value) : this;
  }
}
