/** Reads wrangler.toml, to run the same deployment on this machine. */

import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { parse } from "smol-toml";
import { readMembers } from "../../src/support/settings/env.ts";
import { firstVariables } from "../../src/tools/local/first-variables.ts";
import type { MemberSpecification } from "../../src/node/protocol/calls.ts";
import { isObject } from "../../src/support/json/json.ts";
import { projectPath } from "../../src/tools/bundles/project-path.ts";
import { newProjectVariables } from "./new-project.ts";

export { projectPath };
export { generateMembers } from "../../src/tools/local/stored-members.ts";

export const deploymentPath = resolve(projectPath, "wrangler.toml");

export interface Deployment {
  readonly name: string;
  readonly compatibilityDate: string;
  readonly compatibilityFlags: readonly string[];
  readonly members: readonly MemberSpecification[];
  /** `[vars]`, as the Worker's environment contains them, but without `API_TOKEN`: tests and benchmarks send none. */
  readonly listedVariables: Readonly<Record<string, unknown>>;
  /** The same after `npm run configure`, and with an age for the history: the variables of a new project. */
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
  const config = parse(readFileSync(deploymentPath, "utf8")) as WranglerConfig;
  const { name, compatibility_date: compatibilityDate, vars = {} } = config;
  const { API_TOKEN: token, ...listedVariables } = vars;
  if (token !== undefined && typeof token !== "string") throw new Error("API_TOKEN in wrangler.toml must be a string");
  const { compatibility_flags: compatibilityFlags = [] } = config;
  if (name === undefined || compatibilityDate === undefined) {
    throw new Error("wrangler.toml must have a name and a compatibility_date");
  }
  const members = readMembers({ RAFT_MEMBERS: listedVariables["RAFT_MEMBERS"] });
  const { RAFT_HISTORY } = newProjectVariables;
  const variables = { ...listedVariables, ...firstVariables(listedVariables), RAFT_HISTORY };
  return { name, compatibilityDate, compatibilityFlags, listedVariables, variables, members, token };
}

interface Configured {
  readonly text: string;
  /** The lines that were added. */
  readonly lines: readonly string[];
  /** The lines of a new project for which the file has other values, as after a change of the regions. */
  readonly others: readonly string[];
}

/** Adds the `firstVariables` that a wrangler.toml lacks. Each replaces its example in a comment. */
export function addFirstVariables(given: string): Configured {
  const { vars = {} } = parse(given) as WranglerConfig;
  const missing = Object.entries(firstVariables(vars)).filter(([name]) => !(name in vars));
  const lines: string[] = [];
  let text = given;
  for (const [name, value] of missing) {
    const line = `${name} = ${inlineToml(value)}`;
    const example = new RegExp(`^# ${name} = .*`, "m");
    const added = example.test(text) ? text.replace(example, line) : text.replace(/^\[vars\].*/m, `$&\n${line}`);
    const isInVars = name in ((parse(added) as WranglerConfig).vars ?? {});
    if (!isInVars) throw new Error(`add this line to [vars] of wrangler.toml: ${line}`);
    lines.push(line);
    text = added;
  }
  const layout = { RAFT_MEMBERS: vars["RAFT_MEMBERS"], RAFT_JURISDICTION: vars["RAFT_JURISDICTION"] };
  const others = Object.entries(firstVariables(layout))
    .filter(([name, value]) => name in vars && inlineToml(vars[name]) !== inlineToml(value))
    .map(([name, value]) => `${name} = ${inlineToml(value)}`);
  return { text, lines, others };
}

function inlineToml(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(inlineToml).join(", ")}]`;
  if (!isObject(value)) return JSON.stringify(value);
  const fields = Object.entries(value).map(([name, field]) => `${name} = ${inlineToml(field)}`);
  return `{ ${fields.join(", ")} }`;
}
