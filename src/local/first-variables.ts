/**
 * Gives a new deployment of this package's own wrangler.toml the variables of a new project.
 *
 * A project from `raftctl init` gets variables such as `RAFT_FORMAT` in its configuration. The wrangler.toml of this
 * repository can't contain them: a clone that is already deployed would get them with its next pull, and could then no
 * longer roll back. So they are added only when a deployment or a local state folder is first created.
 */

import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { variablesFor } from "../config/defaults.ts";
import { isRegion } from "../emulator/network/rules.ts";
import { readMembers } from "../env.ts";

type Variables = Readonly<Record<string, unknown>>;

/**
 * Returns the variables of a new project that the shipped wrangler.toml leaves out. Where `configured` has one of them,
 * its value is kept.
 */
export function firstVariables(configured: Variables): Variables {
  const regions = readMembers(configured).flatMap(({ locationHint = "" }) =>
    isRegion(locationHint) ? locationHint : [],
  );
  const { RAFT_JURISDICTION: jurisdiction } = configured;
  const layout = { regions, ...(typeof jurisdiction === "string" && { jurisdiction }) };
  const { RAFT_MEMBERS: _members, RAFT_HISTORY: _history, ...others } = variablesFor({ layout });
  return Object.fromEntries(Object.entries(others).map(([name, value]) => [name, configured[name] ?? value]));
}

/**
 * Returns the first variables of a state folder, and stores them if it is empty. The state of an earlier release has none, so it
 * keeps its format. The caller holds the folder's lock.
 */
export function variablesOfState(statePath: string, configured: Variables): Variables {
  // The file lies among the nodes' databases, so that `--fresh` of any release deletes it with them.
  const objectsPath = join(statePath, "do");
  const path = join(objectsPath, "first-variables.json");
  if (!existsSync(objectsPath)) {
    const text = `${JSON.stringify(firstVariables(configured))}\n`;
    mkdirSync(objectsPath);
    writeFileSync(path, text);
  }
  return existsSync(path) ? (JSON.parse(readFileSync(path, "utf8")) as Variables) : {};
}
