/** Measures what each mechanism for speed buys: the shipped Worker takes turns with a copy that lacks the mechanism. */

import { bundleWorker } from "../../src/local/bundle.ts";
import { readDeployment } from "../lib/deployment.ts";
import { type LocalWorker, startWorkers } from "../../src/local/local-worker.ts";
import { type ChoreFigures, chores, measureChore } from "./chores.ts";
import { sendAll } from "./load.ts";
import type { Options } from "./options.ts";
import { batch, rest } from "./requests.ts";
import { figuresOf, measureInTurn, type RoundSettings } from "./rounds.ts";
import { deleteFolder, newFolder } from "./scratch.ts";
import { quantile } from "./statistics.ts";
import { formatNumber, formatTable } from "./tables.ts";

export interface Mechanism {
  readonly name: string;
  /** Replaces a text of the bundled Worker, so that the mechanism has no effect. */
  readonly removal: readonly [RegExp, string];
  /** The loads under which it should help. */
  readonly loads: readonly (keyof typeof loads)[];
  /** The long work beside which it should help other requests. */
  readonly chore?: keyof typeof chores;
}

const keys = 1000;
const loads = {
  "PUT, 1 connection": { connections: 1, request: rest.put(100, keys) },
  "PUT, 128 connections": { connections: 128, request: rest.put(100, keys) },
  "batches of 100 puts, 4 connections": { connections: 4, request: batch(100, 100, 100 * keys) },
  "GET, 128 connections": { connections: 128, request: rest.get(keys) },
} as const;

export const mechanisms: readonly Mechanism[] = [
  // Two equal Workers show the noise of the machine.
  { name: "none", removal: [/^/, ""], loads: ["PUT, 1 connection", "PUT, 128 connections"] },
  {
    name: "bundles",
    removal: [/function isBundled\(.*\{/, "$& return false;"],
    loads: ["PUT, 128 connections", "GET, 128 connections"],
  },
  {
    name: "group commit",
    removal: [/this\.callers <= 1 && this\.lastCallers <= 1 && !this\.batchUnderWay/, "true"],
    loads: ["PUT, 128 connections"],
  },
  { name: "spare peers", removal: [/this\.host\.isSpare\(message\d*\.to\)/, "false"], loads: ["PUT, 1 connection"] },
  {
    name: "late commit index",
    removal: [/(message\d*\.entries\.length) === 0 \|\| (?=this\.host\.isSpare)/, ""],
    loads: ["PUT, 1 connection"],
  },
  { name: "held commands", removal: [/ canHold\(entries\d*\) \{/, "$& return false;"], loads: ["PUT, 1 connection"] },
  {
    name: "appended rows",
    removal: [/ append\(row\d*\) \{\s*this\.rows\.push\(row\d*\);/, "$& this.write();"],
    loads: ["PUT, 128 connections", "batches of 100 puts, 4 connections"],
  },
  {
    name: "lagging index",
    removal: [/maxRecentKeys: 4096/, "maxRecentKeys: 0"],
    loads: ["PUT, 128 connections", "batches of 100 puts, 4 connections"],
  },
  {
    name: "pause of watches",
    removal: [/if \(tookMs < 1\)/, "if (true)"],
    loads: [],
    chore: "500 watches of the written key",
  },
  {
    name: "pause of timer commands",
    removal: [/this\.pauseTerm = term;/, "this.pauseTerm = -1;"],
    loads: [],
    chore: "a deletion of 10,000 keys, and its compaction",
  },
  {
    name: "pause of snapshot pages",
    removal: [/isBusy \? busyPauseMs : 0/, "0"],
    loads: [],
    chore: "a snapshot of 8 MB",
  },
];

/** Throws unless the script has exactly one place to change. */
export function withoutMechanism(script: string, { name, removal: [pattern, replacement] }: Mechanism): string {
  const count = [...script.matchAll(new RegExp(pattern, "g"))].length;
  if (count !== 1) throw new Error(`the Worker has ${count} places that remove the mechanism "${name}"`);
  return script.replace(pattern, replacement);
}

export async function measureMechanisms({ only, settings }: Options): Promise<void> {
  const script = await bundleWorker("src/worker.ts");
  const lines: string[][] = [];
  for (const mechanism of mechanisms.filter(({ name }) => name.includes(only))) {
    console.error(mechanism.name);
    lines.push(...(await measure(mechanism, script, settings)));
  }
  const head = ["without", "load", "time for a request", "processor time", "longest request", "long work"];
  console.log(formatTable({ title: "Mechanisms", head, lines }));
}

async function measure(mechanism: Mechanism, script: string, settings: RoundSettings): Promise<string[][]> {
  const statePath = newFolder();
  // With a short log, a new node needs a snapshot.
  const hasShortLog = mechanism.chore !== undefined;
  const workers = [
    workerOf("with", script, hasShortLog),
    workerOf("without", withoutMechanism(script, mechanism), hasShortLog),
  ];
  const miniflare = await startWorkers(workers, { statePath });
  try {
    const sides = await Promise.all(
      workers.map(async ({ name }) => ({ name, origin: (await miniflare.unsafeGetDirectURL(name)).origin })),
    );
    for (const { origin } of sides) await sendAll({ origin, ...loads["PUT, 128 connections"] }, keys);
    const lines: string[][] = [];
    for (const load of mechanism.loads) {
      const contenders = sides.map((side) => ({ ...side, ...loads[load] }));
      const cells = await measureInTurn(load, contenders, settings);
      const [present, removed] = [figuresOf(cells, { name: "with" }), figuresOf(cells, { name: "without" })];
      const processor = (removed.processorMs ?? Number.NaN) / (present.processorMs ?? Number.NaN);
      lines.push([mechanism.name, load, changeOf(present.perSecond / removed.perSecond), changeOf(processor)]);
    }
    if (mechanism.chore !== undefined) {
      lines.push([mechanism.name, mechanism.chore, ...(await compareBeside(mechanism.chore, sides, settings))]);
    }
    return lines;
  } finally {
    await miniflare.dispose();
    deleteFolder(statePath);
  }
}

/** Returns the medians of the rounds, with and without the mechanism. */
async function compareBeside(
  chore: keyof typeof chores,
  sides: readonly { readonly origin: string }[],
  { rounds }: RoundSettings,
): Promise<string[]> {
  const measured = sides.map(({ origin }) => ({ origin, all: [] as ChoreFigures[] }));
  for (let round = 0; round < rounds; round += 1) {
    for (const { origin, all } of measured) all.push(await measureChore(chores[chore], origin));
    const means = measured.map(({ all }) => `${formatNumber(all[round]?.meanMs ?? Number.NaN)} ms`);
    console.error(`  round ${round + 1}: ${means.join(" -> ")}`);
  }
  const compare = (figure: keyof ChoreFigures): string =>
    measured
      .map(
        ({ all }) =>
          `${formatNumber(
            quantile(
              all.map((one) => one[figure]),
              0.5,
            ),
          )} ms`,
      )
      .join(" -> ");
  return [compare("meanMs"), "", compare("longestMs"), compare("tookMs")];
}

function workerOf(name: string, script: string, hasShortLog: boolean): LocalWorker {
  const { compatibilityDate, compatibilityFlags, members, variables } = readDeployment();
  return {
    name,
    entry: "src/worker.ts",
    script,
    compatibilityDate,
    compatibilityFlags,
    objects: { RAFT_NODE: "KeyValueNode" },
    variables: {
      ...variables,
      RAFT_PROFILE: "laptop",
      RAFT_OPEN: "loopback",
      RAFT_MEMBERS: members,
      ...(hasShortLog && { RAFT_LOG: { keepBytes: 1024 * 1024 } }),
    },
  };
}

function changeOf(ratio: number): string {
  return `${ratio < 1 ? "" : "+"}${((ratio - 1) * 100).toFixed(0)}%`;
}
