/** The workloads that the system simulator and the chaos runs share, by the method of the client that each one calls. */

import type { Random } from "../../simulation/core/random.ts";
import { LimitWorkload } from "./limits.ts";
import { ListWorkload } from "./lists.ts";
import { OnceWorkload } from "./once.ts";
import { QueueWorkload } from "./queues.ts";
import type { Workload } from "./workload.ts";

export interface WorkloadKind {
  readonly method: string;
  /** What its check demands. */
  readonly promise: string;
  /** @param name a name that no other workload of the run has */
  readonly create: (name: string, random: Random) => Workload;
}

export const workloadKinds: readonly WorkloadKind[] = [
  { method: "update", promise: "none was lost or doubled", create: (name) => new ListWorkload(name, 1, 1) },
  { method: "transaction", promise: "all were serializable", create: (name) => new ListWorkload(name, 3, 0.2) },
  {
    method: "limit",
    promise: "at most `max` were admitted, and each refusal had a cause",
    create: (name, random) => new LimitWorkload(name, random),
  },
  {
    method: "withLock",
    promise: "one caller worked at a time, with rising tokens",
    create: (name) =>
      new QueueWorkload(1, (raft, { ttlMs, waitMs }, work) => raft.withLock(name, { ttlMs, waitMs }, work)),
  },
  {
    method: "withPermit",
    promise: "no more callers worked than there are slots",
    create: (name) => new QueueWorkload(2, (raft, options, work) => raft.withPermit(name, options, work)),
  },
  {
    method: "once",
    promise: "all callers shared one result, and work was repeated only after an error",
    create: (name) => new OnceWorkload(name),
  },
];
