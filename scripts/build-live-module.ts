/** Writes the module that Workers serve to pages without a bundler. */

import { writeFileSync } from "node:fs";
import { resolve } from "node:path";
import { stopBundler } from "../src/tools/local/bundle.ts";
import { projectPath } from "../src/tools/bundles/project-path.ts";
import { buildLiveModule } from "../src/tools/bundles/live-module.ts";

const text = JSON.stringify(await buildLiveModule());
writeFileSync(
  resolve(projectPath, "src/classes/sockets/live-module.ts"),
  `/** \`src/classes/live/index.ts\` as plain JavaScript, written by \`scripts/build-live-module.ts\`. */\n\nexport const liveModule =\n  ${text};\n`,
);
await stopBundler();
