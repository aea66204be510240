/**
 * Checks a jurisdiction that a program names against `RAFT_JURISDICTION`.
 *
 * Effects, backups and health find a group by its binding and its name alone. So all groups of a Worker share one
 * jurisdiction, and a program that names it in its code must also have the setting.
 */

import { type Env, hasId, isNamespace } from "../../support/settings/env.ts";

/** The bindings that are known to be unrestricted. */
const whole = new WeakSet<object>();

/** Returns the value, unless a jurisdiction is given that is not the Worker's. */
export function ifOwnJurisdiction<Value>(
  jurisdiction: string | null | undefined,
  env: Partial<Env>,
  value: Value,
): Value {
  const { RAFT_JURISDICTION: own } = env;
  if (jurisdiction === undefined || jurisdiction === null || jurisdiction === own) return value;
  const remedy =
    own === undefined ? `Set RAFT_JURISDICTION = "${jurisdiction}".` : "Use a Worker for each jurisdiction.";
  throw new TypeError(
    `In durable-raft, all replicated objects of this Worker have the jurisdiction ${own ?? "none"}, not ${jurisdiction}. ${remedy}`,
  );
}

/** Returns the Worker's binding in place of one that a program has restricted itself, whose ids name another registry. */
export function wholeNamespace(given: DurableObjectNamespace, env: object): DurableObjectNamespace {
  if (whole.has(given) || !isNamespace(given)) return given;
  const id = given.idFromName("");
  if (typeof id.jurisdiction !== "string") {
    whole.add(given);
    return given;
  }
  const bindings = Object.values(ifOwnJurisdiction(id.jurisdiction, env, env)).filter(isNamespace);
  const found = bindings.find((binding) => hasId(binding, id));
  if (found !== undefined) return found;
  throw new TypeError("Pass the binding itself, without jurisdiction(). RAFT_JURISDICTION restricts it.");
}
