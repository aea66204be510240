/**
 * Adds the nodes that have joined a group to its record of members, until the record confirms them.
 *
 * Deletions, recoveries and nodes that have lost their storage find the members in the `MemberRecord`. It may be
 * unreachable when a node joins. So each member stores which nodes are not confirmed yet, and repeats the call from its
 * alarm, with growing pauses.
 */

import { type Configuration, isMember, members } from "../../raft/configuration.ts";
import type { NodeId } from "../../raft/entry.ts";
import type { MembershipStorage, StoredRecording } from "./membership-storage.ts";

export interface RecorderHost {
  nowMs(): number;
  /** Whether the node runs, and is a member. */
  isMember(): boolean;
  /** Throws if the record does not respond. */
  record(ids: readonly NodeId[]): Promise<unknown>;
  /** Ensures that the alarm fires by this time. */
  arm(deadlineMs: number): void;
}

/** The shortest pause between two calls to the record, which is the timeout of one. */
const minPauseMs = 5000;
/** The longest pause. An idle group whose record is lost for good must cost little. */
const maxPauseMs = 3_600_000;
/** Between `minPauseMs` and `maxPauseMs`, a pause is this share of the time for which the record has not responded. */
const pauseShare = 1 / 8;

/**
 * Every member calls the record by itself. So recording needs no leader, and even the last survivor of a group gets
 * recorded.
 */
export class MemberRecorder {
  private readonly storage: MembershipStorage;
  private readonly host: RecorderHost;
  private state: StoredRecording;
  private nextMs = Number.NEGATIVE_INFINITY;

  constructor(storage: MembershipStorage, host: RecorderHost) {
    this.storage = storage;
    this.host = host;
    this.state = storage.recording();
  }

  /** Called when a configuration is in force. Founders need no record, because wrangler.toml lists them. */
  configured(configuration: Configuration, first: Configuration): void {
    const joined = members(configuration).filter((id) => !isMember(first, id));
    const added = joined.filter((id) => !this.state.joined.includes(id));
    if (added.length === 0) return;
    const unrecorded = [...new Set([...this.state.unrecorded, ...added])];
    this.save({ joined, unrecorded, sinceMs: this.host.nowMs() });
    this.nextMs = Number.NEGATIVE_INFINITY;
    this.host.arm(this.host.nowMs());
  }

  /** Called when the node starts, and when its alarm fires. */
  send(): void {
    const { unrecorded, sinceMs } = this.state;
    if (unrecorded.length === 0 || !this.host.isMember()) return;
    const nowMs = this.host.nowMs();
    if (nowMs >= this.nextMs) {
      this.nextMs = nowMs + Math.min(Math.max(pauseShare * (nowMs - sinceMs), minPauseMs), maxPauseMs);
      this.record(unrecorded).catch(() => undefined);
    }
    // The object may leave memory before the call ends.
    this.host.arm(this.nextMs);
  }

  private async record(ids: readonly NodeId[]): Promise<void> {
    await this.host.record(ids);
    // If this node has stopped during the call, a new node in the same object may be using the storage by now.
    if (!this.host.isMember()) return;
    this.save({ ...this.state, unrecorded: this.state.unrecorded.filter((id) => !ids.includes(id)) });
  }

  private save(state: StoredRecording): void {
    this.storage.saveRecording(state);
    this.state = state;
  }
}
