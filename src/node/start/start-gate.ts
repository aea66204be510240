/**
 * Holds back the calls to a store or a state machine that has never been written, until its `StartCheck` has passed.
 *
 * A restore of the store writes to the group long before it has all its keys. It therefore first sets the mark `closed`,
 * and clears it at its end (`store/backup/restore/closure.ts`). Its calls pass while that mark is set.
 */

import type { NodeStatus, Refusal } from "../protocol/calls.ts";
import { type GroupMarks, isSettled } from "../protocol/membership.ts";
import type { StartCheck } from "./start-check.ts";

export interface GatedGroup {
  readonly check: StartCheck;
  /** Whether the deployment has a bucket or a jurisdiction. Otherwise the group's data can be nowhere else. */
  readonly hasOtherSources: boolean;
  /** The error of a setting that refuses the group's first write. */
  readonly misplaced?: Error | null;
  /** The refusal while a restore has set the mark `closed`. */
  readonly restoring?: Refusal;
  marks(): GroupMarks | undefined;
  isWritten(): boolean;
  /** Whether an earlier instance of the node has passed the check. */
  wasChecked?(): boolean;
  /** Called when the check has passed. */
  checked?(): void;
}

export interface GatedCall {
  readonly isOfRestore: boolean;
  readonly mayWrite: boolean;
  readonly timeoutMs: number;
  /** Whether the node's log may have writes that it has not applied yet. */
  readonly isBehind: boolean;
  /** Waits until the node has applied all committed writes. Returns the refusal if that fails. */
  catchUp(): Promise<Refusal | null>;
}

export class StartGate {
  private readonly group: GatedGroup;
  private readonly misplaced: Error | null;

  constructor(group: GatedGroup) {
    this.group = group;
    this.misplaced = group.misplaced ?? null;
  }

  /** Whether the node serves without further checks. */
  get isOpen(): boolean {
    return this.hasStarted && (this.misplaced === null || this.group.isWritten());
  }

  private get hasStarted(): boolean {
    const { group } = this;
    if (this.restoring !== undefined) return false;
    return isSettled(group.marks()) || group.isWritten() || group.check.hasPassed || group.wasChecked?.() === true;
  }

  get status(): NodeStatus["start"] {
    if (this.restoring !== undefined) return "restoring";
    return !this.group.hasOtherSources || this.hasStarted ? undefined : "unchecked";
  }

  /** For a group that has never been used: whether its data may be elsewhere, or has been found there. */
  get unstarted(): "unchecked" | "refused" | undefined {
    if (this.status !== "unchecked") return undefined;
    return this.group.check.hasFoundData ? "refused" : "unchecked";
  }

  private get restoring(): Refusal | undefined {
    return this.group.marks()?.closed === 1 ? this.group.restoring : undefined;
  }

  /** For a node that is not open. Returns null if it may serve the call all the same. */
  async refusalOf(call: GatedCall): Promise<Refusal | null> {
    const { group, misplaced } = this;
    if (misplaced !== null && call.mayWrite && !group.isWritten()) {
      const unconfirmed = await call.catchUp();
      if (unconfirmed !== null) return unconfirmed;
      if (!group.isWritten()) return { code: "misconfigured", message: misplaced.message, ambiguous: false };
    }
    const passes = (): boolean =>
      this.hasStarted || (call.isOfRestore && (!call.mayWrite || this.restoring !== undefined));
    if (passes()) return null;
    const lagging = call.isBehind ? await call.catchUp() : null;
    if (lagging !== null || passes()) return lagging;
    const found = this.restoring ?? (await group.check.refusal(call.timeoutMs));
    if (found === null) group.checked?.();
    if (passes()) return null;
    if (found?.code === "held") return found;
    // Other nodes may have writes or an acceptance that this one has not received yet.
    const unconfirmed = await call.catchUp();
    if (unconfirmed !== null || passes()) return unconfirmed;
    return this.restoring ?? found;
  }
}
