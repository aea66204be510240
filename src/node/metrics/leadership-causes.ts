/**
 * Remembers in memory why this node gained or gave up the leadership.
 *
 * A node's status shows the cause of the last election that it has won, and of the last transfer that it has started.
 * From these causes, `raftctl status` explains the latest change of the leader.
 */

import type { NodeStatus } from "../protocol/calls.ts";
import type { NodeId } from "../../raft/entry.ts";
import type { RoleChange, TransferCause } from "../base/role-change.ts";

type Election = Omit<NonNullable<NodeStatus["elected"]>, "ageMs">;

export class LeadershipCauses {
  private elected: { readonly election: Election; readonly atMs: number } | undefined;
  private transfer: NodeStatus["transfer"];
  /** The last transfer to this node, by the leader of `term`. */
  private received: { readonly term: number; readonly cause: string } | undefined;

  /** The cause of the last transfer that this node has started. */
  get transferCause(): string | undefined {
    return this.transfer?.cause;
  }

  /** Whether this instance has won the election of a term. */
  hasWon(term: number): boolean {
    return this.elected?.election.term === term;
  }

  roleChanged({ role, term, cause }: RoleChange, nowMs: number): void {
    if (role !== "leader" || cause === undefined) return;
    const { received } = this;
    const isHandedOver = cause === "transfer" && received?.term === term - 1;
    const election = { term, cause, ...(isHandedOver && { transferCause: received.cause }) };
    this.elected = { election, atMs: nowMs };
  }

  transferStarted(to: NodeId, cause: TransferCause, term: number): void {
    this.transfer = { term, to, cause };
  }

  /**
   * After an outage or a removal, callers can't ask the former leader for its cause. So its successor reports it.
   */
  transferReceived(term: number, cause: string | null): void {
    if (cause !== null) this.received = { term, cause };
  }

  status(nowMs: number): Pick<NodeStatus, "elected" | "transfer"> {
    const { elected, transfer } = this;
    return {
      ...(elected && { elected: { ...elected.election, ageMs: Math.round(nowMs - elected.atMs) } }),
      ...(transfer && { transfer }),
    };
  }
}
