/** Long results of commands: only the node whose caller waits reads them, after the turn. */

import { expect, test } from "vitest";
import { Applier, type ApplierDriver } from "../../../src/node/turn/applier.ts";
import type { DriverHost } from "../../../src/node/turn/driver.ts";
import { type LateResult, Waiters } from "../../../src/node/turn/waiters.ts";
import type { CallOutcome } from "../../../src/node/protocol/calls.ts";
import type { Entry } from "../../../src/raft/entry.ts";
import type { StateMachine } from "../../../src/node/state-machine.ts";

const replica = { applied: () => {} };

test("a long result is begun for a waiting caller alone", () => {
  const begun: number[] = [];
  const machine: StateMachine = {
    tables: [],
    apply: (commands, finishLater) =>
      commands.map(({ index }) => {
        finishLater?.(index, () => {
          begun.push(index);
          return { next: () => ({ done: true, value: Uint8Array.of(index) }) };
        });
        return new Uint8Array(0);
      }),
    query: () => new Uint8Array(0),
  };
  const waiters = new Waiters(1);
  const outcomes: CallOutcome[] = [];
  const late: LateResult[] = [];
  const host = { machine, observer: { committed: () => {}, applied: () => {} } } as unknown as DriverHost;
  const readSteps = { finish: (result: LateResult) => void late.push(result) };
  const applier = new Applier(
    host,
    { raft: { options: {} }, replica, waiters, readSteps } as unknown as ApplierDriver,
    0,
  );
  const settle = (outcome: CallOutcome): void => void outcomes.push(outcome);
  waiters.addProposal(7, { term: 2, proposedAtMs: 0, expiresAtMs: 1000, settle });
  // The entry of another leader has taken the place of this proposal.
  waiters.addProposal(8, { term: 1, proposedAtMs: 0, expiresAtMs: 1000, settle });
  const entries = [6, 7, 8].map((index): Entry => ({
    index,
    term: 2,
    kind: "command",
    data: new Uint8Array(1),
    timeMs: 0,
  }));
  applier.applied(entries, applier.apply(entries), 0);
  expect(begun).toEqual([7]);
  expect(outcomes).toMatchObject([{ done: false, code: "superseded" }]);
  expect(late).toMatchObject([{ index: 7 }]);
  expect(late[0]?.steps.next().value).toEqual(Uint8Array.of(7));
});

test("rules that a machine does not know stop it, unless it copes with them", () => {
  const apply = (hooks: Partial<StateMachine>): unknown => {
    const machine = { ...hooks, rules: 6, apply: () => [new Uint8Array(0)] };
    const host = { machine, observer: { committed: () => {} } } as unknown as DriverHost;
    const applier = new Applier(host, { raft: { options: {} }, replica } as unknown as ApplierDriver, 0);
    return applier.apply([{ index: 1, term: 1, kind: "command", data: new Uint8Array(1), timeMs: 0, rules: 7 }]);
  };
  expect(() => apply({})).toThrow("the log needs a newer state machine, with higher rules or knownRules");
  expect(apply({ needsRules: false })).toHaveProperty("size", 1);
});
