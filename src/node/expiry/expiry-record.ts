/** Remembers when a node owes a round of expiry that neither its log nor its state shows. */

import { members } from "../../raft/configuration.ts";
import type { NodeId } from "../../raft/entry.ts";
import { dayMs } from "../../support/time/time.ts";
import type { GroupMembership } from "../membership/group-membership.ts";
import { generationOf } from "../storage/identity.ts";

/** All times are in cluster time. */
interface Stored {
  /** The members and the generation of the group, as this node has seen them last. */
  readonly members: readonly NodeId[];
  readonly generation: number;
  /** When to visit the other nodes. */
  readonly visitMs?: number | undefined;
  /** Until when the nodes that a forced recovery has left behind keep their data. */
  readonly supersededMs?: number | undefined;
  /** No round begins before this time, because the last one could not finish. */
  readonly pausedMs?: number | undefined;
}

const retryMs = 0.9 * dayMs;

export class ExpiryRecord {
  private stored: Stored;
  private readonly save: (text: string) => void;

  constructor(text: string | null, { first }: GroupMembership, save: (text: string) => void) {
    // Only this class writes the text.
    this.stored = text === null ? { members: members(first), generation: 0 } : (JSON.parse(text) as Stored);
    this.save = save;
  }

  /** When the other nodes are due for a visit; infinite for never. */
  get visitMs(): number {
    return Math.min(this.stored.visitMs ?? Infinity, this.stored.supersededMs ?? Infinity);
  }

  get pausedMs(): number {
    return this.stored.pausedMs ?? 0;
  }

  sparesSuperseded(timeMs: number): boolean {
    return timeMs < (this.stored.supersededMs ?? 0);
  }

  /**
   * Plans a visit if a node has left the group. One from before a forced recovery may have the only copy of lost writes, so it
   * keeps them as long as a backup would.
   */
  noteMembers(membership: GroupMembership, timeMs: number, keepMs: number): void {
    const { stored } = this;
    const [ids, generation] = [membership.members.map(({ id }) => id), generationOf(membership.identity.groupId)];
    const hasLeft = stored.members.some((id) => !ids.includes(id));
    if (!hasLeft && ids.length === stored.members.length && generation === stored.generation) return;
    this.change({
      members: ids,
      generation,
      ...(hasLeft && { visitMs: stored.visitMs ?? timeMs + dayMs }),
      ...(generation !== stored.generation && { supersededMs: timeMs + keepMs }),
    });
  }

  /**
   * Called at the end of a round that has covered the time up to `timeMs`. What it has left is tried again within a day.
   *
   * @param hasVisited undefined if the round needed no visit
   */
  roundEnded(timeMs: number, hasDeletedAll: boolean, hasVisited: boolean | undefined): void {
    const againMs = timeMs + retryMs;
    this.change({
      pausedMs: hasDeletedAll ? undefined : againMs,
      ...(hasVisited !== undefined && { visitMs: hasVisited ? undefined : againMs }),
      ...(hasVisited !== undefined && !this.sparesSuperseded(timeMs) && { supersededMs: undefined }),
    });
  }

  private change(changed: Partial<Stored>): void {
    const before = JSON.stringify(this.stored);
    this.stored = { ...this.stored, ...changed };
    if (JSON.stringify(this.stored) !== before) this.save(JSON.stringify(this.stored));
  }
}
