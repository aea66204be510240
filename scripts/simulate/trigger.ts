/** `npm run simulate -- trigger`: times the cron triggers of fleets of rooms in virtual time, and prints their bills. */

import { parseArgs } from "node:util";
import { provideWorkerdModules } from "../../test/simulation/fuzz/workerd-modules.ts";

const { values } = parseArgs({ options: { rooms: { type: "string", default: "100,10000" } } });
if (!/^[1-9]\d*(?:,[1-9]\d*)*$/.test(values.rooms)) throw new Error("--rooms takes sizes of fleets, such as 100,10000");

// Not before, because this module imports what only workerd has.
provideWorkerdModules();
const { playTriggers } = await import("../../test/simulation/world/fleet/triggers.ts");

function printRow(name: string, ...cells: (string | number)[]): void {
  process.stdout.write(`${name.padEnd(20)}${cells.map((cell) => String(cell).padStart(12)).join("")}\n`);
}

for (const count of values.rooms.split(",").map(Number)) {
  printRow(`${count} rooms`, "triggers", "longest, s", "requests", "R2 class A", "R2 class B", "dollars");
  await playTriggers(count, ({ name, triggers, longestMs, requests, classA, classB, dollars }) => {
    printRow(name, triggers, (longestMs / 1000).toFixed(1), Math.round(requests), classA, classB, dollars.toFixed(5));
  });
}
