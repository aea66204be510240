/** Steps without a request: pauses, quiescence, watches and new isolates. */

import { atOnce, type StepKind } from "./step-kind.ts";

export const timeSteps: readonly StepKind[] = [
  { name: "rest", phase: "time", weight: 0, act: (system) => () => system.isAtRest },
  {
    name: "pause",
    phase: "change",
    weight: 2,
    act(system, random) {
      const untilMs = system.timeline.nowMs + random.pick([20, 200, 1000]);
      return () => system.timeline.nowMs >= untilMs;
    },
  },
  {
    name: "watch",
    phase: "reliance",
    weight: 6,
    act(system, random) {
      system.watch(system.newClient(random), random.pick(["", system.settings.keys[0] ?? ""]));
      return atOnce;
    },
  },
  {
    name: "new-isolate",
    phase: "change",
    weight: 1,
    act(system) {
      system.newIsolate();
      return atOnce;
    },
  },
];
