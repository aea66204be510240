/** `npm run simulate -- replicated`: runs generated replicated objects through faults until one differs from its model. */

import { parseArgs } from "node:util";
import { provideWorkerdModules } from "../../test/simulation/fuzz/workerd-modules.ts";

const { values } = parseArgs({
  options: {
    seed: { type: "string", default: "1" },
    seeds: { type: "string" },
    minutes: { type: "string", default: "1" },
    only: { type: "string" },
    trace: { type: "boolean", default: false },
  },
});

// Not before, because these modules import what only workerd has.
provideWorkerdModules();
const all = {
  methods: await import("../../test/classes/simulation/run.ts"),
  waiting: await import("../../test/classes/simulation/waiting/run.ts"),
};
const kinds = Object.entries(all).filter(([kind]) => kind === (values.only ?? kind));
if (kinds.length === 0) throw new Error(`--only takes ${Object.keys(all).join(" or ")}`);

const print = (line: string): void => void process.stdout.write(`${line}\n`);
const tell = (atMs: number, actor: string, what: string): void => {
  print(`${atMs.toFixed(1).padStart(10)}  ${actor.padEnd(14)} ${what}`);
};
const startedAtMs = performance.now();
const first = Number(values.seed);
const last = first + Number(values.seeds ?? (values.trace ? 1 : Number.POSITIVE_INFINITY)) - 1;
const untilMs = startedAtMs + Number(values.minutes) * 60_000;
let [runs, calls] = [0, 0];
for (let seed = first; seed <= last && performance.now() < untilMs && process.exitCode === undefined; seed += 1) {
  runs += 1;
  for (const [kind, { run }] of kinds) {
    const result = await run(seed, values.trace ? tell : undefined);
    calls += result.calls;
    if (result.failure === null) continue;
    print(
      `${result.failure.stack ?? result.failure.message}\nreplay: npm run simulate -- replicated --only ${kind} --seed ${seed} --trace`,
    );
    process.exitCode = 1;
  }
}
print(`${runs} seeds, ${calls} calls, ${((performance.now() - startedAtMs) / 1000).toFixed(1)} s`);
