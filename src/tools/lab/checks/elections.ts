/**
 * Checks that a term has at most one leader, and that a node votes at most once in a term.
 *
 * Each method throws a `Violation` if its event breaks one of these rules.
 */

import type { NodeId } from "../../../raft/entry.ts";
import { demand } from "./violation.ts";

export class Elections {
  private readonly leaders = new Map<number, string>();
  /**
   * The vote in each term, by an object that stands for the voter's storage. A node that has lost its storage does not
   * vote any more.
   */
  private readonly votes = new WeakMap<object, Map<number, NodeId>>();

  /**
   * Records a leader, and returns whether it is the first one of this term. A term has one leader. The simulator names
   * a leader by its node and its start, such as `n1, 2`, so a restarted node must not lead the same term again either.
   */
  leads(term: number, leader: string): boolean {
    const known = this.leaders.get(term);
    demand(
      known === undefined || known === leader,
      "election safety",
      () => `${known} and ${leader} lead term ${term}`,
    );
    this.leaders.set(term, leader);
    return known === undefined;
  }

  /** Records that a node continues its term after a restart (`keepLeader`). Its former instances must not lead again. */
  resumed(term: number, leader: string): void {
    const nodeOf = (life = ""): string => life.slice(0, life.lastIndexOf(","));
    if (nodeOf(this.leaders.get(term)) === nodeOf(leader)) this.leaders.delete(term);
    this.leads(term, leader);
  }

  /** Records a vote that has left its node. */
  voted(node: NodeId, term: number, candidate: NodeId, storage: object): void {
    const votes = this.votes.getOrInsertComputed(storage, () => new Map());
    const known = votes.getOrInsert(term, candidate);
    demand(known === candidate, "one vote a term", () => `${node} in term ${term} voted for ${known} and ${candidate}`);
  }

  get elected(): number {
    return this.leaders.size;
  }
}
