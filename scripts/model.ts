/** `node scripts/model.ts`: samples the formal model, checks its invariants, and replays the traces with the real core. */

import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { parseArgs } from "node:util";
import { type ModelMutant, modelMutants, mutate } from "../test/simulation/model/model-mutants.ts";
import { divergenceOf } from "../test/simulation/model/replay.ts";
import {
  type Machine,
  protocol,
  repetition,
  replacement,
  resumption,
  sample,
  type Sampled,
} from "../test/simulation/model/sample.ts";
import { readTrace } from "../test/simulation/model/trace.ts";
import { memberMutants } from "../test/simulation/core/member-mutants.ts";
import { mutants } from "../test/simulation/core/mutants.ts";
import { type Finding, findMutant, reportMutants } from "../test/simulation/mutants/mutant-runner.ts";

const usage = `node scripts/model.ts [--samples N] [--steps N] [--seed N] [--mutants]
  --samples  how many ways to go (200)
  --steps    how long each is (150)
  --seed     the first seed
  --mutants  also makes mistakes on purpose, in the model and in the core, and says which of them were found`;

/** The number of samples in one run of Quint. Their traces are read one after the other. */
const batch = 25;
/** The maximum number of samples for each mistake in the model, and the number in one run. */
const mutantSamples = 1000;
const mutantBatch = 100;
/** The number of traces in which a mistake in the core must show. */
const mutantTraces = 100;
/** The core alone has no second instance, no crash within a turn and no attempts, so these traces are not replayed. */
const extensions = [
  { machine: replacement, story: "a leader was replaced and its old instance continued" },
  { machine: resumption, story: "leaders continued their terms after restarts" },
  { machine: repetition, story: "writes without a key were repeated" },
];
/** The number of steps that cover such a story and its effects. */
const extensionSteps = 60;
/** With fewer samples, a witness may be missing by chance. */
const enoughSamples = 150;

interface Totals {
  traces: number;
  steps: number;
  readonly witnessed: Map<string, number>;
}

const { values } = parseArgs({
  options: {
    samples: { type: "string", default: "200" },
    steps: { type: "string", default: "150" },
    seed: { type: "string", default: String(Math.floor(Math.random() * 2 ** 31)) },
    mutants: { type: "boolean", default: false },
    help: { type: "boolean", default: false },
  },
});
const [samples, steps, firstSeed] = [Number(values.samples), Number(values.steps), Number(values.seed)];
const folder = mkdtempSync(join(tmpdir(), "durable-raft-model-"));
if (values.help) {
  console.log(usage);
} else if (!(samples >= 1 && steps >= 1 && firstSeed >= 0)) {
  console.error(usage);
  process.exitCode = 2;
} else {
  process.exitCode = (await run()) ? 0 : 1;
}
rmSync(folder, { recursive: true, force: true });

async function run(): Promise<boolean> {
  console.log(`model: ${samples} samples of ${steps} steps, seeds starting at ${firstSeed}`);
  const totals: Totals = { traces: 0, steps: 0, witnessed: new Map() };
  const startedAtMs = performance.now();
  for (let done = 0; done < samples; done += batch) {
    const seed = firstSeed + done;
    const sampled = await sampleBatch(Math.min(batch, samples - done), seed);
    if (!isClean(sampled, seed) || !replayAll(sampled, totals, seed)) return false;
    console.log(`  ${totals.traces} traces, ${totals.steps} steps`);
  }
  const seconds = ((performance.now() - startedAtMs) / 1000).toFixed(0);
  console.log(
    `every invariant held in ${totals.steps} steps, and the core agreed with the model in each, in ${seconds} s`,
  );
  if (!saysEnough(protocol, totals.witnessed)) return false;
  return (await extensionsHold()) && (values.mutants ? await findMutants() : true);
}

function saysEnough({ witnesses }: Machine, witnessed: ReadonlyMap<string, number>): boolean {
  for (const name of witnesses) console.log(`  ${name} in ${witnessed.get(name) ?? 0} traces`);
  const missing = witnesses.filter((name) => (witnessed.get(name) ?? 0) === 0);
  if (samples < enoughSamples || missing.length === 0) return true;
  console.log(`too few samples: none of them shows ${missing.join(", ")}`);
  return false;
}

/** Quint needs seconds to read each model, so they run at the same time. */
async function extensionsHold(): Promise<boolean> {
  const held = extensions.map(async ({ machine, story }) => {
    const sampled = await sample({ machine, samples, steps: extensionSteps, seed: firstSeed, folder: null });
    if (sampled.violated.length > 0) {
      console.log(
        `${basename(machine.path)} violates ${sampled.violated.join(", ")}: --seed ${firstSeed} --samples ${samples}`,
      );
      return false;
    }
    console.log(`every invariant held in ${samples} samples in which ${story}`);
    return saysEnough(machine, sampled.witnessed);
  });
  return (await Promise.all(held)).every(Boolean);
}

async function sampleBatch(count: number, seed: number): Promise<Sampled> {
  const traces = join(folder, "traces");
  rmSync(traces, { recursive: true, force: true });
  mkdirSync(traces);
  return await sample({ machine: protocol, samples: count, steps, seed, folder: traces });
}

function isClean({ violated }: Sampled, seed: number): boolean {
  if (violated.length === 0) return true;
  console.log(`the model violates ${violated.join(", ")}: --seed ${seed} --samples ${batch}`);
  return false;
}

function replayAll({ traces, witnessed }: Sampled, totals: Totals, seed: number): boolean {
  for (const [name, count] of witnessed) totals.witnessed.set(name, (totals.witnessed.get(name) ?? 0) + count);
  for (const path of traces) {
    const states = readTrace(path);
    const divergence = divergenceOf(states);
    if (divergence !== null) {
      console.log(`the core diverges from the model with --seed ${seed} --samples ${batch}:\n  ${divergence}`);
      return false;
    }
    totals.traces += 1;
    totals.steps += states.length - 1;
  }
  return true;
}

/** One seed of the search is one run of Quint, with `mutantBatch` samples. */
async function findInModel(mutant: ModelMutant): Promise<Finding> {
  const { machine = protocol } = mutant;
  // Other files import these by name.
  for (const { path } of [protocol, replacement]) copyFileSync(path, join(folder, basename(path)));
  const path = join(folder, basename(machine.path));
  writeFileSync(path, mutate(readFileSync(machine.path, "utf8"), mutant));
  const trial = async (position: number): Promise<string | null> => {
    const seed = firstSeed + position * mutantBatch;
    const { violated } = await sample({
      machine: { ...machine, path },
      samples: mutantBatch,
      steps,
      seed,
      folder: null,
    });
    return violated.join(", ") || null;
  };
  return await findMutant(mutant, trial, { firstSeed: 0, maxSeeds: mutantSamples / mutantBatch });
}

async function findMutants(): Promise<boolean> {
  console.log(`mistakes in the model, with ${mutantBatch} samples for each seed:`);
  const inModel = await reportMutants(modelMutants, findInModel);
  const traces = (await sampleBatch(mutantTraces, firstSeed)).traces.map(readTrace);
  console.log("\nmistakes in the core, with one trace for each seed:");
  const patched = [...mutants, ...memberMutants].filter(({ install }) => install !== undefined);
  const trial = (position: number): string | null =>
    divergenceOf(traces[position] ?? []) === null ? null : "a divergence";
  const limits = { firstSeed: 0, maxSeeds: traces.length };
  const inCore = await reportMutants(patched, (mutant) => findMutant(mutant, trial, limits));
  // Most of the others are mistakes in parts that the model does not have.
  return inModel === modelMutants.length && inCore > 0;
}
