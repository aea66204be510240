/** `npm run configure`: writes the variables of a new project into wrangler.toml, before the first deploy of a clone. */

import { readFileSync, writeFileSync } from "node:fs";
import { warnOfSettings } from "../src/tools/local/start-messages.ts";
import { addFirstVariables, deploymentPath, readDeployment } from "../test/harness/deployment.ts";

// Wrangler deploys a mistyped region without a word, and nodes never move.
const warnings = warnOfSettings(readDeployment().listedVariables);
const { text, lines, others } = addFirstVariables(readFileSync(deploymentPath, "utf8"));
if (warnings.length > 0) {
  console.error(`${warnings.join("\n")}\nCorrect wrangler.toml, and run this command again. Nothing was changed.`);
  process.exitCode = 1;
} else if (lines.length === 0) {
  console.log("wrangler.toml already sets the variables of a new project. Nothing was changed.");
  if (others.length > 0) console.log(`A new project with your regions has other values:\n\n  ${others.join("\n  ")}`);
} else {
  writeFileSync(deploymentPath, text);
  console.log(`wrangler.toml now has the variables of a new project:

  ${lines.join("\n  ")}

Keep them for all later deploys.`);
}
