/** Locates the checkout from which the bundles are made. */

import { resolve } from "node:path";

/** The folder of package.json and wrangler.toml. */
export const projectPath = resolve(import.meta.dirname, "../../..");
