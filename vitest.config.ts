/** Which tests run where: plain Node, virtual time, inside workerd, or against a whole local cluster. */

import { availableParallelism } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { cloudflareTest } from "@cloudflare/vitest-plugin";
import { defineConfig } from "vitest/config";
import { newProjectVariables } from "./test/harness/new-project.ts";

/** Tests of whole deployments, for which all globals of Node.js are replaced. */
const simulated = [
  "test/simulation/fuzz/fuzz.test.ts",
  "test/releases/**/*.test.ts",
  "test/classes/simulation/**/*.test.ts",
  "test/simulation/system/**/*.test.ts",
  "test/simulation/world/**/*.test.ts",
];

/** The folders of unit tests that `npm test` without arguments leaves out. vitest's `--exclude` does not reach a project. */
const slow = [
  "test/**/slow/**",
  "test/classes/**",
  "test/runtime/chaos/**",
  "test/simulation/{core,fuzz,model}/**",
  "test/store/{backup,etcd,http}/**",
  "test/tools/{cli,linearizability,local}/**",
];
const isQuick = process.env["DURABLE_RAFT_TESTS"] === "quick";

/** Node.js loads the modules itself. Vite's runner calls a getter for each use of an import, which slows simulators down. */
const native = {
  environment: "node",
  experimental: { viteModuleRunner: false, nodeLoader: false },
  setupFiles: ["test/harness/processor-time.ts"],
  execArgv: [
    "--import",
    pathToFileURL(join(import.meta.dirname, "test/harness/workerd-modules.ts")).href,
    // All cores are busy, so the collector's threads only add work. Fewer collections in one thread save an eighth of the time.
    "--min-semi-space-size=64",
    "--max-semi-space-size=64",
    "--single-threaded-gc",
    // A process serves many files, so a small heap would be marked again and again, and lose its compiled code each time.
    "--initial-old-space-size=512",
    "--no-incremental-marking",
    "--no-flush-bytecode",
    "--no-memory-reducer",
    // Each file brings new shapes, which discard optimized code. So the costly compiler gets only the functions that stay hot.
    "--invocation-count-for-turbofan=30000",
    // V8 would otherwise mark the whole heap after each 64 MB of buffers, which takes most of the time of a test with large values.
    "--external-memory-accounted-in-global-limit",
  ],
};

export default defineConfig({
  test: {
    // Nodes log their elections, which only helps where a test has failed.
    silent: "passed-only",
    // Files that run in workerd mostly wait: two cores have use for four files at a time.
    maxWorkers: Math.max(4, availableParallelism()),
    projects: [
      {
        test: {
          name: "unit",
          // Modules are loaded once for all files, which halves the time. What a test patches it puts back.
          isolate: false,
          // Other folders of scripts have packages of their own, with foreign tests.
          include: ["test/**/*.test.ts", "scripts/*.test.ts", "scripts/lib/*.test.ts"],
          exclude: [
            "test/runtime/workerd/**",
            "test/runtime/e2e/**",
            "test/runtime/miniflare/**",
            ...simulated,
            ...(isQuick ? slow : []),
          ],
          ...native,
          setupFiles: [
            ...native.setupFiles,
            "test/harness/seed-properties.ts",
            "test/harness/fresh-budget.ts",
            "test/harness/signal-listeners.ts",
            "test/harness/left-timers.ts",
          ],
          // A bound for what hangs, not for what is slow on a busy machine.
          testTimeout: 300_000,
          hookTimeout: 300_000,
        },
      },
      {
        test: {
          name: "simulated",
          // A new process takes seconds to load and compile the product, so these files share one. Unit tests stay out of it,
          // because requests that they have left waiting would draw from the chance of a run.
          isolate: false,
          include: simulated,
          ...native,
          setupFiles: [...native.setupFiles, "test/harness/left-timers.ts"],
          // These tests check virtual time. An interrupted one would leave it installed for the others, so this only ends what hangs.
          testTimeout: 600_000,
          hookTimeout: 600_000,
        },
      },
      {
        // The examples import the package as a project does.
        resolve: { alias: { "durable-raft": join(import.meta.dirname, "src/index.ts") } },
        plugins: [
          cloudflareTest({
            // The shipped Worker, with nodes that obey faults.
            main: "./test/runtime/workerd/worker.ts",
            wrangler: { configPath: "./wrangler.toml" },
            miniflare: {
              d1Databases: ["D1"],
              r2Buckets: ["RAFT_BACKUPS"],
              bindings: { ...newProjectVariables, RAFT_EFFECT_HOSTS: ["pay.example.com"] },
              durableObjects: {
                GATE: { className: "Gate", useSQLite: true },
                SINK: { className: "Sink", useSQLite: true },
                MOVING: { className: "Moving", useSQLite: true },
                NOTES: { className: "WrappedNotes", useSQLite: true },
                OLD_NOTES: { className: "OldNotes", useSQLite: true },
                PORTED_NOTES: { className: "PortedNotes", useSQLite: true },
                UNMOVABLE_NOTES: { className: "Notes", useSQLite: true },
                NUMBERS: { className: "NumberNode", useSQLite: true },
                CART: { className: "Cart", useSQLite: true },
                CARTS: { className: "ShoppingCart", useSQLite: true },
                COUNTERS: { className: "Counter", useSQLite: true },
                DRIZZLE: { className: "WithDrizzle", useSQLite: true },
                FETCHING: { className: "WithFetch", useSQLite: true },
                UNAWAITING: { className: "Unawaiting", useSQLite: true },
                QUEUEING: { className: "Queueing", useSQLite: true },
                PORTED: { className: "Ported", useSQLite: true },
                KYSELY: { className: "WithKysely", useSQLite: true },
                HABITS: { className: "Habits", useSQLite: true },
                LAB: { className: "Lab", useSQLite: true },
                LIMITS: { className: "Limit", useSQLite: true },
                ROOMS: { className: "ChatRoom", useSQLite: true },
                ROOM: { className: "Room", useSQLite: true },
                SHOP: { className: "Shop", useSQLite: true },
                TIMERS: { className: "TimerNode", useSQLite: true },
              },
            },
          }),
        ],
        test: {
          name: "workerd",
          // One workerd serves many files: its start takes longer than most of them.
          isolate: false,
          include: ["test/runtime/workerd/**/*.test.ts"],
          // Otherwise the first test that calls an object would load the Worker, within its own time limit.
          setupFiles: ["test/runtime/workerd/held-logs.ts", "test/runtime/workerd/load-worker.ts"],
          // workerd does not see this process's environment.
          env: {
            DEBUG: "durable-raft",
            DURABLE_RAFT_TESTS: process.env["DURABLE_RAFT_TESTS"] ?? "",
            WORKERD_ALL_AUTOGATES: process.env["WORKERD_ALL_AUTOGATES"] ?? "",
          },
          // Bounds for what hangs, not for what is slow on a busy machine.
          testTimeout: 120_000,
          hookTimeout: 120_000,
          expect: { poll: { timeout: 60_000 } },
          // The tests of real timeouts wait side by side.
          maxConcurrency: 20,
        },
      },
      {
        test: {
          name: "e2e",
          // esbuild and the compiler run dozens of times, and spend a third of that on collecting garbage.
          env: { GOGC: "500" },
          // Miniflare and Wrangler take seconds to load.
          isolate: false,
          include: ["test/runtime/e2e/**/*.test.ts", "test/runtime/miniflare/**/*.test.ts"],
          ...native,
          // A bound for what hangs, not for what is slow on a busy machine.
          testTimeout: 300_000,
          hookTimeout: 300_000,
        },
      },
    ],
  },
});
