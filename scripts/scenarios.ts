/** `node scripts/scenarios.ts`: compares the core with the recorded traces in src/tools/lab/stories, or updates them. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { readStoryFiles, storiesPath } from "../src/tools/bundles/lab.ts";
import { replayFile, titleOf } from "../src/tools/lab/engine/scenario-file.ts";

const usage = `node scripts/scenarios.ts [--update] [NAME…]
  --update  update the traces; review the difference before you commit it
  NAME      only scenarios with this in their file name`;

const { values, positionals } = parseArgs({
  options: { update: { type: "boolean", default: false }, help: { type: "boolean", default: false } },
  allowPositionals: true,
});
if (values.help) console.log(usage);
else run(positionals, values.update);

function run(names: readonly string[], update: boolean): void {
  for (const [file, recorded] of Object.entries(readStoryFiles())) {
    if (names.length > 0 && !names.some((part) => file.includes(part))) continue;
    const now = replayFile(recorded);
    const same = recorded === now;
    if (!same && update) writeFileSync(join(storiesPath, file), now);
    if (!same && !update) process.exitCode = 1;
    console.log(`${same ? "same    " : update ? "recorded" : "differs "}  ${file}: ${titleOf(recorded)}`);
  }
}
