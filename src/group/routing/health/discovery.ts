/**
 * Asks the nodes of a group once for their leader.
 *
 * A discovery ends as soon as the responses settle the question, so that a hanging node delays nothing. Without a
 * leader, the result says why, and which nodes could start an election.
 *
 * The suspect is the node that has just failed this request as leader. A quiescent follower gets no heartbeats, so it
 * would not notice that its leader has failed. The leader that it names is therefore only hearsay, until that node
 * responds itself.
 */

import { isStartFailure } from "../../../node/protocol/start-failure.ts";
import { isLaterFormat } from "../../../support/bytes/later-format.ts";
import type { MemberSpecification, NodeStatus } from "../../../node/protocol/calls.ts";
import { Deadline } from "../../../support/time/time.ts";
import type { Target } from "../../base/target.ts";
import { type NodeClient, type OpenCalls, statusCall } from "../node-client.ts";
import { type Discovered, firstDiscoveryMs } from "../retry-policy.ts";
import { type CallResult, isOfSender, statusIn, type Unserved } from "../transport/node-call.ts";
import { isVoter, holdsForMajority } from "./member-walk.ts";

/** The state of a search that `askForLeader` continues. */
interface Inquiry {
  readonly suspect: string | null;
  readonly openCalls: OpenCalls;
  readonly knownLeader: () => MemberSpecification | undefined;
}

/**
 * Asks all nodes for their status, until one names a leader. If that leader is the suspect, this also waits for another
 * voter, which can start an election. A leader whose last call has failed or is overdue counts only once it has
 * responded itself. Members that a response names are asked at once.
 */
export function askForLeader(
  nodes: NodeClient,
  target: Target,
  timeoutMs: number,
  { suspect, openCalls, knownLeader }: Inquiry = {
    suspect: null,
    openCalls: new Map(),
    knownLeader: () => nodes.knownLeader(target),
  },
): Promise<Discovered> {
  const view = nodes.view(target);
  const isDoubted = view.leader !== null && view.doubts(view.leader);
  const call = { ...statusCall(target, timeoutMs), ...(isDoubted && { doubted: view.leader ?? "" }) };
  const members = nodes.members(target);
  const deadline = new Deadline(timeoutMs);
  const [asked, unheard] = [new Set<string>(), new Set<string>()];
  let hasEnded = false;
  let named: { readonly leader: string; readonly by: NodeStatus; readonly isHearsay: boolean } | null = null;
  let chosen: string | undefined;
  const doubted = new Set(members.map(({ id }) => id).filter((id) => view.doubts(id)));
  const answered: MemberSpecification[] = [];
  const failed: Unserved[] = [];
  const quiescent: MemberSpecification[] = [];
  const startFailures: string[] = [];
  const generations = new Map<string, number>();
  // A node of an earlier generation has missed a recovery or a new creation of the group, and can't start an election.
  const isOutdated = ({ id }: MemberSpecification): boolean =>
    (generations.get(id) ?? Infinity) < (view.position?.generation ?? 0);
  const rankOf = (member: MemberSpecification): number => (isOutdated(member) ? 2 : Number(member.id !== chosen));
  let [serving, deletions, rolledBack] = [0, 0, 0];
  // The last calls of a request have too little time to show that the members are gone.
  const isCutShort = timeoutMs < Math.min(firstDiscoveryMs, target.timeoutMs / 2);
  return new Promise((resolve) => {
    const heard = (attempt: CallResult, member: MemberSpecification): void => {
      if (attempt.kind === "answer") answered.push(member);
      else failed.push(attempt);
      unheard.delete(member.id);
      const status = statusIn(attempt);
      if (status !== undefined) generations.set(member.id, status.generation);
      if (status?.standing === "member" && isVoter(member)) serving += 1;
      const fault = attempt.kind === "unreachable" ? attempt.error : status?.paused?.reason;
      if (isLaterFormat(fault) && isVoter(member)) rolledBack += 1;
      if (isStartFailure(fault) && isVoter(member)) startFailures.push(fault);
      if (status?.quiescent === true && isVoter(member)) quiescent.push(member);
      // If an operator has chosen a node as leader, the discovery waits for that node, unless it was already in doubt.
      // So a chosen node that hangs delays only one discovery.
      if (status?.quiescent === true && !doubted.has(status.chosenLeader ?? "")) chosen ??= status.chosenLeader;
      const isOther = typeof status?.leader === "string" && status.leader !== member.id;
      // The leader of the latest generation and term counts. A node that was away names a former leader, and no other
      // node would act on a report of that one.
      if (
        isOther &&
        (named === null || (status.generation - named.by.generation || status.term - named.by.term) >= 0)
      ) {
        named = { leader: status.leader, by: status, isHearsay: named?.isHearsay === true || status.quiescent };
      }
      const leader = knownLeader();
      const present = nodes.members(target);
      if (!hasEnded && leader === undefined && deadline.remainingMs > 0) ask(present, deadline.timeoutMs);
      const voters = present.filter(isVoter);
      const awaited = named?.isHearsay === true ? named.leader : chosen;
      const isAwaited = awaited !== undefined && awaited !== suspect && unheard.has(awaited);
      // If a majority of the voters knows no leader, no node leads, or one was only just elected. Learners do not count:
      // only a voter can start an election.
      const isKnownToNone = holdsForMajority(present, ({ id }) => answered.some((one) => one.id === id));
      const isUseful = leader?.id !== suspect || answered.some((other) => isVoter(other) && other.id !== suspect);
      if (attempt.kind === "refusal" && attempt.refusal.code === "deleted" && members.includes(member)) deletions += 1;
      const isGone = deletions * 2 > members.length;
      const lacksVoter = voters.some(isOutdated) && voters.some(({ id }) => unheard.has(id) && !doubted.has(id));
      // A node that has stopped at a later format can't vote, so its response completes no majority.
      const mayBeRolledBack = 2 * (rolledBack + voters.filter(({ id }) => unheard.has(id)).length) > voters.length;
      const isOver = (isKnownToNone && !isAwaited && !lacksVoter && !mayBeRolledBack) || isGone || unheard.size === 0;
      const haveAllFailed = failed.length === asked.size && !isCutShort && !failed.some(isOfSender);
      // Another request may have found the group meanwhile.
      if ((haveAllFailed && present === members) || isGone) view.forgetMembers();
      if (!isOver && !(leader !== undefined && isUseful)) return;
      hasEnded = true;
      // A new group of the same name would begin on the nodes in wrangler.toml. So only those nodes can show that the
      // group was not created again.
      const isDeleted = isGone && leader === undefined && members === target.members;
      const silent = leader === undefined ? (named?.leader ?? null) : null;
      const failure = answered.length > 0 ? "no_leader" : "unavailable";
      const overloaded = failed.some(({ kind }) => kind === "overloaded");
      const [platform] = failed.flatMap((one) => (one.kind === "unreachable" ? (one.platform ?? []) : []));
      resolve({
        leader,
        failure: isDeleted ? "group_deleted" : failure,
        overloaded,
        platform,
        failed,
        answered: answered.toSorted((one, other) => rankOf(one) - rankOf(other)),
        silent,
        isResting: quiescent.length > 0,
        restarted: quiescent.find(({ id }) => id === silent),
        hasMajority: 2 * serving > voters.length,
        isRolledBack: 2 * rolledBack > voters.length,
        startFailure: 2 * startFailures.length >= voters.length ? startFailures[0] : undefined,
      });
    };
    const ask = (nodesToAsk: readonly MemberSpecification[], forMs: number): void => {
      for (const member of nodesToAsk.filter(({ id }) => !asked.has(id))) {
        const { id } = member;
        const sent = nodes.callUnlessOpen(member, { ...call, timeoutMs: forMs }, openCalls);
        asked.add(id);
        unheard.add(id);
        void sent.then((attempt) => heard(attempt, member));
      }
    };
    ask(members, timeoutMs);
  });
}
