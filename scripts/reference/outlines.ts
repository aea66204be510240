/** Orders the pages that TypeDoc writes, with the most used members first. */

export interface Outline {
  /** The page's file in docs/reference, without its extension. */
  readonly name: string;
  readonly title: string;
  /** The module whose exports the page describes. */
  readonly entry: string;
  readonly introduction: string;
  /** The classes whose members are listed under their own names. Other classes are followed by their members. */
  readonly spread: readonly string[];
  /**
   * The names below each heading, separated by spaces. A type that no section names follows the first section that uses it.
   * Any other export that is missing here stops the generator.
   */
  readonly sections: Readonly<Record<string, string>>;
  /** The exports of which only the comment is shown, because another page has their details or callers need none. */
  readonly brief?: readonly string[];
  /** The exports that applications don't use, or that another page describes. */
  readonly omitted?: readonly string[];
}

export const outlines: readonly Outline[] = [
  {
    name: "client",
    title: "Client reference",
    entry: "src/client/index.ts",
    introduction:
      "These are the exports of `durable-raft/client`. To learn the client, start with docs/build/client.md. " +
      "A `?` marks what is optional, and names that end with `Ms` or `_ms` are milliseconds.",
    spread: ["RaftClient", "RaftAdmin"],
    brief: ["CollectionUpdated"],
    sections: {
      "Create a client": "connect RaftClient ConnectOptions CallOptions",
      Read: "get getText getJson getMany list getTtl history ClientEntry Entry GetOptions ReadOptions ListOptions ListResult",
      Write:
        "put putJson delete deleteMany take increment setTtl revert copy move PutOptions Conditions Lifetime WriteOptions",
      Transactions: "update skip remove transaction Transaction",
      Collections: "collection Collection CollectionOptions CollectionWatch",
      Watches: "watch watchResponse WatchOptions WatchMessage Change InitialWatchOptions InitialMessage",
      "Locks and leases": "withLock withPermit withLeadership once withLease",
      "Rate limits": "limit refundLimit resetLimit",
      Errors: "RaftError ClientCode",
      "txn and batch": "txn batch key Key TxnBuilder Txn TxnResult",
      "Locks and leases that you renew":
        "lock renewLock unlock lockHolder campaign renewCandidacy proclaim resign leader observe " +
        "grantLease keepAlive timeToLive revokeLease",
      "Partitions, sessions and Workers KV": "partition allPartitions bookmark openSession close kvNamespace",
      Administration: "RaftAdmin compact listLeases getLease request PageOptions",
      "Status and health": "status health ready metrics",
      Tokens: "whoAmI createToken listTokens getToken updateToken rotateToken revokeToken usage",
      Groups: "listGroups getGroup putGroup deleteGroup",
      "Members and leadership":
        "listMembers addMember removeMember promoteMember demoteMember transferLeadership recover",
      "Backups, exports and imports": "listBackups createBackup restore abandonRestores exportKeys importKeys",
      "Replicated objects": "listClasses listObjects getObject backUpObject restoreObject",
    },
  },
  {
    name: "testing",
    title: "Testing reference",
    entry: "src/local/testing.ts",
    introduction: "These are the exports of `durable-raft/testing`. For a first test, see docs/start/testing.md.",
    spread: [],
    sections: {
      "Start a cluster": "startCluster",
      "Control the cluster": "TestCluster",
      "In Cloudflare's Vitest plugin": "reset",
    },
  },
  {
    name: "library",
    title: "Library reference",
    entry: "src/index.ts",
    introduction:
      "These are the exports of `durable-raft`. To learn them, start with docs/replicate/wrap.md for a Durable " +
      "Object that you already have, docs/replicate/classes.md for a new class, or docs/raft/state-machines.md " +
      "for Raft itself. The RPC methods of `Raft` and their types, `binding`, are in docs/reference/binding.md. " +
      "The page leaves out `KeyValueMachine` and the constants of the protocol between the Worker and its nodes.",
    spread: [],
    sections: {
      "Replicated classes": "replicate replicas Replicated Replicas Replica ReplicaNamespace ReplicaOptions",
      "Effects and connections": "Effect EffectResult FetchAnswer ConnectOptions Connection",
      "State machines": "ReplicatedObject StateMachine CommittedCommand Sql allTables exactlyOnce digestTables",
      "Call a state machine":
        "raftGroup RaftGroup GroupAdmin ClusterClient Target readMembers ApiError maxCommandBytes maxBatchCommands maxBatchBytes",
      "Host the store":
        "KeyValueNode Raft BindingProps KvNamespace KvNamespaceProps mountStore withMount withCron scheduled " +
        "createApp runBackups announceHealth finishDeletions Env ConsoleFiles",
      "Administer and move objects": "ObjectAdmin movable Moving moveTables guardMove hasMoved movedTo",
      "Inspect and repair a group": "NodeStatus failingEntries skipEntry readTiming objectName",
      "Hooks for speed and space": "StateMachineHooks noSpace",
    },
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
];
