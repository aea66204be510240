/**
 * Checks the invariants of Raft after each event in a group of cores.
 *
 * The checker remembers what any node has ever applied or voted for, and so detects a violation of the safety
 * properties in figure 3 of the Raft paper at the event that causes it.
 */

import type { Entry, NodeId } from "../../../raft/entry.ts";
import type { Message } from "../../../raft/message.ts";
import type { Raft } from "../../../raft/raft.ts";
import type { ConfirmedRead } from "../../../raft/ready.ts";
import { Elections } from "./elections.ts";
import { equalEntries, LogMatching } from "./log-matching.ts";
import { demand, Violation } from "./violation.ts";
import type { Disk } from "../engine/disk.ts";

export interface CheckedNode {
  readonly id: NodeId;
  readonly raft: Raft;
  readonly disk: Disk;
  readonly reads: readonly ConfirmedRead[];
}

export class InvariantChecker {
  /**
   * Called for each violation, and throws it by default. If a replacement returns instead, the checks go on, and so
   * show the consequences of the violation.
   */
  onViolation: (violation: Violation) => void = (violation) => {
    throw violation;
  };
  /** All entries that any node has applied; entry `index` is at `index - 1`. */
  readonly committed: Entry[] = [];
  /** The term of the node that first applied each of them. */
  private readonly commitTerms: number[] = [];
  readonly elections = new Elections();
  private readonly logs = new LogMatching();
  /**
   * An object for each node that identifies its storage to `Elections`. It is never replaced, because no node loses its
   * storage here.
   */
  private readonly storages = new Map<NodeId, object>();
  private readonly seen = new Map<NodeId, { raft: unknown; applied: number; commitIndex: number; reads: number }>();
  private readonly reads = new Map<number, number>();

  /** Records the start of a read, which must see everything that any node has applied by now. */
  readBegins(context: number): void {
    this.reads.set(context, this.committed.length);
  }

  /** Records a message. A vote counts from now on, even if the node loses it in a crash. */
  leaves(message: Message): void {
    if (message.type === "voteReply" && message.granted && !message.preVote) {
      this.castVote(message.from, message.term, message.to);
    }
    if (message.type === "requestVote" && !message.preVote) this.castVote(message.from, message.term, message.from);
  }

  /** Checks a node after an event. */
  looks(node: CheckedNode): void {
    const { id, raft, disk } = node;
    const last = this.seen.get(id);
    const seen = last?.raft === raft ? last : { raft, applied: 0, commitIndex: 0, reads: last?.reads ?? 0 };
    const { commitIndex } = raft.log;
    this.check(() =>
      demand(commitIndex >= seen.commitIndex, "monotone indexes", () => `the commit index of ${id} fell`),
    );
    for (const entry of disk.applied.slice(seen.applied)) this.check(() => this.applies(node, entry));
    if (raft.role === "leader") this.check(() => this.leads(node));
    for (const { context, index } of node.reads.slice(seen.reads)) {
      const isFresh = index >= (this.reads.get(context) ?? 0);
      this.check(() => demand(isFresh, "linearizable reads", () => `${id} answers read ${context} with an old state`));
    }
    this.seen.set(id, { raft, applied: disk.applied.length, commitIndex, reads: node.reads.length });
  }

  /** Compares all logs with each other, and with all earlier ones. */
  comparesLogs(nodes: Iterable<CheckedNode>): void {
    for (const { id, disk } of nodes) {
      const log = disk.wholeLog;
      for (const entry of log) {
        const previousTerm = log[entry.index - 2]?.term ?? 0;
        this.check(() => this.logs.stored(id, entry, previousTerm));
      }
    }
  }

  private check(rule: () => void): void {
    try {
      rule();
    } catch (error) {
      if (!(error instanceof Violation)) throw error;
      this.onViolation(error);
    }
  }

  private castVote(voter: NodeId, term: number, candidate: NodeId): void {
    const storage = this.storages.getOrInsert(voter, {});
    this.check(() => this.elections.voted(voter, term, candidate, storage));
  }

  private applies({ id, raft }: CheckedNode, entry: Entry): void {
    const other = this.committed[entry.index - 1];
    if (other === undefined) {
      demand(
        entry.index === this.committed.length + 1,
        "monotone indexes",
        () => `${id} skips to entry ${entry.index}`,
      );
      this.committed.push(entry);
      this.commitTerms.push(raft.term);
    } else {
      demand(
        equalEntries(entry, other),
        "state-machine safety",
        () => `${id} applies a different entry at index ${entry.index} than another node did`,
      );
    }
  }

  private leads({ id, raft, disk }: CheckedNode): void {
    if (!this.elections.leads(raft.term, id)) return;
    const log = disk.wholeLog;
    // Delayed votes can elect a node after a later term has committed entries. It need not have those (Raft paper, figure 3).
    const missing = this.committed.find(
      ({ index, term }) => (this.commitTerms[index - 1] ?? 0) <= raft.term && log[index - 1]?.term !== term,
    );
    const message = (): string =>
      `${id} leads term ${raft.term} without the committed entry at index ${missing?.index}`;
    demand(missing === undefined, "leader completeness", message);
  }
}
