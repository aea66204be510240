/**
 * Builds the targets of the store's groups, and validates the Worker's settings for them.
 *
 * The library knows no store. It asks through the target: its `application` for urgency and the directory, and its
 * `access` for the caller's rights.
 */

import { parsePartition } from "../../client/base/partition-name.ts";
import { type AccessSettings, readAccessSettings } from "../../support/settings/access.ts";
import {
  type Env,
  isIdentifier,
  readLogLimits,
  readRepair,
  readStoreLimit,
  systemGroup,
} from "../../support/settings/env.ts";
import { readHistoryLimit } from "../model/retention.ts";
import { isUrgentCommand, isUrgentQuery } from "../model/urgent.ts";
import { readTiming } from "../../support/settings/timing.ts";
import { type Access, authorized, forbidden, RequestRate, requireGroup } from "./access/access.ts";
import { guarded } from "./access/permit.ts";
import {
  type Application,
  defaultGroup,
  defaultTimeoutMs,
  groupTarget,
  membersOf,
  readOnce,
  type Target,
} from "../../group/base/target.ts";
import { ApiError } from "../../group/base/errors.ts";
import type { SentWrites } from "../../group/client/sent-writes.ts";
import type { KeepAlive } from "../../group/routing/transport/node-call.ts";
import { knownGroupsOf } from "./known-groups.ts";

declare module "../../group/base/target.ts" {
  interface Target {
    /** Whether the directory must have the group. Missing: the first call creates it. @internal */
    readonly mustExist?: boolean;
    /**
     * The error of a read of the directory that has just failed. A backup then does not wait for the directory again.
     * @internal
     */
    readonly directoryError?: ApiError | undefined;
  }
}

const application: Application = {
  isUrgent: (request, kind) => (kind === "command" ? isUrgentCommand(request) : isUrgentQuery(request)),
  admit(target, cluster) {
    if (target.mustExist !== true) return undefined;
    return knownGroupsOf(cluster).require(target, (timeoutMs) => systemTarget(target.env, timeoutMs, target.keepAlive));
  },
};

const ofStore = { machine: "store", isMonitored: true, application } as const;

/** Like `groupTarget`, with the rights and the rate of a caller. Throws an `ApiError` if it may not use the group. */
export function callerTarget(
  env: Env,
  group: string,
  timeoutMs?: number,
  keepAlive?: KeepAlive,
  access?: Access,
  writes?: SentWrites,
): Target {
  // `groupTarget` refuses an invalid name.
  if (access !== undefined && isIdentifier(group)) requireGroup(access, group);
  const target = groupTarget(env, group, timeoutMs, keepAlive, writes);
  if (access === undefined) return target;
  const rate = access.quotas.requestsPerSecond === 0 ? undefined : new RequestRate(access);
  return { ...target, access: guarded(access), rate };
}

/**
 * Like `callerTarget`, for a group of the key-value store that a client has named. A caller with all rights may name the
 * system group. The deployment's settings decide whether the first call creates a group, unless it is a partition.
 */
export function storeTarget(
  ...[env, group, timeoutMs, keepAlive, access, writes]: Parameters<typeof callerTarget>
): Target {
  if (group === systemGroup) {
    if (access !== undefined) throw forbidden(access, "use the system group, which needs API_TOKEN");
    return systemTarget(env, timeoutMs, keepAlive, writes);
  }
  if (/%2f|\//i.test(group)) throw new ApiError("invalid_group", notOfStore);
  const target = { ...callerTarget(env, group, timeoutMs, keepAlive, access, writes), ...ofStore };
  // A caller with the wrong number of partitions would create empty ones.
  const isByUse = accessSettingsOf(env).createGroupsByUse && parsePartition(group) === null;
  return isByUse || group === defaultGroup ? target : { ...target, mustExist: true };
}

const notOfStore =
  "This request needs a group of the key-value store, but a name with a slash is that of an object or a state machine.";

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
  return { ...groupTarget(env, group, timeoutMs), machine: "store", application };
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
