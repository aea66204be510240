/**
 * The interface of a store, which both durable-raft and etcd implement.
 *
 * The commands of raftctl for keys, leases and locks follow etcdctl, and work with either server.
 */

import type {
  BackupAge,
  Change,
  Conditions,
  CopyOptions,
  CopyResult,
  CopySource,
  Entry,
  Health,
  Operation,
  OperationResult,
  PutOptions,
  PutResult,
  Span,
  Txn,
  TypedTxnResult,
} from "../../client/index.ts";
import type { FileRecord } from "./files/file-record.ts";
import { RaftError } from "../../client/index.ts";

export interface EntriesOptions {
  readonly revision?: number | undefined;
  readonly limit?: number | undefined;
  readonly keysOnly?: boolean | undefined;
  readonly reverse?: boolean | undefined;
  readonly isStale?: boolean | undefined;
}

export interface FollowOptions {
  readonly from?: number | undefined;
  readonly previous?: boolean | undefined;
  /** Ends after the changes that have already happened. */
  readonly pastOnly?: boolean;
  readonly signal: AbortSignal;
}

export interface PastChange extends Change {
  readonly time?: string;
  /** The name of the token that made it. */
  readonly author?: string;
}

/** A key as `export` writes it, with its remaining lifetime. */
export interface Copy extends Pick<Entry, "keyBytes" | "value" | "contentType" | "metadata" | "lease"> {
  /** Whether a number of the metadata has lost digits. */
  readonly isRounded?: boolean;
  /** The remaining lifetime of the key. Null if it never expires, or if the remaining time of its lease is unknown. */
  readonly ttlMs: number | null;
}

export interface LeaseState {
  /** A 64-bit integer in decimal digits. */
  readonly id: string;
  readonly ttlMs: number;
  readonly remainingMs?: number;
  readonly keys?: readonly Uint8Array[];
}

/** A request for a lock, or for the leadership of an election. */
export interface Candidacy {
  readonly kind: "lock" | "election";
  readonly name: string;
  readonly lease: string;
  /** How long to wait for earlier holders. Can be `Infinity`. */
  readonly waitMs: number;
  readonly value: Uint8Array;
  /** Ends the wait. */
  readonly signal: AbortSignal;
  /** Whether it is enough to exclude the clients of etcd's API, if those of the HTTP API can't be excluded. */
  readonly isEtcdOnly: boolean;
}

/** The lock or the leadership that a `Candidacy` has acquired. */
export interface Won {
  /** The fencing token, which is the revision that created the keys. */
  readonly token: number;
  /** The holder's key in each queue that it has entered. Over etcd's API it can enter two queues (`etcd/enter.ts`). */
  readonly keys: readonly string[];
}

/** The error for a candidate whose wait has ended while another client is still ahead of it. */
export function behind(kind: Candidacy["kind"]): RaftError {
  return kind === "lock"
    ? new RaftError("lock_held", "Another client has the lock.")
    : new RaftError("not_elected", "Another candidate leads.");
}

export interface Leader {
  readonly key: string;
  readonly token: number;
  readonly value: Uint8Array;
}

export interface Member {
  readonly id: string;
  readonly role: "voter" | "learner";
  readonly detail: string;
}

export interface NodeStatus {
  readonly id: string;
  /** Such as `leader`, `follower` or `unreachable`. */
  readonly state: string;
  readonly term: number | null;
  readonly appliedIndex: number | null;
  readonly lag: number | null;
  readonly contactMs: number | null;
  readonly storedBytes: number | null;
  readonly limitBytes: number | null;
  readonly version?: string | undefined;
  readonly problem: string;
}

export interface ClusterStatus {
  readonly leader: string | null;
  /** The group sends nothing until the next request. */
  readonly isIdle: boolean;
  readonly nodes: readonly NodeStatus[];
  /** Missing for etcd. */
  readonly health?: Health | undefined;
  readonly backup?: BackupAge | null | undefined;
  /** A message about the latest election, if the server knows its cause. */
  readonly leaderChange?: string | undefined;
  readonly response: unknown;
}

/** Called with a warning if a part of a key, such as its metadata or its lease, is lost. */
export type Warn = (message: string) => void;

export interface Store {
  /** Throws if no leader serves, or if the token is wrong. */
  check(): Promise<void>;
  /** All entries of a span, at one revision. */
  entries(span: Span, options?: EntriesOptions): AsyncIterable<Entry>;
  count(span: Span, options?: EntriesOptions): Promise<number>;
  put(key: Uint8Array, value: Uint8Array, options?: PutOptions): Promise<PutResult>;
  txn<const Given extends Txn>(txn: Given, signal?: AbortSignal): Promise<TypedTxnResult<Given>>;
  readonly maxWrites: number;
  /** Makes writes in one request. In durable-raft each of them can fail alone, and in etcd they are one transaction. */
  writeMany(operations: readonly Operation[]): Promise<readonly (OperationResult | RaftError)[]>;
  /** Writes a value above `maxValueBytes`, if `writeMany` can't. Returns false if it has kept an existing key. */
  writeLarge?(record: FileRecord, keepExisting: boolean): Promise<boolean>;
  /** The keys with a prefix at one revision, with their lifetimes and the private keys that travel with them. */
  copies(prefix: string, revision: number | undefined, warn: Warn): AsyncIterable<Copy>;
  follow(span: Span, options: FollowOptions): AsyncIterable<Change>;
  /** The retained changes of a key, oldest first. */
  history(key: Uint8Array): Promise<readonly PastChange[]>;
  /** Restores a key to its state at a revision, at which it must exist. Returns the revision of that write. */
  revert(key: Uint8Array, revision: number, conditions: Conditions, warn: Warn): Promise<number>;
  /** Creates a key again that the revision `deletion` has deleted, with its lifetime, unless the name is taken. */
  putBack(entry: Entry, deletion: number, warn: Warn): Promise<void>;
  copy(verb: "copy" | "move", from: CopySource, to: Uint8Array, options: CopyOptions): Promise<CopyResult>;
  compact(revision: number): Promise<void>;
  grantLease(ttlMs: number, id?: string): Promise<LeaseState>;
  renewLease(id: string, signal?: AbortSignal): Promise<LeaseState>;
  revokeLease(id: string): Promise<void>;
  lease(id: string): Promise<LeaseState>;
  leases(): Promise<readonly string[]>;
  /** Waits for a lock or the leadership. Throws the error of `behind` if the time is over. */
  enter(candidacy: Candidacy): Promise<Won>;
  /** Reports each leader of an election. */
  observe(name: string, signal: AbortSignal): AsyncIterable<Leader>;
  members(): Promise<readonly Member[]>;
  status(): Promise<ClusterStatus>;
  /** Makes another node the leader. Without a name the leader chooses one. */
  transfer(to?: string): Promise<void>;
}
