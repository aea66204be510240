/**
 * Bundles a project's Worker with the wrappers of `src/tools/emulator`, which cause faults and delays.
 *
 * `raftctl dev` and `durable-raft/testing` must be able to stop a node or delay its messages, but a deployed Worker
 * must contain no such code. So they run a generated entry module, which imports the project's own, and exports its
 * Worker and its node class in wrapped form.
 */

import { resolve } from "node:path";
import { localObjectBinding } from "../../support/settings/env.ts";
import { defaultProfile } from "../../support/settings/timing.ts";
import { bundle } from "./bundle.ts";
import { joinedLibrary } from "./joined-library.ts";
import { classesOf, hostOf, type Project, shippedModule } from "./project.ts";
import { packagePath } from "./tools.ts";

export interface Emulation {
  /** Whether all rules of Cloudflare's network hold. */
  readonly network: boolean;
  /** Whether messages take as long as between the regions of the nodes. */
  readonly regions?: boolean;
  /** Whether a test can move the clock. */
  readonly clock?: boolean;
  /** Replaces the project's `API_TOKEN`. */
  readonly token?: string | undefined;
}

/** A name that no class of a project has. */
const plainClass = "DurableRaftPlainObject";

/** CommonJS code, such as the server of Next.js, calls `require` for Node's modules, and an ES module has no such function. */
const banner = {
  js: `function require(name) {
  const found = /^[./]/.test(name) ? undefined : globalThis.process?.getBuiltinModule?.(name);
  if (found !== undefined) return found;
  throw Object.assign(new Error("Cannot find module " + name), { code: "MODULE_NOT_FOUND" });
}`,
};

/** Throws if the Worker does not compile. */
export async function emulate(project: Project, { network, clock = false }: Emulation): Promise<Project> {
  // Other Workers have no nodes under test, and the wrappers would hide the RPC methods of their default exports.
  const isWrapped = (one: Project): boolean => one === project || one === hostOf(project);
  const build = (one: Project): Promise<Project> =>
    isWrapped(one)
      ? wrap(one, { network: network && one === hostOf(project), clock })
      : compile(one, hasJurisdiction(one) ? { stdin: placedEntry(one) } : { entryPoints: [one.worker.entry] });
  const [main, others] = await Promise.all([build(project), Promise.all((project.others ?? []).map(build))]);
  return { ...main, others, files: [main, ...others].flatMap(({ files = [] }) => files) };
}

function hasJurisdiction({ worker }: Project): boolean {
  return worker.variables?.["RAFT_JURISDICTION"] !== undefined;
}

/** It must be the first import of an entry module. */
function placedImport(): string {
  return `import { placed } from ${JSON.stringify(shippedModule("tools/emulator/jurisdictions"))};`;
}

/** The entry module of another Worker, which needs only the emulation of jurisdictions. */
function placedEntry(project: Project): { contents: string; resolveDir: string; sourcefile: string } {
  const { path = packagePath } = project;
  const main = JSON.stringify(resolve(path, project.worker.entry));
  const classes = [...new Set(Object.values(classesOf(project)))].map(
    (name, at) => `const Class${at} = placed(own.${name});\nexport { Class${at} as ${name} };`,
  );
  const contents = `${placedImport()}
import * as own from ${main};
export * from ${main};
${classes.join("\n")}
export default own.default;
`;
  return { contents, resolveDir: path, sourcefile: "local-cluster.js" };
}

async function wrap(project: Project, emulation: Emulation): Promise<Project> {
  const { network } = emulation;
  const { worker, path = packagePath } = project;
  const stdin = { contents: entryOf(project, path, emulation), resolveDir: path, sourcefile: "local-cluster.js" };
  // The emulated network needs `AsyncLocalStorage`, which older compatibility dates have only by a flag.
  const compatibilityFlags = [...new Set([...(worker.compatibilityFlags ?? []), ...(network ? ["nodejs_als"] : [])])];
  const objects = { ...worker.objects, [localObjectBinding]: plainClass };
  return await compile(
    { ...project, worker: { ...worker, compatibilityFlags, objects } },
    { stdin, plugins: joinedLibrary() },
  );
}

async function compile(project: Project, input: Parameters<typeof bundle>[0]): Promise<Project> {
  const { script, files } = await bundle({ ...input, banner, define: project.define ?? {} }, project.path);
  return {
    ...project,
    worker: { ...project.worker, script },
    files: [...(project.files ?? []), ...files.filter((file) => !file.includes("node_modules"))],
  };
}

/** The variables that a cluster needs beside those of its project. */
export function variablesOf(project: Project, { network, regions, token }: Emulation): Record<string, unknown> {
  return {
    ...(token !== undefined && { API_TOKEN: token }),
    // Between regions, the timing for one machine would depose healthy leaders.
    ...((network || regions === true) && {
      RAFT_PROFILE: hostOf(project).worker.variables?.["RAFT_PROFILE"] ?? defaultProfile,
      LIVE_REGIONS: !network,
    }),
  };
}

/**
 * Returns the source of the generated entry module. An export by name takes precedence over `export *`, so the wrapped
 * classes replace the project's own.
 */
function entryOf(project: Project, path: string, { network, clock = false }: Emulation): string {
  const wrappers = JSON.stringify(
    shippedModule(network ? "tools/emulator/network/worker" : "tools/emulator/live/index"),
  );
  const main = JSON.stringify(resolve(path, project.worker.entry));
  const bound = classesOf(project);
  const { RAFT_NODE: nodeClass } = bound;
  const classes = Object.entries(bound).map(([binding, name]) => `${JSON.stringify(binding)}: own.${name}`);
  const worker = nodeClass === undefined || project.isShipped === true ? "own.default" : "withLocalStore(own.default)";
  const wrapped = (name: string, at: number): string =>
    `const Class${at} = placed((${name === nodeClass} || isNodeClass(own.${name}) ? wrap : wrapOther)(own.${name}));\nexport { Class${at} as ${name} };`;
  return `${placedImport()}
import { isNodeClass, withLocalStore, wrapNode, wrapReplicatedClasses, wrapWorker } from ${wrappers};
${clock ? clockPart() : "const wrap = wrapNode, wrapOther = (Class) => Class;"}
import * as own from ${main};
export { PlainObject as ${plainClass} } from ${wrappers};
export * from ${main};
${[...new Set(Object.values(bound))].map(wrapped).join("\n")}
wrapReplicatedClasses(wrap);
export default wrapWorker({ worker: ${worker}, classes: { ${classes.join(", ")} }, isShipped: ${project.isShipped === true}, crons: ${JSON.stringify(project.crons ?? [])} });
`;
}

/**
 * Returns the part of the entry module that lets a test move the clock. It must load after the emulated network, whose
 * time it shifts, and before the project's modules, which may keep a reference to `Date.now`.
 */
function clockPart(): string {
  return `import { addClockRoutes, classWithClock, nodeWithClock } from ${JSON.stringify(shippedModule("tools/emulator/clock/index"))};
addClockRoutes();
const wrap = (Base) => wrapNode(nodeWithClock(Base));
const wrapOther = classWithClock;`;
}
