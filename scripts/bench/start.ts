/** `npm run bench -- --start`: the CPU time of new isolates up to their first response, beyond that of an empty Worker. */

import { execSync } from "node:child_process";
import { cpSync, existsSync, globSync, statSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { projectPath } from "../../test/harness/deployment.ts";
import { prepareWorkerd, type Workerd } from "../../test/harness/bare-workerd.ts";
import { checkOut } from "./checkout.ts";
import type { Options } from "./options.ts";
import { deleteFolder, newFolder } from "../../test/harness/scratch.ts";
import { bundleProject, emptyProject, plainProject, type Project, projects } from "./start-projects.ts";
import { quantile } from "./statistics.ts";
import { formatTable } from "./tables.ts";

/** One hosts the nodes, the second wakes them, and the third calls them when they are awake. */
const isolates = 3;
/** A group goes idle within three seconds. */
const idleMs = 4000;

const stages = ["load two isolates", "first read", "both", "first read of a Worker alone"] as const;
type Sample = Record<(typeof stages)[number], number>;

interface Contestant {
  readonly project: Project;
  readonly version: string;
  readonly bytes: number;
  readonly start: (data: string) => Promise<Workerd>;
  /** The folder with its idle group. */
  readonly data: string;
  readonly samples: Sample[];
}

/** Returns false if no project has this name. */
export async function measureStart({ only, against, settings }: Options): Promise<boolean> {
  const chosen = projects.filter(({ name }) => name.includes(only));
  if (chosen.length === 0) {
    console.error(`no project has ${JSON.stringify(only)} in its name`);
    return false;
  }
  const versions = Object.entries({ ...(against !== undefined && { [against]: checkOut(against) }), now: projectPath });
  for (const [, root] of versions) build(root);
  const empty = await enter(emptyProject, "now", projectPath);
  const contestants = [await enter(plainProject, "now", projectPath)];
  for (const project of chosen) for (const version of versions) contestants.push(await enter(project, ...version));
  await Promise.all(contestants.map(createData));
  for (let round = 0; round < settings.rounds; round++) {
    for (const contestant of [empty, ...contestants]) contestant.samples.push(await sample(contestant));
  }
  report(contestants, empty);
  return true;
}

/** Builds a clone unless its last build is newer than its source. */
function build(root: string): void {
  const changedMs = (pattern: string): number =>
    Math.max(...globSync(pattern, { cwd: root }).map((path) => statSync(join(root, path)).mtimeMs));
  const built = join(root, "dist/raftctl.cjs");
  if (existsSync(built) && statSync(built).mtimeMs > changedMs("{src/**,scripts/build*}")) return;
  execSync("npm run build", { cwd: root, stdio: ["ignore", "ignore", "inherit"] });
}

async function enter(project: Project, version: string, root: string): Promise<Contestant> {
  const worker = await bundleProject(project, root);
  const bytes = worker.modules.reduce((sum, { content }) => sum + content.length, 0);
  return { project, version, bytes, start: await prepareWorkerd(worker, isolates), data: newFolder(), samples: [] };
}

async function createData({ project: { method, path }, start, data }: Contestant): Promise<void> {
  const { origins, stop } = await start(data);
  await send(origins[0] + path, { method, body: "5" });
  await sleep(idleMs);
  await stop();
}

async function sample({ project, start, data }: Contestant): Promise<Sample> {
  const copy = newFolder();
  cpSync(data, copy, { recursive: true });
  const { origins, usedMs, stop } = await start(copy);
  const timeRead = async (isolate: number): Promise<number> => {
    const beforeMs = usedMs();
    const text = await send(origins[isolate] + project.path);
    if (text.trim() !== "5") throw new Error(`the ${project.name} returned ${text}`);
    return usedMs() - beforeMs;
  };
  const loadMs = (usedMs() * 2) / isolates;
  const firstMs = await timeRead(1);
  // The third isolate should meet nodes that have finished their own start.
  for (let count = 0; count < 5; count++) await timeRead(1);
  const aloneMs = await timeRead(2);
  await stop();
  deleteFolder(copy);
  return {
    "load two isolates": loadMs,
    "first read": firstMs,
    both: loadMs + firstMs,
    "first read of a Worker alone": aloneMs,
  };
}

async function send(url: string, init?: RequestInit): Promise<string> {
  const response = await fetch(url, init);
  const text = await response.text();
  if (!response.ok) throw new Error(`${url} returned ${response.status}: ${text}`);
  return text;
}

function report(contestants: readonly Contestant[], empty: Contestant): void {
  const median = ({ samples }: Contestant, stage: keyof Sample): number =>
    quantile(
      Array.from(samples, (one) => one[stage]),
      0.5,
    );
  const valuesOf = (one: Contestant): number[] => [
    one.bytes / 1000,
    ...stages.map((stage) => median(one, stage) - median(empty, stage)),
  ];
  const lines = contestants.flatMap((one, at) => {
    const [before, values] = [contestants[at - 1], valuesOf(one)];
    const cells = [one.version, ...values.map((value, column) => value.toFixed(column === 0 ? 0 : 1))];
    if (before?.project !== one.project) return [[one.project.name, ...cells]];
    const ratios = valuesOf(before).map((former, column) => ((values[column] ?? Number.NaN) / former).toFixed(2));
    return [
      ["", ...cells],
      ["", "ratio", ...ratios],
    ];
  });
  const head = ["project", "version", "kB", ...stages.map((stage) => `${stage}, ms`)];
  console.log(formatTable({ head, lines }));
}
