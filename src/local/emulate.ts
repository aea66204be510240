/** Bundles a project's Worker with the wrappers of `src/emulator`, which cause faults and delays. */

import { resolve } from "node:path";
import { defaultProfile } from "../settings/timing.ts";
import { bundle } from "./bundle.ts";
import { type Project, shippedModule } from "./project.ts";
import { packagePath } from "./tools.ts";

export interface Emulation {
  /** Whether all rules of Cloudflare's network hold. */
  readonly network: boolean;
  /** Whether messages take as long as between the regions of the nodes. */
  readonly regions?: boolean;
  /** Replaces the project's `API_TOKEN`. */
  readonly token?: string | undefined;
}

/** A name that no class of a project has. */
const plainClass = "DurableRaftPlainObject";

/** Throws if the Worker does not compile. */
export async function emulate(project: Project, { network }: Emulation): Promise<Project> {
  const { worker, path = packagePath, define = {} } = project;
  const stdin = { contents: entryOf(project, path, network), resolveDir: path, sourcefile: "local-cluster.js" };
  const { script, files } = await bundle({ stdin, define }, path);
  return {
    ...project,
    worker: { ...worker, script, objects: { ...worker.objects, PLAIN_OBJECT: plainClass } },
    files: [...(project.files ?? []), ...files.filter((file) => !file.includes("node_modules"))],
  };
}

/** The variables that a cluster needs beside those of its project. */
export function variablesOf({ worker }: Project, { network, regions, token }: Emulation): Record<string, unknown> {
  return {
    ...(token !== undefined && { API_TOKEN: token }),
    // Between regions, the timing for one machine would depose healthy leaders.
    ...((network || regions === true) && {
      RAFT_PROFILE: worker.variables?.["RAFT_PROFILE"] ?? defaultProfile,
      LIVE_REGIONS: !network,
    }),
  };
}

export function classesOf({ classes, worker }: Project): Readonly<Record<string, string>> {
  return classes ?? worker.objects ?? {};
}

/** An export by name takes precedence over `export *`, so the wrapped class replaces the project's. */
function entryOf(project: Project, path: string, network: boolean): string {
  const wrappers = JSON.stringify(shippedModule(network ? "emulator/network/worker" : "emulator/live/index"));
  const main = JSON.stringify(resolve(path, project.worker.entry));
  const bound = classesOf(project);
  const { RAFT_NODE: nodeClass } = bound;
  const classes = Object.entries(bound).map(([binding, name]) => `${JSON.stringify(binding)}: own.${name}`);
  return `import { wrapNode, wrapReplicatedClasses, wrapWorker } from ${wrappers};
import * as own from ${main};
export { PlainObject as ${plainClass} } from ${wrappers};
export * from ${main};
${nodeClass === undefined ? "" : `const Node = wrapNode(own.${nodeClass});\nexport { Node as ${nodeClass} };`}
wrapReplicatedClasses(wrapNode);
export default wrapWorker({ worker: own.default, classes: { ${classes.join(", ")} }, isShipped: ${project.isShipped === true} });
`;
}
