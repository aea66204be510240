/** Reaches the Durable Objects in Cloudflare's Vitest plugin, where `durable-raft/testing` can't start a cluster. */

import { hasId } from "../../support/settings/env.ts";

/** What is used of the plugin's module `cloudflare:test`. */
interface Plugin {
  readonly env: Readonly<Record<string, unknown>>;
  reset(): Promise<void>;
  runInDurableObject(stub: unknown, run: (object: unknown, ctx: DurableObjectState) => void): Promise<void>;
}

/** The store's comes first, so that an alarm finds its keys expired. */
export function namespacesOf({ env }: Plugin): ReadonlyMap<string, DurableObjectNamespace> {
  const all = Object.entries<unknown>({ RAFT_NODE: undefined, ...env });
  return new Map(all.flatMap(([name, binding]) => (isNamespace(binding) ? [[name, binding]] : [])));
}

export function stubOf(plugin: Plugin, id: DurableObjectId): DurableObjectStub | undefined {
  return namespacesOf(plugin)
    .values()
    .find((namespace) => hasId(namespace, id))
    ?.get(id);
}

function isNamespace(binding: unknown): binding is DurableObjectNamespace {
  return Object.prototype.toString.call(binding) === "[object DurableObjectNamespace]";
}

export async function loadPlugin(caller: string): Promise<Plugin> {
  // Only the plugin has this module, so no bundler or compiler may look for it.
  const name = "cloudflare:test";
  try {
    return (await import(/* @vite-ignore */ name)) as Plugin;
  } catch (error) {
    const advice = `For a cluster from startCluster(), call cluster.${caller}().`;
    throw new Error(`${caller}() works only in Cloudflare's Vitest plugin. ${advice}`, { cause: error });
  }
}
