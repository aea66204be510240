/**
 * Calls nodes, and learns the term, log index, leader and members of their group from the responses.
 *
 * `NodeClient` does not retry. It records the outcome of a call in the `GroupView` of that group, from which later
 * requests choose their nodes.
 *
 * The platform lets a request have six calls open, and queues further ones. A call to a node that hangs keeps its place
 * until its timeout, so much of this class avoids calling such a node twice. If no known node responds, the group may
 * have moved. The client then asks the group's records of members.
 */

import { identifiersIn, regions } from "../../support/settings/env.ts";
import { type Consistency, internalPath, maxAttemptMs, type MemberSpecification } from "../../node/protocol/calls.ts";
import { encodeJson, parseJson } from "../../support/json/json.ts";
import { type DeletedRefusal, epochOf, memberRecord, regionalRecord } from "../../node/protocol/membership.ts";
import { isCallerLimit } from "../../node/protocol/platform-refusals.ts";
import { inPlugin, isInVitestPlugin } from "../../support/platform/known-data.ts";
import { BoundedMap } from "../../support/memory/bounded-map.ts";
import { estimateRoundTripMs, type Location, locationOf, remoteness } from "../../support/platform/distances.ts";
import { Deadline, pause } from "../../support/time/time.ts";
import { logAccess } from "../base/log.ts";
import type { Target } from "../base/target.ts";
import { FailureReports } from "./failure-reports.ts";
import { GroupView } from "./group-view.ts";
import { walkMembers } from "./health/member-walk.ts";
import { maxSilenceMs, type NodeHealth, promptMs, receptionOf, recordSignal } from "./health/node-health.ts";
import { probeNominee } from "./health/nominee-probe.ts";
import { isOneTooMany, shareOfSearch } from "./inquiries.ts";
import { type AskMonitor, RequestLog } from "./request-log.ts";
import { firstDiscoveryMs, maxDiscoveryMs } from "./retry-policy.ts";
import { RetrySlots } from "./transport/call-window.ts";
import { ageOf, Backlog, callerOf, mayBeBlocked } from "./transport/caller.ts";
import {
  type CallResult,
  isMember,
  isOfSender,
  isTimeout,
  type NodeCall,
  type Opening,
  type Position,
  statusIn,
  timedOut,
} from "./transport/node-call.ts";

/**
 * The calls for a status that a request has left open, by node. The request reuses them, because further calls to nodes
 * that hang would soon take all six of its calls.
 */
export type OpenCalls = Map<string, Promise<CallResult>>;

export interface NodeAttempt {
  readonly member: MemberSpecification;
  readonly attempt: CallResult;
}

interface RecordSearch {
  readonly skipsRegions?: boolean;
  /** Whether this status of a recorded node ends the wait for the others. */
  readonly until?: (result: CallResult) => boolean;
}

/** Limits the memory of an isolate that serves many groups. */
const maxGroups = 10_000;
const maxLoggedErrors = 100;
/** The most nodes whose round trips `reconsider` measures at once. That leaves the request two of its six calls. */
const maxMeasured = 4;
const slotPollMs = 50;

/**
 * The addresses of a group's regional records of members. They are called as nodes are, so they have the form of
 * members. The first call to an object decides where it runs, so each call names the region.
 */
export const regionalRecords = regions.map((region): MemberSpecification => {
  return { id: regionalRecord(region), role: "voter", locationHint: region };
});

export class NodeClient {
  readonly retrySlots = new RetrySlots();
  readonly backlog = new Backlog();
  readonly log: RequestLog;
  readonly failures: FailureReports;
  private readonly askMonitor: AskMonitor | undefined;
  private readonly views = new BoundedMap<string, GroupView>(maxGroups);
  /** Only in Cloudflare's vitest plugin: the number of resets before these views. */
  private resets = isInVitestPlugin() ? inPlugin().resets : undefined;
  /** The errors of stubs that this isolate has logged. */
  private readonly logged = new BoundedMap<string, true>(maxLoggedErrors);
  private probeEndsMs = 0;

  /** Where the callers of this isolate are. Null if the platform has not said so. */
  location: Location | null = null;
  /**
   * The methods of a replicated class that only read, from the last status. All groups of one client have the same
   * class.
   */
  readMethods: readonly string[] | undefined;
  /** `HostedMachine.keepsResults`, from the same status. */
  keepsResults = false;

  constructor(askMonitor?: AskMonitor) {
    this.log = new RequestLog((target, sinceMs) => this.silentMembers(target, sinceMs), askMonitor);
    this.failures = new FailureReports(askMonitor);
    this.askMonitor = askMonitor;
  }

  /**
   * Makes the next health survey ask this group again, after a request has failed that the group should have served.
   * The deployment's monitor keeps its report on an idle group until a node announces that it has woken, and a node
   * that is down announces nothing.
   * @internal
   */
  outdateReport({ env, group, keepAlive, isMonitored = false }: Target): void {
    if (this.askMonitor === undefined || keepAlive === undefined || !isMonitored) return;
    if (this.view({ group }).may("announceFailure")) keepAlive(this.askMonitor(env, { kind: "woke", group }));
  }

  view({ group }: Pick<Target, "group">): GroupView {
    // A view would ignore the leaders of a group that has begun again at its first term.
    if (this.resets !== undefined && this.resets !== inPlugin().resets) {
      this.resets = inPlugin().resets;
      this.views.clear();
    }
    return this.views.ensure(group, () => new GroupView((sinceMs) => this.backlog.mayHold(group, sinceMs)));
  }

  /** The position of a group in its last response. The name may be anything that a client has sent. */
  lastPosition(group: string): Position | undefined {
    return this.views.get(group)?.position;
  }

  /** The nodes of a group, as the group last reported them. For an unknown group, the nodes in wrangler.toml. */
  members(target: Target): readonly MemberSpecification[] {
    return this.view(target).members ?? target.members;
  }

  /**
   * The members whose last call from this isolate has failed, or is overdue. An open call from before `sinceMs` does not count,
   * because its request may have ended before the response arrived.
   */
  silentMembers(target: Target, sinceMs: number): readonly MemberSpecification[] {
    const view = this.view(target);
    return this.members(target).filter(
      ({ id }) => view.doubts(id) && (view.node(id).hasFailed || view.node(id).silentSinceMs >= sinceMs),
    );
  }

  /** Any node with this id, with its region if it is a known member. */
  member(target: Target, id: string): MemberSpecification {
    return this.members(target).find((member) => member.id === id) ?? { id, role: "voter" };
  }

  /** Undefined also if the leader is in doubt. */
  knownLeader(target: Target): MemberSpecification | undefined {
    const view = this.view(target);
    const { leader } = view;
    return leader === null || view.doubts(leader) ? undefined : this.members(target).find(({ id }) => id === leader);
  }

  /** The leader that only a quiescent follower has named, while its own response may still come in time. */
  presumedLeader(target: Target): MemberSpecification | undefined {
    const view = this.view(target);
    const isAwaited = (id: string): boolean => view.node(id).silentSinceMs < Infinity && !view.doubts(id);
    return this.members(target).find(({ id }) => id === view.restingLeader && isAwaited(id));
  }

  /**
   * Sorts the nearest nodes first, then slow and stranded ones (see `node-health.ts`), and those in doubt last. Equally
   * near ones keep their order. A node that is slow or in doubt gets no requests that would show its recovery, so this
   * asks it for its status from time to time.
   */
  byDistance(target: Target, members: readonly MemberSpecification[]): readonly MemberSpecification[] {
    const { location } = this;
    const view = this.view(target);
    const penalties = { doubted: 4, stranded: 2, slow: 2, healthy: 0 };
    const doubted = members.filter(({ id }) => penalties[view.verdict(id)] > 0 && view.verdict(id) !== "stranded");
    if (doubted.length > 0 && doubted.length < members.length && view.may("askDoubted")) {
      // A search calls the same nodes. Two calls to each of three that hang would hold all six of the request.
      const chosen =
        doubted.length < 3 ? doubted : [doubted[Math.floor(Math.random() * doubted.length)] as MemberSpecification];
      const asked = this.callEach(chosen, statusCall({ ...target, memory: undefined }, maxDiscoveryMs));
      target.keepAlive?.(asked);
    }
    const rank = (member: MemberSpecification): number =>
      penalties[view.verdict(member.id)] +
      (location === null ? 0 : remoteness(location, locationOf(member.locationHint)));
    return members.toSorted((one, other) => rank(one) - rank(other));
  }

  /** The same for reads. Without a location, the measured round trips decide. */
  forReading(target: Target, members: readonly MemberSpecification[]): readonly MemberSpecification[] {
    const view = this.view(target);
    const measured = () => members.toSorted((one, other) => view.remoteness(one.id) - view.remoteness(other.id));
    return this.byDistance(target, this.location === null ? measured() : members);
  }

  /**
   * Checks in the background whether this node is still the best one for reads. Called when it has served a read, or
   * has opened a stream late. Its status shows whether the group has a nearer member by now, and whether a late
   * response was the fault of the node or of the read. An isolate without a location measures the other members
   * instead.
   */
  reconsider(target: Target, member: MemberSpecification, tookMs: number): void {
    const view = this.view(target);
    const usual = this.location === null ? "measureAll" : "learnMembers";
    const reason = tookMs > maxSilenceMs ? "measureLate" : usual;
    if (target.keepAlive === undefined || callerOf(target).isNode || !view.may(reason)) return;
    const call = statusCall({ ...target, memory: undefined }, maxDiscoveryMs);
    if (reason !== "measureAll") return target.keepAlive(this.call(member, call));
    const others = this.members(target).filter(({ id }) => id !== member.id && !view.doubts(id));
    others.sort((one, other) => view.remoteness(other.id) - view.remoteness(one.id));
    target.keepAlive(this.callEach(others.slice(0, maxMeasured), { ...call, timeoutMs: firstDiscoveryMs }));
  }

  /**
   * The location that calls name, so that the leadership can move towards the callers. The platform gives a binding no
   * location. It then names the region of its quickest node, but only if that node is clearly nearer than the leader:
   * by at least half of the estimated round trip between the two.
   */
  locationFor(target: Target): Location | null {
    if (this.location !== null) return this.location;
    // A move needs probes, which would take half of the six calls that a Durable Object has for all its work.
    if (!callerOf(target).isWorker) return null;
    const view = this.view(target);
    if (view.leader === null || view.remoteness(view.leader) === 0) return null;
    const msTo = ({ id }: MemberSpecification): number => view.node(id).quickestMs;
    const leader = this.member(target, view.leader);
    const quickest = this.members(target).reduce((best, next) => (msTo(next) < msTo(best) ? next : best), leader);
    const [near, far] = [locationOf(quickest.locationHint), locationOf(leader.locationHint)];
    if (near === undefined || far === undefined || msTo(leader) === Infinity) return null;
    return msTo(leader) - msTo(quickest) >= estimateRoundTripMs(near, far) / 2 ? near : null;
  }

  call(member: MemberSpecification, call: NodeCall): Promise<CallResult> {
    if (call.path !== internalPath.status) return this.callNow(member, call);
    return mayBeBlocked(call) ? this.askOneAtATime(member, call) : this.askStatus(member, call);
  }

  /**
   * A call that has timed out stays in the platform's queue. If that queue is why a node is silent, the searches of many
   * isolates would keep it full. So after a timeout in a crowd, that node gets no such call for some time.
   */
  private async askStatus(member: MemberSpecification, call: NodeCall): Promise<CallResult> {
    const view = this.view(call);
    const node = view.node(member.id);
    if (ageOf(node.missedAtMs ?? -Infinity) < maxAttemptMs && view.doubts(member.id)) {
      await pause(Math.min(call.timeoutMs, firstDiscoveryMs));
      return timedOut;
    }
    const result = await this.callNow(member, call);
    if (isTimeout(result) && view.isCrowded) node.missedAtMs = Date.now();
    return result;
  }

  /**
   * Asks a node for its status, but a node in doubt only one call at a time. One request can search, report and check
   * at the same time. If each of these asked a node that hangs, two such nodes would take all its six calls. The
   * platform may end the open call with its request, so others wait for it for at most a second.
   */
  private async askOneAtATime(member: MemberSpecification, call: NodeCall): Promise<CallResult> {
    const view = this.view(call);
    const node = view.node(member.id);
    const deadline = new Deadline(call.timeoutMs);
    const isTaken = (): boolean => ageOf(node.openStatus?.sinceMs ?? -Infinity) < promptMs && view.doubts(member.id);
    let { timeoutMs } = call;
    while (isTaken()) {
      await pause(Math.min(slotPollMs, timeoutMs));
      timeoutMs = deadline.remainingMs;
      if (timeoutMs <= 0) return timedOut;
    }
    const own = { sinceMs: Date.now() };
    if (view.blocked.find(call) === undefined) node.openStatus = own;
    const result = await this.askStatus(member, { ...call, timeoutMs });
    if (node.openStatus === own) node.openStatus = undefined;
    return result;
  }

  private async callNow(member: MemberSpecification, call: NodeCall): Promise<CallResult> {
    const startMs = Date.now();
    // The request's previous answer stops counting here. If it kept that memory while it waits for the memory of the
    // next one, it could wait for itself.
    call.memory?.holdAnswer(undefined);
    const view = this.view(call);
    const node = view.node(member.id);
    const admitted = node.window?.sent ?? 0;
    recordSignal(node, "called", startMs, startMs);
    const marked = member.id === view.leader && view.isShedding ? { ...call, isShedding: true } : call;
    const attempt = await this.send(member, this.withReception(marked, node, startMs));
    if ("position" in attempt) node.window?.responded(admitted);
    if ("position" in attempt && mayBeBlocked(call)) this.backlog.answered(call.group, startMs);
    if (attempt.kind === "answer" && attempt.nominee !== undefined) this.probe(call, member, attempt.nominee);
    if (attempt.kind === "answer" && attempt.share !== undefined) {
      if (call.memory === undefined) attempt.share.release();
      else call.memory.holdAnswer(attempt.share);
    }
    // Other responses wait for further nodes, so they do not measure the latency.
    if (call.path === internalPath.status && attempt.kind === "answer") {
      view.signal(member.id, "measured", startMs);
    }
    this.learn(member.id, attempt, call, startMs);
    // A node that knows only of the deletion of an earlier group has nothing to say about this one.
    const isOutdated = call.path === internalPath.status && (deletedEpochIn(attempt) ?? view.epoch) < view.epoch;
    return isOutdated ? { kind: "unreachable", reason: "empty" } : attempt;
  }

  /**
   * Checks in the background whether this isolate reaches the voter that a leader has nominated as its successor.
   * Callers that share their six calls do that for one group at a time. The platform may have dropped a running probe,
   * so it counts only until a deadline.
   */
  private probe(call: NodeCall, leader: MemberSpecification, nominee: string): void {
    if (call.keepAlive === undefined || (mayBeBlocked(call) && Date.now() < this.probeEndsMs)) return;
    this.probeEndsMs = Date.now() + maxDiscoveryMs;
    call.keepAlive(probeNominee(this.view(call).bundler, call, leader, nominee).then(() => (this.probeEndsMs = 0)));
  }

  private withReception(call: NodeCall, health: NodeHealth, nowMs: number): NodeCall {
    const reception = receptionOf(health, nowMs);
    if (reception === "clear") return call;
    return reception === "lossy"
      ? { ...call, isLossy: true, from: call.from ?? this.location }
      : { ...call, isUnheard: true };
  }

  /** Makes a call within the limits of searches. */
  private async send(member: MemberSpecification, call: NodeCall): Promise<CallResult> {
    if (isOneTooMany(call)) {
      await pause(Math.min(call.timeoutMs, promptMs));
      return timedOut;
    }
    const share = shareOfSearch(call);
    const result = await this.view(call).bundler.call(member, call);
    if (result.kind === "unreachable" && isCallerLimit(result.platform)) this.view(call).blocked.add(call);
    share?.release();
    return result;
  }

  /**
   * Whether the group was created again after the deletion that these nodes report. The nodes in wrangler.toml can
   * still report that deletion if they were away or emptied, while the new group runs on other nodes.
   */
  async hasSuccessor(target: Target, timeoutMs: number, attempts: readonly CallResult[]): Promise<boolean> {
    const deleted = attempts.flatMap((attempt) => deletedEpochIn(attempt) ?? []);
    if (deleted.length === 0) return false;
    const read = nodeCall(target, memberRecord.path, encodeJson([]), timeoutMs);
    await this.call({ id: memberRecord.node, role: "voter" }, read);
    return this.view(target).epoch > Math.max(...deleted);
  }

  /** Makes a call that opens a stream. */
  async open<Stream>(
    target: Target,
    member: MemberSpecification,
    call: NodeCall,
    open: (call: NodeCall) => Promise<Opening<Stream>>,
  ): Promise<Opening<Stream>> {
    const startMs = Date.now();
    const { window } = this.view(call).node(member.id);
    const admitted = window?.sent ?? 0;
    const opening = await open({ ...call, isUnheard: this.view(call).isUnheard(member.id) });
    if ("position" in opening) window?.responded(admitted);
    this.learn(member.id, opening, call, startMs);
    const tookMs = Date.now() - startMs;
    if (opening.kind === "open" && tookMs > maxSilenceMs) this.reconsider(target, member, tookMs);
    return opening;
  }

  callUnlessOpen(member: MemberSpecification, call: NodeCall, openCalls: OpenCalls): Promise<CallResult> {
    return openCalls.getOrInsertComputed(member.id, () =>
      this.call(member, call).finally(() => openCalls.delete(member.id)),
    );
  }

  callEach(members: readonly MemberSpecification[], call: NodeCall): Promise<NodeAttempt[]> {
    return Promise.all(members.map(async (member) => ({ member, attempt: await this.call(member, call) })));
  }

  /**
   * Asks the other nodes that have ever joined the group. It may have moved to them, while the nodes that should point there
   * are down, or have lost their data. The main record may be away or incomplete, so those of the regions are read with it.
   */
  async askRecorded(
    target: Target,
    timeoutMs: number,
    { skipsRegions = false, until = () => false }: RecordSearch = {},
  ): Promise<void> {
    const view = this.view(target);
    if (!view.may("readRecord")) return;
    const read = { ...statusCall(target, timeoutMs), path: memberRecord.path, body: encodeJson([]) };
    const main = this.call({ id: memberRecord.node, role: "voter" }, read).then(recordedIn);
    const askRegions = () => regionalRecords.map((one) => this.send(one, read).then(recordedIn));
    await walkMembers({
      seeds: [],
      records: [main, ...(skipsRegions ? [] : view.readRegions(askRegions))],
      skipped: this.members(target).map(({ id }) => id),
      ask: (id) => this.call({ id, role: "voter" }, statusCall(target, timeoutMs)),
      until,
      keepAlive: target.keepAlive,
    });
  }

  /** Learns the members of a group that has not named them yet, from the first of these nodes that responds, or from its records. */
  async findMembers(target: Target, founders: readonly MemberSpecification[], openCalls: OpenCalls): Promise<void> {
    const view = this.view(target);
    if (view.members !== undefined || !view.may("findMembers")) return;
    const background = { ...target, memory: undefined };
    const areKnown = (): boolean => view.members !== undefined;
    await walkMembers({
      seeds: founders.map(({ id }) => id),
      ask: (id) => this.callUnlessOpen(this.member(target, id), statusCall(background, firstDiscoveryMs), openCalls),
      until: areKnown,
      keepAlive: target.keepAlive,
    });
    if (!areKnown()) await this.askRecorded(background, firstDiscoveryMs, { until: isMember });
  }

  /** Reads the members from each status, and from refusals of nodes that were removed. */
  private learn(
    node: string,
    attempt: CallResult | Opening<unknown>,
    { group, path, timeoutMs }: NodeCall,
    startMs: number,
  ): void {
    const view = this.view({ group });
    // The platform's refusal is no response. If no call gets through, the node comes into doubt like a silent one.
    if (attempt.kind === "overloaded") return;
    // The caller's impatience is no failure of the node, which only remains silent.
    if (isTimeout(attempt) && (timeoutMs < firstDiscoveryMs || this.backlog.mayHold(group, startMs))) return;
    if (isTimeout(attempt) && node === view.leader && view.isLeaderBusy) return;
    if (attempt.kind !== "unreachable") view.signal(node, "responded", startMs);
    else view.signal(node, isOfSender(attempt) ? "withdrawn" : "failed", startMs);
    if (attempt.kind === "unreachable" && attempt.error !== undefined) {
      // A node that the platform does not start logs nothing, and its group looks as if it had lost its majority.
      const [reason, platform] = [attempt.error, attempt.platform?.limit ?? null];
      // Internal errors of the platform differ in their references.
      const text = reason.replace(/reference = \S+/, "");
      if (!this.logged.has(text)) logAccess({ event: "call_failed", group, reason, platform });
      this.logged.set(text, true);
    }
    if (attempt.kind === "unreachable") return;
    if (path === memberRecord.path) return view.seeEpoch(attempt.position.generation);
    const isDeleted = attempt.kind === "refusal" && attempt.refusal.code === "deleted";
    if (isDeleted || path === internalPath.delete) view.deletions += 1;
    const isStatus = attempt.kind === "answer" && (path === internalPath.status || path === internalPath.found);
    const status = isStatus ? statusIn(attempt) : undefined;
    if (status !== undefined) {
      view.seeEpoch(epochOf(status.groupId));
      view.node(node).failedEntry = status.failed;
      this.readMethods = status.readMethods;
      this.keepsResults = status.keepsResults === true;
    }
    const isHearsay = status?.quiescent === true && status.leader !== node && status.leader !== view.leader;
    view.restingLeader = isHearsay ? status.leader : null;
    const namesNone = path === internalPath.quorumRead && attempt.position.leader === null && node !== view.leader;
    view.see(isHearsay || namesNone ? { ...attempt.position, leader: view.leader } : attempt.position);
    const members = attempt.kind === "refusal" ? attempt.refusal.members : status?.members;
    const { generation, index } = attempt.position;
    if (members !== undefined) view.learn({ members, index: Number(index), generation });
  }
}

function recordedIn(record: CallResult): readonly string[] {
  return record.kind === "answer" ? identifiersIn(parseJson(record.body)) : [];
}

/** Undefined unless the node reports a deletion and names its epoch. */
function deletedEpochIn(attempt: CallResult): number | undefined {
  return attempt.kind === "refusal" ? (attempt.refusal as Partial<DeletedRefusal>).epoch : undefined;
}

/** @internal */
export function nodeCall(
  { env, group, keepAlive, memory, rate, hasFewCalls, machine }: Target,
  path: NodeCall["path"],
  body: Uint8Array | null,
  timeoutMs: number,
  consistency: Consistency = "stale",
): NodeCall {
  const taken = rate?.take(path);
  return { env, group, path, body, consistency, timeoutMs, keepAlive, memory, hasFewCalls, machine, rate: taken };
}

export function statusCall(target: Target, timeoutMs: number): NodeCall {
  return { ...nodeCall(target, internalPath.status, null, timeoutMs), mayGiveWay: callerOf(target).isNode };
}
