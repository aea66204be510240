/** The mutants of each harness for `npm run mutants`, with the search that finds them and the file of their known seeds. */

import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { provideWorkerdModules } from "../fuzz/workerd-modules.ts";
import { type Finding, findMutant, type Mutant, type SearchLimits } from "./mutant-runner.ts";

export interface Search extends Pick<Mutant, "name" | "hazard"> {
  /** Whether `.ci/run` runs it for each change. */
  readonly isSampled: boolean;
  readonly find: (limits: SearchLimits) => Promise<Finding>;
}

interface KnownSeeds {
  /** The module that exports them. */
  readonly path: string;
  readonly seeds: Readonly<Record<string, number>>;
}

interface Suite {
  readonly searches: readonly Search[];
  /** Missing if a seed does not determine the run. */
  readonly known?: KnownSeeds;
}

/** The simulated deployments import what only workerd has, so each suite loads its modules when it is chosen. */
export const suites: Readonly<Record<string, (isFree: boolean) => Promise<Suite>>> = {
  async core() {
    const { allMutants } = await import("../core/all-mutants.ts");
    const { findInSimulator } = await import("../core/find-mutant.ts");
    const { knownSeeds: seeds } = await import("../core/known-seeds.ts");
    return {
      searches: searchesOf(allMutants, allMutants, findInSimulator),
      known: at("simulation/core/known-seeds.ts", seeds),
    };
  },

  async system(isFree) {
    provideWorkerdModules();
    const { allMutants, sampledMutants } = await import("../system/all-mutants.ts");
    const { trialOf } = await import("../system/search.ts");
    const { mutantSeeds: seeds } = await import("../system/mutant-seeds.ts");
    const searches = searchesOf(allMutants, sampledMutants, (mutant, limits) => {
      return findAndConfirm(mutant, trialOf(mutant, isFree), limits);
    });
    return { searches, known: at("simulation/system/mutant-seeds.ts", seeds) };
  },

  async replicated() {
    provideWorkerdModules();
    const { allMutants, sampledMutants } = await import("../../classes/simulation/all-mutants.ts");
    const { mutantSeeds: seeds } = await import("../../classes/simulation/mutant-seeds.ts");
    const searches = searchesOf(allMutants, sampledMutants, (mutant, limits) => {
      return findAndConfirm(mutant, mutant.trial, limits);
    });
    return { searches, known: at("classes/simulation/mutant-seeds.ts", seeds) };
  },

  async chaos() {
    const { mutants } = await import("../../runtime/chaos/mutants.ts");
    const named = Object.keys(mutants).map((name) => ({ name }));
    return { searches: searchesOf(named, [], (one, limits) => findMutant(one, (seed) => runChaos(one, seed), limits)) };
  },

  async guards() {
    const { loadGuards, tryWithout } = await import("./guard-mutants.ts");
    const searches = searchesOf(await loadGuards(), [], (one) =>
      findMutant(one, () => tryWithout(one), { maxSeeds: 1 }),
    );
    return { searches };
  },
};

function searchesOf<Each extends Mutant>(
  mutants: readonly Each[],
  sampled: readonly Each[],
  find: (mutant: Each, limits: SearchLimits) => Promise<Finding>,
): Search[] {
  return mutants.map((mutant) => ({
    name: mutant.name,
    hazard: mutant.hazard ?? null,
    isSampled: sampled.includes(mutant),
    find: (limits) => find(mutant, limits),
  }));
}

function at(path: string, seeds: KnownSeeds["seeds"]): KnownSeeds {
  return { path: `${import.meta.dirname}/../../${path}`, seeds };
}

/** Throws if the seed that finds the mutant also fails without it, because that failure has another cause. */
async function findAndConfirm(
  mutant: Mutant,
  trial: (seed: number) => Promise<string | null>,
  limits: SearchLimits,
): Promise<Finding> {
  const finding = await findMutant(mutant, trial, limits);
  const seed = (limits.firstSeed ?? 1) + finding.seeds - 1;
  const broken = finding.by === null ? null : await trial(seed);
  if (broken !== null) throw new Error(`seed ${seed} also fails without the bug "${mutant.name}": ${broken}`);
  return finding;
}

/** Returns the first broken rule. A run has a process of its own, because it ends with `process.exit`. */
function runChaos({ name }: Mutant, seed: number): string | null {
  const script = `${import.meta.dirname}/../../../scripts/chaos.ts`;
  const words = [script, "--mutant", name, "--seed", String(seed), "--seconds", "30"];
  const { status, stdout } = spawnSync(process.execPath, words, { encoding: "utf8" });
  return status === 0 ? (/✗ ([^:\n]*)/.exec(stdout)?.[1] ?? null) : null;
}

/** Rewrites the line of one mutant, if its seed has changed. A search begins at seed 1 by default, so that needs no line. */
export function recordSeed({ path, seeds }: KnownSeeds, name: string, seed: number): void {
  if (seed === (seeds[name] ?? 1)) return;
  const start = `  ${JSON.stringify(name)}: `;
  const lines = readFileSync(path, "utf8").replace("{};", "{\n};").split("\n");
  const known = lines.findIndex((line) => line.startsWith(start));
  lines.splice(known < 0 ? lines.lastIndexOf("};") : known, known < 0 ? 0 : 1, `${start}${seed},`);
  writeFileSync(path, lines.join("\n"));
}
