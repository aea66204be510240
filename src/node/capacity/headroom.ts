/**
 * Keeps a node's own writes within its storage: what the node can do without gives way before the work that needs the
 * space.
 *
 * Near the limit a node first deletes snapshots in transfer, which can be sent again, and then a follower's applied
 * log. It also limits how many missed entries a follower stores at once.
 */

import { type Entry, entryBytes } from "../../raft/entry.ts";
import type { AppendEntries } from "../../raft/message.ts";
import type { Raft } from "../../raft/raft.ts";
import type { Ready } from "../../raft/ready.ts";
import type { Applier } from "../turn/applier.ts";
import type { Snapshots } from "../snapshot/snapshots.ts";
import type { Capacity } from "./capacity-keeper.ts";

/**
 * A follower that catches up stores missed entries up to this share of its limit. It takes more only when it has
 * applied those.
 */
const backlogShare = 1 / 32;
/** While a cut is open, a new row takes up to twice its space, because the cut stores its key too. */
const copiesInCut = 2;

/**
 * The leader counts what commands add to the state and to its own log (`CapacityKeeper`). It can't count what only one node
 * stores: a snapshot in transfer, or the log of a follower that catches up. A write that fails ends the instance, so each node
 * looks before it writes. Nothing here changes the state or an outcome.
 */
export class Headroom {
  private readonly capacity: Capacity;
  private readonly raft: Raft;
  private readonly applier: Applier;
  private readonly snapshots: Snapshots;
  /** The bytes of missed entries that this node has taken since it last had nothing to apply. */
  private backlogBytes = 0;

  constructor({ capacity }: { readonly capacity: Capacity }, raft: Raft, applier: Applier, snapshots: Snapshots) {
    this.capacity = capacity;
    this.raft = raft;
    this.applier = applier;
    this.snapshots = snapshots;
  }

  /** Deletes snapshots in transfer, and then a follower's applied log, if the work of a `Ready` may not fit beside them. */
  freeSpaceFor({ entries, committed, snapshot }: Ready): void {
    if (snapshot !== null || entries.length + committed.length === 0) return;
    const { raft, applier, snapshots, capacity } = this;
    if (!applier.isEmptied) snapshots.compaction.limitBytes = capacity.logBytes(applier.machine);
    const leads = raft.role === "leader";
    if ((leads && !snapshots.hasCut) || capacity.freeBytes() === Number.POSITIVE_INFINITY) return;
    const { addedBytes, copiedBytes } = this.growthBy([...applier.waiting, ...committed]);
    const bytes = bytesOf(entries) + addedBytes;
    if (snapshots.hasCut && capacity.freeBytes() < copiesInCut * bytes + copiedBytes) snapshots.endSending();
    // A leader deletes nothing more: `CapacityKeeper` has already counted the space for its log, and its followers need
    // that log.
    if (leads || capacity.freeBytes() >= bytes) return;
    if (!raft.log.isSuspended) snapshots.receiver.discard();
    if (capacity.freeBytes() < bytes) snapshots.compactTo(applier.stateIndex);
  }

  /**
   * Returns the part of an append that the core may have now. To the leader, the rest looks like a lost message.
   *
   * The leader stored and applied these entries a few at a time, so it never had a long backlog beside its largest
   * state. A follower that catches up passes through the same sizes of the state. If it stored all missed entries at
   * once, they might not fit beside that state.
   */
  admit(append: AppendEntries): readonly AppendEntries[] {
    const { log } = this.raft;
    const { entries, commitIndex } = append;
    const last = entries.at(-1);
    if (last === undefined || log.term(append.prevLogIndex) !== append.prevLogTerm) return [append];
    if (log.isSuspended) return this.storesWhileSuspended(append) ? [append] : [];
    if (!log.hasWork) this.backlogBytes = 0;
    const maxBytes = backlogShare * this.capacity.limitBytes();
    const count = entries.findIndex((entry) => {
      if (entry.index <= log.lastIndex) return false;
      if (this.backlogBytes >= maxBytes) return true;
      if (entry.index <= commitIndex) this.backlogBytes += entryBytes(entry);
      return false;
    });
    if (count <= 0) return count < 0 ? [append] : [];
    // The second append is empty, and follows the last entry of the original one. The core rejects it because entries
    // are missing, so the leader sends them at once instead of after its next heartbeat.
    const end = { ...append, prevLogIndex: last.index, prevLogTerm: last.term, entries: [] };
    return [{ ...append, entries: entries.slice(0, count) }, end];
  }

  /**
   * Whether a suspended node stores these entries. A node that has deleted its state to free space does not help to
   * commit entries, so each committed entry is on a majority of nodes that have a state. The exception is a leader
   * whose commit index is behind this node's applied index. Such a new leader has to commit an entry before its state
   * is new enough to be sent here.
   */
  private storesWhileSuspended({ entries, commitIndex }: AppendEntries): boolean {
    const { log, votesWhileSuspended } = this.raft;
    if (votesWhileSuspended && commitIndex >= log.appliedIndex) return false;
    // It applies nothing, so its log only grows.
    return bytesOf(entries) <= this.capacity.freeBytes();
  }

  private growthBy(entries: readonly Entry[]): { readonly addedBytes: number; readonly copiedBytes: number } {
    const { machine, isEmptied } = this.applier;
    const commands = isEmptied ? [] : entries.filter(({ kind }) => kind === "command");
    let [addedBytes, copiedBytes] = [commands.length === 0 ? 0 : (machine.deferredBytes?.() ?? 0), 0];
    for (const { data, timeMs, rules = 0 } of commands) {
      const added = machine.addedBytes?.(data, false, { timeMs, rules }) ?? data.length;
      addedBytes += added;
      if (this.snapshots.hasCut) copiedBytes += machine.changedBytes?.(data, { timeMs, rules }) ?? added;
    }
    return { addedBytes, copiedBytes };
  }
}

function bytesOf(entries: readonly Entry[]): number {
  return entries.reduce((sum, entry) => sum + entryBytes(entry), 0);
}
