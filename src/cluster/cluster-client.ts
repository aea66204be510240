/** Client of Raft groups, for the Worker in front: commands, reads, streams and administration. */

import { internalHeader, internalPath, type MemberSpecification, type ReadBounds } from "../protocol/calls.ts";
import { encodeBase64Url } from "../bytes/base64.ts";
import { endsAtHeader, limitedMark } from "../protocol/stream.ts";
import { type Access, callerHeaders, authorized, refreshAccess, requireRole } from "./access/access.ts";
import { encodeLimitedStream } from "./access/access-codec.ts";
import { type NodeQuery, type Open, openAtNode, queryNodes, type SubscribeRequest } from "./routing/any-node.ts";
import { ApiError, notUnderstood } from "./errors.ts";
import { GroupCalls, type NodeAttempt, nodeCall } from "./routing/group-calls.ts";
import { KnownGroups } from "./groups/known-groups.ts";
import { permitQuery, permitWatch, permitWhole, proposePermitted, scopedName } from "./access/guard.ts";
import { AuthorizedStream } from "./streams/authorized-stream.ts";
import { type GroupStatus, LeaderCalls, type NodeAnswer } from "./routing/leader-calls.ts";
import { Attempts, firstDiscoveryMs } from "./routing/leader-search.ts";
import { LeaseLookup } from "./access/lease-lookup.ts";
import { sendLines } from "./store/lines.ts";
import type { CallResult, NodeCall } from "./routing/node-call.ts";
import { type Send, sendWithOrigin } from "./access/origin.ts";
import type { Position } from "./routing/position.ts";
import { type BatchAnswer, proposeAll } from "./routing/proposals.ts";
import { type MessageStream, openStream, type SubscribeOptions } from "./streams/subscription.ts";
import { openNodeSocket } from "./streams/node-stream.ts";
import type { Target } from "./target.ts";

export type { SubscribeRequest } from "./routing/any-node.ts";
export type { NodeAttempt } from "./routing/group-calls.ts";
export type { NodeAnswer } from "./routing/leader-calls.ts";
export type { BatchAnswer } from "./routing/proposals.ts";
export type { MessageStream, SubscribeOptions } from "./streams/subscription.ts";

/** Paths of the leader for changes of its group. */
export type AdministrationPath = typeof internalPath.members | typeof internalPath.transfer;

const encoder = new TextEncoder();

/**
 * How long a node takes commands, or sends changes, over the connection of a limited client. Then the client has to open another
 * one, and the Worker authorizes it again.
 */
const maxCommandsMs = 60_000;
const maxWatchMs = 5 * 60_000;

function endOf({ expiresAtMs }: Access, longestMs: number): number {
  return Math.min(Date.now() + longestMs, expiresAtMs ?? Number.POSITIVE_INFINITY);
}

/** Each method that reaches a group refuses what the target's access does not allow. */
export class ClusterClient {
  private readonly nodes = new GroupCalls();
  private readonly leaders = new LeaderCalls(this.nodes);
  private readonly groups = new KnownGroups((target, query) => this.query(target, query));

  /** The position of the group in the last response to this isolate, without the node that returned it. */
  lastPosition(group: string): Position | undefined {
    const position = this.nodes.lastPosition(group);
    return position && { ...position, node: "" };
  }

  /** The nodes of a group, as the group last reported them. For an unknown group, the nodes in wrangler.toml. */
  members(target: Target): readonly MemberSpecification[] {
    return this.nodes.members(target);
  }

  /** The member with this id. Throws an `ApiError` if the group has no such member. */
  findMember(target: Target, id: string): Promise<MemberSpecification> {
    return this.authorized(target, () => this.nodes.findMember(target, id));
  }

  /** The linearizable status of the group, with its members and its leader. */
  leaderStatus(target: Target): Promise<GroupStatus> {
    return this.authorized(target, () => this.leaders.status(target));
  }

  /** Sends a change of the group to its leader. */
  administer(target: Target, path: AdministrationPath, request: unknown): Promise<NodeAnswer> {
    const body = encoder.encode(JSON.stringify(request));
    return this.authorized(target, (access) => {
      requireRole(access, "admin", "administer groups");
      return this.leaders.ask(target, { path, body, repeatable: false });
    });
  }

  /** Calls one node, even if it does not lead or is not a known member. */
  askNode(target: Target, node: string, path: NodeCall["path"], request: unknown): Promise<CallResult> {
    const body = encoder.encode(JSON.stringify(request));
    const member = this.members(target).find(({ id }) => id === node) ?? { id: node, role: "voter" };
    return this.authorized(target, (access) => {
      requireRole(access, "admin", "administer groups");
      const sent = this.nodes.call(member, nodeCall(target, path, body, "stale", target.timeoutMs));
      return target.writes?.track(path, sent) ?? sent;
    });
  }

  /** Replicates a command. Set `repeatable` if it has an idempotency key, and `name` to the key's `nameOfWrite`. */
  async propose(target: Target, command: Uint8Array, repeatable: boolean, name?: string): Promise<NodeAnswer> {
    const { answers } = await this.replicate(
      target,
      [command],
      name,
      false,
      async ([body = command], timed, attempts) => ({
        answers: [await this.leaders.ask(timed, { path: internalPath.propose, body, repeatable, attempts })],
      }),
    );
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
    return this.proposeEach(target, commands, { repeatable, areLines: false }, name);
  }

  /**
   * The same for a sequence of the key-value store that may be repeated as a whole. All commands have idempotency keys. After
   * one that is refused before the log has decided it, the later ones are refused too: a repetition would put it behind them.
   */
  proposeLines(target: Target, commands: readonly Uint8Array[], name: string): Promise<BatchAnswer> {
    return this.proposeEach(target, commands, { repeatable: true, areLines: true }, name);
  }

  private proposeEach(
    target: Target,
    commands: readonly Uint8Array[],
    kind: { readonly repeatable: boolean; readonly areLines: boolean },
    name: string | undefined,
  ): Promise<BatchAnswer> {
    return this.replicate(target, commands, name, kind.areLines, (bodies, timed, attempts) => {
      return proposeAll(this.nodes, this.leaders, timed, bodies, { ...kind, attempts });
    });
  }

  /** Every write passes here: it is checked against the caller's rights, gets its origin, and is then sent by `call`. */
  private replicate(
    target: Target,
    commands: readonly Uint8Array[],
    name: string | undefined,
    areLines: boolean,
    call: (commands: readonly Uint8Array[], target: Target, attempts: Attempts) => Promise<BatchAnswer>,
  ): Promise<BatchAnswer> {
    const sender = (write: string | undefined): Send => {
      const send: Send = (bodies, timeoutMs) => call(bodies, { ...target, timeoutMs }, new Attempts(write));
      return areLines ? (bodies, timeoutMs) => sendLines(bodies, timeoutMs, send) : send;
    };
    return this.authorized(target, (access) => {
      if (access === undefined) return sender(name)(commands, target.timeoutMs);
      const send = async (bodies: readonly Uint8Array[]): Promise<BatchAnswer> =>
        await sendWithOrigin(access.origin, bodies, target.timeoutMs, sender(await scopedName(access, name)));
      return proposePermitted(access, commands, this.leaseLookup(target), send, areLines);
    });
  }

  /** A linearizable read at the leader. */
  query(target: Target, query: Uint8Array, bounds: ReadBounds = {}): Promise<NodeAnswer> {
    return this.read(target, query, () => {
      return this.leaders.ask(target, { path: internalPath.query, body: query, repeatable: true, bounds });
    });
  }

  /** Reads at the given nodes, and returns the first result. */
  queryNodes(target: Target, query: NodeQuery): Promise<NodeAnswer> {
    return this.read(target, query.query, () => queryNodes(this.nodes, this.leaders, target, query));
  }

  /**
   * Opens a stream of the state machine's messages. If its node fails, the stream continues at another one. Throws an
   * `ApiError` if no node opens it within the target's time.
   */
  subscribe(target: Target, options: SubscribeOptions): Promise<MessageStream> {
    return this.authorizedAfresh(target, (access) => {
      permitWatch(access, options.request);
      const opening = openStream(this.nodes, this.leaders, target, options);
      if (access === undefined) return opening;
      return opening.then((stream) => new AuthorizedStream(stream, target, options.request));
    });
  }

  /**
   * Opens a WebSocket of the state machine's messages. The response has status 101, the `webSocket`, and the node's position
   * in its headers. Throws an `ApiError` if no node opens it.
   */
  subscribeSocket(target: Target, request: SubscribeRequest): Promise<Response> {
    return this.authorizedAfresh(target, async (access) => {
      permitWatch(access, request.request);
      const ending = access === undefined ? {} : { [endsAtHeader]: String(endOf(access, maxWatchMs)) };
      const open: Open<Response> = (member, call) =>
        openNodeSocket(member, call, { ...ending, ...callerHeaders(access) });
      return (await openAtNode(this.nodes, this.leaders, target, request, open)).opened;
    });
  }

  /**
   * Opens a WebSocket on which the leader takes commands. The response has status 101 and the `webSocket`. Throws an `ApiError`
   * if no leader opens it.
   *
   * @param name a new stream replaces an earlier one of this name. Empty for none
   */
  openCommands(target: Target, name: string): Promise<Response> {
    return this.authorizedAfresh(target, (access) => {
      if (access === undefined) return this.openStreamOfCommands(target, name);
      const limited = { session: name, access, endsAtMs: endOf(access, maxCommandsMs) };
      return this.openStreamOfCommands(target, encodeLimitedStream(limited), limitedMark);
    });
  }

  private async openStreamOfCommands(target: Target, name: string, mark = ""): Promise<Response> {
    let opened: Response | undefined;
    const body = encoder.encode(name);
    const call = { path: internalPath.stream, body, repeatable: true } as const;
    const subscription = {
      [internalHeader.subscription]: mark + encodeBase64Url(body),
      ...callerHeaders(target.access),
    };
    const { position } = await this.leaders.ask(target, call, async (member, attempt) => {
      const opening = await openNodeSocket(member, attempt, subscription);
      this.nodes.learn(opening, attempt);
      if (opening.kind !== "open") return opening;
      ({ opened } = opening);
      return { kind: "answer", body: new Uint8Array(0), position: opening.position };
    });
    if (opened === undefined) throw notUnderstood({ position });
    return opened;
  }

  /** Calls all nodes at the same time, and waits up to `limitMs` for each. */
  callAll(target: Target, path: NodeCall["path"], limitMs: number): Promise<NodeAttempt[]> {
    return this.authorized(target, (access) => {
      // The metrics count the requests and the bytes of all callers.
      if (path !== internalPath.status) permitWhole(access);
      return this.callEachMember(target, path, limitMs);
    });
  }

  private async callEachMember(target: Target, path: NodeCall["path"], limitMs: number): Promise<NodeAttempt[]> {
    const timeoutMs = Math.min(target.timeoutMs, limitMs);
    const call = nodeCall(target, path, null, "stale", timeoutMs);
    // The status of any node includes members that wrangler.toml does not list.
    if (path !== internalPath.status && this.nodes.view(target).members === undefined) {
      await this.leaders.askAll(target, Math.min(timeoutMs, firstDiscoveryMs));
    }
    const asked = await this.nodes.callEach(this.members(target), call);
    const told = this.members(target).filter(({ id }) => !asked.some(({ member }) => member.id === id));
    const all = [...asked, ...(await this.nodes.callEach(told, call))];
    if (all.every(({ attempt }) => attempt.kind === "unreachable")) this.nodes.view(target).forgetMembers();
    const members = this.members(target);
    return all.filter(({ member }) => members.some(({ id }) => id === member.id));
  }

  /** Every call to a group passes here. */
  private authorized<Value>(target: Target, work: (access: Access | undefined) => Promise<Value>): Promise<Value> {
    if (target.authorize !== undefined) return target.authorize().then(() => authorized(target, work));
    if (target.mustExist !== true) return authorized(target, work);
    return authorized(target, (access) => this.groups.require(target).then(() => work(access)));
  }

  /** For a connection, which outlives the check. */
  private authorizedAfresh<Value>(
    target: Target,
    work: (access: Access | undefined) => Promise<Value>,
  ): Promise<Value> {
    if (target.access === undefined) return this.authorized(target, work);
    return refreshAccess(target).then(() => this.authorized(target, work));
  }

  private read(target: Target, query: Uint8Array, send: () => Promise<NodeAnswer>): Promise<NodeAnswer> {
    return this.authorized(target, (access) => {
      return access === undefined ? send() : permitQuery(access, query, this.leaseLookup(target)).then(send);
    });
  }

  private leaseLookup(target: Target): LeaseLookup {
    return new LeaseLookup(async (query) => (await this.query({ ...target, access: undefined }, query)).body);
  }
}
