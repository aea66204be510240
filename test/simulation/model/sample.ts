/** Runs Quint's simulator on the model, and parses its output. */

import { execFile } from "node:child_process";
import { readdirSync } from "node:fs";
import { createRequire } from "node:module";
import { join, resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { promisify } from "node:util";
import { projectPath } from "../../harness/source-tree.ts";

/** A state machine of the model: its file, its initial state and its step. */
export interface Machine {
  readonly path: string;
  readonly module: string;
  readonly init: string;
  readonly step: string;
  readonly invariants: readonly string[];
  /** The witnesses that some samples must reach. Otherwise the samples cover too little. */
  readonly witnesses: readonly string[];
}

const safety = [
  "electionSafety",
  "logMatching",
  "leaderCompleteness",
  "stateMachineSafety",
  "readLinearizability",
  "decidedIsStored",
  "restIsComplete",
  "quorumReadIsFresh",
] as const;

/** The whole protocol. */
export const protocol: Machine = {
  path: resolve(import.meta.dirname, "raft.qnt"),
  module: "raft",
  init: "init",
  step: "step",
  invariants: safety,
  witnesses: ["oneLeader", "twoLeaders", "threeTerms", "membersChanged", "twoChanges", "readServed", "leaderRests"],
};

/** The same with two instances of one node. The old one has lost its storage. */
export const replacement: Machine = {
  path: resolve(import.meta.dirname, "replaced.qnt"),
  module: "replaced",
  init: "initLed",
  step: "stepReplaced",
  invariants: safety,
  witnesses: ["overtaken", "readInThePast"],
};

/** The same with leaders that continue their terms after restarts. */
export const resumption: Machine = {
  path: resolve(import.meta.dirname, "resumed.qnt"),
  module: "resumed",
  init: "initResumed",
  step: "stepResumed",
  invariants: safety,
  witnesses: ["resumedCommits", "resumedReads", "resumedInThePast", "termShared", "writeLost"],
};

/** Repeated writes without a key, on top of the logs that the protocol guarantees. */
export const repetition: Machine = {
  path: resolve(import.meta.dirname, "repeated.qnt"),
  module: "repeated",
  init: "init",
  step: "step",
  invariants: ["atMostOnce", "attemptsInOrder"],
  witnesses: ["foundByNextLeader", "proposedAgain", "lateRefused", "resumedRefuses", "resumedProposes"],
};

export interface Sampling {
  readonly machine: Machine;
  readonly samples: number;
  readonly steps: number;
  readonly seed: number;
  /** The folder for the traces; null for none. */
  readonly folder: string | null;
}

export interface Sampled {
  /** The violated invariants. */
  readonly violated: readonly string[];
  /** The number of samples in which each witness was true. */
  readonly witnessed: ReadonlyMap<string, number>;
  /** The files of the traces. */
  readonly traces: readonly string[];
}

/** Quint's own simulator is slower than the one that it would download, but needs no download. */
const backend = "typescript";

/** Checking types takes half of a short run. `node scripts/model.ts` checks those of these files with `resumption`, which imports them. */
const importedPaths = new Set([protocol.path, replacement.path]);
const skipTypeCheck = pathToFileURL(join(projectPath, "test/simulation/model/skip-type-check.ts")).href;

/** Throws if Quint fails before it takes samples. */
export async function sample({ machine, samples, steps, seed, folder }: Sampling): Promise<Sampled> {
  const quint = createRequire(import.meta.url).resolve("@informalsystems/quint/dist/src/cli.js");
  const traces = folder === null ? [] : [`--n-traces=${samples}`, `--out-itf=${join(folder, "trace-{seq}.itf.json")}`];
  const bounds = [`--max-samples=${samples}`, `--max-steps=${steps}`, `--seed=${seed}`];
  const { path, module, init, step, invariants, witnesses } = machine;
  const checked = ["--invariants", ...invariants, "--witnesses", ...witnesses];
  const how = [`--main=${module}`, `--init=${init}`, `--step=${step}`, `--backend=${backend}`, "--verbosity=2"];
  const preload = importedPaths.has(path) ? ["--import", skipTypeCheck] : [];
  const words = [...preload, quint, "run", path, ...how, ...bounds, ...checked, ...traces];
  const said = await run(words);
  const isBroken = /^\[error\] Runtime error/m.test(said);
  if (!isBroken && !/^\[(?:ok|warning|violation)\]/m.test(said)) throw new Error(`quint says: ${said}`);
  const witnessed = [...said.matchAll(/^(\w+) was observed in (\d+) trace/gm)].map(
    ([, name = "", count]) => [name, Number(count)] as const,
  );
  return {
    violated: [
      ...invariants.filter((name) => new RegExp(`❌ ${name}\\b`).test(said)),
      // For example, a read of a missing key of a map.
      ...(isBroken ? ["a step that makes no sense"] : []),
    ],
    witnessed: new Map(witnessed),
    traces: folder === null ? [] : readdirSync(folder).map((name) => join(folder, name)),
  };
}

/** Returns the output even if Quint fails, as it does after a violation. */
async function run(words: readonly string[]): Promise<string> {
  const options = { maxBuffer: 64 * 1024 * 1024, env: { ...process.env, NO_COLOR: "1", FORCE_COLOR: "0" } };
  try {
    const { stdout, stderr } = await promisify(execFile)(process.execPath, words, options);
    return stdout + stderr;
  } catch (error) {
    if (!(error instanceof Error && "stdout" in error && "stderr" in error)) throw error;
    return String(error.stdout) + String(error.stderr);
  }
}
