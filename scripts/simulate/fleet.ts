/** `npm run simulate -- fleet`: moves fleets of rooms in and back in virtual time, and compares their bills. */

import { parseArgs } from "node:util";
import { provideWorkerdModules } from "../../test/simulation/fuzz/workerd-modules.ts";
import type { FleetReport, Phase } from "../../test/simulation/world/fleet/scene.ts";

const { values } = parseArgs({
  options: {
    rooms: { type: "string", default: "100,1000" },
    seed: { type: "string", default: "1" },
    busy: { type: "string", default: "20" },
  },
});
if (!/^[1-9]\d*(?:,[1-9]\d*)*$/.test(values.rooms)) throw new Error("--rooms takes sizes of fleets, such as 100,1000");
if (!/^\d+$/.test(values.seed)) throw new Error("--seed takes a whole number");
if (!/^(?:\d\d?|100)$/.test(values.busy)) throw new Error("--busy takes a percentage of the rooms, from 0 to 100");

// Not before, because this module imports what only workerd has.
provideWorkerdModules();
const { playFleet } = await import("../../test/simulation/world/fleet/scene.ts");

const print = (line: string): void => void process.stdout.write(`${line}\n`);
const whole = (count: number): string => Math.round(count).toLocaleString("en-US");
const totalOf = ({ phases }: FleetReport): number => phases.reduce((sum, { dollars }) => sum + dollars, 0);

function printRow(name: string, ...cells: string[]): void {
  print(name.padEnd(20) + cells.map((cell) => cell.padStart(13)).join(""));
}

function printPhase({ name, tookMs, requests, rows, activeMs, classA, classB, dollars }: Phase): void {
  printRow(name, ...[tookMs / 60_000, requests, rows, activeMs / 1000, classA, classB].map(whole), dollars.toFixed(4));
}

function printSummary({ calls, triggers, storage }: FleetReport): void {
  for (const { name, bytes, dollarsPerMonth } of storage) {
    print(`Stored in the ${name}: ${(bytes / 1e6).toFixed(1)} MB, $${dollarsPerMonth.toFixed(4)} a month`);
  }
  print(`Cron triggers for the first backup: ${triggers}`);
  print(`Writes during the deploys: ${whole(calls.acknowledged)} acknowledged, none of them lost or doubled`);
  print(`Failed calls: ${whole(calls.failedInOutage)} in the outages, ${whole(calls.failedAtRestart)} at restarts`);
  for (const failure of calls.unexplained) print(`Failed without a fault: ${failure}`);
  if (calls.unexplained.length > 0) process.exitCode = 1;
}

let previous: { readonly count: number; readonly report: FleetReport } | undefined;
for (const count of values.rooms.split(",").map(Number)) {
  printRow(`${whole(count)} rooms`, "minutes", "requests", "rows written", "active s", "R2 class A", "R2 class B", "$");
  const report = await playFleet({ count, seed: Number(values.seed), busyPercent: Number(values.busy) }, printPhase);
  printSummary(report);
  if (previous !== undefined) {
    print(`\nThe bill of ${whole(count)} rooms, divided by that of ${whole(previous.count)}:`);
    for (const [at, { name, dollars }] of report.phases.entries()) {
      printRow(name, (dollars / (previous.report.phases[at]?.dollars ?? 0)).toFixed(2));
    }
    printRow("all", (totalOf(report) / totalOf(previous.report)).toFixed(2));
  }
  print("");
  previous = { count, report };
}
const { userCPUTime, systemCPUTime, maxRSS } = process.resourceUsage();
print(`${whole((userCPUTime + systemCPUTime) / 1e6)} s of CPU time, ${whole(maxRSS / 1000)} MB of memory`);
