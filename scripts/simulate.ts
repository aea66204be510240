/** `npm run simulate`: runs one of the simulators in virtual time. */

import { runSubject } from "./lib/subjects.ts";

await runSubject("simulate", {
  core: {
    summary: "the driver, the core and the store under faults; the default",
    run: () => import("./simulate/core.ts"),
  },
  system: { summary: "the whole product with its clients under faults", run: () => import("./simulate/system.ts") },
  replicated: {
    summary: "replicated objects with random methods, effects, schedules and waits",
    words: "[--seed N] [--seeds N] [--minutes N] [--only methods|waiting] [--trace]",
    run: () => import("./simulate/replicated.ts"),
  },
  upgrade: {
    summary: "rolling deploys from the previous release and back, and a stop of each release",
    run: () => import("./simulate/upgrade.ts"),
  },
  fleet: {
    summary: "fleets of rooms that move in, are backed up and move back, with their bills",
    words: "[--rooms N,\u2026] [--busy PERCENT] [--seed N]",
    run: () => import("./simulate/fleet.ts"),
  },
  trigger: {
    summary: "the cron triggers of fleets of rooms, with their bills",
    words: "[--rooms N,\u2026]",
    run: () => import("./simulate/trigger.ts"),
  },
});
