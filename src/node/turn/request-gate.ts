/** Refuses reads and writes that this node could not answer in time, except urgent ones. */

import type { CallOutcome } from "../../protocol/calls.ts";
import type { StateMachine } from "../../state-machine.ts";
import { Admission } from "./admission.ts";
import { refusal } from "../refusals.ts";

type Outcome = Promise<CallOutcome | readonly CallOutcome[]>;

/** Reads and writes wait for different things, so each have a limit of their own. */
export class RequestGate {
  private readonly writes = new Admission();
  private readonly reads = new Admission();
  private readonly machine: () => Pick<StateMachine, "isUrgent">;
  /** How many calls with reads or writes were accepted. */
  accepted = 0;

  constructor(machine: () => Pick<StateMachine, "isUrgent">) {
    this.machine = machine;
  }

  /** How many requests were refused. */
  get refused(): number {
    return this.writes.refused + this.reads.refused;
  }

  refusesWrite(commands: readonly Uint8Array[]): boolean {
    return this.writes.refuses(() => commands.every((command) => this.isUrgent(command, "command")));
  }

  /** A read without a query only confirms the leader, or opens a stream. It is never refused. */
  refusesRead(query: Uint8Array | null): boolean {
    return query !== null && this.reads.refuses(() => this.isUrgent(query, "query"));
  }

  acceptWrite(outcome: Outcome, nowMs: number): void {
    this.accepted += 1;
    this.writes.accept(outcome, nowMs);
  }

  acceptRead(outcome: Outcome, nowMs: number): void {
    this.accepted += 1;
    this.reads.accept(outcome, nowMs);
  }

  /** Called at each event of the node. */
  passed(nowMs: number): void {
    this.writes.passed(nowMs);
    this.reads.passed(nowMs);
  }

  private isUrgent(request: Uint8Array, kind: "command" | "query"): boolean {
    return this.machine().isUrgent?.(request, kind) ?? false;
  }
}

export const tooManyRequests = refusal("overloaded", "this node has more requests than it can answer in time");
