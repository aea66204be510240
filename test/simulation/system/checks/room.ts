/** Checks that a full store accepts writes again after deletions. */

import { Random } from "../../core/random.ts";
import { demand } from "../breach.ts";
import type { SimulatedSystem } from "../simulated-system.ts";
import { begin } from "../steps/step-kind.ts";

/** The time of deletions, compactions and a few heartbeats. */
const roomMs = 60_000;
const quietMs = 60_000;

export async function checkRoom(system: SimulatedSystem): Promise<void> {
  if (!system.ids.some((id) => system.deployment.object(id).isSmall)) return;
  const client = system.newClient(new Random(0));
  let status = 0;
  const again = async (): Promise<void> => {
    // Deletes all keys at once. The space is only free after another write.
    await client.ask({ kind: "other" }, "DELETE", "kv?prefix=fill-&timeout=30s");
    while (status !== 200 && status !== 201) {
      await new Promise((resolve) => setTimeout(resolve, 100));
      status = (await client.ask({ kind: "other" }, "PUT", "kv/again", { body: "x".repeat(20_000) }))?.status ?? 0;
    }
  };
  await system.until(begin(again()), roomMs);
  // The leader compacts the history until there is enough room.
  await system.pass(quietMs);
  demand(status === 200 || status === 201, "a group recovers from faults", () => `a write is still answered ${status}`);
}
