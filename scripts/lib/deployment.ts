/** Reads wrangler.toml, to run the same deployment on this machine. */

import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { parse } from "smol-toml";
import { readMembers } from "../../src/env.ts";
import type { MemberSpecification } from "../../src/protocol/calls.ts";

export { generateMembers } from "../../src/local/stored-members.ts";

/** The folder of package.json and wrangler.toml. */
export const projectPath = resolve(import.meta.dirname, "../..");

export interface Deployment {
  readonly name: string;
  readonly compatibilityDate: string;
  readonly compatibilityFlags: readonly string[];
  readonly members: readonly MemberSpecification[];
  /** `[vars]`, as the Worker's environment contains them, but without `API_TOKEN`: tests and benchmarks send none. */
  readonly variables: Readonly<Record<string, unknown>>;
  /** `API_TOKEN`, if `[vars]` has it. */
  readonly token: string | undefined;
}

/** The part of wrangler.toml that is used here. */
interface WranglerConfig {
  readonly name?: string;
  readonly compatibility_date?: string;
  readonly compatibility_flags?: readonly string[];
  readonly vars?: Readonly<Record<string, unknown>>;
}

export function readDeployment(): Deployment {
  // Wrangler could read it too, but takes more than a second to load.
  const config = parse(readFileSync(resolve(projectPath, "wrangler.toml"), "utf8")) as WranglerConfig;
  const { name, compatibility_date: compatibilityDate, vars = {} } = config;
  const { API_TOKEN: token, ...variables } = vars;
  if (token !== undefined && typeof token !== "string") throw new Error("API_TOKEN in wrangler.toml must be a string");
  const { compatibility_flags: compatibilityFlags = [] } = config;
  if (name === undefined || compatibilityDate === undefined) {
    throw new Error("wrangler.toml must have a name and a compatibility_date");
  }
  const members = readMembers({ RAFT_MEMBERS: variables["RAFT_MEMBERS"] });
  return { name, compatibilityDate, compatibilityFlags, variables, members, token };
}
