/**
 * Gives a deployment of this package's own wrangler.toml the variables of a new project.
 *
 * A project from `raftctl init` gets variables such as `RAFT_REPAIR` in its configuration. The wrangler.toml of this
 * repository can't contain them, because they depend on the regions that its user chooses.
 */

import { variablesFor } from "../config/defaults.ts";
import { isRegion } from "../emulator/network/rules.ts";
import { readMembers } from "../../support/settings/env.ts";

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
