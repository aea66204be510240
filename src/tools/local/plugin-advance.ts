/** Lets time pass in Cloudflare's Vitest plugin. */

import { inPlugin } from "../../support/platform/known-data.ts";
import { loadPlugin, namespacesOf, stubOf } from "./vitest-plugin.ts";

/**
 * Moves the clock forward in Cloudflare's Vitest plugin, and returns when all schedules, alarms and effects of replicated
 * objects that became due have run. It works like {@link TestCluster.advance}, but the test itself sees the new time too.
 * The clock stays ahead for the rest of the test file.
 */
export async function advance(ms: number): Promise<void> {
  const plugin = await loadPlugin("advance");
  const { clock } = inPlugin();
  if (clock === undefined) throw new Error("advance() needs durable-raft/testing with the export condition workerd.");
  await clock.advance(ms, namespacesOf(plugin), async (id) => {
    const stub = stubOf(plugin, id);
    if (stub !== undefined) await plugin.runInDurableObject(stub, (_, ctx) => ctx.abort()).catch(() => undefined);
    return stubOf(plugin, id);
  });
}
