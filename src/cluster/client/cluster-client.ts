/** Client of Raft groups for the Worker: it authorizes each request, and repeats it until a node serves it. */

import { encodeBase64Url } from "../../bytes/base64.ts";
import { isUrgentCommand, isUrgentQuery } from "../../kv/urgent.ts";
import {
  type Consistency,
  internalHeader,
  internalPath,
  type MemberSpecification,
  type ReadBounds,
} from "../../protocol/calls.ts";
import { encodeJson } from "../../protocol/json.ts";
import { endsAtHeader, limitedMark } from "../../protocol/stream.ts";
import { routesWith } from "../../settings/timing.ts";
import { readLocation } from "../../support/distances.ts";
import { Deadline } from "../../support/time.ts";
import { encodeLimitedStream } from "../access/access-codec.ts";
import { type Access, authorized, callerHeaders, laterCheck, openingAgeMs, requireRole } from "../access/access.ts";
import {
  type LeaseLookup,
  permitCommands,
  permitQuery,
  permitWatch,
  permitWhole,
  scopedName,
} from "../access/guard.ts";
import { ApiError, notUnderstood, sentenceOf } from "../base/errors.ts";
import { KnownGroups } from "../members/known-groups.ts";
import { askMonitor } from "../base/monitor.ts";
import { Attempts } from "../routing/attempts.ts";
import { askForLeader } from "../routing/health/discovery.ts";
import { callMembers, findMember, noAnswer, withReportMemory } from "../members/all-members.ts";
import { LeaderSearch, type SearchHost } from "../routing/leader-search.ts";
import { type NodeAttempt, nodeCall, NodeClient, regionalRecords, statusCall } from "../routing/node-client.ts";
import { NodeRounds } from "../routing/node-rounds.ts";
import { type BatchAnswer, type CommandAnswer, type Send, sendBatch } from "./batch-rounds.ts";
import { QuorumRead } from "../routing/quorum-read.ts";
import { type RecentQuery, RecentReads } from "../routing/recent-reads.ts";
import { handlingOf, overloadError } from "../routing/refusals.ts";
import { isFailure } from "../routing/request-log.ts";
import { RequestTrace } from "../routing/request-trace.ts";
import { type LeaderCall, RetryLoop } from "../routing/retry-loop.ts";
import { firstDiscoveryMs, maxDiscoveryMs } from "../routing/retry-policy.ts";
import {
  type CallResult,
  type GroupStatus,
  isBadRequest,
  type NodeAnswer,
  type NodeCall,
  type Opened,
  type Opening,
  type Position,
  statusIn,
  type Unserved,
} from "../routing/transport/node-call.ts";
import { sendLines, sendWithOrigin } from "./compat/command-forms.ts";
import { openNodeSocket, openNodeStream } from "../streams/node-stream.ts";
import {
  AuthorizedStream,
  type MessageStream,
  type OpenStream,
  ResumingStream,
  type SubscribeOptions,
  type SubscribeRequest,
} from "../streams/subscription.ts";
import { countdown, defaultGroup, groupTarget, type Target } from "../access/target.ts";

export type { NodeAnswer } from "../routing/transport/node-call.ts";
export type { BatchAnswer } from "./batch-rounds.ts";
export type { MessageStream, SubscribeOptions, SubscribeRequest } from "../streams/subscription.ts";

export interface NodeQuery {
  readonly query: Uint8Array;
  /** The nodes that may serve it. The nearest one is called first. By default the group's members, as they become known. */
  readonly members?: readonly MemberSpecification[];
  readonly consistency: Consistency;
  readonly bounds?: ReadBounds;
  /** Calls each node once, because the caller has another way if all fail. */
  readonly once?: boolean;
}

/** `alone` is one command in a call of its own kind, `lines` a batch that is a sequence, and `messages` one without results. */
type Travel = "alone" | "batch" | "lines" | "messages";

/** Paths of the leader for changes of its group. */
export type AdministrationPath = typeof internalPath.members | typeof internalPath.transfer;

const encoder = new TextEncoder();

/**
 * How long a node takes commands, or sends changes, over the connection of a limited client. Then the client has to open another
 * one, and the Worker authorizes it again.
 */
const maxCommandsMs = 60_000;
const maxWatchMs = 5 * 60_000;

function endOf({ expiresAtMs }: Access, maxMs: number): number {
  return Math.min(Date.now() + maxMs, expiresAtMs ?? Number.POSITIVE_INFINITY);
}

/** Each method that reaches a group refuses what the target's access does not allow. */
export class ClusterClient {
  private readonly nodes: NodeClient = new NodeClient((target) => this.outdateReport(target), askMonitor);
  private readonly host: SearchHost = {
    send: (leader, attempt) => this.nodes.call(leader, attempt),
    leaderStatus: (target) => this.leaderStatus(target),
  };
  private readonly recent = new RecentReads(this.nodes);
  readonly groups = new KnownGroups();
  private hasSearchedEarly = false;

  /** The position of the group in the last response to this isolate, without the node that returned it. */
  lastPosition(group: string): Position | undefined {
    const position = this.nodes.lastPosition(group);
    return position && { ...position, node: "" };
  }

  /** Takes the place of this isolate's callers from the `cf` of a request. They are all near its data center. */
  locate(request: Request): void {
    this.nodes.location ??= readLocation(request.cf);
  }

  /**
   * Starts the search for the default group's leader while a caller's token is read. The caller is not authorized yet, so only
   * statuses are sent, once in an isolate, and they create no node. No other group is searched, because 0.3.0 would create it.
   */
  searchEarly(env: Target["env"], keepAlive: Target["keepAlive"]): void {
    if (this.hasSearchedEarly || this.nodes.lastPosition(defaultGroup) !== undefined) return;
    this.hasSearchedEarly = true;
    const target = groupTarget(env, defaultGroup, firstDiscoveryMs, keepAlive);
    // The read of the token needs as many of the request's six calls.
    if (target.members.length > 3) return;
    keepAlive?.(this.nodes.callEach(target.members, { ...statusCall(target, firstDiscoveryMs), ifExists: true }));
  }

  /** Whether a group was ever used. It creates no node. Throws an `ApiError` if too few respond to tell. */
  async exists(target: Target): Promise<boolean> {
    const call = { ...statusCall(target, Math.min(target.timeoutMs, maxDiscoveryMs)), ifExists: true };
    const attempts = await this.nodes.callEach(target.members, call);
    if (attempts.some(({ attempt }) => attempt.kind === "answer")) return true;
    if (2 * attempts.filter(({ attempt }) => attempt.kind === "refusal").length > attempts.length) return false;
    throw noAnswer(attempts, "Too few nodes responded to tell whether it exists.");
  }

  /** The nodes of a group, as the group last reported them. For an unknown group, the nodes in wrangler.toml. */
  members(target: Target): readonly MemberSpecification[] {
    return this.nodes.members(target);
  }

  /** The member with this id. Throws an `ApiError` if the group has no such member. */
  findMember(target: Target, id: string): Promise<MemberSpecification> {
    return this.authorized(target, () => findMember(this.nodes, target, id));
  }

  /**
   * The linearizable status of the group, with its members and its leader. A single node may be missing committed membership
   * changes. So the leader first confirms that it leads and has applied all committed entries. Its status can only be newer.
   */
  leaderStatus(target: Target): Promise<GroupStatus> {
    return this.authorized(target, async (access) => {
      const checkAgain = access && laterCheck(access, target.group);
      for (const deadline = new Deadline(target.timeoutMs); ;) {
        const left = { ...target, checkAgain, timeoutMs: deadline.remainingMs };
        const { position } = await this.askLeader(left, readCall(internalPath.confirm, null));
        const leader = this.members(target).find(({ id }) => id === position.node);
        const result = leader && (await this.nodes.call(leader, statusCall(target, deadline.remainingMs)));
        const status = result && statusIn(result);
        if (result?.kind === "answer" && status !== undefined) return { status, position: result.position };
        // That node has failed since, so another one leads or soon will.
        this.nodes.view(target).forgetLeader(position.node);
      }
    });
  }

  /** Whether a method of a replicated class may be a read. The search for the leader tells, which a first call needs anyway. */
  async mayBeRead(target: Target, method: string): Promise<boolean> {
    const { nodes } = this;
    if (nodes.readMethods === undefined && nodes.view(target).position === undefined) {
      const search = this.search(target, readCall(internalPath.query, null));
      await search.discover();
      const waitMs = Math.min(firstDiscoveryMs, target.timeoutMs / 4);
      if (search.isBehindOthers) await nodes.view(target).searches.wait(target, waitMs);
    }
    return nodes.readMethods?.includes(method) ?? true;
  }

  /** Sends a change of the group to its leader. */
  administer(target: Target, path: AdministrationPath, request: unknown): Promise<NodeAnswer> {
    const body = encodeJson(request);
    return this.authorized(target, async (access) => {
      requireRole(access, "admin", "administer groups");
      const left = countdown({ ...target, checkAgain: access && laterCheck(access, target.group) });
      // It can't be repeated, so it must not go to a leader that was lost unnoticed. Its own attempt reports what fails.
      const isUnheard = this.nodes.view(target).isUnheard(this.nodes.knownLeader(target)?.id ?? "");
      if (isUnheard) await this.confirmLeader(target, Math.ceil(target.timeoutMs / 2)).catch(() => undefined);
      return await this.askLeader(left(), { path, body, repeatable: false });
    });
  }

  /** Calls one node, even if it does not lead or is not a known member. */
  askNode(target: Target, node: string, path: NodeCall["path"], request: unknown): Promise<CallResult> {
    const body = encodeJson(request);
    const member = [...this.members(target), ...regionalRecords].find(({ id }) => id === node) ?? {
      id: node,
      role: "voter",
    };
    return this.authorized(target, (access) => {
      requireRole(access, "admin", "administer groups");
      const sent = this.nodes.call(member, nodeCall(target, path, body, target.timeoutMs));
      return target.writes?.track(path, sent) ?? sent;
    });
  }

  /** Replicates a command. Set `repeatable` if it has an idempotency key, and `name` to the key's `nameOfWrite`. */
  async propose(target: Target, command: Uint8Array, repeatable: boolean, name?: string): Promise<NodeAnswer> {
    const [answer = notUnderstood()] = (await this.replicate(target, [command], "alone", repeatable, name)).answers;
    if (answer instanceof ApiError) throw answer;
    return answer;
  }

  /**
   * Replicates up to `maxBatchCommands` commands with `maxBatchBytes` in total, each as its own entry. Returns a result or an
   * error for each, in their order. Set `repeatable` if all have idempotency keys: then commands with an unknown outcome are
   * retried. Throws an `ApiError` only if the batch is too large or exceeds the caller's rate, before any command takes
   * effect.
   */
  proposeAll(
    target: Target,
    commands: readonly Uint8Array[],
    repeatable: boolean,
    name?: string,
  ): Promise<BatchAnswer> {
    return this.replicate(target, commands, "batch", repeatable, name);
  }

  /**
   * The same for a sequence of the key-value store that may be repeated as a whole. All commands have idempotency keys. After
   * one that is refused before the log has decided it, the later ones are refused too: a repetition would put it behind them.
   */
  proposeLines(target: Target, commands: readonly Uint8Array[], name: string): Promise<BatchAnswer> {
    return this.replicate(target, commands, "lines", true, name);
  }

  /** The same order for repeatable commands of any state machine, without their results. Returns whether each has taken effect for certain. */
  async proposeInOrder(target: Target, commands: readonly Uint8Array[]): Promise<readonly boolean[]> {
    const { answers } = await this.replicate(target, commands, "messages", true, undefined);
    return answers.map((answer) => !(answer instanceof ApiError));
  }

  /** A linearizable read at the leader. */
  query(target: Target, query: Uint8Array, bounds: ReadBounds = {}): Promise<NodeAnswer> {
    return this.read(target, query, () => this.askLeader(target, readCall(internalPath.query, query, bounds)));
  }

  /** A linearizable read that is cheap, and whose result follows from the log alone. With `quorumReads` it needs no leader. */
  queryQuorum(target: Target, query: Uint8Array, bounds: ReadBounds = {}): Promise<NodeAnswer> {
    if (!mayAskMajority(target)) return this.query(target, query, bounds);
    return this.read(target, query, async () => {
      const left = countdown(target);
      const answer = await this.askMajority(target, query);
      if (answer === undefined || Number(answer.position.index) < (bounds.minIndex ?? 0)) {
        return await this.askLeader(left(), readCall(internalPath.query, query, bounds));
      }
      target.writes?.answered(target.group, answer.position.generation);
      return answer;
    });
  }

  /** A read whose state has a maximum age. The isolate may answer it without a call. */
  queryRecent(target: Target, wanted: RecentQuery): Promise<NodeAnswer> {
    const { query, minIndex } = wanted;
    return this.read(target, query, () =>
      this.recent.read(target, {
        ...wanted,
        isShort: wanted.isShort && mayAskMajority(target),
        askMajority: (left) => this.askMajority(left, query),
        askNearest: (left, maxStalenessMs) =>
          this.askNearest(left, query, { maxStalenessMs, ...(minIndex !== undefined && { minIndex }) }),
      }),
    );
  }

  /** Reads at the given nodes, and returns the first result. */
  queryNodes(target: Target, query: NodeQuery): Promise<NodeAnswer> {
    return this.read(target, query.query, () => this.queryInTurn(target, query));
  }

  /**
   * Opens a stream of the state machine's messages. If its node fails, the stream continues at another one. Throws an
   * `ApiError` if no node opens it within the target's time.
   */
  async subscribe(target: Target, options: SubscribeOptions): Promise<MessageStream> {
    // Each opening is authorized: the node may have ended the stream because the caller's token has changed.
    const open: OpenStream = (request, timeoutMs, avoid) =>
      this.authorizedAfresh(target, (access) => {
        permitWatch(access, request);
        options.signal?.throwIfAborted();
        const headers = callerHeaders(target.access);
        return this.openAtNode({ ...target, timeoutMs }, { ...options, request }, openNodeStream, headers, avoid);
      });
    const first = await open(options.request, target.timeoutMs);
    if (target.access === undefined) return new ResumingStream(first, options, open);
    return new AuthorizedStream(first, options, open, target);
  }

  /**
   * Opens a WebSocket of the state machine's messages. The response has status 101, the `webSocket`, and the node's position
   * in its headers. Throws an `ApiError` if no node opens it.
   */
  subscribeSocket(target: Target, request: SubscribeRequest): Promise<Response> {
    return this.authorizedAfresh(target, async (access) => {
      permitWatch(access, request.request);
      const ending = access === undefined ? {} : { [endsAtHeader]: String(endOf(access, maxWatchMs)) };
      return (await this.openAtNode(target, request, openNodeSocket, { ...ending, ...callerHeaders(access) })).opened;
    });
  }

  /**
   * Opens a WebSocket on which the leader takes commands. The response has status 101 and the `webSocket`. Throws an `ApiError`
   * if no leader opens it.
   *
   * @param name a new stream replaces an earlier one of this name. Empty for none
   */
  openCommands(target: Target, name: string): Promise<Response> {
    return this.authorizedAfresh(target, async (access) => {
      const limited = access && encodeLimitedStream({ session: name, access, endsAtMs: endOf(access, maxCommandsMs) });
      const body = encoder.encode(limited ?? name);
      const subscription = (access === undefined ? "" : limitedMark) + encodeBase64Url(body);
      const headers = { [internalHeader.subscription]: subscription, ...callerHeaders(target.access) };
      let opened: Response | undefined;
      const call = readCall(internalPath.stream, body);
      const { position } = await this.askLeader(target, call, async (member, attempt) => {
        const opening = await this.nodes.open(target, member, attempt, (sent) => openNodeSocket(member, sent, headers));
        if (opening.kind !== "open") return opening;
        ({ opened } = opening);
        return { kind: "answer", body: new Uint8Array(0), position: opening.position };
      });
      if (opened === undefined) throw notUnderstood({ position });
      return opened;
    });
  }

  /** Calls all nodes at the same time, and waits up to `limitMs` for each. */
  callAll(target: Target, path: NodeCall["path"], limitMs: number): Promise<NodeAttempt[]> {
    return this.authorized(target, async (access) => {
      // The metrics count the requests and the bytes of all callers.
      if (path !== internalPath.status) permitWhole(access);
      const { length } = this.members(target);
      return await withReportMemory({ path, timeoutMs: target.timeoutMs }, length, async (remainingMs) => {
        const timeoutMs = Math.min(remainingMs, limitMs);
        // The status of any node includes members that wrangler.toml does not list.
        const isKnown = path === internalPath.status || this.nodes.view(target).members !== undefined;
        if (!isKnown) await askForLeader(this.nodes, target, Math.min(timeoutMs, firstDiscoveryMs));
        return await callMembers(this.nodes, target, nodeCall(target, path, null, timeoutMs));
      });
    });
  }

  /** Every call to a group passes here. */
  private authorized<Value>(target: Target, work: (access: Access | undefined) => Promise<Value>): Promise<Value> {
    if (target.authorize !== undefined) return target.authorize().then(() => authorized(target, work));
    if (target.mustExist !== true) return target.access === undefined ? work(undefined) : authorized(target, work);
    return authorized(target, (access) => this.groups.require(target, this).then(() => work(access)));
  }

  /** For a connection, which outlives the check. */
  private authorizedAfresh<Value>(
    target: Target,
    work: (access: Access | undefined) => Promise<Value>,
  ): Promise<Value> {
    if (target.access === undefined) return this.authorized(target, work);
    // `authorized` then uses the caller's new record, or the former one if it can't be read.
    const renewed = target.access.renew?.(openingAgeMs).catch(() => undefined);
    return Promise.resolve(renewed).then(() => this.authorized(target, work));
  }

  private read(target: Target, query: Uint8Array, send: () => Promise<NodeAnswer>): Promise<NodeAnswer> {
    return this.authorized(target, (access) => {
      if (access === undefined) return send();
      const checkAgain = laterCheck(access, target.group);
      // A read can wait for longer than a revoked token may work, and would then show later writes.
      const checked = (answer: NodeAnswer): Promise<NodeAnswer> => checkAgain().then(() => answer);
      return permitQuery(access, query, this.leaseLookup(target)).then(send).then(checked);
    });
  }

  private leaseLookup(target: Target): LeaseLookup {
    const left = countdown(target);
    const first: Promise<unknown>[] = [];
    return async (query) => {
      // The two reads of the first lease find the leader. A search for each further one would fill the request's six calls.
      if (first.length === 2) await Promise.allSettled(first);
      const answer = this.query({ ...left(), access: undefined }, query);
      if (first.length < 2) first.push(answer);
      return (await answer).body;
    };
  }

  /** Every write passes here: it is checked against the caller's rights, gets its origin, and is then sent. */
  private replicate(
    target: Target,
    commands: readonly Uint8Array[],
    travel: Travel,
    repeatable: boolean,
    name: string | undefined,
  ): Promise<BatchAnswer> {
    return this.authorized(target, async (access) => {
      if (access === undefined) {
        return { answers: await this.sender(target, travel, repeatable, name)(commands, target.timeoutMs) };
      }
      const verdicts = await permitCommands(access, commands, this.leaseLookup(target), travel === "lines");
      const permitted = verdicts.filter((verdict) => verdict instanceof Uint8Array);
      const write = name === undefined ? name : await scopedName(access, name);
      const send = this.sender({ ...target, checkAgain: laterCheck(access, target.group) }, travel, repeatable, write);
      // There is one answer for each permitted command.
      const sent = (await sendWithOrigin(access.origin, permitted, target.timeoutMs, send)).values();
      return { answers: verdicts.map((one) => (one instanceof ApiError ? one : (sent.next().value as CommandAnswer))) };
    });
  }

  private sender(target: Target, travel: Travel, repeatable: boolean, name: string | undefined): Send {
    const ask = (call: LeaderCall, timeoutMs: number): Promise<NodeAnswer> =>
      this.askLeader({ ...target, timeoutMs }, call);
    const send: Send = async (commands, timeoutMs) => {
      const omitsResults = travel === "messages";
      const repetition = {
        repeatable,
        areLines: omitsResults || travel === "lines",
        omitsResults,
        attempts: new Attempts(name),
      };
      const [body = null] = commands;
      if (travel === "alone") return [await ask({ path: internalPath.propose, body, ...repetition }, timeoutMs)];
      const trace = new RequestTrace();
      const answers = await sendBatch(commands, timeoutMs, { ...repetition, trace }, ask, this.nodes.view(target));
      this.nodes.log.ended(target, "batch", trace, answers.find(isFailure));
      return answers;
    };
    return travel === "lines" ? (commands, timeoutMs) => sendLines(commands, timeoutMs, send) : send;
  }

  /**
   * Returns the leader's result, and finds the leader first if necessary. Throws an `ApiError` if there is no result within the
   * target's time.
   *
   * @param send makes one call
   */
  private async askLeader(target: Target, call: LeaderCall, send?: SearchHost["send"]): Promise<NodeAnswer> {
    const loop = new RetryLoop(this.nodes, target, call);
    if (loop.view.isOverloaded(call.path) && isOrdinary(call)) {
      const error = loop.error(overloadError.code, overloadError.message);
      loop.end(error);
      throw error;
    }
    const host = send === undefined ? this.host : { ...this.host, send };
    const { body, position } = await loop.run<Exclude<CallResult, Unserved>>(new LeaderSearch(loop, host));
    target.writes?.answered(target.group, position.generation);
    return { body, position, ambiguous: loop.state.ambiguous };
  }

  private askMajority(target: Target, query: Uint8Array): Promise<NodeAnswer | undefined> {
    const wake = (body?: Uint8Array) =>
      this.confirmLeader({ ...target, memory: undefined, writes: undefined }, maxDiscoveryMs, body);
    return new QuorumRead(this.nodes, target).run(query, wake);
  }

  private async askNearest(target: Target, query: Uint8Array, bounds: ReadBounds): Promise<NodeAnswer> {
    const deadline = new Deadline(target.timeoutMs);
    try {
      return await this.queryInTurn(target, { query, consistency: "stale", bounds, once: true });
    } catch (error) {
      // No node is certain to be recent enough. The leader is, and it can be found or elected in the remaining time.
      const timeoutMs = deadline.remainingMs;
      if (timeoutMs <= 0 || (error instanceof ApiError && error.code === "future_index")) throw error;
      return await this.askLeader({ ...target, timeoutMs }, readCall(internalPath.query, query, bounds));
    }
  }

  private search(target: Target, call: LeaderCall): LeaderSearch {
    return new LeaderSearch(new RetryLoop(this.nodes, target, call), this.host);
  }

  /** The monitor keeps its report on an idle group until a node wakes, and no node that is down does that. */
  private outdateReport({ env, group, keepAlive, isMonitored = false }: Target): void {
    if (keepAlive === undefined || !isMonitored || !this.nodes.view({ group }).may("announceFailure")) return;
    keepAlive(askMonitor(env, { kind: "woke", group }));
  }

  /** A step beside or before the attempts of a request. It gets no log line, because that request may still succeed. */
  private confirmLeader(target: Target, timeoutMs: number, body: Uint8Array | null = null): Promise<NodeAnswer> {
    return this.askLeader(
      { ...target, timeoutMs },
      { ...readCall(internalPath.confirm, body), trace: new RequestTrace() },
    );
  }

  /**
   * Wakes the leader if a node has failed because it knows none. A node that starts while its group is quiescent hears of the
   * leader only when that wakes up, and a learner cannot wake the group itself. If a node knows of a deletion, this finds out
   * whether there is a new group of the same name. A follower may also have waited for a leader that calls but does not respond.
   */
  private async wakeLeader({ state, target, remainingMs }: RetryLoop, needsLeader: boolean): Promise<void> {
    const { failure } = state;
    const hasWaited = failure === "timeout" && needsLeader;
    const isNeeded = failure === "no_leader" || failure === "group_deleted" || hasWaited;
    if (isNeeded) await this.confirmLeader(target, remainingMs);
  }

  private async queryInTurn(
    target: Target,
    { query, members, consistency, bounds = {}, once = false }: NodeQuery,
  ): Promise<NodeAnswer> {
    const search = this.search(target, readCall(internalPath.query, query, bounds));
    const known = (): readonly MemberSpecification[] => members ?? this.members(target);
    const needsLeader = consistency === "linearizable" || bounds.maxStalenessMs !== undefined;
    let waitedInVain = false;
    const route = new NodeRounds<Exclude<CallResult, Unserved>>(search, {
      needsLeader,
      confirmLeader: (other) => this.confirmLeader(other, other.timeoutMs),
      known,
      members: () => this.nodes.forReading(target, known()),
      call: async (member) => {
        const startMs = Date.now();
        // Only the leader knows whether the group has reached the index that this node has waited for.
        const result = await this.nodes.call(member, search.loop.nextCall(waitedInVain ? "linearizable" : consistency));
        if (result.kind === "answer" && known().length > 1) this.nodes.reconsider(target, member, Date.now() - startMs);
        const isTimeout = result.kind === "refusal" && result.refusal.code === "timeout";
        waitedInVain = bounds.minIndex !== undefined && !waitedInVain && isTimeout;
        return result;
      },
      isLast: (failures) =>
        once || failures.every((one) => one.kind === "refusal" && handlingOf(one.refusal.code).isLasting === true),
      prepare: async () => {
        // The group may have moved to nodes that only its records name.
        if (members === undefined && search.loop.state.failure === "unavailable") await search.discover();
        else await this.wakeLeader(search.loop, needsLeader);
      },
    });
    const { body, position } = await search.loop.run(route);
    return { body, position, ambiguous: false };
  }

  /** Near nodes are tried first, and the node `avoid` last. Of equally near ones the leader is last, because it has the most work. */
  private async openAtNode<Stream>(
    target: Target,
    { request, node, consistency = "linearizable", bounds = {} }: SubscribeRequest,
    open: (member: MemberSpecification, call: NodeCall, headers: Record<string, string>) => Promise<Opening<Stream>>,
    headers: Record<string, string>,
    avoid?: string,
  ): Promise<Opened<Stream>> {
    const { nodes } = this;
    const search = this.search(target, readCall(internalPath.subscribe, request, bounds));
    const needsLeader = consistency === "linearizable" || bounds.maxStalenessMs !== undefined;
    // The discovery measures which nodes are near.
    const isLeaderNeeded = node === undefined && consistency === "linearizable" && nodes.location === null;
    if (isLeaderNeeded && nodes.knownLeader(target) === undefined) await search.discover();
    const route = new NodeRounds<Opened<Stream>>(search, {
      needsLeader,
      confirmLeader: (other) => this.confirmLeader(other, other.timeoutMs),
      known: () => nodes.members(target),
      members: async () => {
        if (node !== undefined) return [await findMember(nodes, target, node)];
        const view = nodes.view(target);
        const near = nodes.forReading(target, withLast(view.nearest(nodes.members(target)), view.leader));
        return withLast(near, avoid);
      },
      call: async (member) => {
        const attempt = search.loop.nextCall(consistency);
        const opening = await nodes.open(target, member, attempt, (call) => open(member, call, headers));
        // A request that one node cannot read is malformed for all nodes.
        if (opening.kind === "refusal" && isBadRequest(opening)) {
          throw search.loop.error("unavailable", sentenceOf(opening.refusal.message));
        }
        return opening;
      },
      prepare: async () => {
        // A quiescent group that has lost its leader elects a new one only on request.
        await search.discover();
        // The discovery still names the last leader of a deleted group.
        if (node !== undefined || search.loop.state.failure === "group_deleted") {
          await this.wakeLeader(search.loop, needsLeader);
        }
      },
    });
    return await search.loop.run(route);
  }
}

/** Only the leader sees all requests of a caller with a limited rate. */
function mayAskMajority({ rate, env }: Target): boolean {
  return rate === undefined && routesWith(env, "quorumReads");
}

/** Whether an overloaded leader refuses the call. */
function isOrdinary({ path, body }: LeaderCall): boolean {
  if (path === internalPath.query) return body === null || !isUrgentQuery(body);
  if (path === internalPath.propose) return body === null || !isUrgentCommand(body);
  return path === internalPath.proposeAll;
}

function withLast(members: readonly MemberSpecification[], last: string | null | undefined): MemberSpecification[] {
  return members.toSorted((one, other) => Number(one.id === last) - Number(other.id === last));
}

/** A call that changes nothing, so it may be repeated. */
function readCall(path: LeaderCall["path"], body: Uint8Array | null, bounds: ReadBounds = {}): LeaderCall {
  return { path, body, repeatable: true, bounds };
}
