/** Calls optional members of a state machine by their present names, or by those of the first release. */

import type { CommittedCommand, StateMachine } from "../../state-machine.ts";

export function predictResult(machine: StateMachine, command: CommittedCommand): Uint8Array | null {
  if (machine.predictResult !== undefined) return machine.predictResult(command);
  // oxlint-disable-next-line typescript/no-deprecated -- released programs have it
  return machine.foresee?.(command) ?? null;
}

export function hasPendingMessages(machine: StateMachine): boolean {
  if (machine.hasPendingMessages !== undefined) return machine.hasPendingMessages();
  // oxlint-disable-next-line typescript/no-deprecated -- released programs have it
  return machine.owesMessages?.() === true;
}
