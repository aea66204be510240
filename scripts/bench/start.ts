/** Measures the CPU time of a new isolate up to its first response, beside that of 0.3.0. */

import { execFileSync } from "node:child_process";
import { readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { parse } from "smol-toml";
import { presets } from "../../src/config/defaults.ts";
import type * as Init from "../../src/cli/init/wrangler-toml.ts";
import { bundle, stopBundler } from "../../src/local/bundle.ts";
import { projectPath } from "../lib/deployment.ts";
import { type BundledWorker, withTwoIsolates } from "./bare-workerd.ts";
import { newFolder } from "./scratch.ts";
import { quantile } from "./statistics.ts";
import { formatTable } from "./tables.ts";

const release = { name: "0.3.0", commit: "05641c9" };
const emptyScript = "export class KeyValueNode {}; export default { fetch: () => new Response() };";

const stages = [
  "load the script",
  "load, and serve a PUT",
  "load, and create a group",
  "a warm PUT, with its three nodes",
  "the first PUT, beyond a warm one",
] as const;
const warmPuts = 11;
type Sample = Record<(typeof stages)[number], number>;

export async function measureStart(rounds: number): Promise<void> {
  const releasePath = checkOut(release.commit);
  const projects = [
    { name: "shipped Worker", now: await shipped(projectPath), before: await shipped(releasePath) },
    { name: "project of init", now: await initialized(projectPath), before: await initialized(releasePath) },
    { name: "application of add", now: await added(), before: undefined },
  ];
  await stopBundler();
  const lines: string[][] = [];
  for (const { name, now, before } of projects) {
    const samples: Record<"empty" | "now" | "before", Sample | undefined>[] = [];
    for (let round = 0; round < rounds; round++) {
      const empty = await sample({ ...now, script: emptyScript });
      samples.push({ empty, now: await sample(now), before: before && (await sample(before)) });
    }
    lines.push(
      compare(`${name}: script`, "kB", now.script.length / 1000, (before?.script.length ?? Number.NaN) / 1000),
    );
    for (const stage of stages) {
      const medianMs = (version: "now" | "before"): number => {
        const timesMs = samples.map((round) => (round[version]?.[stage] ?? Number.NaN) - (round.empty?.[stage] ?? 0));
        return quantile(timesMs, 0.5);
      };
      lines.push(compare(`${name}: ${stage}`, "ms", medianMs("now"), medianMs("before")));
    }
  }
  const title = "CPU time of a new isolate, beyond that of an empty Worker";
  console.log(formatTable({ title, head: ["measured", "now", release.name, "ratio"], lines }));
}

/** `before` is NaN for a project that the release did not have. */
function compare(name: string, unit: string, now: number, before: number): string[] {
  const earlier = Number.isNaN(before) ? [] : [`${before.toFixed(0)} ${unit}`, (now / before).toFixed(2)];
  return [name, `${now.toFixed(0)} ${unit}`, ...earlier];
}

function sample(worker: BundledWorker): Promise<Sample> {
  return withTwoIsolates(worker, async ({ usedMs, put }) => {
    const measure = async (isolate: "nodes" | "caller"): Promise<number> => {
      const beforeMs = usedMs();
      await put(isolate);
      return usedMs() - beforeMs;
    };
    const loadMs = usedMs() / 2;
    const createMs = await measure("nodes");
    // The second isolate should meet nodes that have finished their own start.
    const timesMs: number[] = [];
    while (timesMs.length < warmPuts) timesMs.push(await measure("nodes"));
    const [warmMs, firstMs] = [quantile(timesMs, 0.5), await measure("caller")];
    return {
      "load the script": loadMs,
      "load, and serve a PUT": loadMs + firstMs,
      "load, and create a group": loadMs + createMs,
      "a warm PUT, with its three nodes": warmMs,
      "the first PUT, beyond a warm one": firstMs - warmMs,
    };
  });
}

function checkOut(commit: string): string {
  const folder = newFolder();
  const archive = join(folder, "release.tar");
  const paths = ["src", "docs/template", "package.json", "wrangler.toml"];
  execFileSync("git", ["archive", "--output", archive, commit, ...paths], { cwd: projectPath });
  execFileSync("tar", ["-xf", archive], { cwd: folder });
  symlinkSync(join(projectPath, "node_modules"), join(folder, "node_modules"));
  return folder;
}

function shipped(root: string): Promise<BundledWorker> {
  return bundleProject(root, ".", readFileSync(join(root, "wrangler.toml"), "utf8"));
}

async function initialized(root: string): Promise<BundledWorker> {
  const { wranglerToml } = (await import(join(root, "src/cli/init/wrangler-toml.ts"))) as typeof Init;
  const toml = wranglerToml("store", { template: "store", layout: presets.europe });
  return await bundleProject(root, "docs/template/store", toml);
}

/** It has the two settings for the bundler that `raftctl add` offers, as the shipped Worker has. */
function added(): Promise<BundledWorker> {
  const toml = readFileSync(join(projectPath, "wrangler.toml"), "utf8");
  return bundleProject(projectPath, "scripts/bench", toml, "application.ts");
}

/** Bundles with the project's settings and Wrangler's defaults. */
async function bundleProject(root: string, folder: string, toml: string, main?: string): Promise<BundledWorker> {
  const config = parse(toml);
  const { script } = await bundle({
    entryPoints: [join(root, folder, main ?? (config["main"] as string))],
    alias: { "durable-raft": join(root, "src") },
    minify: config["minify"] === true,
    keepNames: config["keep_names"] !== false,
  });
  return {
    script,
    compatibilityDate: config["compatibility_date"] as string,
    compatibilityFlags: config["compatibility_flags"] as string[],
    variables: config["vars"] as Record<string, unknown>,
  };
}
