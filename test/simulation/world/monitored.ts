/** A simulated deployment as its operator sees it. */

import { deployedProtocol } from "../../../src/support/settings/timing.ts";
import type { DeploymentHealth, GroupState } from "../../../src/client/index.ts";
import type { Env } from "../../../src/support/settings/env.ts";
import { begin, served } from "./benchmark/scenes.ts";
import type { User } from "./user.ts";
import { inWorld, type World } from "./world.ts";

export class Operator {
  readonly world: World;
  readonly user: User;

  constructor(world: World, user: User) {
    this.world = world;
    this.user = user;
  }

  async health(query = ""): Promise<DeploymentHealth> {
    return JSON.parse(served(await this.user.ask("GET", `deployment/health${query}`)).text) as DeploymentHealth;
  }

  async cluster(group = "default"): Promise<GroupState> {
    return JSON.parse(served(await this.user.ask("GET", `groups/${group}/cluster`)).text) as GroupState;
  }

  async scrape(): Promise<string> {
    return served(await this.user.ask("GET", "deployment/metrics")).text;
  }

  async write(group = "default"): Promise<void> {
    served(await this.user.ask("PUT", `groups/${group}/kv/k`, { body: "v" }));
  }

  /** The calls and alarms that the nodes of a group have had. */
  requestsOf(group: string): number {
    return ["n1", "n2", "n3"].reduce((sum, id) => sum + this.world.object(`${group}/${id}`).requests, 0);
  }

  stop(object: string): void {
    Object.assign(this.world.object(object), { isDown: true, alarmLagMs: 1e9 }).crash();
  }

  resume(object: string): void {
    Object.assign(this.world.object(object), { isDown: false, alarmLagMs: 0 });
  }
}

/** Plays a scene with these settings, in which the default group is awake and n1 leads it. */
export function monitored<Value>(
  vars: Partial<Env>,
  scene: (operator: Operator) => Promise<Value>,
  keepLeader = false,
): Promise<Value> {
  // Heartbeats take most of a test's time.
  const timing = {
    ...deployedProtocol,
    heartbeatMs: 1000,
    electionMinMs: 4000,
    electionMaxMs: 6000,
    idleAfterMs: 10_000,
    keepLeader,
  };
  const all = { RAFT_TIMINGS: { world: timing }, ...vars };
  const settings = { seed: 1, map: "A", commitMs: 15, keepLeader, mayDiffer: true, vars: all } as const;
  return inWorld(settings, async (world) => {
    world.timeline.isTracing = false;
    return await scene(new Operator(world, await begin(world)));
  });
}
