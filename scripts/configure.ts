/** `npm run configure`: writes the variables of a new project into wrangler.toml, before the first deploy of a clone. */

import { readFileSync, writeFileSync } from "node:fs";
import { addFirstVariables, deploymentPath } from "./lib/deployment.ts";

const { text, lines } = addFirstVariables(readFileSync(deploymentPath, "utf8"));
if (lines.length === 0) console.log("wrangler.toml has the variables of a new project. Nothing was changed.");
else {
  writeFileSync(deploymentPath, text);
  console.log(`wrangler.toml now has the variables of a new project:

  ${lines.join("\n  ")}

Keep them for all later deploys. If this Worker has been deployed before, delete them again: a later format ends
its rollback, and needs a deploy of its own (docs/operate/upgrading.md).`);
}
