/** Tracks every request to the key-value store by its bytes, and how often it may be committed. */

import { text } from "../../../store/machine/requests.ts";
import { demand } from "../../../../src/tools/lab/checks/violation.ts";

interface Asked {
  begun: number;
  denied: number;
  committed: number;
}

export class Commands {
  acknowledged = 0;
  private readonly asked = new Map<string, Asked>();
  /** The committed bytes by index. */
  private readonly committedAt = new Map<number, string>();
  private readonly acknowledgedAt = new Set<number>();

  begin(command: Uint8Array): void {
    const bytes = text(command);
    const asked = this.asked.get(bytes);
    if (asked === undefined) this.asked.set(bytes, { begun: 1, denied: 0, committed: 0 });
    else asked.begun += 1;
  }

  /**
   * Returns false for a command that no client has requested, or not that often.
   *
   * @param mayBeOwn true if leaders also propose such commands, so that their number is unknown
   */
  committed(command: Uint8Array, index: number, mayBeOwn: boolean): boolean {
    const bytes = text(command);
    this.committedAt.set(index, bytes);
    if (mayBeOwn) return true;
    const asked = this.asked.get(bytes);
    if (asked === undefined || asked.committed + asked.denied >= asked.begun) return false;
    asked.committed += 1;
    return true;
  }

  /** Returns whether a client has requested this. */
  wasBegun(command: Uint8Array): boolean {
    return this.asked.has(text(command));
  }

  /** Records a response that says that the command was committed at `index`. */
  acknowledge(command: Uint8Array, index: number): void {
    const isThere = this.committedAt.get(index) === text(command);
    demand(isThere, "exactly once", () => `a command is acknowledged at ${index}, which has another command`);
    demand(!this.acknowledgedAt.has(index), "exactly once", () => `two commands are acknowledged at ${index}`);
    this.acknowledgedAt.add(index);
    this.acknowledged += 1;
  }

  /** Records a response that says that the command has not taken effect and never will. */
  deny(command: Uint8Array, reason: string): void {
    const asked = this.asked.get(text(command));
    if (asked === undefined) throw new Error("no client has requested this");
    asked.denied += 1;
    demand(
      asked.committed + asked.denied <= asked.begun,
      "exactly once",
      () => `a committed command is reported as failed: ${reason}`,
    );
  }
}
