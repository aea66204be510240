/**
 * The clock that a test can move, which only `startCluster` bundles into a Worker.
 *
 * A test can skip hours, so that leases expire and alarms fire without a wait.
 */

import { groupEnvironment } from "../../../group/client/binding-clients.ts";
import { inJurisdiction } from "../../../support/settings/env.ts";
import { nodeBindings } from "../emulation.ts";
import { routes } from "../live/worker.ts";
import { jump } from "./jump.ts";
import { clockState, setClocksAhead } from "./wall-clock.ts";

export { classWithClock, nodeWithClock } from "./objects.ts";

setClocksAhead();

export function addClockRoutes(): void {
  routes.set("GET test-clock", () => Response.json(clockState));
  routes.set("POST test-clock", async ({ request, env, subject }) => {
    const { byMs } = await request.json<{ byMs: number }>();
    const bound = nodeBindings(subject).map(
      (name) =>
        [
          name,
          inJurisdiction(groupEnvironment(Reflect.get(env, name) as DurableObjectNamespace, env)).RAFT_NODE,
        ] as const,
    );
    return Response.json(await jump(new Map(bound), byMs));
  });
}
