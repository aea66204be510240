/** The requests of clients and their responses, in the order of the requests. */

import type { Reading } from "./store/language.ts";

/**
 * A `read` is linearizable; a `stale read` may see any state, a `bounded read` one that is not older than it says, and a
 * `session read` one that is not older than what its client has seen.
 */
export type OperationKind = "write" | "compare-and-set" | "read" | "stale read" | "bounded read" | "session read";

export function isWriteKind(kind: OperationKind): boolean {
  return kind === "write" || kind === "compare-and-set";
}

/** Unknown: the operation may have taken effect, or may still do so. */
export type OperationState = "open" | "done" | "refused" | "unknown";

export interface Operation {
  readonly client: string;
  readonly number: number;
  readonly kind: OperationKind;
  readonly key: string;
  readonly invokedAtMs: number;
  /** The newest index in any client's responses when this operation began. */
  readonly floorIndex: number;
  /** Whether all attempts of a write together take effect once. */
  readonly idempotent: boolean;
  attempts: number;
  state: OperationState;
  completedAtMs: number | null;
  /** The index at which a write was committed, or that a read has seen. */
  index: number | null;
  reading: Reading | null;
}

export class History {
  readonly operations: Operation[] = [];
  /** The newest index in any response to a write or linearizable read. */
  heardIndex = 0;
  /** The commit index at each time at which it was recorded. */
  private readonly looks: { readonly atMs: number; readonly index: number }[] = [];

  begin(operation: Pick<Operation, "client" | "number" | "kind" | "key" | "invokedAtMs" | "idempotent">): Operation {
    const begun: Operation = {
      ...operation,
      floorIndex: this.heardIndex,
      attempts: 0,
      state: "open",
      completedAtMs: null,
      index: null,
      reading: null,
    };
    this.operations.push(begun);
    return begun;
  }

  /** Records the commit index at this time. */
  look(atMs: number, index: number): void {
    this.looks.push({ atMs, index });
  }

  /** Returns the newest commit index that was recorded by a given time. */
  committedBy(atMs: number): number {
    return this.looks.findLast((look) => look.atMs <= atMs)?.index ?? 0;
  }

  count(state: OperationState): number {
    return this.operations.reduce((sum, operation) => sum + (operation.state === state ? 1 : 0), 0);
  }
}
