/** `npm run bench -- --world`: what users in several regions wait and pay, in virtual time. */

import type { Conditions, Figure } from "../../test/world/benchmark/scenes.ts";
import { compareWithRelease } from "./against.ts";
import { formatValues, isRate } from "./figure-values.ts";
import { loadFigures } from "./figures.ts";
import type { Options } from "./options.ts";

/** Prints a line for each figure. Returns false if none has this name, or if the comparison with a release fails. */
export async function measureWorld({ only, settings, world, against, trace }: Options): Promise<boolean> {
  const conditions = { ...world, scale: settings.scale };
  const chosen = (await loadFigures(world.map)).filter(({ name, isLong }) =>
    only === "" ? !isLong : name.includes(only),
  );
  if (chosen.length === 0) {
    console.error(`no figure has ${JSON.stringify(only)} in its name`);
    return false;
  }
  const callers = world.map === "C" ? "Los Angeles / Seoul / São Paulo" : "Europe / US / Asia";
  console.log(`Simulated: map ${world.map}, commits of ${world.commitMs} ms. Three values are for ${callers}.\n`);
  if (against !== undefined) return await compareWithRelease(against, chosen, conditions);

  console.log("| figure | measured | target | behind it |\n| - | - | - | - |");
  for (const figure of chosen) {
    const measured = await figure.measure(conditions);
    const { values, detail, parts = {} } = measured;
    const target = describeTargets(figure, values, conditions);
    console.log(`| ${figure.name} | ${formatValues(values, figure)} | ${target} | ${detail} |`);
    const lines = Object.entries(parts).map(([name, part]) => `${name}: ${formatValues(part, figure)}`);
    if (trace) console.log([...lines, ...(measured.trace ?? [])].join("\n"));
  }
  return true;
}

function describeTargets(figure: Figure, values: readonly number[], conditions: Conditions): string {
  const isUsual = conditions.map === "A" && conditions.commitMs === 15;
  const targets = figure.targetsOn?.(conditions) ?? (isUsual ? figure.targets : undefined);
  if (targets === undefined || targets.length === 0) return "";
  const holds = targets.every((target, at) => (isRate(figure) ? 1 : -1) * ((values[at] ?? Number.NaN) - target) >= 0);
  return `${formatValues(targets, figure)}${holds ? "" : ", missed"}`;
}
