/** Orders the pages that TypeDoc writes, with the most used members first. */

export interface Outline {
  /** The module whose exports the pages describe. */
  readonly entry: string;
  /** The first page also lists the exports of the others. */
  readonly pages: readonly [PageOutline, ...PageOutline[]];
  /** The classes whose members are listed under their own names. Other classes are followed by their members. */
  readonly spread?: readonly string[];
  /** The exports of which only the comment is shown, because another page has their details or callers need none. */
  readonly brief?: readonly string[];
  /** The exports that applications don't use, or that another page describes. */
  readonly omitted?: readonly string[];
}

export interface PageOutline {
  /** The page's file in docs/reference, and that of its examples in scripts/reference/examples, without the extension. */
  readonly name: string;
  readonly title: string;
  readonly introduction: string;
  /** Explains the names that the page's examples use without declaring them. */
  readonly setup?: string;
  /**
   * The names below each heading, separated by spaces. A type that no section names follows the first section that uses it.
   * Any other export that is missing here stops the generator.
   */
  readonly sections: Readonly<Record<string, string>>;
}

/** With this block first, the manual's tests run the `ts` blocks of a page as one program. */
const clientSetup = `The examples use this client:

\`\`\`ts
import { connect } from "durable-raft/client";

const raft = connect("http://localhost:8787"); // In a Worker: connect()
\`\`\``;

export const outlines: readonly Outline[] = [
  {
    entry: "src/client/index.ts",
    spread: ["RaftClient", "RaftAdmin"],
    brief: ["CollectionUpdated"],
    // Signatures show the plain options in their place.
    omitted: ["Defined", "WithPrefix"],
    pages: [
      {
        name: "client",
        title: "Client reference",
        introduction:
          "These are the exports of `durable-raft/client`. To learn the client, start with docs/build/client.md. " +
          "A `?` marks what is optional, and names that end with `Ms` or `_ms` are milliseconds.",
        sections: {
          "Create a client": "connect RaftClient ConnectOptions CallOptions",
          Errors: "RaftError ClientCode",
        },
      },
      {
        name: "client-keys",
        title: "Client: reads and writes",
        introduction:
          "This page is part of [the client's reference](client.md). To learn the subject, read docs/build/client.md.",
        setup: clientSetup,
        sections: {
          Read: "get getText getJson getMany list getTtl history ClientEntry Entry GetOptions ReadOptions ListOptions ListResult",
          Write:
            "put putJson delete deleteMany take increment setTtl revert copy move PutOptions Conditions Lifetime WriteOptions",
        },
      },
      {
        name: "client-transactions",
        title: "Client: transactions",
        introduction:
          "This page is part of [the client's reference](client.md). To learn the subject, read docs/build/transactions.md.",
        setup: clientSetup,
        sections: {
          Transactions: "update skip remove transaction Transaction",
          "txn and batch": "txn batch key Key TxnBuilder Txn TxnResult",
        },
      },
      {
        name: "client-watches",
        title: "Client: watches",
        introduction:
          "This page is part of [the client's reference](client.md). To learn the subject, read docs/build/watches.md.",
        setup: clientSetup,
        sections: {
          Watches: "watch watchResponse WatchOptions WatchMessage Change InitialWatchOptions InitialMessage",
        },
      },
      {
        name: "client-collections",
        title: "Client: collections",
        introduction:
          "This page is part of [the client's reference](client.md). To learn the subject, read docs/build/collections.md.",
        setup: clientSetup,
        sections: {
          Collections: "collection Collection CollectionOptions CollectionWatch",
        },
      },
      {
        name: "client-locks",
        title: "Client: locks, leases and rate limits",
        introduction:
          "This page is part of [the client's reference](client.md). To learn the subject, read docs/build/locks.md or docs/build/rate-limits.md.",
        setup: clientSetup,
        sections: {
          "Locks and leases": "withLock withPermit withLeadership once withLease",
          "Rate limits": "limit refundLimit resetLimit",
          "Locks and leases that you renew":
            "lock renewLock unlock lockHolder campaign renewCandidacy proclaim resign leader observe " +
            "grantLease keepAlive timeToLive revokeLease",
        },
      },
      {
        name: "client-partitions",
        title: "Client: partitions, sessions and Workers KV",
        introduction:
          "This page is part of [the client's reference](client.md). To learn the subject, read docs/build/partitions.md or docs/build/workers-kv.md.",
        setup: clientSetup,
        sections: {
          "Partitions, sessions and Workers KV": "partition allPartitions bookmark openSession close kvNamespace",
        },
      },
      {
        name: "client-admin",
        title: "Client: status, groups and members",
        introduction:
          "This page is part of [the client's reference](client.md). To learn the subject, read docs/operate/monitoring.md or docs/operate/groups.md.",
        setup: clientSetup,
        sections: {
          Administration: "RaftAdmin compact listLeases getLease request PageOptions",
          "Status and health": "status health listRegisteredGroups RegisteredGroupPage WorkSummary ready metrics",
          Groups: "listGroups getGroup putGroup deleteGroup",
          "Members and leadership":
            "listMembers addMember removeMember promoteMember demoteMember transferLeadership recover",
          "Failing entries and disputes": "skipEntry SkipOptions EntrySkip settleDispute",
        },
      },
      {
        name: "client-tokens",
        title: "Client: tokens",
        introduction:
          "This page is part of [the client's reference](client.md). To learn the subject, read docs/operate/access.md.",
        setup: clientSetup,
        sections: {
          Tokens: "whoAmI createToken listTokens getToken updateToken rotateToken revokeToken usage",
        },
      },
      {
        name: "client-backups",
        title: "Client: backups",
        introduction:
          "This page is part of [the client's reference](client.md). To learn the subject, read docs/operate/backup.md.",
        setup: clientSetup,
        sections: {
          "Backups, exports and imports":
            "listBackups createBackup restore listUnfinishedRestores abandonRestores acceptEmpty exportKeys importKeys",
          "Replicated objects": "listClasses listObjects getObject backUpObject restoreObject acceptEmptyObjects",
          Calls: "callGroup",
          "Tables and dumps": "listTables listRows dump dumpBackup",
          "Pending work": "listWork retryWork cancelWork",
        },
      },
    ],
  },
  {
    entry: "src/tools/local/testing.ts",
    pages: [
      {
        name: "testing",
        title: "Testing reference",
        introduction: "These are the exports of `durable-raft/testing`. For a first test, see docs/start/testing.md.",
        sections: {
          "Start a cluster": "startCluster",
          "Control the cluster": "TestCluster",
          "In Cloudflare's Vitest plugin": "reset advance",
        },
      },
    ],
  },
  {
    entry: "src/index.ts",
    pages: [
      {
        name: "library",
        title: "Library reference",
        introduction:
          "These are the exports of `durable-raft`. To learn them, start with docs/replicate/wrap.md for a Durable " +
          "Object that you already have, docs/replicate/classes.md for a new class, or docs/raft/state-machines.md " +
          "for Raft itself. The RPC methods of `Raft` and their types, `binding`, are in docs/reference/binding.md. " +
          "The reference leaves out `KeyValueMachine` and the constants of the protocol between the Worker and its nodes.",
        sections: {
          "Host the store":
            "KeyValueNode Raft BindingProps KvNamespace KvNamespaceProps mountStore withMount withCron scheduled " +
            "createApp runBackups announceHealth finishDeletions Env ConsoleFiles",
        },
      },
      {
        name: "library-state-machines",
        title: "Library: state machines",
        introduction:
          "This page is part of [the library's reference](library.md). To learn the subject, read docs/raft/state-machines.md.",
        setup: "In the examples, `sql` is the argument of `createStateMachine`.",
        sections: {
          "State machines": "StateMachine CommittedCommand Sql ReplicatedObject exactlyOnce",
          "Optional hooks": "StateMachineHooks",
          "Timers and streams": "TimerHooks StreamHooks Sink Subscription",
          "Versions and recovery": "VersionHooks RecoveryHooks",
          Tables: "TableHooks allTables digestTables DigestPart",
          "Space and load": "CapacityHooks CacheHooks LoadHooks LeadershipHooks",
          "Predicted and prepared commands": "PredictionHooks PreparationHooks NextEntry FreeSpace noSpace",
        },
      },
      {
        name: "library-groups",
        title: "Library: calls to a state machine",
        introduction:
          "This page is part of [the library's reference](library.md). To learn the subject, read docs/raft/state-machines.md.",
        setup:
          "In the examples, `env` is the Worker's environment, with the nodes in `RAFT_NODE` and an R2 bucket in `BACKUPS`.",
        sections: {
          "Call a state machine":
            "raftGroup RaftGroup GroupAdmin ClusterClient Target readMembers ApiError maxCommandBytes maxBatchCommands maxBatchBytes",
          "Inspect and repair a group": "NodeStatus failingEntries skipEntry readTiming objectName",
        },
      },
      {
        name: "library-classes",
        title: "Library: replicated classes",
        introduction:
          "This page is part of [the library's reference](library.md). To learn the subject, read docs/replicate/wrap.md or docs/replicate/classes.md.",
        setup:
          "In the examples, `env` is the Worker's environment, with an R2 bucket in `BACKUPS`. `CART` binds a replicated class with the method `add(sku)`, and `OLD_CART` a `movable` one.",
        sections: {
          "Replicated classes": "replicate replicas Replicated Replicas Replica ReplicaNamespace ReplicaOptions",
          "Effects and connections": "Effect EffectResult FetchAnswer ConnectOptions Connection",
          "Administer and move objects":
            "ObjectAdmin ClassAdmin ObjectRestoreChoice WorkListOptions WorkPage WorkItem WorkSelection FailingWork movable Moving moveTables guardMove hasMoved movedTo",
        },
      },
    ],
    brief: ["Wrapped", "Raft", "KvNamespace", "KeyValueNode", "Env"],
    omitted: [
      "binding",
      "KeyValueMachine",
      "internalHeader",
      "internalOrigin",
      "internalPath",
      "Refusal",
      "RefusalCode",
      "refusalStatus",
    ],
  },
  {
    entry: "scripts/reference/integrations.ts",
    pages: [
      {
        name: "integrations",
        title: "Integrations reference",
        introduction:
          "These are the exports of the package's small modules. Each heading is the module to import them from.",
        sections: {
          "durable-raft/hono": "rateLimit ipName",
          "durable-raft/unstorage": "raftDriver",
          "durable-raft/better-auth": "raftStorage",
          "durable-raft/live": "live LiveConnection LiveError",
          "durable-raft/config": "withStore",
          "durable-raft/console": "consoleFiles",
        },
      },
    ],
    omitted: ["default"],
  },
];
