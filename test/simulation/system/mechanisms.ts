/** Counts in virtual time what a mechanism for load saves: each load runs with the mechanism, and again without it. */

import { GroupView } from "../../../src/group/routing/group-view.ts";
import { RetryLoop } from "../../../src/group/routing/retry-loop.ts";
import { KeyValueNode } from "../../../src/store/node.ts";
import { KeyValueMachine } from "../../../src/store/machine/machine.ts";
import { Applier } from "../../../src/node/turn/applier.ts";
import { Driver } from "../../../src/node/turn/driver.ts";
import { internalPath } from "../../../src/node/protocol/calls.ts";
import { ReadIndexQueue } from "../../../src/raft/read-index-queue.ts";
import type { Sql } from "../../../src/support/sql/sql.ts";
import { Backoff } from "../../../src/support/time/time.ts";
import { patchMethod, type Undo } from "../core/patch.ts";
import { RowCount, RowMeter } from "../../harness/row-meter.ts";
import type { Passage } from "./network.ts";
import { SmallGroup } from "./small-group.ts";
import { begin } from "./steps/step-kind.ts";

export interface CountedMechanism {
  readonly name: string;
  /** What `count` returns, and under which load. */
  readonly counted: string;
  readonly remove: () => Undo;
  readonly count: (group: SmallGroup) => Promise<number>;
}

export const countedMechanisms: readonly CountedMechanism[] = [
  {
    name: "read rounds",
    counted: "calls between nodes for 1,280 reads of 128 clients in 16 isolates",
    remove: () => {
      const original = Object.getOwnPropertyDescriptors(ReadIndexQueue.prototype);
      Object.defineProperty(ReadIndexQueue.prototype, "wantsRound", {
        get(this: ReadIndexQueue) {
          // The queue holds only so many rounds.
          return this["waiting"].length > 0 && this["started"].length < 64;
        },
      });
      return () => void Object.defineProperty(ReadIndexQueue.prototype, "wantsRound", original.wantsRound);
    },
    count: async (group) => {
      for (let count = 2; count < 16; count += 1) group.system.newIsolate();
      const calls = countCalls(group, ({ what }) => what === internalPath.raft);
      await runClients(group, 128, 10, "GET", "kv/a");
      return calls.count;
    },
  },
  {
    name: "leader search",
    counted: "calls to nodes while 32 writers wait for 5 s without a majority",
    remove: () => patchMethod(Backoff.prototype, "nextMs", () => 0),
    count: async (group) => {
      const { leader } = group.system;
      for (const id of [group.follower, leader ?? ""]) group.stop(id);
      const calls = countCalls(group, isFromWorker);
      await runClients(group, 32, 1, "PUT", "kv/a?timeout=5s", { "idempotency-key": "one" });
      return calls.count;
    },
  },
  {
    name: "backlog",
    counted: "most commands in one turn of a follower that has missed 8,000",
    remove: () =>
      patchMethod(Applier.prototype, "turnEnded", (applier) => {
        applier["workLeft"] = Number.POSITIVE_INFINITY;
      }),
    count: async (group) => {
      const { follower } = group;
      group.stop(follower);
      await putKeys(group, 8000);
      let most = 0;
      const undo = patchMethod(Driver.prototype, "turn", (self, inputs, original) => {
        const { log } = (self as unknown as Driver).raft;
        const before = log.appliedIndex;
        const replies = original(...inputs);
        most = Math.max(most, log.appliedIndex - before);
        return replies;
      });
      group.resume(follower);
      await group.system.pass(4000).finally(undo);
      return most;
    },
  },
  {
    name: "long reads",
    counted: "most rows that one event reads for a range of 10,000 keys",
    remove: () =>
      patchMethod(KeyValueNode.prototype, "createStateMachine", (_, [sql]) => {
        return new KeyValueMachine(sql as Sql, { stepWork: Number.MAX_SAFE_INTEGER });
      }),
    count: async (group) => {
      await putKeys(group, 10_000);
      await group.system.pass(1000);
      const { timeline, leader } = group.system;
      const [object, meter, byEvent] = [group.object(leader ?? ""), new RowMeter(), new Map<number, RowCount>()];
      meter.watch(object.sql);
      object.onStatement = () => {
        const count = byEvent.get(timeline.events) ?? new RowCount();
        byEvent.set(timeline.events, count);
        meter.charge(count);
      };
      await group.txn([{ get: { prefix: "k" } }]);
      meter.settle();
      return Math.max(...Array.from(byEvent.values(), ({ read }) => read));
    },
  },
  {
    name: "overload pause",
    counted: "calls to the leader while 1,500 writers send 4 requests each, and its followers are down",
    remove: () => patchMethod(GroupView.prototype, "isOverloaded", () => false),
    count: async (group) => {
      for (const id of group.system.ids) if (id !== group.system.leader) group.stop(id);
      let calls = 0;
      const undo = patchMethod(RetryLoop.prototype, "nextCall", (_, inputs, original) => {
        calls += 1;
        return original(...inputs);
      });
      await runClients(group, 1500, 4, "PUT", "kv/a?timeout=1s").finally(undo);
      return calls;
    },
  },
];

/** Returns the counts with and without the mechanism. */
export async function countBothWays({ remove, count }: CountedMechanism): Promise<readonly number[]> {
  const counts: number[] = [];
  for (const isRemoved of [false, true]) {
    const undo = isRemoved ? remove() : undefined;
    const group = new SmallGroup(1_000_000_000);
    try {
      await group.ask("PUT", "kv/a", "first");
      counts.push(await count(group));
    } finally {
      group.system.close();
      undo?.();
    }
  }
  return counts;
}

function isFromWorker({ from, to }: Passage): boolean {
  return from.startsWith("worker") && to.startsWith("default/");
}

/** Counts the chosen requests from now on. */
function countCalls({ system }: SmallGroup, isCounted: (passage: Passage) => boolean): { count: number } {
  const calls = { count: 0 };
  system.network.rules.add((passage) => {
    if (passage.way === "request" && passage.what !== "abort" && isCounted(passage)) calls.count += 1;
    return null;
  });
  return calls;
}

/** Each client sends its next request after the last response. The clients are spread over all isolates. */
async function runClients(
  { system }: SmallGroup,
  clients: number,
  requests: number,
  method: string,
  path: string,
  headers: Record<string, string> = {},
): Promise<void> {
  const all = Array.from({ length: clients }, async (_, at) => {
    const client = system.clientOf(at % system.deployment.isolates.length);
    for (let sent = 0; sent < requests; sent += 1) await client.ask({ kind: "other" }, method, path, { headers });
  });
  if (!(await system.until(begin(Promise.all(all)), 200_000))) throw new Error("the clients do not finish");
}

async function putKeys(group: SmallGroup, count: number): Promise<void> {
  for (let first = 0; first < count; first += 1000) {
    const lines = Array.from({ length: 1000 }, (_, at) =>
      JSON.stringify({ put: { key: `k${first + at}`, value: "v" } }),
    );
    const { status, text } = await group.ask("POST", "batch", lines.join("\n"));
    if (status !== 200) throw new Error(`a batch returned ${text}`);
  }
}
