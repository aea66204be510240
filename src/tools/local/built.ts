/** Bundles a project from its sources, or from a framework's build if only the framework can compile them. */

import { existsSync, readFileSync } from "node:fs";
import { dirname, isAbsolute, join, relative, resolve } from "node:path";
import type { BuildFailure } from "esbuild";
import { emulate, type Emulation } from "./emulate.ts";
import { NoEntryError, type Project, readProject, readProjects } from "./project.ts";
import { print } from "./start-messages.ts";

interface Sources {
  /** The project's own configuration. */
  readonly file: string;
  readonly workers: readonly string[] | undefined;
  readonly environment: string | undefined;
}

/** The virtual module of a plugin, such as `virtual:routes` or `#entry`, or a file in a usual folder for output. */
const generatedModule = /^(?:[\w-]+:|#|(?:\.\.?\/)+(?:build|dist|\.[\w-]+)\/)/;

/** The sources come first, because a build may be out of date. Throws an `Error` that names a missing build. */
export async function buildProjects({ file, workers, environment }: Sources, emulation: Emulation): Promise<Project> {
  try {
    return await emulate(await readProjects(file, workers, environment), emulation);
  } catch (error) {
    const missing = describeMissing(error);
    if (missing === undefined) throw error;
    const built = findBuilt(dirname(file));
    if (built === undefined) {
      const advice = `Build it first, or check \`main\` in ${relative(process.cwd(), file)}.
To run the store beside a framework's dev server, use \`raftctl dev -- npm run dev\`.`;
      throw new Error(`The application is not built: ${missing}.\n${advice}`, { cause: error });
    }
    checkEnvironment(built, environment);
    print(`Running the last build: ${relative(process.cwd(), built)}`);
    const application = readProject(built, undefined, dirname(file));
    return await emulate(await readProjects(file, workers, environment, application), emulation);
  }
}

/** Returns undefined for a failure that no build would mend, such as a syntax error. */
function describeMissing(error: unknown): string | undefined {
  if (error instanceof NoEntryError) return "its configuration has no `main`";
  for (const { text } of (error as Partial<BuildFailure>).errors ?? []) {
    const [, name = ""] = /^Could not resolve "(.*)"/.exec(text) ?? [];
    if (isAbsolute(name)) return `${relative(process.cwd(), name)} is not a file`;
    if (generatedModule.test(name)) return `${name} is missing`;
  }
  return undefined;
}

/** A build leaves the path of its generated configuration in this file, where `wrangler deploy` looks for it. */
function findBuilt(folder: string): string | undefined {
  const redirect = join(folder, ".wrangler/deploy/config.json");
  const path = existsSync(redirect) ? readField(redirect, "configPath") : undefined;
  return path === undefined ? undefined : [resolve(dirname(redirect), path)].find(existsSync);
}

/** A generated configuration has only the bindings of the environment that it was built for. */
function checkEnvironment(built: string, environment = ""): void {
  if ((readField(built, "targetEnvironment") ?? "") === environment) return;
  const setting = environment === "" ? "without CLOUDFLARE_ENV" : `with CLOUDFLARE_ENV=${environment}`;
  throw new Error(`The application was built for another environment.\nBuild it ${setting}.`);
}

function readField(file: string, name: string): string | undefined {
  return (JSON.parse(readFileSync(file, "utf8")) as Record<string, string | undefined>)[name];
}
