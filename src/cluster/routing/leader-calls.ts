/** Calls the leader of a group, and finds it first if necessary. */

import { identifiersIn } from "../../env.ts";
import { isUrgentCommand, isUrgentQuery } from "../../kv/urgent.ts";
import { internalPath, type MemberSpecification, type NodeStatus } from "../../protocol/calls.ts";
import { parseJson } from "../../protocol/json.ts";
import { memberRecord } from "../../protocol/membership.ts";
import { Deadline } from "../../support/time.ts";
import { type GroupCalls, nodeCall } from "./group-calls.ts";
import { type LeaderCall, LeaderSearch } from "./leader-search.ts";
import { type CallResult, type NodeCall, readStatus } from "./node-call.ts";
import type { Position } from "./position.ts";
import { type Failure, handlingOf, overloadedSentence } from "./refusals.ts";
import type { Target } from "../target.ts";

/** The result that a node returned. */
export interface NodeAnswer {
  readonly body: Uint8Array;
  readonly position: Position;
  /** True when an earlier attempt of the same write may still take effect. */
  readonly ambiguous: boolean;
}

export interface GroupStatus {
  readonly status: NodeStatus;
  readonly position: Position;
}

/** The leader, or the reason why none was found. */
interface Discovered {
  readonly leader: MemberSpecification | undefined;
  readonly failure: Failure;
  /** Whether the platform has too many calls queued for a node, and did not deliver this one. */
  readonly overloaded: boolean;
  /** The nodes that responded. */
  readonly answered: readonly MemberSpecification[];
}

type Send = (member: MemberSpecification, call: NodeCall) => Promise<CallResult>;

/** If a search takes longer, the cause may be more than an election. */
const maxElectionMs = 2000;

export class LeaderCalls {
  private readonly nodes: GroupCalls;
  private readonly callNode: Send = (member, call) => this.nodes.call(member, call);

  constructor(nodes: GroupCalls) {
    this.nodes = nodes;
  }

  /**
   * Returns the leader's result. Throws an `ApiError` if there is none within the target's time.
   *
   * @param send makes one call
   */
  async ask(target: Target, call: LeaderCall, send: Send = this.callNode): Promise<NodeAnswer> {
    const search = new LeaderSearch(target, call);
    const isPaused = this.nodes.view(target).isOverloaded(kindOf(call)) && isOrdinary(call);
    if (isPaused) throw search.error("overloaded", overloadedSentence);
    for (;;) {
      const leader = this.nodes.knownLeader(target) ?? (await this.discover(search));
      const answer = leader && (await this.attempt(leader, search, send));
      if (answer !== undefined) return answer;
      await search.next(this.nodes.view(target).leader !== null);
    }
  }

  /**
   * Reads the status of a group linearizably, because one node may lack committed membership changes. The leader confirms that
   * it leads and has applied all committed entries. Its status after that can only be newer. Throws as `ask` does.
   */
  async status(target: Target): Promise<GroupStatus> {
    const { nodes } = this;
    for (const deadline = new Deadline(target.timeoutMs); ;) {
      const { position } = await this.confirm(target, deadline.remainingMs);
      const leader = nodes.members(target).find(({ id }) => id === position.node);
      const call = nodeCall(target, internalPath.status, null, "stale", deadline.remainingMs);
      const attempt = leader && (await nodes.call(leader, call));
      const status = attempt?.kind === "answer" ? readStatus(attempt.body) : undefined;
      if (attempt?.kind === "answer" && status !== undefined) return { status, position: attempt.position };
      // That node has failed since, so another one leads or soon will.
      nodes.view(target).forgetLeader(position.node);
    }
  }

  private confirm(target: Target, timeoutMs: number): Promise<NodeAnswer> {
    return this.ask({ ...target, timeoutMs }, { path: internalPath.confirm, body: null, repeatable: true });
  }

  /**
   * Wakes the leader if a node has failed because it knows none. A node that starts while its group is quiescent hears of the
   * leader only when that wakes up, and a learner cannot wake the group itself. If a node knows of a deletion, this finds out
   * whether there is a new group of the same name. Throws as `ask` does.
   */
  async wakeFor({ failure, target, remainingMs }: LeaderSearch): Promise<void> {
    if (failure === "no_leader" || failure === "group_deleted") await this.confirm(target, remainingMs);
  }

  /**
   * Asks all nodes for the leader, and returns the first one named. If there is none, or only the one that has just failed,
   * it requests an election, because the nodes of a quiescent group do not notice a failure.
   *
   * This costs a write only time. If the write went to a random node instead, its outcome would be unknown if that node were
   * down.
   */
  discover(search: LeaderSearch): Promise<MemberSpecification | undefined> {
    return this.nodes.view(search.target).discover(2 * search.discoveryMs, () => this.findLeader(search));
  }

  private async findLeader(search: LeaderSearch): Promise<MemberSpecification | undefined> {
    const { leader, failure, overloaded, answered } = await this.askAll(
      search.target,
      search.discoveryMs,
      search.suspect,
    );
    // That node may be the leader, and further calls would only add to its load.
    if (leader === undefined && overloaded) throw search.error("overloaded", overloadedSentence);
    const isSuspect = leader !== undefined && leader.id === search.suspect;
    // If a leader is named, the reason why the last attempt failed stays the most precise one.
    if (leader === undefined) search.discovered(failure);
    if (failure === "group_deleted") throw search.exhausted();
    if (leader !== undefined && !isSuspect) return leader;
    if (leader === undefined && search.passedMs >= maxElectionMs) await this.askRecordedNodes(search);
    await this.requestElection(answered, search);
    if (isSuspect) this.nodes.view(search.target).forgetLeader(leader.id);
    // The next leader that is named gets a call, even if it is the same node.
    search.suspect = null;
    return undefined;
  }

  /**
   * Asks all nodes for their status, up to the first that names a leader. If that is the suspect, a voter has to respond that
   * can start an election.
   */
  askAll(target: Target, timeoutMs: number, suspect: string | null = null): Promise<Discovered> {
    const call = nodeCall(target, internalPath.status, null, "stale", timeoutMs);
    const members = this.nodes.members(target);
    const asked = members.length;
    const isVoter = ({ role }: MemberSpecification): boolean => role === "voter";
    const voters = members.filter(isVoter).length;
    const answered: MemberSpecification[] = [];
    let failures = 0;
    let deletions = 0;
    let overloaded = false;
    return new Promise((resolve) => {
      const heard = (attempt: CallResult, member: MemberSpecification): void => {
        if (attempt.kind === "answer") answered.push(member);
        else failures += 1;
        if (attempt.kind === "refusal" && attempt.refusal.code === "deleted") deletions += 1;
        overloaded ||= attempt.kind === "overloaded";
        const leader = this.nodes.knownLeader(target);
        // If a majority of the voters knows no leader, there is none, or it will be known in a moment. Learners do not count:
        // only a voter can start an election.
        const isKnownToNone = answered.filter(isVoter).length * 2 > voters;
        const isUseful = leader?.id !== suspect || answered.some((other) => isVoter(other) && other.id !== suspect);
        const isGone = deletions * 2 > asked;
        const isOver = isKnownToNone || isGone || answered.length + failures === asked;
        if (failures === asked || isGone) this.nodes.view(target).forgetMembers();
        if (!isOver && !(leader !== undefined && isUseful)) return;
        // A new group of the same name begins on the nodes in wrangler.toml, so only they know that there is none.
        const isDeleted = isGone && leader === undefined && members === target.members;
        const failure = answered.length > 0 ? "no_leader" : "unavailable";
        resolve({ leader, failure: isDeleted ? "group_deleted" : failure, overloaded, answered });
      };
      for (const member of members) {
        void this.nodes.call(member, call).then((attempt) => heard(attempt, member));
      }
    });
  }

  /**
   * Asks the other nodes that have ever joined the group. It may have moved to them, while the nodes that should point there
   * are away, or have lost their data in a move back that failed.
   */
  private async askRecordedNodes({ target, discoveryMs }: LeaderSearch): Promise<void> {
    const { nodes } = this;
    if (!nodes.view(target).mayReadRecord()) return;
    const voter = (id: string): MemberSpecification => ({ id, role: "voter" });
    const read = nodeCall(target, memberRecord.path, new TextEncoder().encode("[]"), "stale", discoveryMs);
    const record = await nodes.call(voter(memberRecord.node), read);
    const recorded = record.kind === "answer" ? identifiersIn(parseJson(record.body)) : [];
    const others = recorded.filter((id) => !nodes.members(target).some((member) => member.id === id));
    await nodes.callEach(others.map(voter), nodeCall(target, internalPath.status, null, "stale", discoveryMs));
  }

  /**
   * Asks one node to start an election if its group is quiescent, because then no node monitors the leader. It asks one at a
   * time: together they would split the vote.
   */
  private async requestElection(answered: readonly MemberSpecification[], search: LeaderSearch): Promise<void> {
    const candidates = answered.filter(({ id, role }) => role === "voter" && id !== search.suspect);
    const chosen = candidates[search.electionRequests % candidates.length];
    if (chosen === undefined) return;
    search.electionRequests += 1;
    const timeoutMs = search.discoveryMs;
    const call = nodeCall(search.target, internalPath.status, null, "stale", timeoutMs);
    await this.nodes.call(chosen, { ...call, suspect: search.suspect ?? "" });
  }

  /** Makes one attempt. Returns undefined if another one may follow. */
  private async attempt(
    leader: MemberSpecification,
    search: LeaderSearch,
    send: Send,
  ): Promise<NodeAnswer | undefined> {
    const { target, call, attemptMs: timeoutMs } = search;
    if (timeoutMs <= 0) throw search.exhausted();
    const asked = nodeCall(target, call.path, call.body, "linearizable", timeoutMs);
    const view = this.nodes.view(target);
    const which = search.nextAttempt(view.position ?? { term: "0", index: "0" });
    const { areLines = false, bounds = {} } = call;
    const sent = send(leader, { ...asked, ...(which && { which }), areLines, bounds });
    const attempt = await (target.writes?.track(call.path, sent) ?? sent);
    switch (attempt.kind) {
      case "answer":
        return { body: attempt.body, position: attempt.position, ambiguous: search.ambiguous };
      case "overloaded":
        view.overloaded(kindOf(call));
        throw search.undelivered();
      case "unreachable":
        view.forgetLeader(leader.id);
        search.suspect = leader.id;
        if (attempt.reason === "timeout") search.failedAttempt("timeout", true, "The leader did not respond in time.");
        else search.failedAttempt("unavailable", true);
        return undefined;
      case "refusal": {
        const { code } = attempt.refusal;
        const { leader: shown } = handlingOf(code);
        // Its position has updated the view already, unless that was of an earlier term.
        if (shown !== undefined) view.forgetLeader(leader.id);
        if (shown === "other") search.suspect = leader.id;
        if (code === "overloaded") view.overloaded(kindOf(call));
        search.failedLeader(attempt);
        return undefined;
      }
    }
  }
}

/** A leader limits its reads and its writes separately. */
function kindOf({ path }: LeaderCall): "reads" | "writes" {
  return path === internalPath.query ? "reads" : "writes";
}

/** Whether an overloaded leader refuses the call. */
function isOrdinary({ path, body }: LeaderCall): boolean {
  if (path === internalPath.query) return body === null || !isUrgentQuery(body);
  if (path === internalPath.propose) return body === null || !isUrgentCommand(body);
  return path === internalPath.proposeAll;
}
