/** The settings of the nodes of a new group that has one process, or one workerd, for each node. */

import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { presets, variablesFor } from "../../../src/tools/config/defaults.ts";
import { profiles } from "../../../src/support/settings/timing.ts";
import { generateMembers, readDeployment } from "../../harness/deployment.ts";
import type { NodeSettings } from "./node-server.ts";
import type { Route } from "./routed-namespace.ts";

/** The log is so short that a node needs a snapshot of several pages after a few seconds of absence. */
export const logLimits = { keepEntries: 50, maxEntries: 100, maxPageBytes: 8192, cutIdleMs: 20_000 };
/** The group becomes quiescent as soon as its clients pause. */
const idleAfterMs = 1000;

export interface Place {
  /** Gets a folder for each node's disk. */
  readonly folder: string;
  /** The address of the network between the nodes. */
  readonly network: string;
  /** The prefix of all request paths. */
  readonly word: string;
  readonly scriptPath: string;
}

/** @param more variables of the Worker, besides those of a new project */
export function settingsOf(count: number, place: Place, more: Readonly<Record<string, unknown>> = {}): NodeSettings[] {
  const { folder, network, word, scriptPath } = place;
  const members = generateMembers(count);
  const deployment = readDeployment();
  return members.map(({ id: node }) => {
    const route: Route = { own: node, network };
    const variables = {
      ...variablesFor({ layout: presets.europe }),
      RAFT_PROFILE: "chaos",
      RAFT_TIMINGS: { chaos: { ...profiles.laptop, idleAfterMs } },
      RAFT_OPEN: "loopback",
      RAFT_MEMBERS: members,
      RAFT_LOG: logLimits,
      CHAOS_ROUTE: route,
      CHAOS_WORD: word,
      ...more,
    };
    const statePath = join(folder, node);
    mkdirSync(statePath);
    return { node, statePath, deployment, scriptPath, variables };
  });
}
