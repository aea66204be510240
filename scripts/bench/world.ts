/** `npm run bench -- --world`: what users in several regions wait and pay, in virtual time. */

import { readdirSync } from "node:fs";
import { join } from "node:path";
import { provideWorkerdModules } from "../../test/fuzz/workerd-modules.ts";
import type { Figure } from "../../test/world/benchmark/scenes.ts";
import type { Options } from "./options.ts";

/** Prints a line for each figure. Returns false if none has this name. */
export async function measureWorld({ only, settings, world }: Options): Promise<boolean> {
  provideWorkerdModules();
  // Not before, because these modules import what only workerd has.
  const { latencies } = await import("../../test/world/benchmark/latencies.ts");
  const { faults } = await import("../../test/world/benchmark/faults.ts");
  const { costs } = await import("../../test/world/benchmark/costs.ts");
  const { backups } = await import("../../test/world/benchmark/backups.ts");
  const { partitions } = await import("../../test/world/benchmark/partitions.ts");
  const { applications } = await import("../../test/world/benchmark/applications.ts");
  // Their scenes have callers and faults in Europe.
  const others = world.map === "C" ? [] : [...faults, ...costs, backups, partitions];
  const chosen = [...latencies, ...applications, ...(await loadCalls()), ...others].filter(({ name }) =>
    name.includes(only),
  );
  if (chosen.length === 0) {
    console.error(`no figure has ${JSON.stringify(only)} in its name`);
    return false;
  }
  const callers = world.map === "C" ? "Los Angeles / Seoul / São Paulo" : "Europe / US / Asia";
  const hasTargets = world.map === "A" && world.commitMs === 15;
  console.log(`Simulated: map ${world.map}, commits of ${world.commitMs} ms. Three values are for ${callers}.\n`);
  console.log("| figure | measured | target | behind it |\n| - | - | - | - |");
  for (const figure of chosen) {
    const { values, detail, trace = [] } = await figure.measure({ ...world, scale: settings.scale });
    const target = describeTargets(
      figure,
      values,
      figure.targetsOn?.(world) ?? (hasTargets ? figure.targets : undefined),
    );
    console.log(`| ${figure.name} | ${format(values, figure)} | ${target} | ${detail} |`);
    if (world.trace) console.log(trace.join("\n"));
  }
  return true;
}

/** Each file of `test/world/figures` exports the `figures` of some calls of the client. */
async function loadCalls(): Promise<readonly Figure[]> {
  const folder = "../../test/world/figures";
  const load = (file: string) => import(`${folder}/${file}`) as Promise<{ readonly figures: readonly Figure[] }>;
  const lists = await Promise.all(readdirSync(join(import.meta.dirname, folder)).map(load));
  return lists.flatMap(({ figures }) => figures);
}

function describeTargets(figure: Figure, values: readonly number[], targets: Figure["targets"]): string {
  const { unit } = figure;
  if (targets === undefined || targets.length === 0) return "";
  const isRate = unit === "a second" || unit === "MB/s";
  const holds = targets.every((target, at) => (isRate ? 1 : -1) * ((values[at] ?? Number.NaN) - target) >= 0);
  return `${format(targets, figure)}${holds ? "" : ", missed"}`;
}

function format(values: readonly number[], { unit, name }: Figure): string {
  const texts = values.map((value) => value.toFixed(unit === "$" || unit === "calls" ? 2 : unit === "MB/s" ? 1 : 0));
  if (unit === "$") return `$${texts.join(" / ")}`;
  if (name.endsWith("failed writes")) return texts.join(" ms, ");
  return `${texts.join(" / ")}${unit === "times" ? "" : ` ${unit}`}`;
}
