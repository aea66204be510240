/**
 * The format of a call from the Worker to one node, and of its result.
 *
 * A `NodeCall` describes one attempt at one node. Most of its optional fields become headers, and are explained at
 * `internalHeader`. A call does not throw. Its `CallResult` is the node's answer or refusal, or says that the node was
 * unreachable or that the platform was overloaded.
 */

import type { Position } from "../../base/position.ts";
import type { Env } from "../../../support/settings/env.ts";
import {
  type Attempt,
  type Consistency,
  internalHeader,
  internalPath,
  type LibraryMachine,
  type NodeStatus,
  type ReadBounds,
  type Refusal,
  refusalStatus,
  unlistedMessage,
} from "../../../node/protocol/calls.ts";
import type { disputePath } from "../../../node/protocol/disputes.ts";
import type { transferPath } from "../../../node/protocol/machine-exports.ts";
import { parseJson } from "../../../support/json/json.ts";
import type { DeletedRefusal, memberRecord } from "../../../node/protocol/membership.ts";
import { isCallerLimit, type PlatformRefusal, platformRefusalOf } from "../../../node/protocol/platform-refusals.ts";
import { readStatus } from "../../../node/protocol/read-status.ts";
import type { tablesPath } from "../../../node/protocol/tables.ts";
import type { Location } from "../../../support/platform/distances.ts";
import type { AnswerHolder, Share } from "../../../support/memory/memory.ts";

/** Keeps work alive that the platform would end with the request which has begun it. */
export interface KeepAlive {
  (work: Promise<unknown>): void;
  /**
   * Whether the caller has proved to be a Worker. Only then may another request send its calls in a bundle, because
   * those of a Durable Object would bypass its input and output gates.
   */
  readonly isWorker?: boolean;
  /**
   * Whether no other work competes for the six calls that the platform lets a request have open. True for a request to
   * the HTTP API.
   */
  readonly isSoleCaller?: boolean;
}

export type { Position };

/** The result that a node returned. */
export interface NodeAnswer {
  /** The bytes that the state machine returned. */
  readonly body: Uint8Array;
  /** The position in the log of the node that responded. */
  readonly position: Position;
  /** True when an earlier attempt of the same write may still take effect. */
  readonly ambiguous: boolean;
}

export interface GroupStatus {
  readonly status: NodeStatus;
  readonly position: Position;
}

export type CallResult =
  /**
   * The node has served the call. A large answer has a `share` of the isolate's memory. A `nominee` is a voter that may
   * become the leader, and that the caller is asked to probe.
   */
  | {
      readonly kind: "answer";
      readonly body: Uint8Array;
      readonly position: Position;
      readonly share?: Share;
      readonly nominee?: string;
    }
  | { readonly kind: "refusal"; readonly refusal: Refusal; readonly position: Position }
  /** The node did not respond. The call may have reached it and taken effect. */
  | {
      readonly kind: "unreachable";
      /** An `empty` object has responded, but has no node. */
      readonly reason: "timeout" | "unreachable" | "empty";
      /** The message of the stub's error, and the limit of the platform that it names. */
      readonly error?: string;
      readonly platform?: PlatformRefusal | undefined;
      /** Whether the request that sent it has reached a limit of its own. In a bundle that can be another request. */
      readonly isOfSender?: boolean;
      /** Whether the time has ended while a large answer was arriving. */
      readonly wasArriving?: boolean;
    }
  /**
   * The platform has too many calls queued for this object, and did not deliver this one. But the platform retries some
   * calls by itself (`retriedPaths`), and an earlier attempt of those may have reached the object.
   */
  | { readonly kind: "overloaded" };

export type Unserved = Exclude<CallResult, { readonly kind: "answer" }>;

export interface Opened<Stream> {
  readonly kind: "open";
  readonly opened: Stream;
  readonly position: Position;
}

export type Opening<Stream> = Opened<Stream> | Unserved;

export const maxMessageBytes = 64 * 1024 * 1024;

export interface NodeCall {
  readonly env: Env;
  readonly group: string;
  readonly path:
    | (typeof internalPath)[keyof typeof internalPath]
    | typeof memberRecord.path
    | typeof tablesPath
    | (typeof transferPath)[keyof typeof transferPath]
    | (typeof disputePath)[keyof typeof disputePath];
  readonly body: Uint8Array | null;
  /** See `internalHeader.machine`. */
  readonly machine?: LibraryMachine | undefined;
  /** Only for `status`, see `internalHeader.suspect`. Empty for no leader in particular. */
  readonly suspect?: string;
  /** Only for `status`, see `internalHeader.doubted`. */
  readonly doubted?: string;
  /** See `internalHeader.unheard`. */
  readonly isUnheard?: boolean;
  /** Only for `status`, see `internalHeader.ifExists`. */
  readonly ifExists?: boolean;
  /** See `internalHeader.lossy`. */
  readonly isLossy?: boolean;
  /** See `internalHeader.shedding`. */
  readonly isShedding?: boolean;
  /** See `Target.hasFewCalls`. */
  readonly hasFewCalls?: boolean | undefined;
  /** See `internalHeader.inquiry`. */
  readonly mayGiveWay?: boolean | undefined;
  /** Only for `status`, see `internalHeader.endorsed`. */
  readonly endorsed?: string;
  /** Only for `status`, see `internalHeader.tolerated`. */
  readonly tolerated?: string;
  /** Where the caller is, see `internalHeader.from`. */
  readonly from?: Location | null;
  /** Only for `propose` and `proposeAll`: the number of this attempt. */
  readonly which?: Attempt;
  /** Makes a `propose` a `proposeAgain`, see `internalHeader.sinceIndex`. */
  readonly sinceIndex?: number | undefined;
  /** Only for `proposeAll`, see `linesHeader`. */
  readonly areLines?: boolean;
  /** See `noResultsHeader`. */
  readonly omitsResults?: boolean;
  /** Only for `query` and `subscribe`, as the bounds are. */
  readonly consistency: Consistency;
  readonly bounds?: ReadBounds;
  /** See `internalHeader.minEpoch`. */
  readonly minEpoch?: number | undefined;
  /** See `internalHeader.rate`. */
  readonly rate?: string | undefined;
  /** How long to wait for the response. */
  readonly timeoutMs: number;
  /** Lets the caller end a call that travels alone before that time. */
  readonly controller?: AbortController;
  readonly keepAlive?: KeepAlive | undefined;
  readonly memory?: AnswerHolder | undefined;
}

export const timedOut: Unserved = { kind: "unreachable", reason: "timeout" };
export const unreachable: Unserved = { kind: "unreachable", reason: "unreachable" };

/** The node's timeout is shorter than the caller's by up to this time, so that its refusal still arrives. */
const maxReturnMs = 250;

/**
 * Changes of the group, whose errors are ambiguous once a call may have reached the node. The platform retries these calls
 * if they did not, for example because the object is just restarting. An object refuses a retry that it has received before
 * (Durable Objects docs, "Automatic retries", 2026-11), so nothing takes effect twice.
 */
export const retriedPaths: ReadonlySet<string> = new Set([
  internalPath.propose,
  internalPath.proposeAll,
  internalPath.members,
  internalPath.transfer,
  internalPath.recover,
]);

/** How long a node may wait for the outcome of a call. */
export function patienceMs(timeoutMs: number): number {
  return Math.max(1, Math.floor(timeoutMs - Math.min(timeoutMs / 4, maxReturnMs)));
}

/** Whether the platform or the node itself has too many requests. Another call would add to them. */
export function isOverloaded(attempt: Unserved): boolean {
  return attempt.kind === "overloaded" || (attempt.kind === "refusal" && attempt.refusal.code === "overloaded");
}

export function isTimeout(result: CallResult | Opening<unknown>): boolean {
  return result.kind === "unreachable" && result.reason === "timeout";
}

export function isOfSender(result: CallResult | Opening<unknown>): boolean {
  return result.kind === "unreachable" && result.isOfSender === true;
}

/** Whether the object refused the call as invalid, before it took effect. */
export function isBadRequest(result: CallResult): boolean {
  return result.kind === "refusal" && result.refusal.code === "bad_request";
}

export function readPosition(headers: Headers): Position {
  return {
    node: headers.get(internalHeader.node) ?? "",
    term: headers.get(internalHeader.term) ?? "0",
    index: headers.get(internalHeader.index) ?? "0",
    leader: headers.get(internalHeader.leader),
    generation: Number(headers.get(internalHeader.generation) ?? 0),
    restored: headers.get(internalHeader.restored) ?? undefined,
  };
}

/** Interprets a response whose body was read. */
export function readAnswer(status: number, headers: Headers, body: Uint8Array): CallResult {
  const refusal = status === refusalStatus ? (parseJson(body) as Partial<Refusal> | null | undefined) : undefined;
  if (refusal?.message === unlistedMessage) return { kind: "unreachable", reason: "empty" };
  // The platform responds itself if it cannot reach an object. Only a node sets this header.
  if (headers.get(internalHeader.node) === null) return unreachable;
  const position = readPosition(headers);
  if (status === 200) return withNominee({ kind: "answer", body, position }, headers);
  if (typeof refusal?.code !== "string") return unreachable;
  // A refusal may have taken effect unless it says otherwise.
  const { code, message = "", ambiguous = true, members = [] } = refusal;
  const { epoch, lastIndex } = refusal as Partial<DeletedRefusal>;
  const deleted = code === "deleted" && typeof epoch === "number" && { epoch, lastIndex };
  return { kind: "refusal", refusal: { code, message, ambiguous, members, ...deleted }, position };
}

export function withNominee(result: CallResult, headers: Headers): CallResult {
  const nominee = headers.get(internalHeader.nominee);
  return nominee === null || result.kind !== "answer" ? result : { ...result, nominee };
}

/** The status in the result of a call. Undefined if the node returned none. */
export function statusIn(result: CallResult): NodeStatus | undefined {
  return result.kind === "answer" ? readStatus(result.body) : undefined;
}

/** Whether the node has returned the status of a member. */
export function isMember(result: CallResult): boolean {
  return statusIn(result)?.standing === "member";
}

export function readError(error: unknown): Exclude<CallResult, { kind: "answer" | "refusal" }> {
  if (!(error instanceof Error)) return { kind: "unreachable", reason: "unreachable" };
  if (error.name === "TimeoutError") return { kind: "unreachable", reason: "timeout" };
  const platform = platformRefusalOf(error.message);
  // Cloudflare documents this property, and says not to repeat such a call. A reset for memory has it too, but ends calls that
  // the object has received.
  if (platform === undefined && "overloaded" in error && error.overloaded === true) return { kind: "overloaded" };
  return {
    kind: "unreachable",
    reason: "unreachable",
    error: error.message,
    platform,
    ...(isCallerLimit(platform) && { isOfSender: true }),
  };
}
