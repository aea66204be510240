/**
 * `npm run surface`: prints the names that have been added or removed since the last release.
 *
 * With `--release` it adds the new ones to the released names. It never removes one.
 */

import { parseArgs } from "node:util";
import { provideWorkerdModules } from "../test/fuzz/workerd-modules.ts";
import { readReleased, writeReleased } from "../test/released/surface/listing.ts";

const { values } = parseArgs({ options: { release: { type: "boolean", default: false } } });
provideWorkerdModules();
// Not before, because this module imports what only workerd has.
const { listSurface } = await import("../test/released/surface/present.ts");

const present = await listSurface();
const released = readReleased();
const known = new Set(released.flatMap((name) => [name, name.replace(/: .*/, "")]));
const added = [...present].filter((name) => !known.has(name)).sort();
const removed = released.filter((name) => !present.has(name));
for (const name of added) console.log(`+ ${name}`);
for (const name of removed) console.log(`- ${name}`);
if (values.release) writeReleased([...released, ...added]);
process.exitCode = removed.length === 0 ? 0 : 1;
