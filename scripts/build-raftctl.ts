/** Writes the command line to `dist/raftctl.cjs`. */

import { mkdirSync, writeFileSync } from "node:fs";
import { resolve } from "node:path";
import { bundleRaftctl } from "../src/tools/bundles/raftctl.ts";

const folder = resolve(import.meta.dirname, "../dist");
mkdirSync(folder, { recursive: true });
writeFileSync(resolve(folder, "raftctl.cjs"), bundleRaftctl().text, { mode: 0o755 });
