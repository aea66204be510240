/**
 * The target of a request: a group, its configured nodes and a timeout.
 *
 * A target also carries what belongs to one request, such as the caller's rights and the writes that it has sent.
 */

import { type Env, isIdentifier, readMembers } from "../../support/settings/env.ts";
import { detachedText } from "../../support/memory/detached-text.ts";
import type { LibraryMachine, MemberSpecification } from "../../node/protocol/calls.ts";
import { ApiError } from "./errors.ts";
import type { AnswerHolder } from "../../support/memory/memory.ts";
import { Deadline } from "../../support/time/time.ts";
import type { KeepAlive, NodeAnswer } from "../routing/transport/node-call.ts";
import type { SentWrites } from "../client/sent-writes.ts";

/** The group that a call of {@link ClusterClient} reaches, and how long the call may take. */
export interface Target {
  /** The Worker's environment, with the binding `RAFT_NODE`. */
  readonly env: Env;
  /** The name of the group. */
  readonly group: string;
  /** The nodes with which the group is created, usually from {@link readMembers}. */
  readonly members: readonly MemberSpecification[];
  /** How long the client waits for the cluster. */
  readonly timeoutMs: number;
  /** The longest attempt of a call that may be repeated. Missing: a minute. */
  readonly maxPatienceMs?: number;
  /**
   * Whether the caller is itself a node, with a client of its own. The platform lets an object have six calls open, and
   * a node may have only two of them left for its client. So it searches less for leaders, and bundles more calls.
   * @internal
   */
  readonly hasFewCalls?: boolean;
  /**
   * Keeps the Worker's request alive while other calls depend on it. Without it, each call to the leader travels alone.
   */
  readonly keepAlive?: KeepAlive | undefined;
  /**
   * Called before each attempt to call the leader. Throws if the attempt must not be made, for example because the
   * caller has lost its rights since the request began.
   * @internal
   */
  readonly checkAgain?: (() => Promise<void>) | undefined;
  /** The caller's rights. Missing: all. @internal */
  readonly access?: Rights | undefined;
  /**
   * For a call of another group that is made on a caller's behalf: throws if that caller has lost the right to it.
   * @internal
   */
  readonly authorize?: (() => Promise<void>) | undefined;
  /** The limit on the caller's request rate. Without it, the caller may send any number of requests. @internal */
  readonly rate?: CallRate | undefined;
  /**
   * The writes that the client's request has sent so far. Without it, an error says only whether its own call may have
   * taken effect. @internal
   */
  readonly writes?: SentWrites | undefined;
  /**
   * Counts a large answer in the isolate's memory budget while the request uses it. Missing: it counts only while it
   * arrives. @internal
   */
  readonly memory?: AnswerHolder | undefined;
  /** What the application on top adds to the calls of its groups. @internal */
  readonly application?: Application | undefined;
  /**
   * Whether the deployment's monitor may keep a report on the group's health. A failed request then marks that report
   * as outdated. @internal
   */
  readonly isMonitored?: boolean;
  /** The state machine for which the library encodes its commands and queries. Missing: the user encodes them. @internal */
  readonly machine?: LibraryMachine | undefined;
}

/**
 * The rights of a limited caller. Commands and queries are bytes to the library, so only the application can check them.
 * The rights carry that guard, so a target can't have the one without the other. The application adds its own fields.
 */
export interface Rights {
  /** The first epoch that the caller may read, by the name of the group. */
  readonly epochs?: ReadonlyMap<string, number>;
  /**
   * Runs `work` with the caller's present rights. Throws an `ApiError` if it may no longer use the group.
   *
   * @param isOpening whether the call opens a connection, which stays open long after the check
   */
  guard<Value>(
    this: Rights,
    target: Target,
    work: (permit: Permit) => Promise<Value>,
    isOpening?: boolean,
  ): Promise<Value>;
}

/** The checks of one call of a limited caller. Each throws an `ApiError` if the caller lacks the right. */
export interface Permit {
  administer(): void;
  /** For what concerns all callers of the group, such as its metrics. */
  seeAll(): void;
  /** Returns the target's `checkAgain`. */
  laterCheck(): () => Promise<void>;
  /** Calls `send` if the caller may read this, and checks again before it returns the result. */
  read(cluster: Reader, query: Uint8Array, send: () => Promise<NodeAnswer>): Promise<NodeAnswer>;
  /** Sends the permitted commands. Returns a result or an error for each command. */
  write(cluster: Reader, write: Write, send: (target: Target, write: Write) => Answers): Answers;
  watch(request: Uint8Array): void;
  /** The headers by which a node later finds the caller's connections. */
  headers(): Readonly<Record<string, string>>;
  /** When a watch on a WebSocket ends, in milliseconds since 1970. */
  watchEndsAtMs(): number;
  /** The text that opens a stream of commands, from which the leader learns what to check. */
  commandStream(name: string): string;
}

export type Answers = Promise<readonly (NodeAnswer | ApiError)[]>;

export interface Write {
  readonly commands: readonly Uint8Array[];
  /**
   * How the commands are sent. `alone` is a single command. The others are batches: `batch` has independent commands,
   * `lines` must keep their order in a retry, and `messages` keep their order and return no results.
   */
  readonly travel: "alone" | "batch" | "lines" | "messages";
  readonly repeatable: boolean;
  /** A digest of the write's idempotency key (`nameOfWrite`), which all requests with that key share. */
  readonly name?: string | undefined;
}

/** The reads that an application's checks need. */
export interface Reader {
  query(target: Target, query: Uint8Array): Promise<NodeAnswer>;
  queryQuorum(target: Target, query: Uint8Array): Promise<NodeAnswer>;
  members(target: Target): readonly MemberSpecification[];
  queryNodes(
    target: Target,
    query: { query: Uint8Array; members: MemberSpecification[]; consistency: "stale"; once: true },
  ): Promise<NodeAnswer>;
}

export interface Application {
  /** Whether an overloaded leader still takes the request. */
  isUrgent(request: Uint8Array, kind: "command" | "query"): boolean;
  /** Returns a check that must pass before a node of the group is called, or undefined if the target needs none. */
  admit(target: Target, cluster: Reader): Promise<void> | undefined;
}

export interface CallRate {
  readonly requestsPerSecond: number;
  /** Returns the value of `internalHeader.rate` if a call of this path carries it. */
  take(path: string): string | undefined;
  /** The node has refused the call, so it did not count. The next one carries the rate. */
  giveBack(): void;
}

export const defaultGroup = "default";
export const defaultTimeoutMs = 10_000;

/** Throws an `ApiError` if the group's name or the configured nodes are invalid. */
export function groupTarget(
  env: Env,
  group: string,
  timeoutMs = defaultTimeoutMs,
  keepAlive?: KeepAlive,
  writes?: SentWrites,
): Target {
  if (!isIdentifier(group)) {
    throw new ApiError(
      "invalid_group",
      'A group name must have 1 to 64 letters, digits, "_", "." or "-", and start with a letter or digit.',
    );
  }
  return { env, group: detachedText(group), members: membersOf(env), timeoutMs, keepAlive, writes };
}

/** The name by which an operator selects the group of an object or a state machine, such as `BOOK/acme`. */
export function nameOf({ env, group }: Pick<Target, "env" | "group">): string {
  const [binding] = Object.entries(env).find(([name, value]) => name !== "RAFT_NODE" && value === env.RAFT_NODE) ?? [];
  return binding === undefined ? group : `${binding}/${group}`;
}

/** The parsed configuration. An isolate receives the same object with each request. */
const knownMembers = new WeakMap<object, readonly MemberSpecification[]>();

export function membersOf(env: Env): readonly MemberSpecification[] {
  return readOnce(knownMembers, env.RAFT_MEMBERS ?? env, () => readMembers(env));
}

/** @param read throws unless `source` is a valid object */
export function readOnce<Value>(known: WeakMap<object, Value>, source: object, read: () => Value): Value {
  try {
    if (!known.has(source)) known.set(source, read());
    return known.get(source) as Value;
  } catch (error) {
    // The details are safe to return: the API requires a token, so the reader is the operator.
    throw new ApiError("misconfigured", error instanceof Error ? error.message : "The configuration is invalid.");
  }
}

export function within(target: Target, limitMs: number): Target {
  return { ...target, timeoutMs: Math.min(target.timeoutMs, limitMs) };
}

/** For steps that share the target's timeout, which starts now. The result returns the target with the time that is left. */
export function countdown(target: Target): () => Target {
  const deadline = new Deadline(target.timeoutMs);
  return () => ({ ...target, timeoutMs: deadline.timeoutMs });
}
