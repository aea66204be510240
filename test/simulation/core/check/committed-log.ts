/** The committed log that all nodes must agree on. */

import { changeConfiguration } from "../../../../src/raft/configuration-change.ts";
import type { Configuration } from "../../../../src/raft/configuration.ts";
import type { Entry, NodeId } from "../../../../src/raft/entry.ts";
import { majorityReached } from "../../../../src/raft/quorum.ts";
import type { DurableImage } from "../disk/durable-image.ts";
import type { AppliedCommand } from "../disk/write-record.ts";
import type { Storages } from "./storages.ts";
import { equalEntries } from "../../../../src/tools/lab/checks/log-matching.ts";
import { demand } from "../../../../src/tools/lab/checks/violation.ts";

interface Committed {
  readonly entry: Entry;
  /** The term in which it was committed, or a later one. */
  readonly term: number;
}

interface Reached {
  readonly configuration: Configuration;
  /** The entry with this configuration; 0 for the first one. */
  readonly index: number;
}

export class CommittedLog {
  /** All committed configurations, including the first one. */
  private readonly configurations: Reached[];
  private readonly images: Storages;
  private readonly onCommit: (entry: Entry) => void;
  private readonly history: Committed[] = [];
  private readonly digests: (number | undefined)[] = [];
  private readonly contents = new Map<number, string>();

  constructor(configuration: Configuration, images: Storages, onCommit: (entry: Entry) => void) {
    this.configurations = [{ configuration, index: 0 }];
    this.images = images;
    this.onCommit = onCommit;
  }

  /** The last committed configuration. */
  get configuration(): Configuration {
    const last = this.configurations.at(-1);
    if (last === undefined) throw new Error("there is always a first configuration");
    return last.configuration;
  }

  /**
   * The configurations that may decide the next election: the last one that a majority of its own voters has durably
   * applied,
   * and all later ones. Every majority of the one before has a voter that knows it and informs the others.
   */
  get configurationsInForce(): readonly Configuration[] {
    const established = this.configurations.findLastIndex((each) => this.isKnown(each));
    return this.configurations.slice(Math.max(0, established)).map(({ configuration }) => configuration);
  }

  /** Returns whether a majority of its own voters has durably applied the configuration at `index`, or a later one. */
  isEstablished(index: number): boolean {
    const at = this.configurations.findLastIndex((each) => each.index <= index);
    return this.configurations.slice(at).some((each) => this.isKnown(each));
  }

  get lastIndex(): number {
    return this.history.length;
  }

  /** Records that a node in `term` treats its entries `first..last` as committed. */
  claim(node: NodeId, image: DurableImage, first: number, last: number, term: number): void {
    for (let index = first; index <= last; index += 1) {
      const known = this.history[index - 1];
      // The entries before a snapshot were committed earlier.
      if (known !== undefined && index <= image.beginning.index) continue;
      const entry = image.entry(index);
      demand(entry !== undefined, "committed on a quorum", () => `${node} claims entry ${index} and does not hold it`);
      if (known === undefined) this.commit(entry, term);
      else this.compare(node, entry, known.entry);
    }
  }

  /** A new leader has all committed entries of earlier terms (Raft paper, section 5.4.3). */
  requireComplete(leader: NodeId, leaderTerm: number, holds: (entry: Entry) => boolean): void {
    const last = this.history.findLast(({ term }) => term < leaderTerm);
    if (last === undefined) return;
    const { index, term } = last.entry;
    demand(
      holds(last.entry),
      "leader completeness",
      () => `${leader} leads term ${leaderTerm} without entry ${index} of term ${term}, which is committed`,
    );
  }

  /** Checks that all nodes have applied equal commands in the same order, with equal results. */
  applied(node: NodeId, { index, digest }: Pick<AppliedCommand, "index" | "digest">): void {
    const known = this.digests[index] ?? digest;
    demand(known === digest, "state-machine safety", () => `${node} has another state at ${index}`);
    this.digests[index] = digest;
  }

  /** The digest of all commands up to `index`. */
  digestAt(index: number): number {
    return this.digests.findLast((digest, at) => digest !== undefined && at <= index) ?? 0;
  }

  /** Checks that the content of the state machine at this index is equal on all nodes. */
  holds(node: NodeId, index: number, content: string): void {
    const known = this.contents.get(index) ?? content;
    demand(known === content, "state-machine safety", () => `${node} holds another state at ${index}`);
    this.contents.set(index, content);
  }

  /** Checks entries from `first` on that were removed from a disk. The committed ones must still be on a majority. */
  truncated(first: number): void {
    const lost = this.history[first - 1];
    if (lost !== undefined) this.requireQuorum(lost.entry);
  }

  private commit(entry: Entry, term: number): void {
    this.requireQuorum(entry);
    this.history.push({ entry, term });
    this.reconfigure(entry);
    this.onCommit(entry);
  }

  private isKnown({ configuration, index }: Reached): boolean {
    // A lost storage counts, too: each remaining majority of voters includes one of the others.
    const applied = (voter: NodeId): number => this.images.meantBy(configuration, voter)?.appliedIndex ?? 0;
    return majorityReached(configuration, applied) >= index;
  }

  private reconfigure({ change, index }: Entry): void {
    if (change === undefined) return;
    const outcome = changeConfiguration(this.configuration, change);
    demand(outcome.changed, "possible changes", () => `${JSON.stringify(change)} was committed but is not possible`);
    this.configurations.push({ configuration: outcome.configuration, index });
  }

  private compare(node: NodeId, entry: Entry, committed: Entry): void {
    demand(
      equalEntries(entry, committed),
      "state-machine safety",
      () =>
        `${node} has entry ${entry.index} of term ${entry.term} in the place of the committed one of ${committed.term}`,
    );
  }

  /**
   * A change is in force once it is applied. So a leader may commit it, and later entries, under the previous
   * configuration.
   * A leader that does not know the commit of that one may even use the configuration before it.
   */
  private requireQuorum(entry: Entry): void {
    const { index, term } = entry;
    const holds = (configuration: Configuration, voter: NodeId): boolean =>
      this.images.meantBy(configuration, voter)?.holds(entry) === true;
    const byQuorum = this.configurations
      .slice(-3)
      .some(({ configuration }) => majorityReached(configuration, (voter) => Number(holds(configuration, voter))) >= 1);
    const holders = this.images.ids.filter((id) => this.images.get(id)?.holds(entry) === true);
    demand(
      byQuorum,
      "committed on a quorum",
      () => `entry ${index} of term ${term} is durable on ${holders.join(", ") || "no node"} only`,
    );
  }
}
