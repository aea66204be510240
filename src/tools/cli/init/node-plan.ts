/**
 * Plans the nodes of each environment, without changing a variable that existing data depends on.
 *
 * In a new setup, the user chooses the regions of the nodes. But the project may already have a store or replicated
 * classes, whose nodes never move. Their variables then stay as they are, and a request for other regions is refused.
 */

import { dirname } from "node:path";
import { existingHistory, variablesFor } from "../../config/defaults.ts";
import { canAsk } from "../input.ts";
import type { Output } from "../terminal/output.ts";
import { type AddFlags, choose } from "./choices.ts";
import type { Document } from "./document.ts";
import { describeLayout } from "./layouts.ts";
import { dependenciesOf, foldersAround } from "./origin.ts";
import { addNodes, hasNodes, hasOwnClasses, scopesOf, type WranglerConfig } from "./store-settings.ts";

/** The variables that `add` writes and that replicated classes read too. */
const sharedVariables = ["RAFT_MEMBERS", "RAFT_JURISDICTION", "RAFT_REPAIR", "RAFT_STORE"];
const isSharedVariable = (name: string): boolean => sharedVariables.includes(name);

/** Adds the nodes' binding and variables to each environment of `config`, and returns the notes to show to the user. */
export async function planNodes(config: Document<WranglerConfig>, flags: AddFlags, output: Output): Promise<string[]> {
  const { vars = {}, limits, observability } = config.original;
  const scopes = scopesOf(config.original);
  const hasStore = scopes.some(hasNodes);
  // The environments that may have replicated classes. Only running the code would show whether a class is replicated,
  // so any class counts if the project depends on this package.
  const shared = usesPackage(dirname(config.file))
    ? scopes.filter((scope) => !hasNodes(scope) && hasOwnClasses(scope))
    : [];
  const isPlaced =
    hasStore || shared.length > 0 || scopes.some(({ own }) => Object.keys(own.vars ?? {}).some(isSharedVariable));
  // Without a terminal, take the defaults instead of failing here. The command then still shows its changes, and fails
  // when it asks for confirmation.
  const choices = await choose({ ...flags, yes: flags.yes === true || isPlaced || !canAsk() }, output, "store");
  const chosen = variablesFor(choices);
  const isFree = flags.free === true;
  if (isFree && limits !== undefined) {
    throw config.error("the Free plan refuses `limits`", "Remove it, or omit --free.");
  }
  if (isPlaced) {
    const differs = (name: string): boolean => JSON.stringify(vars[name]) !== JSON.stringify(chosen[name]);
    if ((flags.regions ?? flags.jurisdiction) !== undefined && ["RAFT_MEMBERS", "RAFT_JURISDICTION"].some(differs)) {
      const reason = hasStore ? "" : " for any replicated classes of this Worker";
      const hint = `Before the first deploy, you can edit RAFT_MEMBERS.${hasStore ? "" : " With --separate, the store gets its own."}`;
      throw config.error(`the regions are already chosen${reason}`, hint);
    }
    // An environment that may have replicated classes keeps its shared variables, because those classes read them too.
    // Other environments get a copy of the top level's shared variables if the project already has a store.
    const own = { RAFT_HISTORY: vars["RAFT_HISTORY"] ?? (hasStore ? existingHistory : chosen["RAFT_HISTORY"]) };
    const copied = Object.fromEntries(Object.entries(vars).filter(([name]) => hasStore && isSharedVariable(name)));
    for (const scope of scopes) addNodes(config, scope, shared.includes(scope) ? own : { ...copied, ...own }, isFree);
    return shared.map(
      ({
        workerName,
      }) => `${workerName} may have replicated classes, so the variables that the store shares with them stay as they are.
If it has none, set ${sharedVariables.join(", ")} as needed before you deploy.`,
    );
  }
  for (const scope of scopes) addNodes(config, scope, chosen, isFree);
  const logsHeartbeats = observability?.enabled === true && observability.logs?.invocation_logs !== false;
  return [
    describeLayout(choices.layout),
    !isFree && "`limits` applies to the whole Worker, and needs Workers Paid. For the Free plan, use --free.",
    logsHeartbeats &&
      "Your invocation logs will include the heartbeats of a store in use. To avoid that, use --separate,\nor set observability.logs.invocation_logs to false.",
  ].filter((note) => note !== false);
}

/** Whether the project depends on durable-raft. In a workspace, the dependency may be declared in a parent folder. */
function usesPackage(project: string): boolean {
  return foldersAround(project).some((folder) => "durable-raft" in dependenciesOf(folder));
}
