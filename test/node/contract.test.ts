/** Has the compiler check the members of the exported contract (`tsc -p test`). */

import { expectTypeOf, test } from "vitest";
import type { CommittedCommand, StateMachine, StateMachineHooks } from "../../src/index.ts";
import type { HostedMachine } from "../../src/node/contract/internal.ts";

test("a state machine needs `apply` and `query`, and all else is optional", () => {
  expectTypeOf<Exclude<keyof StateMachine, keyof StateMachineHooks>>().toEqualTypeOf<"apply" | "query">();
  expectTypeOf<Pick<StateMachine, "apply" | "query">>().toExtend<StateMachine>();
});

test("only the hooks of the package's own state machines are hidden from users", () => {
  type OfEnvelopes = "isLater" | "readsEnvelopes" | "seedOf" | "together" | "keptResult" | "sweeps";
  type OfStore = "minRules" | "isUnwatched" | "timerNeedsCause" | "unreadHoldMs";
  type OfClasses =
    | "mayDiffer"
    | "readMethods"
    | "keepsResults"
    | "unseenRefusal"
    | "awaitRows"
    | "failingSchedule"
    | "failingWork"
    | "queryOrWait"
    | "startup";
  type OfAll = "isWithoutData" | "remainsCommand" | "remainsRules" | "remainsWindow";
  expectTypeOf<Exclude<keyof HostedMachine, keyof StateMachine>>().toEqualTypeOf<
    OfAll | OfEnvelopes | OfStore | OfClasses
  >();
});

test("the parameters of a hook in an object literal are inferred", () => {
  const hooks: StateMachineHooks = {
    predictResult(command) {
      expectTypeOf(command).toEqualTypeOf<CommittedCommand>();
      return null;
    },
  };
  expectTypeOf(hooks).toExtend<Partial<StateMachine>>();
});
