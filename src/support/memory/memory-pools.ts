/**
 * Declares the pools that divide an isolate's budget of memory.
 *
 * The Worker and any number of nodes can run in one isolate, and the platform resets them all if they exceed its
 * memory. So work that needs much memory first takes a share from the pool for its kind (`MemoryBudget`). With separate
 * pools, one kind of work can't take the memory of all others. A pool's policy says what happens when it is full: new
 * work waits, it is refused, or the owners shrink what they keep. docs/internals/memory.md explains the rules.
 */

/** An isolate has 128 MB. The rest is for code, garbage, and the fixed part of each node. */
export const budgetMiB = 80;

export type PoolRule = {
  /** What the pool may hold even if others have filled the budget. All floors together fit into the budget. */
  readonly floorMiB: number;
  /** What it may hold while the budget has room. The caps overlap, so that one pool can use what others leave. */
  readonly capMiB: number;
} & (
  | {
      readonly policy: "wait";
      /** Work that holds a share of this pool may wait only for pools of a higher rank, so no wait is part of a cycle. */
      readonly rank: number;
      /** Work that has already arrived takes memory while it waits, so a longer queue refuses it. */
      readonly maxWaiting?: number;
    }
  /** When the pool is full, new work is refused, or the owners of its shares make do with less. */
  | { readonly policy: "refuse" | "shrink" }
);

const rules = {
  /** Large effects of replicated objects that are under way. */
  effects: { policy: "wait", rank: 1, floorMiB: 0, capMiB: 24 },
  /** The results of effects, from their arrival until the log has them. */
  effectResults: { policy: "wait", rank: 2, floorMiB: 0.5, capMiB: 16 },
  /** Bodies of requests in the Worker, with what is parsed from them. */
  bodies: { policy: "wait", rank: 3, floorMiB: 1, capMiB: 40 },
  /** Short bodies of requests, which must not wait behind long ones. */
  shortBodies: { policy: "wait", rank: 4, floorMiB: 1, capMiB: 16, maxWaiting: 1000 },
  /** The bodies of imports, restores and backups. They take so long that other bodies must not wait behind them. */
  imports: { policy: "wait", rank: 5, floorMiB: 0, capMiB: 24 },
  /** The bodies of requests that wait for a lock or an election, which can take any time. */
  waiters: { policy: "wait", rank: 5, floorMiB: 0.5, capMiB: 24 },
  /** The pages of exports and of etcd's snapshots. An export can feed an import, so they can't share a pool. */
  exports: { policy: "wait", rank: 6, floorMiB: 0, capMiB: 24 },
  /** A backup that is compared with its group, which any holder of `imports` may need. */
  comparisons: { policy: "wait", rank: 6, floorMiB: 0, capMiB: 12 },
  /** The reports of all groups, until the client has the health or the metrics of the deployment. */
  surveys: { policy: "wait", rank: 6, floorMiB: 0, capMiB: 24 },
  /**
   * The records of etcd's users that requests are changing. The cap is low, so that competing changes run one at a
   * time.
   */
  edits: { policy: "wait", rank: 6, floorMiB: 0, capMiB: 8 },
  /** Single values that a request has read and will write again. */
  values: { policy: "wait", rank: 6, floorMiB: 0, capMiB: 24 },
  /** The quota of a caller, which each command of its batch carries. */
  quotas: { policy: "wait", rank: 7, floorMiB: 0, capMiB: 12 },
  /** The calls by which a request asks all nodes of a group for a report, with their answers. */
  reports: { policy: "wait", rank: 8, floorMiB: 0.5, capMiB: 12, maxWaiting: 1000 },
  /** Commands that a node has received and not answered, and their results while they wait in a stream. */
  commands: { policy: "wait", rank: 9, floorMiB: 1, capMiB: 24 },
  /** The arguments of replicated methods that are running, as objects. */
  decoded: { policy: "wait", rank: 10, floorMiB: 0, capMiB: 20 },
  /** Answers that a node is reading, or has not sent yet. */
  answers: { policy: "wait", rank: 11, floorMiB: 1, capMiB: 16 },
  /** Answers in the Worker, until their client has them. */
  responses: { policy: "wait", rank: 12, floorMiB: 1, capMiB: 40 },
  /** Large messages of streams in the Worker, from their arrival until their client has them. */
  events: { policy: "wait", rank: 13, floorMiB: 1, capMiB: 16 },
  /** Pages of snapshots, until their receiver has answered. */
  snapshots: { policy: "wait", rank: 14, floorMiB: 0, capMiB: 24 },

  /**
   * The arguments of calls through a binding, and the messages to a replicated object, that have arrived and are
   * waiting.
   */
  arguments: { policy: "refuse", floorMiB: 1, capMiB: 24 },
  /** Unanswered calls to replicated objects with their arguments, at their callers. */
  calls: { policy: "refuse", floorMiB: 0.5, capMiB: 32 },
  /** Like `calls`, for short calls, which long calls must not crowd out. */
  shortCalls: { policy: "refuse", floorMiB: 2, capMiB: 44 },
  /**
   * The calls that replicated methods have deferred until their commit. No caller can retry those calls, so the floor
   * equals the cap, and other pools can't crowd them out.
   */
  leftCalls: { policy: "refuse", floorMiB: 40, capMiB: 40 },
  /** Results of wrapped classes that are too large for a row, until their callers collect them. */
  largeResults: { policy: "refuse", floorMiB: 0, capMiB: 40 },
  /** Refused requests whose body is still arriving. They need no token, so they must not crowd out others. */
  refusedBodies: { policy: "refuse", floorMiB: 0.5, capMiB: 16 },
  /** The keys of large sorted ranges of etcd's API, until their last page. */
  outlines: { policy: "refuse", floorMiB: 0, capMiB: 16 },
  /** What an open stream retains: an observer's last value, or the largest and the unparsed requests in etcd's API. */
  retained: { policy: "refuse", floorMiB: 0.5, capMiB: 40 },
  /** The open watches of those etcd streams that have many watches. */
  watches: { policy: "refuse", floorMiB: 0.5, capMiB: 40 },
  /** The requests of the WebSockets that nodes serve. */
  sockets: { policy: "refuse", floorMiB: 1, capMiB: 32 },
  /** Like `commands`, for streams that have only a few commands. */
  fewCommands: { policy: "refuse", floorMiB: 1, capMiB: 20 },
  /** Messages of watches whose changes a compaction deletes before they are sent. A refused watch falls behind. */
  heldEvents: { policy: "refuse", floorMiB: 0.5, capMiB: 12 },

  /**
   * Open calls for a status or a quorum read, of which a request makes several at once. While the pool is full, no
   * further search begins.
   */
  searches: { policy: "shrink", floorMiB: 1, capMiB: 24 },
  /** Calls that may be in the queues of nodes. Each node gets fewer at a time. */
  queuedCalls: { policy: "shrink", floorMiB: 1, capMiB: 8 },
  /** The unanswered renewals of etcd's streams and of waiters. Each sends fewer at a time. */
  renewals: { policy: "shrink", floorMiB: 0.5, capMiB: 12 },
  /** The streams from nodes that serve single watches of etcd's API. Their connection has fewer at a time. */
  streams: { policy: "shrink", floorMiB: 0, capMiB: 16 },
  /** Decoded events that wait for the rest of their revision or for a slow watch, and requests that were read ahead. */
  backlogs: { policy: "shrink", floorMiB: 0.5, capMiB: 24 },
  /** Messages of streams that a node has sent, and that the Worker or the client has not read. */
  unread: { policy: "shrink", floorMiB: 2, capMiB: 40 },
  /** Recent messages of WebSockets whose clients can't prove that they read. */
  paced: { policy: "shrink", floorMiB: 0.5, capMiB: 24 },
  /** Entries that leaders have in flight. Each leader sends fewer at a time. */
  appends: { policy: "shrink", floorMiB: 1, capMiB: 24 },
  /** Whatever can be read again. */
  caches: { policy: "shrink", floorMiB: 2.5, capMiB: 24 },
} as const satisfies Record<string, PoolRule>;

export type MemoryUse = keyof typeof rules;

export const poolRules: Readonly<Record<MemoryUse, PoolRule>> = rules;

/**
 * Open requests and open watches are counted apart from the pools (`Slots`). Each of the two has this floor, and
 * refuses new work when it is full.
 */
export const slotFloorMiB = 8;
