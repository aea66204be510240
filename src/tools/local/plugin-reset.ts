/** Deletes all Durable Objects between two tests in Cloudflare's Vitest plugin. */

import { inPlugin } from "../../support/platform/known-data.ts";
import { loadPlugin, stubOf } from "./vitest-plugin.ts";

/**
 * Deletes all data between two tests in Cloudflare's Vitest plugin, as in `afterEach(() => reset())`.
 * Use it in place of `reset` from `cloudflare:test`, which misses the nodes that have left memory. It works
 * only in the plugin: a cluster from `startCluster` has its own `reset`.
 */
export async function reset(): Promise<void> {
  const plugin = await loadPlugin("reset");
  const { nodes, clock } = inPlugin();
  // The plugin wipes only the objects in memory (workerd, 2026-12). A node that kept its storage would bring the data
  // back, or fence its wiped peers. So each node is started first.
  const stubs = [...nodes.values()].flatMap((id) => stubOf(plugin, id) ?? []);
  await Promise.allSettled(stubs.map(async (stub) => await plugin.runInDurableObject(stub, () => {})));
  nodes.clear();
  await plugin.reset();
  inPlugin().resets += 1;
  clock?.reset();
}
