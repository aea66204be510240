/** Loads the figures of `npm run bench -- --world`. */

import { readdirSync } from "node:fs";
import { join } from "node:path";
import { nextFormats } from "../../src/support/bytes/next-formats.ts";
import { provideWorkerdModules } from "../../test/simulation/fuzz/workerd-modules.ts";
import type { Conditions, Figure, Measured } from "../../test/simulation/world/benchmark/scenes.ts";
import type { MapName } from "../../test/simulation/world/map.ts";

export async function loadFigures(map: MapName): Promise<readonly Figure[]> {
  provideWorkerdModules();
  // Not before, because these modules import what only workerd has.
  const { latencies } = await import("../../test/simulation/world/benchmark/latencies.ts");
  const { faults } = await import("../../test/simulation/world/benchmark/faults.ts");
  const { costs } = await import("../../test/simulation/world/benchmark/costs.ts");
  const { backups } = await import("../../test/simulation/world/benchmark/backups.ts");
  const { partitions } = await import("../../test/simulation/world/benchmark/partitions.ts");
  const { applications } = await import("../../test/simulation/world/benchmark/applications.ts");
  // Their scenes have callers and faults in Europe.
  const others = map === "C" ? [] : [...faults, ...costs, backups, partitions];
  return [...latencies, ...applications, ...(await loadCalls()), ...others];
}

/** Plays the scene with the writers of the stored forms that this release only reads. */
export async function measureNext(figure: Figure, conditions: Conditions): Promise<Measured> {
  Reflect.set(globalThis, nextFormats, true);
  return await figure.measure(conditions).finally(() => Reflect.deleteProperty(globalThis, nextFormats));
}

/** Each file of `test/simulation/world/figures` exports the `figures` of some calls of the client. */
async function loadCalls(): Promise<readonly Figure[]> {
  const folder = "../../test/simulation/world/figures";
  const load = (file: string) => import(`${folder}/${file}`) as Promise<{ readonly figures: readonly Figure[] }>;
  const lists = await Promise.all(readdirSync(join(import.meta.dirname, folder)).map(load));
  return lists.flatMap(({ figures }) => figures);
}
