/** Receives a snapshot: stages its pages one after another, until it can be installed. */

import { MalformedError } from "../../bytes/records.ts";
import type { NodeId } from "../../raft/entry.ts";
import type { InstallSnapshot } from "../../raft/message.ts";
import type { Raft } from "../../raft/raft.ts";
import { addPage, emptyChecksum, type PageAnswer, type PartResult, type SnapshotPage } from "./snapshot-page.ts";
import { ForeignPageError, type SnapshotStore, type Staging, UnfitRowError } from "./snapshot-store.ts";

export interface ReceiverHost {
  readonly snapshots: SnapshotStore;
  transaction<T>(work: () => T): T;
  /** Returns why this node has no room for a snapshot of the sender's state, or for the next page; null if it has. */
  stagingRefusal(sender: NodeId | null): string | null;
  /** Whether the rows of a page of this size fit into the storage. */
  pageFits(pageBytes: number): boolean;
  /** Deletes this node's state if the group can do without it, and the snapshot fits then. Returns whether it has. */
  giveUpState(message: InstallSnapshot, nowMs: number): boolean;
}

export type Taken = Omit<PageAnswer, "messages">;

export class SnapshotReceiver {
  private readonly host: ReceiverHost;
  private readonly idleMs: number;
  private staging: Staging | null;
  private receivedMs: number;

  /** @param idleMs how long a part of a snapshot is kept without a further page */
  constructor(host: ReceiverHost, idleMs: number, nowMs: number) {
    this.host = host;
    this.idleMs = idleMs;
    this.staging = host.snapshots.staging();
    this.receivedMs = nowMs;
  }

  /** Whether all pages of the snapshot at this index are staged. */
  holds(index: number): boolean {
    return this.staging?.complete === true && this.staging.snapshot.index === index;
  }

  /**
   * Receives a page. If the result is `installed`, the caller must pass the page's message to the core now: either all
   * pages are staged, or none is needed.
   */
  take(part: SnapshotPage, raft: Raft, tables: readonly string[], nowMs: number): Taken {
    const { message, cutId, sequence } = part;
    this.receivedMs = nowMs;
    // The page itself is valid, but the leader of the present term may be sending pages, too.
    if (message.term < raft.term) return this.answer("refused", cutId, `the sender's term ${message.term} is outdated`);
    if (message.snapshot.index < raft.minSnapshotIndex) {
      // A node that waits to be rebuilt needs a later snapshot.
      return raft.log.isSuspended
        ? this.answer("corrupt", cutId, "the snapshot is behind this node's state")
        : this.answer("installed", cutId);
    }
    if (this.staging?.cutId !== cutId) {
      // The first pages are missing. The answer says so: `sequence` is 0.
      if (sequence !== 0) return this.answer("staged", cutId);
      this.discard();
      const refusal = this.host.stagingRefusal(message.from);
      if (refusal !== null && !this.host.giveUpState(message, nowMs)) return this.answer("refused", cutId, refusal);
      this.host.transaction(() => this.host.snapshots.beginStaging(cutId, message.snapshot, tables));
      this.staging = this.host.snapshots.staging();
    }
    if (this.staging?.complete === true) return this.answer("installed", cutId);
    // The page arrived twice, or out of order.
    if (sequence !== this.staging?.sequence) return this.answer("staged", cutId);
    return this.stage(part, this.staging);
  }

  /**
   * Deletes a staged snapshot if this node has reached its state from the log, or if its sender no longer continues it.
   * Otherwise the rest of an interrupted transfer could take the room that the next one needs.
   */
  discardUnneeded(minIndex: number, nowMs: number): void {
    if (this.staging === null) return;
    if (this.staging.snapshot.index < minIndex || nowMs - this.receivedMs >= this.idleMs) this.discard();
  }

  /** Called when the staged snapshot was installed. */
  installed(): void {
    this.staging = null;
  }

  private stage(part: SnapshotPage, { sequence, checksum }: Staging): Taken {
    const { page, cutId } = part;
    const expected = addPage(sequence === 0 ? emptyChecksum : checksum, page);
    if (expected !== part.checksum) {
      this.discard();
      return this.answer("corrupt", cutId, "the checksum does not match");
    }
    const refusal = this.host.pageFits(page.bytes.length)
      ? this.host.stagingRefusal(null)
      : "no room for the next page";
    if (refusal !== null) {
      this.discard();
      return this.answer("refused", cutId, refusal);
    }
    try {
      this.host.transaction(() => this.host.snapshots.stage(page, expected));
    } catch (error) {
      // The sender runs another version of the state machine. A deploy will soon replace one of the two.
      if (error instanceof ForeignPageError || error instanceof MalformedError) {
        return this.answer("refused", cutId, error.message);
      }
      if (!(error instanceof UnfitRowError)) throw error;
      this.discard();
      return this.answer("corrupt", cutId, error.message);
    }
    this.staging = this.host.snapshots.staging();
    return this.answer(page.done ? "installed" : "staged", cutId);
  }

  /** Deletes the staged pages, which the sender then has to send again. */
  discard(): void {
    if (this.staging === null) return;
    this.host.transaction(() => this.host.snapshots.discardStaging());
    this.staging = null;
  }

  private answer(result: PartResult, cutId: string, detail = ""): Taken {
    return { result, sequence: this.staging?.cutId === cutId ? this.staging.sequence : 0, detail };
  }
}
