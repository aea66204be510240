/**
 * Client of Raft groups for the Worker, which authorizes each request before it is sent to the nodes.
 *
 * Commands and queries are bytes here. `StoreClient` adds the types of the key-value store.
 *
 * A limited client is a caller whose `Target` has an `access`, such as a token. The platform lets a request have six
 * calls open at a time and queues further ones, which is why some methods avoid calls that they don't need.
 */

import { encodeBase64Url } from "../../support/bytes/base64.ts";
import {
  type GroupKind,
  internalHeader,
  internalPath,
  type MemberSpecification,
  type ReadBounds,
} from "../../node/protocol/calls.ts";
import { encodeJson } from "../../support/json/json.ts";
import { isStartFailure } from "../../node/protocol/start-failure.ts";
import { callerHeader, endsAtHeader, limitedMarker } from "../../node/protocol/stream.ts";
import { readLocation } from "../../support/platform/distances.ts";
import { isInMaintenance, operatorCaller } from "../base/maintenance.ts";
import {
  type Answers,
  countdown,
  defaultGroup,
  groupTarget,
  type Permit,
  type Target,
  type Write,
} from "../base/target.ts";
import { ApiError, notUnderstood } from "../base/errors.ts";
import { askMonitor } from "../base/monitor.ts";
import { callMembers, findMember, noAnswer, withReportMemory } from "./all-members.ts";
import { askForLeader } from "../routing/health/discovery.ts";
import { askLeader, confirmLeader, LeaderSearch, readLeaderStatus } from "../routing/leader-search.ts";
import { type NodeAttempt, nodeCall, NodeClient, regionalRecords, statusCall } from "../routing/node-client.ts";
import { mayAskMajority } from "../routing/quorum-read.ts";
import { isFailure, RequestTrace } from "../routing/request-log.ts";
import { Attempts, readCall, RetryLoop } from "../routing/retry-loop.ts";
import { firstDiscoveryMs, maxDiscoveryMs } from "../routing/retry-policy.ts";
import {
  type CallResult,
  type GroupStatus,
  type NodeAnswer,
  type NodeCall,
  type Position,
  statusIn,
} from "../routing/transport/node-call.ts";
import { openNodeSocket, openNodeStream } from "../streams/node-stream.ts";
import {
  AuthorizedStream,
  type MessageStream,
  type OpenStream,
  ResumingStream,
  type SubscribeOptions,
  type SubscribeRequest,
} from "../streams/subscription.ts";
import { checkFields } from "./administration-fields.ts";
import { type BatchAnswer, sendBatch } from "./batch-rounds.ts";
import { openAtLeader, openAtNode } from "./openings.ts";
import { askInOrder, askMajorityOrLeader, type NodeQuery } from "./reads.ts";
import { type RecentQuery, RecentReads } from "./recent-reads.ts";

export type { NodeQuery } from "./reads.ts";
export type { NodeAnswer } from "../routing/transport/node-call.ts";
export type { BatchAnswer } from "./batch-rounds.ts";
export type { MessageStream, SubscribeOptions, SubscribeRequest } from "../streams/subscription.ts";

/** Paths of the leader for changes of its group. @inline */
export type AdministrationPath = typeof internalPath.members | typeof internalPath.transfer;

type Existence = "present" | "deleted" | "unused";

const encoder = new TextEncoder();

/**
 * Calls the nodes of a group from a Worker. It finds the leader and follows it, so create one for each isolate. A call
 * that fails throws an {@link ApiError}.
 */
export class ClusterClient {
  private readonly nodes = new NodeClient(askMonitor);
  private readonly recent = new RecentReads(this.nodes);
  private hasSearchedEarly = false;

  /** The position of the group in the last response to this isolate, without the node that returned it. @internal */
  lastPosition(group: string): Position | undefined {
    const position = this.nodes.lastPosition(group);
    return position && { ...position, node: "" };
  }

  /**
   * Learns the location of this isolate's callers from the `cf` of a request. They are all near its data center.
   * @internal
   */
  locate(request: Request): void {
    this.nodes.location ??= readLocation(request.cf);
  }

  /**
   * Starts the search for the default group's leader while a caller's token is still being read, at most once in an
   * isolate. The caller is not authorized yet, so this only asks for statuses, with a flag that creates no node.
   * @internal
   */
  searchEarly(env: Target["env"], keepAlive: Target["keepAlive"]): void {
    if (this.hasSearchedEarly || this.nodes.lastPosition(defaultGroup) !== undefined) return;
    this.hasSearchedEarly = true;
    const target = groupTarget(env, defaultGroup, firstDiscoveryMs, keepAlive);
    // The read of the token calls as many nodes of the system group. With more than three members, both searches
    // together would exceed the request's six calls.
    if (target.members.length > 3) return;
    keepAlive?.(this.nodes.callEach(target.members, { ...statusCall(target, firstDiscoveryMs), ifExists: true }));
  }

  /** Whether a group was ever used. It creates no node. Throws an `ApiError` if too few respond to tell. */
  async exists(target: Target): Promise<boolean> {
    return (await this.existence(target)) === "present";
  }

  /** The same, and distinguishes a deleted group from one that was never used. @internal */
  async existence(target: Target): Promise<Existence> {
    return (await this.lookUp(target)).state;
  }

  /** Whether a response has shown that the group has held an election. A node without storage responds with term 0. @internal */
  hasTerm(group: string): boolean {
    return Number(this.nodes.lastPosition(group)?.term ?? 0) > 0;
  }

  /** Whether a group is known never to have been used. It makes no call for one that has shown a term. @internal */
  async isUnused(target: Target): Promise<boolean> {
    if (this.hasTerm(target.group)) return false;
    return (await this.existence(target).catch(() => undefined)) === "unused";
  }

  /** Like `existence`, with the kind of the group if a node reports it. @internal */
  async lookUp(target: Target): Promise<{ readonly state: Existence; readonly kind: GroupKind | null }> {
    const call = { ...statusCall(target, Math.min(target.timeoutMs, maxDiscoveryMs)), ifExists: true };
    const attempts = await this.nodes.callEach(target.members, call);
    const [kind = null] = attempts.flatMap(({ attempt }) => statusIn(attempt)?.kind ?? []);
    // Only a node that has storage creates its state machine.
    const isStored = ({ attempt }: NodeAttempt): boolean =>
      attempt.kind === "answer" || (attempt.kind === "unreachable" && isStartFailure(attempt.error));
    if (attempts.some(isStored)) return { state: "present", kind };
    const codes = attempts.flatMap(({ attempt }) => (attempt.kind === "refusal" ? attempt.refusal.code : []));
    if (2 * codes.length > attempts.length) return { state: codes.includes("deleted") ? "deleted" : "unused", kind };
    throw noAnswer(attempts, "Too few nodes responded to tell whether it exists.");
  }

  /**
   * Returns the nodes of a group as it last reported them, without a call. For an unknown group, these are the target's
   * `members`.
   */
  members(target: Target): readonly MemberSpecification[] {
    return this.nodes.members(target);
  }

  /** The member with this id. Throws an `ApiError` if the group has no such member. */
  findMember(target: Target, id: string): Promise<MemberSpecification> {
    return this.authorized(target, () => findMember(this.nodes, target, id));
  }

  /** The linearizable status of the group, with its members and its leader. A single node may be missing committed membership changes. */
  leaderStatus(target: Target): Promise<GroupStatus> {
    return this.authorized(target, (permit) =>
      readLeaderStatus(this.nodes, { ...target, checkAgain: permit?.laterCheck() }),
    );
  }

  /** Returns when a majority has confirmed a leader. The state machine gets no query. @internal */
  confirm(target: Target): Promise<NodeAnswer> {
    return this.authorized(target, () => confirmLeader(this.nodes, target));
  }

  /**
   * Whether a method of a replicated class may be a read. The status of a node lists the reading methods. If none has
   * arrived yet, this runs the search for the leader, which the first call needs anyway.
   * @internal
   */
  async mayBeRead(target: Target, method: string): Promise<boolean> {
    const { nodes } = this;
    if (nodes.readMethods === undefined && nodes.view(target).position === undefined) {
      const search = new LeaderSearch(new RetryLoop(nodes, target, readCall(internalPath.query, null)));
      await search.discover();
      const waitMs = Math.min(firstDiscoveryMs, target.timeoutMs / 4);
      if (search.isBehindOthers) await nodes.view(target).searches.wait(target, waitMs);
    }
    return nodes.readMethods?.includes(method) ?? true;
  }

  /** What the last status has said about a replicated class. @internal */
  get classTraits(): Pick<NodeClient, "readMethods" | "keepsResults"> {
    return this.nodes;
  }

  /**
   * Sends a change of the members, or a transfer of the leadership, to the group's leader.
   *
   * @param request for `/transfer-leadership`, `{ to: "n2" }`, or `{ to: null }` for any voter. For `/change-members`, such as
   * `{ changes: [{ action: "add", id: "n4", role: "voter", promote: false, locationHint: "weur" }], force: false }`. The
   * actions `remove`, `promote` and `demote` take only an `id`
   * @throws `invalid_parameter` if a field is missing or invalid
   */
  administer(target: Target, path: AdministrationPath, request: unknown): Promise<NodeAnswer> {
    const body = encodeJson(request);
    return this.authorized(target, async (permit) => {
      permit?.administer();
      checkFields(path, body);
      const left = countdown({ ...target, checkAgain: permit?.laterCheck() });
      // A change can't be repeated, so it must not go to a leader that was lost unnoticed. If this isolate has not
      // heard the leader lately, it first confirms it. An error of that step is ignored, because the change itself then
      // reports what fails.
      const isUnheard = this.nodes.view(target).isUnheard(this.nodes.knownLeader(target)?.id ?? "");
      const half = { ...target, timeoutMs: Math.ceil(target.timeoutMs / 2) };
      if (isUnheard) await confirmLeader(this.nodes, half).catch(() => undefined);
      return await askLeader(this.nodes, left(), { path, body, repeatable: false });
    });
  }

  /** Calls one node, even if it does not lead or is not a known member. @internal */
  askNode(target: Target, node: string, path: NodeCall["path"], request: unknown): Promise<CallResult> {
    const body = request instanceof Uint8Array ? request : encodeJson(request);
    const member = [...this.members(target), ...regionalRecords].find(({ id }) => id === node) ?? {
      id: node,
      role: "voter",
    };
    return this.authorized(target, (permit) => {
      permit?.administer();
      const sent = this.nodes.call(member, nodeCall(target, path, body, target.timeoutMs));
      return target.writes?.track(path, sent) ?? sent;
    });
  }

  /**
   * Replicates a command of up to {@link maxCommandBytes}, and returns the result of the state machine's `apply`.
   *
   * @param repeatable whether applying the command twice does no harm. The client then also retries when the outcome is
   * unknown
   * @param name for the key-value store, the `nameOfWrite` of the command's idempotency key
   */
  async propose(target: Target, command: Uint8Array, repeatable: boolean, name?: string): Promise<NodeAnswer> {
    const { answers } = await this.replicate(target, { commands: [command], travel: "alone", repeatable, name });
    const [answer = notUnderstood()] = answers;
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
    return this.replicate(target, { commands, travel: "batch", repeatable, name });
  }

  /**
   * Like `proposeAll`, for a sequence that the client may repeat as a whole. All commands have idempotency keys or
   * ids. If one is refused before the log has decided it, the later ones are refused too. Otherwise a
   * repetition would apply that command after them.
   * @internal
   */
  proposeLines(target: Target, commands: readonly Uint8Array[], name: string): Promise<BatchAnswer> {
    return this.replicate(target, { commands, travel: "lines", repeatable: true, name });
  }

  /**
   * Replicates commands in the given order, without their results. They must be safe to apply twice. Returns for each
   * whether it has certainly taken effect.
   */
  async proposeInOrder(target: Target, commands: readonly Uint8Array[]): Promise<readonly boolean[]> {
    const { answers } = await this.replicate(target, { commands, travel: "messages", repeatable: true });
    return answers.map((answer) => !(answer instanceof ApiError));
  }

  /** Makes a linearizable read at the leader, and returns the result of the state machine's `query`. */
  query(target: Target, query: Uint8Array, bounds: ReadBounds = {}): Promise<NodeAnswer> {
    return this.read(target, query, (own) => askLeader(this.nodes, target, readCall(internalPath.query, own, bounds)));
  }

  /** A linearizable read that is cheap, and whose result follows from the log alone. With `quorumReads` it needs no leader. */
  queryQuorum(target: Target, query: Uint8Array, bounds: ReadBounds = {}): Promise<NodeAnswer> {
    if (!mayAskMajority(target)) return this.query(target, query, bounds);
    return this.read(target, query, (own) => askMajorityOrLeader(this.nodes, target, own, bounds));
  }

  /** A read whose state has a maximum age. The isolate may answer it without a call. */
  queryRecent(target: Target, wanted: RecentQuery): Promise<NodeAnswer> {
    return this.read(target, wanted.query, (query) =>
      this.recent.read(target, { ...wanted, query, isShort: wanted.isShort && mayAskMajority(target) }),
    );
  }

  /** Reads at the nodes that you choose, and returns the first result. The read can be stale. */
  queryNodes(target: Target, query: NodeQuery): Promise<NodeAnswer> {
    return this.read(target, query.query, (own) => askInOrder(this.nodes, target, { ...query, query: own }));
  }

  /**
   * Opens a stream of the state machine's messages. If its node fails, the stream continues at another one. Throws an
   * `ApiError` if no node opens it within the target's time.
   *
   * A node ends its streams when it leaves the group, is recovered by force, or has had no leader for 10 seconds. The
   * stream then continues with the request that `resume()` returns, and throws if it finds no node for 30 seconds.
   */
  async subscribe(target: Target, options: SubscribeOptions): Promise<MessageStream> {
    // Each opening is authorized: the node may have ended the stream because the caller's token has changed.
    const open: OpenStream = (request, timeoutMs, avoid) =>
      this.opening(target, (permit) => {
        permit?.watch(request);
        options.signal?.throwIfAborted();
        const headers = permit?.headers() ?? {};
        return openAtNode(
          this.nodes,
          { ...target, timeoutMs },
          { ...options, request },
          openNodeStream,
          headers,
          avoid,
        );
      });
    const first = await open(options.request, target.timeoutMs);
    if (target.access === undefined) return new ResumingStream(first, options, open);
    return new AuthorizedStream(first, options, open, target);
  }

  /**
   * Opens a WebSocket of the state machine's messages. The response has status 101, the `webSocket`, and the node's position
   * in its headers. Throws an `ApiError` if no node opens it.
   *
   * The socket does not continue at another node, so its client has to reconnect. Cloudflare does not report how much
   * a client has read. So the client must send the text `ping`, and another some time after each `pong`, from which
   * the node computes the sink's `pendingBytes`.
   */
  subscribeSocket(target: Target, request: SubscribeRequest): Promise<Response> {
    return this.opening(target, async (permit) => {
      permit?.watch(request.request);
      const ending = permit === undefined ? {} : { [endsAtHeader]: String(permit.watchEndsAtMs()) };
      return (
        await openAtNode(this.nodes, target, request, openNodeSocket, { ...ending, ...socketCaller(target, permit) })
      ).opened;
    });
  }

  /**
   * Opens a WebSocket on which the leader takes commands. The response has status 101 and the `webSocket`. Throws an `ApiError`
   * if no leader opens it.
   *
   * @param name a new stream replaces an earlier one of this name. Empty for none
   * @internal
   */
  openCommands(target: Target, name: string): Promise<Response> {
    return this.opening(target, async (permit) => {
      const body = encoder.encode(permit === undefined ? name : permit.commandStream(name));
      const subscription = (permit === undefined ? "" : limitedMarker) + encodeBase64Url(body);
      const headers = { [internalHeader.subscription]: subscription, ...socketCaller(target, permit) };
      return await openAtLeader(this.nodes, target, body, headers);
    });
  }

  /** Calls all nodes at the same time, and waits up to `limitMs` for each. @internal */
  callAll(target: Target, path: NodeCall["path"], limitMs: number): Promise<NodeAttempt[]> {
    return this.authorized(target, async (permit) => {
      // The metrics count the requests and the bytes of all callers.
      if (path !== internalPath.status) permit?.seeAll();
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

  /**
   * Runs `work` after the checks of the target: that its caller may use the group, and that its application admits the
   * group. `exists`, `mayBeRead` and `searchEarly` only ask for statuses, and do without them.
   *
   * @param work gets no permit if the caller has all rights
   */
  private authorized<Value>(
    target: Target,
    work: (permit?: Permit) => Promise<Value>,
    isOpening = false,
  ): Promise<Value> {
    const { access, application, authorize } = target;
    const admitted = (permit?: Permit): Promise<Value> =>
      application?.admit(target, this)?.then(() => work(permit)) ?? work(permit);
    const checked = (): Promise<Value> =>
      access === undefined ? admitted() : access.guard(target, admitted, isOpening);
    return authorize === undefined ? checked() : authorize().then(checked);
  }

  private opening<Value>(target: Target, work: (permit?: Permit) => Promise<Value>): Promise<Value> {
    return this.authorized(target, work, true);
  }

  private read(
    target: Target,
    given: Uint8Array,
    send: (query: Uint8Array) => Promise<NodeAnswer>,
  ): Promise<NodeAnswer> {
    const query = ownBytes(target, given);
    return this.authorized(target, (permit) =>
      permit === undefined ? send(query) : permit.read(this, query, () => send(query)),
    );
  }

  /** All `propose…` methods end here. */
  private replicate(target: Target, given: Write): Promise<BatchAnswer> {
    const write = { ...given, commands: given.commands.map((command) => ownBytes(target, command)) };
    return this.authorized(target, async (permit) => ({
      answers: await (permit === undefined
        ? this.send(target, write)
        : permit.write(this, write, (...checked) => this.send(...checked))),
    }));
  }

  private async send(target: Target, { commands, travel, repeatable, name }: Write): Answers {
    const { nodes } = this;
    const omitsResults = travel === "messages";
    const repetition = {
      repeatable,
      areLines: omitsResults || travel === "lines",
      omitsResults,
      attempts: new Attempts(name),
    };
    const [body = null] = commands;
    if (travel === "alone") {
      return [await askLeader(nodes, target, { path: internalPath.propose, body, ...repetition })];
    }
    const trace = new RequestTrace();
    const answers = await sendBatch(nodes, target, commands, { ...repetition, trace });
    nodes.log.ended(target, "batch", trace, answers.find(isFailure));
    return answers;
  }
}

/** Copies bytes that a user has encoded, because the user may reuse the buffer while the call waits or is retried. */
function ownBytes({ machine }: Target, bytes: Uint8Array): Uint8Array {
  return machine === undefined ? new Uint8Array(bytes) : bytes;
}

/** A node that starts during maintenance keeps only the operator's sockets. */
function socketCaller({ env }: Target, permit: Permit | undefined): Readonly<Record<string, string>> {
  if (permit !== undefined) return permit.headers();
  return isInMaintenance(env) ? { [callerHeader]: operatorCaller } : {};
}
