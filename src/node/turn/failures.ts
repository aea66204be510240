/** The hooks by which an application lets a node go on after its state machine has thrown. */

import type { Entry, NodeId } from "../../raft/entry.ts";
import type { Refused } from "../base/refusals.ts";
import type { EntryId } from "../base/skips.ts";
import type { HostedMachine } from "../contract/internal.ts";
import type { Note } from "../divergence/note.ts";
import type { FailedEntry } from "../protocol/calls.ts";

/** The first entry that was not applied, because the state machine has thrown. */
export interface Thrown {
  readonly entry: Entry;
  readonly error: unknown;
}

export interface ApplySteps<Returned> {
  apply(entries: readonly Entry[]): Returned;
  /** Takes the results of commands that stay applied. */
  keep(entries: readonly Entry[], returned: Returned): void;
  /** Replaces the state machine, after commands were undone. */
  renewed(machine: HostedMachine): void;
}

export interface Failures {
  /** The entry at which this node waits because it has thrown. */
  readonly failed: FailedEntry | null;
  readonly isWaiting: boolean;
  /** Whether the leader waits for an entry's outcome on this node. */
  readonly isAsked: boolean;
  /** Why this node takes no commands and no linearizable reads. */
  readonly refusal: Refused | null;
  /** Applies commands until the state machine throws at one, and undoes that one. */
  attempt<Returned>(entries: readonly Entry[], steps: ApplySteps<Returned>): Thrown | null;
  /** Called when the core can take back the entries from the failed one on. */
  threw(thrown: Thrown, nowMs: number): void;
  /** Called when it can't. Throws the exception, which ends this instance. */
  giveUp(thrown: Thrown): never;
  /** Called when a skipped entry is passed. Returns what its caller gets, if this node knows the exception. */
  passed(entry: EntryId): Refused | undefined;
  noteFor(peer: NodeId): Pick<Note, "failure" | "stateIndex"> | null;
  heard(peer: NodeId, note: Note, nowMs: number): void;
  /** Called before each `Ready`. An exception ends this instance. */
  beforeReady(nowMs: number): void;
}
