/** One node with its disk, which runs turns like the driver: send early, save, apply, send, answer reads. */

import type { NodeId } from "../../../raft/entry.ts";
import type { Message, Snapshot } from "../../../raft/message.ts";
import type { RaftOptions } from "../../../raft/options.ts";
import { Raft } from "../../../raft/raft.ts";
import type { ConfirmedRead, Ready } from "../../../raft/ready.ts";
import { type Disk, snapshotStates } from "./disk.ts";

const maxTurns = 10_000;

export class Host {
  readonly id: NodeId;
  readonly disk: Disk;
  readonly options: RaftOptions;
  /** Lost in a crash, and created again from the disk. */
  raft: Raft;
  nowMs: number;
  down = false;
  /** All messages that this node has sent. It stays empty if a network has replaced `send`. */
  sent: Message[] = [];
  readonly reads: ConfirmedRead[] = [];
  send: (message: Message) => void = (message) => void this.sent.push(message);
  private readonly random: () => number;

  /** @param random returns the position of each election timeout in its range, from 0 to 1 */
  constructor(id: NodeId, options: RaftOptions, disk: Disk, random: () => number, nowMs = 0) {
    this.id = id;
    this.options = options;
    this.disk = disk;
    this.random = random;
    this.nowMs = nowMs;
    this.raft = this.create();
  }

  /** Runs one turn. Returns false if there was no work. */
  step(): boolean {
    const ready = this.raft.ready(this.nowMs);
    if (ready !== null) this.perform(ready);
    return ready !== null;
  }

  /** Runs all turns that follow an event. */
  settle(): void {
    for (let turns = 0; !this.down && this.step(); turns += 1) {
      if (turns === maxTurns) throw new Error(`${this.id} is never done`);
    }
  }

  /** Attaches the state machine's part to an outgoing snapshot. */
  attachState(snapshot: Snapshot): void {
    snapshotStates.set(snapshot, this.disk.applied.slice(0, snapshot.index));
  }

  crash(): void {
    this.down = true;
  }

  restart(): void {
    this.down = false;
    this.raft = this.create();
  }

  /** Deletes the log up to an applied entry. */
  compactTo(index: number): void {
    this.raft.log.compactTo(index);
    this.disk.compactTo(index);
  }

  /** Writes a `Ready` to the disk. If a subclass crashes the node in this method, the rest of the turn is lost. */
  protected save(ready: Ready): void {
    this.disk.save(ready);
  }

  private create(): Raft {
    return new Raft(this.id, this.options, this.disk.stored, this.disk, this.random, this.nowMs);
  }

  private perform(ready: Ready): void {
    for (const message of ready.early) this.send(message);
    this.save(ready);
    if (this.down) return;
    for (const message of ready.messages) {
      if (message.type === "installSnapshot") this.attachState(message.snapshot);
      this.send(message);
    }
    this.reads.push(...ready.reads);
  }
}
