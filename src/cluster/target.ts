/** The target of a request: a group, its configured nodes and a timeout. */

import { type Env, isIdentifier, readMembers, systemGroup } from "../env.ts";
import type { MemberSpecification } from "../protocol/calls.ts";
import { type Access, requireGroup } from "./access.ts";
import { ApiError } from "./errors.ts";
import { rateOf, RequestRate } from "./request-rate.ts";
import type { SentWrites } from "./sent-writes.ts";

/** Keeps work alive that the platform would end with the request which has begun it. */
export type KeepAlive = (work: Promise<unknown>) => void;

export interface Target {
  readonly env: Env;
  readonly group: string;
  readonly members: readonly MemberSpecification[];
  /** How long the client waits for the cluster. */
  readonly timeoutMs: number;
  /** Without it, each call to the leader travels alone. */
  readonly keepAlive?: KeepAlive | undefined;
  /** What the caller may do. Missing: everything. */
  readonly access?: Access | undefined;
  /** Missing: the caller may send any number of requests. */
  readonly rate?: RequestRate | undefined;
  /** The writes of the client's request so far. Missing: an error speaks of its own call only. */
  readonly writes?: SentWrites | undefined;
}

export const defaultGroup = "default";
const defaultTimeoutMs = 10_000;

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
      'A group name has 1 to 64 letters, digits, "_", "." or "-", and starts with a letter or digit.',
    );
  }
  if (access !== undefined) requireGroup(access, group);
  const rate = access && rateOf(access);
  const counted = rate === undefined ? undefined : new RequestRate(rate);
  return { env, group, members: membersOf(env), timeoutMs, keepAlive, access, rate: counted, writes };
}

/** The group with the deployment's own data. */
export function systemTarget(
  env: Env,
  timeoutMs = defaultTimeoutMs,
  keepAlive?: KeepAlive,
  writes?: SentWrites,
): Target {
  return { env, group: systemGroup, members: membersOf(env), timeoutMs, keepAlive, writes };
}

/** The parsed configuration. An isolate receives the same object with each request. */
const knownMembers = new WeakMap<object, readonly MemberSpecification[]>();

function membersOf(env: Env): readonly MemberSpecification[] {
  const list = env.RAFT_MEMBERS;
  const known = typeof list === "object" && list !== null ? knownMembers.get(list) : undefined;
  if (known !== undefined) return known;
  try {
    const members = readMembers(env);
    knownMembers.set(list as object, members);
    return members;
  } catch (error) {
    // The details are safe to return: the API requires a token, so the reader is the operator.
    throw new ApiError("misconfigured", error instanceof Error ? error.message : "RAFT_MEMBERS is invalid.");
  }
}
