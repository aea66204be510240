/**
 * A linearizable read in one round trip to the nearest majority, which needs no leader and need not wake an idle group.
 *
 * The Worker sends the query to all voters, and accepts the result if a majority returns the same one at the same
 * index. Asking the leader for the value and the others for their term would be as fast, but an idle group has no
 * leader in memory. The leader still serves large results, concurrent reads of an isolate, tokens with a rate limit,
 * and groups with more than five voters.
 */

import { equalBytes } from "../../support/bytes/compare.ts";
import { internalPath } from "../../node/protocol/calls.ts";
import { decodeVoterAnswer, type VoterAnswer, votersDiffer } from "../../node/protocol/quorum-read.ts";
import { routesWith } from "../../support/settings/timing.ts";
import type { Target } from "../base/target.ts";
import { isVoter, walkMembers } from "./health/member-walk.ts";
import { maySearch } from "./inquiries.ts";
import { confirmLeader } from "./leader-search.ts";
import { nodeCall, type NodeClient } from "./node-client.ts";
import { firstDiscoveryMs, maxDiscoveryMs } from "./retry-policy.ts";
import type { CallResult, NodeAnswer } from "./transport/node-call.ts";

/**
 * The most voters of a group that gets quorum reads. All are asked at once, and the platform lets a request have six
 * calls open.
 */
const maxVoters = 5;
/** The share of quorum reads that wake the group all the same, because only an active group compares its replicas. */
const wakingShare = 0.01;

/**
 * Whether a read may be a quorum read. A caller with a rate limit must read at the leader, because only the leader sees
 * all of its requests.
 */
export function mayAskMajority({ rate, env }: Target): boolean {
  return rate === undefined && routesWith(env, "quorumReads");
}

/**
 * A voter answers only if it has applied its whole log. If a majority answers at the same index, no later entry was committed
 * when the read began, because one of them would have it. docs/internals/safety.md, "A read without the leader", has the argument.
 */
export class QuorumRead {
  private readonly nodes: NodeClient;
  private readonly target: Target;
  /** The voters that have answered. */
  private readonly agreeing = new Set<string>();
  private first: Uint8Array | undefined;
  /** The voters according to the first answer. */
  private voters: readonly string[] = [];
  private readonly answers: VoterAnswer[] = [];
  private readonly outcome = Promise.withResolvers<NodeAnswer | undefined>();

  constructor(nodes: NodeClient, target: Target) {
    this.nodes = nodes;
    this.target = target;
  }

  /** Returns undefined if the leader has to serve the read. */
  async run(query: Uint8Array): Promise<NodeAnswer | undefined> {
    const { nodes, target } = this;
    const view = nodes.view(target);
    const knownVoters = (): string[] => nodes.members(target).flatMap((one) => (isVoter(one) ? one.id : []));
    const asked = knownVoters();
    if (asked.length > maxVoters || !maySearch() || !view.beginQuorumRead()) return undefined;
    // The calls get their full time even if the request has less, because a distant voter would otherwise seem lost.
    // The request then gives up by a timer of its own.
    const giveUp = (): void => this.outcome.resolve(undefined);
    const timer = target.timeoutMs < firstDiscoveryMs ? setTimeout(giveUp, target.timeoutMs) : undefined;
    const call = {
      ...nodeCall({ ...target, memory: undefined }, internalPath.quorumRead, query, firstDiscoveryMs),
      minEpoch: target.access?.epochs?.get(target.group),
    };
    const ask = async (id: string, follow: (voters: readonly string[]) => void): Promise<void> => {
      this.take(id, await nodes.call(nodes.member(target, id), call));
      // A voter that this isolate did not know may be needed for the majority, or be the only one that knows of a recovery or a deletion.
      follow(this.first === undefined ? knownVoters() : this.voters);
    };
    const all = walkMembers({ seeds: asked, ask });
    const answer = await Promise.race([this.outcome.promise, all.then(() => undefined)]);
    if (timer !== undefined) clearTimeout(timer);
    view.endQuorumRead(answer !== undefined);
    const rest = all.then(async () => {
      const lacksVoter = answer !== undefined && !this.voters.every((id) => this.agreeing.has(id));
      if (lacksVoter) view.endQuorumRead(false);
      if (this.hasDifference) await this.wake(votersDiffer);
      else if (lacksVoter || (answer !== undefined && Math.random() < wakingShare)) await this.wake();
    });
    target.keepAlive?.(rest);
    return answer;
  }

  /** Only an active group notices that a member is lost or behind. The read has its result, so a failure does not matter. */
  private wake(body?: Uint8Array): Promise<unknown> {
    const apart = { ...this.target, memory: undefined, writes: undefined, timeoutMs: maxDiscoveryMs };
    return confirmLeader(this.nodes, apart, body).catch(() => undefined);
  }

  private take(voter: string, result: CallResult): void {
    const { resolve } = this.outcome;
    // Writes are in progress, so the other voters would hardly agree.
    if (result.kind === "refusal" && result.refusal.code === "not_leader") return resolve(undefined);
    if (result.kind !== "answer") return;
    const { body, position } = result;
    const answer = decodeVoterAnswer(body);
    if (answer !== undefined) this.answers.push(answer);
    const isReplaced = position.generation < (this.nodes.lastPosition(this.target.group)?.generation ?? 0);
    if (answer === undefined || isReplaced || !this.agrees(body)) return resolve(undefined);
    this.voters = answer.voters;
    this.agreeing.add(voter);
    if (this.hasMajority) resolve({ body: answer.result, position, ambiguous: false });
  }

  private agrees(answer: Uint8Array): boolean {
    return equalBytes((this.first ??= answer), answer);
  }

  /** Whether two voters have different results after the same entry, which no lag explains. */
  private get hasDifference(): boolean {
    const differ = (one: VoterAnswer, other: VoterAnswer): boolean =>
      one.groupId === other.groupId && one.lastIndex === other.lastIndex && !equalBytes(one.result, other.result);
    const { answers, agreeing } = this;
    return answers.length > agreeing.size && answers.some((one) => answers.some((other) => differ(one, other)));
  }

  private get hasMajority(): boolean {
    return 2 * this.voters.filter((id) => this.agreeing.has(id)).length > this.voters.length;
  }
}
