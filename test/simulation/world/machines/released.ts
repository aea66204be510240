/** The libraries of releases, for nodes that run beside today's, or have stored its data. */

import type { raftGroup } from "../../../../src/machines/caller/group.ts";
import type { exactlyOnce } from "../../../../src/machines/exactly-once/exactly-once.ts";
import type { Sql } from "../../../../src/support/sql/sql.ts";
import type { StateMachine } from "../../../../src/node/state-machine.ts";
import { loadReplicated, previousRelease } from "../../../releases/nodes.ts";
import { type Base, type Caller, type NodeClass, nodeClassOf } from "./scene.ts";

async function load(commit: Parameters<typeof loadReplicated>[0]) {
  const library = (await loadReplicated(commit)) as unknown as {
    readonly exactlyOnce: typeof exactlyOnce;
    readonly raftGroup: typeof raftGroup;
    readonly ReplicatedObject: Base;
  };
  return {
    /** Returns nodes that wrap this state machine in the release's `exactlyOnce`. */
    wrapping: (create: (sql: Sql) => StateMachine): NodeClass =>
      nodeClassOf((sql) => library.exactlyOnce(sql, create(sql)), library.ReplicatedObject),
    groupOf: ({ env }: Caller, name = "own") => library.raftGroup(env.RAFT_NODE, name, { env, timeoutMs: 10_000 }),
  };
}

export const previous = await load(previousRelease);
/** It can't read today's envelopes, so it needs its own callers. */
export const release090 = await load("524590e7");
