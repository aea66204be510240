/** Does what docs/start/existing-project.md shows, with npm and the oldest supported tools. */

import manifest from "../../package.json" with { type: "json" };
import { addStore, checkVisit, manifestWith, visitsWorker } from "./added.ts";
import { compileManual } from "./manual-types.ts";
import type { Project } from "../../test/harness/npm-project.ts";
import type { Check } from "./templates.ts";

const oldest = (range: string): string => /\d+\.\d+\.\d+/.exec(range)?.[0] ?? range;

const files = {
  "package.json": manifestWith({
    hono: oldest(manifest.dependencies.hono),
    typescript: "5.9.3",
    wrangler: oldest(manifest.peerDependencies.wrangler),
    zod: manifest.devDependencies.zod,
  }),
  "wrangler.toml": 'name = "oldest"\nmain = "worker.ts"\ncompatibility_date = "2024-10-14"\n',
  "worker.ts": visitsWorker,
  "proxy.js": 'import { getPlatformProxy } from "wrangler";\nawait (await getPlatformProxy()).dispose();',
};

export async function tryOldest(source: string, project: Project, check: Check): Promise<void> {
  if (!(await check("the store is added with the oldest tools", () => addStore(project, files, source)))) return;
  await check("compiles the manual", () => compileManual(project, ["node", "nodenext"]));
  await checkVisit(project, check, "runs in Wrangler", () => project.serve(""));
  await check("starts a platform proxy", () => project.run("node proxy.js", 60_000));
  await check("is bundled as a copy that does not name the original", async () => {
    const output = await project.run("npx wrangler deploy --dry-run --name copy");
    if (!output.includes("env.RAFT_NODE") || /^env\..*oldest/m.test(output)) throw new Error(output);
  });
}
