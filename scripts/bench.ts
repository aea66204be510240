/** `npm run bench`: runs one of the benchmarks. */

import { runSubject } from "./lib/subjects.ts";

await runSubject("bench", {
  general: {
    summary: "throughput, latency, CPU time and prices, or your own workload; the default",
    run: () => import("./bench/subjects/general.ts"),
  },
  free: {
    summary: "the calls that count against the Free plan's daily quotas",
    words: "",
    run: () => import("./bench/subjects/free.ts"),
  },
  "machine-backups": {
    summary: "the backups and restores of a state machine",
    words: "",
    run: () => import("./bench/subjects/machine-backups.ts"),
  },
  migrations: {
    summary: "the CPU time that a history of migrations costs a new object",
    words: "[LENGTH\u2026]",
    run: () => import("./bench/subjects/migrations.ts"),
  },
  restarts: {
    summary: "failed and doubled calls while plain and replicated objects restart",
    words: "[RESTARTS]",
    run: () => import("./bench/subjects/restarts.ts"),
  },
  restore: {
    summary: "time and memory of raftctl restore, from large files or from the bucket",
    words: "[MB\u2026] | --keys [COUNT\u2026]",
    run: () => import("./build-raftctl.ts").then(() => import("./bench/subjects/restore.ts")),
  },
  work: {
    summary: "the calls that list and steer pending effects",
    words: "",
    run: () => import("./bench/subjects/work.ts"),
  },
});
