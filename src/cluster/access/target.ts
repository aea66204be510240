/**
 * The target of a request: a group, its configured nodes and a timeout.
 *
 * The methods of `ClusterClient` take a `Target` to name the group that they call. Beside the group, it carries what
 * belongs to one request, such as the caller's rights and the writes that it has sent. Routes and bindings build one
 * with the functions here, which also validate the group's name and the Worker's settings. The system group is the
 * group in which the deployment stores its own data, such as tokens and the directory of groups.
 */

import { type AccessSettings, readAccessSettings } from "./access-settings.ts";
import {
  type Env,
  isIdentifier,
  readLogLimits,
  readMembers,
  readRepair,
  readStoreLimit,
  systemGroup,
} from "../../env.ts";
import { readHistoryLimit } from "../../kv/retention.ts";
import { readTiming } from "../../settings/timing.ts";
import { ownText } from "../../support/own-text.ts";
import type { LibraryMachine, MemberSpecification } from "../../protocol/calls.ts";
import { type Access, authorized, forbidden, rateOf, RequestRate, requireGroup } from "./access.ts";
import { ApiError } from "../base/errors.ts";
import type { AnswerHolder } from "../../support/memory.ts";
import { Deadline } from "../../support/time.ts";
import type { KeepAlive } from "../routing/transport/node-call.ts";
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
  readonly access?: Access | undefined;
  /**
   * For a call of the system group that is made on a caller's behalf: throws if that caller has lost the right to it.
   * @internal
   */
  readonly authorize?: (() => Promise<void>) | undefined;
  /** The limit on the caller's request rate. Without it, the caller may send any number of requests. @internal */
  readonly rate?: RequestRate | undefined;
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
  /** Whether the directory must have the group. Missing: the first call creates it. @internal */
  readonly mustExist?: boolean;
  /**
   * The error of a read of the directory that has just failed. A backup then does not wait for the directory again.
   * @internal
   */
  readonly directoryError?: ApiError | undefined;
  /**
   * Whether the deployment's monitor may keep a report on the group's health. A failed request then marks that report
   * as outdated. @internal
   */
  readonly isMonitored?: boolean;
  /** The state machine for which the library encodes its commands and queries. Missing: the user encodes them. @internal */
  readonly machine?: LibraryMachine | undefined;
}

export const defaultGroup = "default";
export const defaultTimeoutMs = 10_000;
const ofStore = { machine: "store", isMonitored: true } as const;

/** Throws an `ApiError` if the group's name or the configured nodes are invalid, or the caller may not use the group. */
export function groupTarget(
  env: Env,
  group: string,
  timeoutMs = defaultTimeoutMs,
  keepAlive?: KeepAlive,
  access?: Access,
  writes?: SentWrites,
): Target {
  if (!isIdentifier(group)) {
    throw new ApiError(
      "invalid_group",
      'A group name must have 1 to 64 letters, digits, "_", "." or "-", and start with a letter or digit.',
    );
  }
  if (access !== undefined) requireGroup(access, group);
  const rate = access && rateOf(access);
  const counted = rate === undefined ? undefined : new RequestRate(rate);
  return { env, group: ownText(group), members: membersOf(env), timeoutMs, keepAlive, access, rate: counted, writes };
}

/**
 * Like `groupTarget`, for a group of the key-value store that a client has named. A caller with all rights may name the
 * system group. The deployment's settings decide whether the first call creates a group.
 */
export function storeTarget(
  ...[env, group, timeoutMs, keepAlive, access, writes]: Parameters<typeof groupTarget>
): Target {
  if (group === systemGroup) {
    if (access !== undefined) throw forbidden(access, "use the system group, which needs API_TOKEN");
    return systemTarget(env, timeoutMs, keepAlive, writes);
  }
  if (/%2f|\//i.test(group)) throw new ApiError("invalid_group", notOfStore);
  const target = { ...groupTarget(env, group, timeoutMs, keepAlive, access, writes), ...ofStore };
  return accessSettingsOf(env).createGroupsByUse || group === defaultGroup ? target : { ...target, mustExist: true };
}

const notOfStore =
  "This request needs a group of the key-value store, but a name with a slash is that of an object or a state machine.";

/** The name by which an operator selects the group of an object or a state machine, such as `BOOK/acme`. */
export function nameOf({ env, group }: Pick<Target, "env" | "group">): string {
  const [binding] = Object.entries(env).find(([name, value]) => name !== "RAFT_NODE" && value === env.RAFT_NODE) ?? [];
  return binding === undefined ? group : `${binding}/${group}`;
}

/** An isolate receives the same environment with each request. */
const knownSettings = new WeakMap<Env, AccessSettings>();

/** Throws `misconfigured` if they are invalid, or if the name of their table may be misspelled. */
export function accessSettingsOf(env: Env): AccessSettings {
  return readOnce(knownSettings, env, () => {
    // Only nodes use these settings, but routes that need no leader should report an invalid one too.
    for (const read of [readRepair, readLogLimits, readHistoryLimit, readStoreLimit]) read(env);
    // A Worker whose nodes are in another one needs no table for its profile. Nodes report an unknown one themselves.
    if (Object.keys(env.RAFT_TIMINGS ?? {}).length > 0) readTiming(env);
    return readAccessSettings(env);
  });
}

/** The group with the deployment's own data, for the deployment's own work. A caller's work needs `systemTargetFor`. */
export function systemTarget(
  env: Env,
  timeoutMs = defaultTimeoutMs,
  keepAlive?: KeepAlive,
  writes?: SentWrites,
): Target {
  return { env, group: systemGroup, members: membersOf(env), timeoutMs, keepAlive, writes, ...ofStore };
}

/** Any group of the store, for the deployment's own work. */
export function deploymentTarget(env: Env, group: string, timeoutMs?: number): Target {
  if (group === systemGroup) return systemTarget(env, timeoutMs);
  return { ...groupTarget(env, group, timeoutMs), machine: "store" };
}

/**
 * The system group for the work of a caller, which has no right to that group itself. A request can outlast its token, so each
 * call is authorized again.
 *
 * @param permit throws unless the caller's present rights allow the work
 */
export function systemTargetFor(caller: Omit<Target, "members">, permit: (access: Access | undefined) => void): Target {
  const { env, timeoutMs, keepAlive, writes, memory } = caller;
  const authorize = (): Promise<void> => authorized(caller, async (access) => permit(access));
  const ofRestore = caller.machine === "restore" && { machine: caller.machine };
  return { ...systemTarget(env, timeoutMs, keepAlive, writes), authorize, memory, ...ofRestore };
}

/** The parsed configuration. An isolate receives the same object with each request. */
const knownMembers = new WeakMap<object, readonly MemberSpecification[]>();

function membersOf(env: Env): readonly MemberSpecification[] {
  return readOnce(knownMembers, env.RAFT_MEMBERS ?? env, () => readMembers(env));
}

/** @param read throws unless `source` is a valid object */
function readOnce<Value>(known: WeakMap<object, Value>, source: object, read: () => Value): Value {
  try {
    if (!known.has(source)) known.set(source, read());
    return known.get(source) as Value;
  } catch (error) {
    // The details are safe to return: the API requires a token, so the reader is the operator.
    throw new ApiError("misconfigured", error instanceof Error ? error.message : "The configuration is invalid.");
  }
}

/** The same target, with a timeout of at most `limitMs`. */
export function within(target: Target, limitMs: number): Target {
  return { ...target, timeoutMs: Math.min(target.timeoutMs, limitMs) };
}

/** For steps that share the target's timeout, which starts now. The result returns the target with the time that is left. */
export function countdown(target: Target): () => Target {
  const deadline = new Deadline(target.timeoutMs);
  return () => ({ ...target, timeoutMs: deadline.timeoutMs });
}
