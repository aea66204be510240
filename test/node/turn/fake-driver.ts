/** Builds `Proposals` over a core and a state machine that a test plays. */

import type { Applier } from "../../../src/node/turn/applier.ts";
import { Preparation } from "../../../src/node/turn/preparation.ts";
import { Proposals, type ProposalsDriver } from "../../../src/node/turn/proposals.ts";
import { Waiters } from "../../../src/node/turn/waiters.ts";
import type { Raft } from "../../../src/raft/raft.ts";
import type { StateMachine } from "../../../src/node/state-machine.ts";
import { ManualTimers } from "../manual-timers.ts";
import { unlimitedCapacity } from "../unlimited-capacity.ts";

export class FakeDriver {
  readonly timers = new ManualTimers();
  readonly readSteps = { holdMuch: false };
  readonly applier = { isBehind: false, mustApply: false };
  readonly aborts: unknown[] = [];
  readonly proposals: Proposals;
  /** While false, only `flush` takes a turn, so that commands collect. */
  takesTurns = false;

  /** The time at which postponed commands are ready. */
  readyMs = 0;

  constructor(raft: Raft, machine: Partial<StateMachine>) {
    const applier = { has: () => machine.prepare !== undefined, current: () => machine } as unknown as Applier;
    const driver: ProposalsDriver = {
      raft,
      machine,
      applier: this.applier,
      waiters: new Waiters(1),
      gate: { refusesWrite: () => false, writes: { accept: () => {} } } as unknown as ProposalsDriver["gate"],
      scheduler: this.timers.scheduler,
      preparation: new Preparation(raft, applier, this.timers.scheduler, () => this.flush(this.readyMs)),
      reads: { afterProof: () => {} },
      readSteps: this.readSteps,
      isActive: true,
      turn: (_, event) => event?.(),
      abort: (error) => {
        this.aborts.push(error);
        throw error;
      },
      wakeGroup: () => {},
    };
    this.proposals = new Proposals(driver, unlimitedCapacity, { isHigh: () => false });
    const { flush } = this.proposals;
    Object.assign(this.proposals, { flush: (nowMs: number) => this.takesTurns && flush(nowMs) });
  }

  flush(nowMs = 0): void {
    const { takesTurns } = this;
    this.takesTurns = true;
    this.proposals.flush(nowMs);
    this.takesTurns = takesTurns;
  }
}
