/** Deletes all Durable Objects between two tests in Cloudflare's Vitest plugin, where `durable-raft/testing` can't load anything else. */

import { nodesToReset } from "../../support/platform/known-data.ts";

/** What is used of the plugin's module `cloudflare:test`. */
interface Plugin {
  readonly env: Readonly<Record<string, unknown>>;
  reset(): Promise<void>;
  runInDurableObject(stub: unknown, run: () => void): Promise<void>;
}

/**
 * Deletes all data between two tests in Cloudflare's Vitest plugin, as in `afterEach(() => reset())`. Use it in place
 * of `reset` from `cloudflare:test`, which misses the nodes that have left memory. It works only in the plugin: a
 * cluster from `startCluster` has its own `reset`.
 */
export async function reset(): Promise<void> {
  const plugin = await loadPlugin();
  // The plugin wipes only the objects in memory (workerd, 2026-12). A node that kept its storage would bring the data
  // back, or fence its wiped peers. So each node is started first. Its id is tried in all namespaces, of which only its
  // own accepts it.
  const namespaces = Object.values(plugin.env).filter(isNamespace);
  const start = async (id: unknown): Promise<unknown> =>
    await Promise.allSettled(
      namespaces.map(async (namespace) => await plugin.runInDurableObject(namespace.get(id), () => {})),
    );
  await Promise.all([...nodesToReset().values()].map(start));
  nodesToReset().clear();
  await plugin.reset();
}

function isNamespace(binding: unknown): binding is { get(id: unknown): unknown } {
  return Object.prototype.toString.call(binding) === "[object DurableObjectNamespace]";
}

async function loadPlugin(): Promise<Plugin> {
  // Only the plugin has this module, so no bundler or compiler may look for it.
  const name = "cloudflare:test";
  try {
    return (await import(/* @vite-ignore */ name)) as Plugin;
  } catch (error) {
    const advice = "For a cluster from startCluster(), call cluster.reset().";
    throw new Error(`reset() works only in Cloudflare's Vitest plugin. ${advice}`, { cause: error });
  }
}
