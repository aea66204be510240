/** `npm run bench -- --world`: what users in several regions wait and pay, in virtual time. */

import type { Figure } from "../../test/simulation/world/benchmark/scenes.ts";
import { compareWithRelease, type ExtraColumn } from "./against.ts";
import { formatValues, isRate } from "./figure-values.ts";
import { loadFigures, measureNext } from "./figures.ts";
import type { Options } from "./options.ts";

/** Prints a line for each figure. Returns false if none has this name, or if the comparison with a release fails. */
export async function measureWorld({ only, settings, world, against, trace, next }: Options): Promise<boolean> {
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
  const isUsual = world.map === "A" && world.commitMs === 15;
  const column: ExtraColumn = {
    head: next ? " with --next |" : "",
    cellOf: async (figure) => {
      if (!next) return "";
      const { values } = await measureNext(figure, conditions);
      const target = describeTargets(figure, values, isUsual ? figure.nextTargets : undefined);
      return ` ${formatValues(values, figure)}${target && ` (target ${target})`} |`;
    },
  };
  if (against !== undefined) return await compareWithRelease(against, chosen, conditions, column);

  console.log(`| figure | measured | target | behind it |${column.head}\n| - | - | - | - |${column.head && " - |"}`);
  for (const figure of chosen) {
    const measured = await figure.measure(conditions);
    const { values, detail, parts = {} } = measured;
    const targets = figure.targetsOn?.(conditions) ?? (isUsual ? figure.targets : undefined);
    const cells = [figure.name, formatValues(values, figure), describeTargets(figure, values, targets), detail];
    console.log(`| ${cells.join(" | ")} |${await column.cellOf(figure)}`);
    const lines = Object.entries(parts).map(([name, part]) => `${name}: ${formatValues(part, figure)}`);
    if (trace) console.log([...lines, ...(measured.trace ?? [])].join("\n"));
  }
  return true;
}

function describeTargets(figure: Figure, values: readonly number[], targets: readonly number[] = []): string {
  if (targets.length === 0) return "";
  const holds = targets.every((target, at) => (isRate(figure) ? 1 : -1) * ((values[at] ?? Number.NaN) - target) >= 0);
  return `${formatValues(targets, figure)}${holds ? "" : ", missed"}`;
}
