/** Makes calls to nodes, alone or in bundles, and learns the position, leader and members of their group from the responses. */

import { PartsReader } from "../../bytes/parts.ts";
import { isIdentifier } from "../../env.ts";
import { linesHeader, maxBatchBytes } from "../../protocol/batch.ts";
import {
  type BundledAnswer,
  type BundledCall,
  decodeBundledAnswer,
  encodeBundle,
  maxBundledCalls,
} from "../../protocol/bundle.ts";
import {
  type Consistency,
  encodeAttempt,
  internalHeader,
  internalOrigin,
  internalPath,
  largeAnswerBytes,
  type MemberSpecification,
  objectName,
} from "../../protocol/calls.ts";
import { memberRecord } from "../../protocol/membership.ts";
import { readBody, requestParts, ShortBodyReaders } from "../../protocol/short-body.ts";
import { BoundedMap } from "../../support/bounded-map.ts";
import { answerCopies, isolate, type Share } from "../../support/memory.ts";
import { splitBySize } from "../../support/split.ts";
import { Deadline, pause } from "../../support/time.ts";
import { logAccess } from "../access/log.ts";
import { ApiError } from "../errors.ts";
import { chunkReader } from "../streams/chunk-reader.ts";
import type { Target } from "../target.ts";
import { type Location, remoteness } from "./distances.ts";
import {
  type CallResult,
  isBadRequest,
  isRetried,
  maxMessageBytes,
  type NodeCall,
  type Opening,
  patienceMs,
  type Position,
  readAnswer,
  readError,
  readPosition,
  statusIn,
  unreachable,
} from "./node-call.ts";

/** The outcome of a call to one of several nodes. */
export interface NodeAttempt {
  readonly member: MemberSpecification;
  readonly attempt: CallResult;
}

/** Limits the memory of an isolate that serves many groups. */
const maxGroups = 10_000;
const maxLoggedErrors = 100;
/** How long a node may take to return its status: two round trips around the world. */
export const firstDiscoveryMs = 600;
/** The same for a node that is overloaded. */
export const maxDiscoveryMs = 5000;

export class NodeClient {
  private readonly views = new BoundedMap<string, GroupView>(maxGroups);
  /** The errors of stubs that this isolate has logged. */
  private readonly logged = new BoundedMap<string, true>(maxLoggedErrors);

  /** Where the callers of this isolate are. Null if the platform has not said so. */
  location: Location | null = null;

  view({ group }: Pick<Target, "group">): GroupView {
    return this.views.ensure(group, () => new GroupView());
  }

  /** The position of a group in its last response. The name may be anything that a client has sent. */
  lastPosition(group: string): Position | undefined {
    return this.views.get(group)?.position;
  }

  /** The nodes of a group, as the group last reported them. For an unknown group, the nodes in wrangler.toml. */
  members(target: Target): readonly MemberSpecification[] {
    return this.view(target).members ?? target.members;
  }

  /** The member with this id. If it is unknown here, it may have joined since, so this asks all nodes. */
  async findMember(target: Target, id: string): Promise<MemberSpecification> {
    const find = (): MemberSpecification | undefined => this.members(target).find((member) => member.id === id);
    const known = find();
    if (known !== undefined) return known;
    if (isIdentifier(id)) {
      const call = statusCall(target, Math.min(target.timeoutMs, firstDiscoveryMs));
      const asked = await this.callEach(this.members(target), call);
      const joined = find();
      if (joined !== undefined) return joined;
      if (asked.every(({ attempt }) => attempt.kind === "unreachable" || attempt.kind === "overloaded")) {
        throw noAnswer(asked, `No node responded that could tell whether ${id} is a member of this group.`);
      }
    }
    const ids = this.members(target).map((member) => member.id);
    throw new ApiError("invalid_parameter", `node must be a member of this group: ${ids.join(", ")}.`);
  }

  /** Undefined also if the leader is in doubt. */
  knownLeader(target: Target): MemberSpecification | undefined {
    const view = this.view(target);
    const { leader } = view;
    return leader === null || view.doubts(leader) ? undefined : this.members(target).find(({ id }) => id === leader);
  }

  /**
   * Sorts the nearest nodes first, and those in doubt last. Equally near ones keep their order. A node in doubt is asked for its
   * status from time to time, because no request would find out that it is back.
   */
  byDistance(target: Target, members: readonly MemberSpecification[]): readonly MemberSpecification[] {
    const { location } = this;
    const view = this.view(target);
    const doubted = members.filter(({ id }) => view.doubts(id));
    if (doubted.length > 0 && doubted.length < members.length && view.mayAskDoubted()) {
      const asked = this.callEach(doubted, statusCall({ ...target, memory: undefined }, maxDiscoveryMs));
      target.keepAlive?.(asked);
    }
    const rank = (member: MemberSpecification): number =>
      (doubted.includes(member) ? 2 : 0) + (location === null ? 0 : remoteness(location, member.locationHint));
    return members.toSorted((one, other) => rank(one) - rank(other));
  }

  async call(member: MemberSpecification, call: NodeCall): Promise<CallResult> {
    const startMs = Date.now();
    // A request that waited for its next answer while it holds the last one could wait for itself.
    call.memory?.holdAnswer(undefined);
    const view = this.view(call);
    view.called(member.id, startMs);
    const attempt = await view.bundler.call(member, call);
    if (attempt.kind === "answer" && attempt.share !== undefined) {
      if (call.memory === undefined) attempt.share.release();
      else call.memory.holdAnswer(attempt.share);
    }
    // Other responses wait for further nodes, so they do not measure the latency.
    if (call.path === internalPath.status && attempt.kind === "answer") {
      view.measured(member.id, Date.now() - startMs);
    }
    this.learn(member.id, attempt, call);
    return attempt;
  }

  callEach(members: readonly MemberSpecification[], call: NodeCall): Promise<NodeAttempt[]> {
    return Promise.all(members.map(async (member) => ({ member, attempt: await this.call(member, call) })));
  }

  /** Reads the members from each status, and from refusals of nodes that were removed. */
  learn(node: string, attempt: CallResult | Opening<unknown>, { group, path }: Pick<NodeCall, "group" | "path">): void {
    const view = this.view({ group });
    view.ended(node, attempt.kind !== "unreachable");
    if (attempt.kind === "unreachable" && attempt.error !== undefined) {
      // A node that the platform does not start logs nothing, and its group looks as if it had lost its majority.
      const [reason, platform] = [attempt.error, attempt.platform?.limit ?? null];
      // Internal errors of the platform differ in their references.
      const text = reason.replace(/reference = \S+/, "");
      if (!this.logged.has(text)) logAccess({ event: "call_failed", group, reason, platform });
      this.logged.set(text, true);
    }
    if (attempt.kind === "unreachable" || attempt.kind === "overloaded" || path === memberRecord.path) return;
    const isStatus = attempt.kind === "answer" && (path === internalPath.status || path === internalPath.found);
    const status = isStatus ? statusIn(attempt) : undefined;
    // A quiescent follower would not notice that its leader has failed.
    const isHearsay = status?.quiescent === true && status.leader !== node && status.leader !== view.leader;
    view.see(isHearsay ? { ...attempt.position, leader: view.leader } : attempt.position);
    const members = attempt.kind === "refusal" ? attempt.refusal.members : status?.members;
    const { generation, index } = attempt.position;
    if (members !== undefined) view.learn({ members, index: Number(index), generation });
  }
}

/** The error for calls that no node has answered. It names a limit of the platform instead, if that is the reason. */
export function noAnswer(attempts: readonly NodeAttempt[], sentence: string): ApiError {
  const [platform] = attempts.flatMap(({ attempt }) =>
    attempt.kind === "unreachable" ? (attempt.platform ?? []) : [],
  );
  return new ApiError(
    "unavailable",
    platform?.sentence ?? sentence,
    platform && { facts: { platform: platform.limit } },
  );
}

export function nodeCall(
  { env, group, keepAlive, memory, rate }: Target,
  path: NodeCall["path"],
  body: Uint8Array | null,
  timeoutMs: number,
  consistency: Consistency = "stale",
): NodeCall {
  return { env, group, path, body, consistency, timeoutMs, keepAlive, memory, rate: rate?.take(path) };
}

export function statusCall(target: Target, timeoutMs: number): NodeCall {
  return nodeCall(target, internalPath.status, null, timeoutMs);
}

export async function callNode(
  member: MemberSpecification,
  call: NodeCall,
  readers: ShortBodyReaders,
): Promise<CallResult> {
  const object = objectName(call.group, member.id);
  const request = requestParts(call.body, readers.includes(object));
  const deadline = new Deadline(call.timeoutMs);
  let share: Share | null | undefined;
  try {
    const response = await fetchNode(member, call, request);
    readers.responded(object, response.headers);
    const bytes = Number(response.headers.get(internalHeader.answerBytes));
    if (bytes >= largeAnswerBytes) share = await shareOfAnswer(bytes, call.path, deadline);
    if (share === null) {
      await response.body?.cancel();
      return noMemory(response.headers);
    }
    const result = readAnswer(response.status, response.headers, await readBody(response));
    if (share !== undefined) return withShare(result, share);
    // An object that runs an earlier release again has refused the call because of its method.
    if (request.method === "POST" || !isBadRequest(result)) return result;
    return await callNode(member, { ...call, timeoutMs: deadline.remainingMs }, new ShortBodyReaders());
  } catch (error) {
    share?.release();
    return readError(error);
  }
}

export interface NodeRequest extends Pick<RequestInit, "method" | "body" | "signal"> {
  /** Added to the headers of the call. */
  readonly headers?: Readonly<Record<string, string>>;
  /** Missing: the path of the call. */
  readonly path?: string;
}

/**
 * Sends a request to a node's object, by default a POST that ends with the call's timeout. Each request needs a new stub, because
 * a stub that has failed once may keep failing. Without the platform's retries an error comes at once, and the caller can ask
 * another node.
 */
export function fetchNode(member: MemberSpecification, call: NodeCall, request: NodeRequest = {}): Promise<Response> {
  const options: DurableObjectNamespaceGetDurableObjectOptions = isRetried(call.path)
    ? {}
    : { retry: { maxRetries: 0 } };
  // wrangler.toml may name regions that these types do not know.
  if (member.locationHint !== undefined) options.locationHint = member.locationHint as DurableObjectLocationHint;
  const stub = call.env.RAFT_NODE.getByName(objectName(call.group, member.id), options);
  const { path = call.path, method = "POST", headers, body = null } = request;
  const signal = request.signal ?? AbortSignal.timeout(Math.max(1, call.timeoutMs));
  const { maxStalenessMs, minIndex } = call.bounds ?? {};
  const all: Record<string, string> = {};
  all[internalHeader.group] = call.group;
  all[internalHeader.node] = member.id;
  all[internalHeader.timeoutMs] = String(patienceMs(call.timeoutMs));
  all[internalHeader.consistency] = call.consistency;
  all[internalHeader.clock] = String(Date.now());
  if (call.which !== undefined) all[internalHeader.attempt] = encodeAttempt(call.which);
  if (call.areLines === true) all[linesHeader] = "1";
  if (call.rate !== undefined) all[internalHeader.rate] = call.rate;
  if (call.suspect !== undefined) all[internalHeader.suspect] = call.suspect;
  if (call.doubted !== undefined) all[internalHeader.doubted] = call.doubted;
  if (maxStalenessMs !== undefined) all[internalHeader.maxStalenessMs] = String(maxStalenessMs);
  if (minIndex !== undefined) all[internalHeader.minIndex] = String(minIndex);
  return stub.fetch(internalOrigin + path, { method, headers: Object.assign(all, headers), body, signal });
}

/** The part of its time that a call may wait for the memory of its answer. It needs the rest to receive it. */
const memoryWaitPart = 0.8;

/**
 * Waits until the isolate has memory for an answer, which its node holds meanwhile. Null if a read has waited in vain. A write
 * has taken effect, so it gets its result all the same.
 */
async function shareOfAnswer(bytes: number, path: NodeCall["path"], deadline: Deadline): Promise<Share | null> {
  const share = isolate.memory().share("responses");
  const isTaken = await share.take(answerCopies * bytes, memoryWaitPart * deadline.remainingMs);
  if (!isTaken && path === internalPath.query) return null;
  share.hold(answerCopies * bytes);
  return share;
}

function noMemory(headers: Headers): CallResult {
  const message = "other large responses are using the memory of this Worker";
  const refusal = { code: "no_memory", message, ambiguous: false } as const;
  return { kind: "refusal", refusal, position: readPosition(headers) };
}

function withShare(result: CallResult, share: Share): CallResult {
  if (result.kind === "answer") return { ...result, share };
  share.release();
  return result;
}

/** The longest time that a call waits for others. */
const maxWaitMs = 5;
/** A request without a response after this time no longer delays other calls: its client may have disconnected. */
const maxBusyMs = 100;
/** Larger calls go alone: the cost of a request hardly counts for them. */
const maxBundledBytes = 64 * 1024;
/**
 * The platform ends all work of a request 30 seconds after its client has left or has its response (Workers docs, "Context",
 * 2026-12). A call that may take longer goes alone, because the request that sends the others' calls may be over by then.
 */
const maxBundledMs = 25_000;
/** Reads and writes have a lane each, at every node of a group that has led. */
const maxLanes = 16;
/** How long an object that runs an earlier release gets no bundles. */
const unsupportedMs = 60_000;

export interface WaitingCall {
  readonly call: NodeCall;
  readonly deadline: Deadline;
  readonly settle: (attempt: CallResult) => void;
}

/** The calls of one kind to one object. */
interface Lane {
  /** The last request that was sent, until its response arrives. */
  latest: { readonly sentAtMs: number } | null;
  waiting: WaitingCall[];
  /** The caller that will send the waiting calls, and the function that wakes it. */
  sender: { readonly sinceMs: number; readonly wake: () => void } | null;
}

/**
 * Each request costs the leader's object about as much as a write does, and an object takes only about 1,000 requests a
 * second. So a single call is sent at once. While it is in flight, further calls queue up, and are then sent together.
 *
 * The platform cancels the work of a request when its client disconnects. So the caller that sends the others' calls is kept
 * alive, and each caller has its own timer. If a bundle is lost, each caller gets `unreachable`, as for a lost call.
 */
export class CallBundler {
  private readonly lanes = new BoundedMap<string, Lane>(maxLanes);
  /** Until when a node gets no bundles. */
  private readonly unsupported = new Map<string, number>();
  private readonly readers = new ShortBodyReaders();

  async call(member: MemberSpecification, call: NodeCall): Promise<CallResult> {
    if (call.keepAlive === undefined || !isBundled(call) || Date.now() < (this.unsupported.get(member.id) ?? 0)) {
      return callNode(member, call, this.readers);
    }
    const lane = this.lanes.ensure(`${call.path} ${member.id}`, () => ({ latest: null, waiting: [], sender: null }));
    const nowMs = Date.now();
    const isBusy = lane.latest !== null && nowMs - lane.latest.sentAtMs < maxBusyMs;
    if (!isBusy && lane.waiting.length === 0) {
      return await this.occupy(lane, () => callNode(member, call, this.readers));
    }
    const deadline = new Deadline(call.timeoutMs);
    const { promise: answer, resolve: settle } = Promise.withResolvers<CallResult>();
    const timer = setTimeout(() => settle({ kind: "unreachable", reason: "timeout" }), call.timeoutMs);
    lane.waiting.push({ call, deadline, settle });
    // If the sender has not sent by now, the platform has ended its request.
    const hasSender = lane.sender !== null && nowMs - lane.sender.sinceMs < maxBusyMs;
    if (!hasSender) call.keepAlive(this.sendWaiting(lane, member, call));
    const result = await answer;
    clearTimeout(timer);
    if (!isBadRequest(result)) return result;
    return await callNode(member, { ...call, timeoutMs: deadline.remainingMs }, this.readers);
  }

  /** Makes a request of this lane. Its response wakes the sender of the waiting calls. */
  private async occupy<Result>(lane: Lane, request: () => Promise<Result>): Promise<Result> {
    const own = { sentAtMs: Date.now() };
    lane.latest = own;
    try {
      return await request();
    } finally {
      if (lane.latest === own) lane.latest = null;
      lane.sender?.wake();
    }
  }

  /** Waits for the response to the previous request, and then sends all waiting calls. */
  private async sendWaiting(lane: Lane, member: MemberSpecification, call: NodeCall): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const own = { sinceMs: Date.now(), wake: resolve };
    lane.sender = own;
    setTimeout(resolve, maxWaitMs);
    await promise;
    // The clients that have just received a response send their next requests, which join this bundle.
    await pause(0);
    if (lane.sender === own) lane.sender = null;
    const calls = lane.waiting.filter(({ deadline }) => deadline.remainingMs > 0);
    lane.waiting = [];
    // The leader would refuse some of the writes in a larger bundle.
    const bundles = splitBySize(calls, maxBatchBytes, (one) => one.call.body?.length ?? 0, maxBundledCalls);
    await Promise.all(bundles.map((bundle) => this.occupy(lane, () => this.send(member, call, bundle))));
  }

  private async send(member: MemberSpecification, call: NodeCall, calls: readonly WaitingCall[]): Promise<void> {
    const unanswered = await sendBundle(member, call, calls);
    if (isBadRequest(unanswered)) this.unsupported.set(member.id, Date.now() + unsupportedMs);
    for (const { settle } of calls) settle(unanswered);
  }
}

function isBundled({ path, consistency, body, timeoutMs }: NodeCall): boolean {
  const isKnown = path === internalPath.propose || (path === internalPath.query && consistency === "linearizable");
  return isKnown && body !== null && body.length <= maxBundledBytes && timeoutMs <= maxBundledMs;
}

/** Settles each call with its answer. Returns the outcome of those without one. */
async function sendBundle(
  member: MemberSpecification,
  { env, group, path }: NodeCall,
  calls: readonly WaitingCall[],
): Promise<CallResult> {
  const timeoutMs = Math.max(...calls.map(({ deadline }) => deadline.remainingMs));
  const request: NodeCall = { env, group, path, body: null, consistency: "linearizable", timeoutMs };
  const deadline = new Deadline(timeoutMs);
  /** That of the answer which is arriving. */
  let share: Share | null = null;
  try {
    const bundle = encodeBundle(calls.map(toBundled));
    const response = await fetchNode(member, request, { path: internalPath.bundle, body: bundle });
    const { status, headers, body } = response;
    if (status !== 200 || headers.get(internalHeader.node) === null || body === null) {
      const refused = readAnswer(status, headers, new Uint8Array(await response.arrayBuffer()));
      return refused.kind === "answer" ? unreachable : refused;
    }
    const reader = chunkReader(body as ReadableStream<Uint8Array>);
    const parts = new PartsReader(maxMessageBytes);
    for (let chunk = await reader.read(); chunk !== undefined; chunk = await reader.read()) {
      for (const part of parts.take(chunk)) {
        const answer = decodeBundledAnswer(part);
        const result = toResult(answer, member.id);
        calls[answer.callIndex]?.settle(share === null ? result : withShare(result, share));
        share = null;
      }
      if (share !== null || parts.openBytes < largeAnswerBytes) continue;
      share = await shareOfAnswer(parts.openBytes, path, deadline);
      if (share !== null) continue;
      await reader.cancel();
      return noMemory(headers);
    }
    return unreachable;
  } catch (error) {
    return readError(error);
  } finally {
    share?.release();
  }
}

function toBundled({ call, deadline }: WaitingCall): BundledCall {
  return {
    kind: call.path === internalPath.query ? "query" : "propose",
    body: call.body ?? new Uint8Array(0),
    timeoutMs: patienceMs(deadline.remainingMs),
    attempt: call.which ?? null,
    minIndex: call.bounds?.minIndex ?? 0,
    rate: call.rate ?? "",
  };
}

function toResult({ term, index, generation, leader, outcome }: BundledAnswer, node: string): CallResult {
  const position = { node, term: String(term), index: String(index), generation, leader };
  if (outcome.done) return { kind: "answer", body: outcome.result, position };
  const { code, message, ambiguous } = outcome;
  return { kind: "refusal", refusal: { code, message, ambiguous, members: [] }, position };
}

/** The members of a group at `index`, up to which the reporting node had applied the log. */
export interface GroupMembers {
  readonly members: readonly MemberSpecification[];
  readonly index: number;
  readonly generation: number;
}

/** Nodes with latencies within one such step count as equally near. */
const sameMs = 20;
/** An overloaded leader has work for longer than this, so it does not run out of work during the pause. */
const overloadPauseMs = 100;
const maxDiscoveries = 4;
const recordPauseMs = 5000;
/** A node is in doubt if it has answered no call for so long: more than a write around the world takes. */
const maxSilenceMs = 400;

/** Holds all that this isolate knows of one group. */
export class GroupView {
  readonly bundler = new CallBundler();
  /** From the last response. */
  position: Position | undefined;
  /** Null if no leader was named, or the named one has failed since. */
  leader: string | null = null;
  /** Null while only the nodes in wrangler.toml are known. */
  private reported: GroupMembers | null = null;
  private readonly roundTripsMs = new Map<string, number>();
  /** For each node, when the first call since its last response began. Negative infinity after a failed call. */
  private readonly silentSinceMs = new BoundedMap<string, number>(maxLanes);
  private doubtedAskedAtMs = Number.NEGATIVE_INFINITY;
  private readonly pausedUntilMs = { reads: 0, writes: 0 };
  private recordReadAtMs = Number.NEGATIVE_INFINITY;
  /** The platform may drop a request whose client has left. Its discovery then counts until its deadline. */
  private discoveries: readonly { readonly untilMs: number }[] = [];

  /** Records the position in a response, unless a later term is known. */
  see(position: Position): void {
    const known = this.position ?? position;
    const since = position.generation - known.generation;
    // A node that a recovery has excluded may still respond, and its old group may even have a later term.
    if (since < 0 || (since === 0 && Number(position.term) < Number(known.term))) return;
    this.position = position;
    this.leader = position.leader;
  }

  /** Forgets this node as leader. Does nothing if another leader is known by now. */
  forgetLeader(node: string): void {
    if (this.leader === node) this.leader = null;
  }

  /** The nodes as the group last reported them. */
  get members(): readonly MemberSpecification[] | undefined {
    return this.reported?.members;
  }

  /** Records the members, unless later ones are known. */
  learn(members: GroupMembers): void {
    const { generation = 0, index = -1 } = this.reported ?? {};
    const isLater = members.generation > generation || (members.generation === generation && members.index >= index);
    if (isLater && members.members.length > 0) this.reported = members;
  }

  /** Starts again with the nodes in wrangler.toml, because no known member responds. */
  forgetMembers(): void {
    this.reported = null;
  }

  /** Whether a request may ask the group's record of members now. All others use what that one finds. */
  mayReadRecord(): boolean {
    if (Date.now() - this.recordReadAtMs < recordPauseMs) return false;
    this.recordReadAtMs = Date.now();
    return true;
  }

  called(node: string, nowMs: number): void {
    if (!this.silentSinceMs.has(node)) this.silentSinceMs.set(node, nowMs);
  }

  ended(node: string, hasResponded: boolean): void {
    if (hasResponded) this.silentSinceMs.delete(node);
    else this.silentSinceMs.set(node, Number.NEGATIVE_INFINITY);
  }

  /** Whether a node has failed a call or is silent. Any response of the node ends the doubt. */
  doubts(node: string): boolean {
    const sinceMs = this.silentSinceMs.get(node);
    return sinceMs !== undefined && Date.now() - sinceMs > maxSilenceMs;
  }

  mayAskDoubted(): boolean {
    if (Date.now() - this.doubtedAskedAtMs < maxDiscoveryMs) return false;
    this.doubtedAskedAtMs = Date.now();
    return true;
  }

  /** Records the latency of a response that waited for nothing else. */
  measured(node: string, afterMs: number): void {
    // The object may have had to start first, so one slow response has a limited effect.
    this.roundTripsMs.set(node, ((this.roundTripsMs.get(node) ?? afterMs) + afterMs) / 2);
  }

  /** Sorts the nearest nodes first and unknown ones last. Equally near nodes have a random order. */
  nearest(members: readonly MemberSpecification[]): MemberSpecification[] {
    const distances = members.map((member) => {
      const roundTripMs = this.roundTripsMs.get(member.id) ?? Number.POSITIVE_INFINITY;
      return { member, distance: Math.floor(roundTripMs / sameMs), chance: Math.random() };
    });
    distances.sort((one, other) => one.distance - other.distance || one.chance - other.chance);
    return distances.map(({ member }) => member);
  }

  /**
   * Records that the leader had too many requests. A refusal costs the leader time that it needs for the accepted requests,
   * and its object gets only about 1,000 requests a second. So for a moment this isolate refuses further requests itself.
   */
  overloaded(kind: "reads" | "writes"): void {
    this.pausedUntilMs[kind] = Date.now() + overloadPauseMs;
  }

  isOverloaded(kind: "reads" | "writes"): boolean {
    return Date.now() < this.pausedUntilMs[kind];
  }

  /**
   * Runs a search for the leader, unless enough are running. Each search calls all nodes. Without a leader, thousands of
   * requests would repeat that several times a second, and keep the nodes from their election. So the others pause, and then
   * see what the searches have found. No request waits for another one's calls, because these end with that request.
   */
  async discover<Found>(timeoutMs: number, search: () => Promise<Found>): Promise<Found | undefined> {
    const nowMs = Date.now();
    const running = this.discoveries.filter(({ untilMs }) => untilMs > nowMs);
    if (running.length >= maxDiscoveries) return undefined;
    const own = { untilMs: nowMs + timeoutMs };
    this.discoveries = [...running, own];
    try {
      return await search();
    } finally {
      this.discoveries = this.discoveries.filter((other) => other !== own);
    }
  }
}
