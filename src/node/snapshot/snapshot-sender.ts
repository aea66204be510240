/** Sends a snapshot to a peer: page after page, each when the previous one has arrived. */

import { assert } from "../../raft/assert.ts";
import type { NodeId } from "../../raft/entry.ts";
import type { InstallSnapshot } from "../../raft/message.ts";
import { drawId } from "../membership/identity.ts";
import { addPage, emptyChecksum, type PageAnswer, type SnapshotPage } from "./snapshot-page.ts";
import { maxUnsavedPages, type OutgoingSnapshot, type SnapshotStore } from "./snapshot-store.ts";

export interface SenderHost {
  readonly snapshots: SnapshotStore;
  transaction<T>(work: () => T): T;
  sendPart(to: NodeId, part: SnapshotPage): void;
  random(): number;
  /** The last entry that the state includes, or is about to. */
  appliedIndex(): number;
  /** Whether this node has room to preserve its state. Otherwise a cut is bare (`SnapshotStore.openBareCut`). */
  cutFits(): boolean;
}

export interface SenderLimits {
  /** The size of a page, which may exceed this by one row. */
  readonly maxPageBytes: number;
  /** How long an unused snapshot is kept, in milliseconds. It prevents the deletion of log entries and of old rows. */
  readonly cutIdleMs: number;
}

/** Pages are small, because reads and writes wait while one is made. */
export const defaultSenderLimits: SenderLimits = { maxPageBytes: 256 * 1024, cutIdleMs: 30_000 };

/** The state of the transfer after an answer; `over` if it had already ended. */
export type Sending = "sending" | "delivered" | "failed" | "over";

/**
 * Sends to one peer at a time: a second one that needs a snapshot asks again until it is its turn. A failed transfer
 * ends, and the core requests it again when the peer is heard. It then continues where it stopped, even after a crash
 * of either side, as long as the log still reaches back to the snapshot.
 */
export class SnapshotSender {
  private readonly host: SenderHost;
  private readonly limits: SenderLimits;
  private cut: OutgoingSnapshot | null;
  /** The page that is being sent. */
  private underWay: SnapshotPage | null = null;
  private idleSinceMs: number;
  private isBare = false;

  constructor(host: SenderHost, limits: SenderLimits, nowMs: number) {
    this.host = host;
    this.limits = limits;
    this.cut = host.snapshots.cut();
    this.idleSinceMs = nowMs;
  }

  /** Whether a page is under way. */
  get isSending(): boolean {
    return this.underWay !== null;
  }

  /** Whether changes of the state take room in a cut. */
  get isPreserving(): boolean {
    return this.cut !== null && !this.isBare;
  }

  /** The log must be kept from the entry after this index on. */
  get pinnedIndex(): number {
    return this.cut?.snapshot.index ?? Number.POSITIVE_INFINITY;
  }

  /**
   * Starts or resumes sending a snapshot to the receiver of the message. Returns false if another transfer is running.
   *
   * @param message with the snapshot of the present state
   * @param firstIndex the first index of the log
   */
  begin(message: InstallSnapshot, firstIndex: number, tables: readonly string[]): boolean {
    if (this.underWay !== null) return false;
    if (!this.canContinue(message.to, firstIndex)) {
      const { snapshots } = this.host;
      const id = drawId(() => this.host.random());
      this.isBare = snapshots.openBareCut !== undefined && !this.host.cutFits();
      const open = this.isBare ? "openBareCut" : "openCut";
      this.host.transaction(() => snapshots[open]?.(id, message.to, message.snapshot, tables));
      this.cut = snapshots.cut();
    }
    this.sendPage(message);
    return true;
  }

  /** Whether a peer has received a part of a snapshot that this node can continue to send. */
  hasSentTo(peer: NodeId, firstIndex: number): boolean {
    return this.canContinue(peer, firstIndex) && (this.cut?.sequence ?? 0) > 0;
  }

  /**
   * Handles the answer to a page; null if there was none.
   *
   * @param wanted whether the peer still needs this snapshot
   */
  answered(part: SnapshotPage, answer: PageAnswer | null, wanted: boolean, nowMs: number): Sending {
    if (part !== this.underWay) return "over";
    this.underWay = null;
    this.idleSinceMs = nowMs;
    if (answer?.result === "staged") return this.staged(part, answer.sequence, wanted);
    if (answer?.result === "installed" || answer?.result === "corrupt") this.close();
    return answer?.result === "installed" ? "delivered" : "failed";
  }

  /** Deletes a snapshot that was not used for a long time, or whose state is gone. */
  expire(nowMs: number): void {
    if (this.isOutdated) this.close();
    if (this.cut === null || this.underWay !== null) return;
    if (nowMs - this.idleSinceMs >= this.limits.cutIdleMs) this.close();
  }

  /** Deletes the snapshot. The answer to a page that is under way then reports the failure. */
  end(): void {
    if (this.cut !== null) this.close();
  }

  /** Called when this node's state was replaced, which also deleted the snapshot. */
  replaced(): void {
    this.cut = null;
    this.underWay = null;
  }

  /** Whether the open cut serves this peer. */
  canContinue(peer: NodeId, firstIndex: number): boolean {
    return this.cut?.peer === peer && firstIndex <= this.cut.snapshot.index + 1 && !this.isOutdated;
  }

  private get isOutdated(): boolean {
    return this.isBare && this.cut !== null && this.cut.snapshot.index !== this.host.appliedIndex();
  }

  private staged(part: SnapshotPage, sequence: number, wanted: boolean): Sending {
    if (this.cut === null || this.isOutdated) return "failed";
    // The last page is kept until the receiver has installed the snapshot.
    if (part.page.done && sequence === part.sequence + 1) return "failed";
    if (!this.advanceTo(sequence, part)) {
      // The receiver has lost pages that this node no longer has either.
      this.close();
      return "failed";
    }
    if (!wanted) return "failed";
    this.sendPage(part.message);
    return "sending";
  }

  /**
   * Continues after the pages that the receiver has. Returns false if this is impossible. The receiver can have more than
   * were sent since this node has started, and those are read again.
   */
  private advanceTo(sequence: number, part: SnapshotPage): boolean {
    const { host, limits } = this;
    if (sequence <= part.sequence || sequence > part.sequence + 1 + maxUnsavedPages) return false;
    let { checksum, page } = part;
    return host.transaction(() => {
      for (let next = part.sequence + 1; !page.done; next += 1) {
        host.snapshots.advanceCut(checksum);
        this.cut = host.snapshots.cut();
        if (next === sequence) return true;
        page = host.snapshots.readCut(limits.maxPageBytes);
        checksum = addPage(checksum, page);
      }
      return false;
    });
  }

  private sendPage(message: InstallSnapshot): void {
    const { cut, host, limits } = this;
    assert(cut !== null, "no cut is open");
    const page = host.snapshots.readCut(limits.maxPageBytes);
    const checksum = addPage(cut.sequence === 0 ? emptyChecksum : cut.checksum, page);
    const { id: cutId, sequence, snapshot } = cut;
    this.underWay = { message: { ...message, snapshot }, cutId, sequence, checksum, page };
    host.sendPart(message.to, this.underWay);
  }

  private close(): void {
    this.host.transaction(() => this.host.snapshots.closeCut());
    this.cut = null;
  }
}
