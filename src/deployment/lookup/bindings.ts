/**
 * Finds out which Durable Object bindings have nodes, and of which kind.
 *
 * A binding does not show its class, and any call would start an object of an ordinary one. So a binding is called only
 * with a proof that it is replicated. A class's registry announces itself at the monitor of `RAFT_NODE`. A Worker
 * without that binding has the entries in its bucket, and the list of its backup plan. `RAFT_CLASSES` replaces these.
 */

import { type Env, hasStore, inJurisdiction, readClasses, readMembers } from "../../support/settings/env.ts";
import { type GroupKind, objectName } from "../../node/protocol/calls.ts";
import { monitorObject } from "../../node/protocol/monitor.ts";
import type { ClassDescription } from "../../node/protocol/registry.ts";
import { planInForce } from "../../group/backups/backup-plan.ts";
import { ApiError } from "../../group/base/errors.ts";
import { askMonitor } from "../../group/base/monitor.ts";
import { maxStatusMs } from "../../group/administration/node-status.ts";
import { boundClasses, classBindings, hasObjects, type ObjectClass } from "./classes.ts";

export interface ReplicatedBinding {
  readonly name: string;
  /** The Worker's environment with this binding as `RAFT_NODE`. */
  readonly env: Env;
}

export interface ReplicatedBindings {
  readonly hasStore: boolean;
  /** By name. `RAFT_NODE` is among them if it has a user's state machine. */
  readonly known: readonly ReplicatedBinding[];
  /** The bindings that may be replicated or not, because the source of the proof is missing or down. */
  readonly unsure: readonly string[];
}

/** An isolate receives the same environment with each request. */
const kinds = new WeakMap<Env, GroupKind>();

/**
 * Whether `RAFT_NODE` has the key-value store, and not a user's state machine. It creates no group. If no object tells
 * its kind, it counts as the store.
 */
export async function runsStore(env: Env): Promise<boolean> {
  if (!hasStore(env)) return false;
  const kind = kinds.get(env) ?? (await askKind(env));
  // The monitor of a user's class may still learn that this class runs the store's machine.
  if (kind === "store") kinds.set(env, kind);
  return kind === undefined || kind === "store";
}

async function askKind(env: Env): Promise<GroupKind | undefined> {
  const ask = (node?: { readonly id: string }): Promise<Pick<ClassDescription, "kind"> | undefined> =>
    askMonitor(env, { kind: "describe" }, maxStatusMs, node);
  // The monitor is in the region of the first member.
  return ((await ask()) ?? (await ask(lastMember(env))))?.kind;
}

function lastMember(env: Env): { readonly id: string } | undefined {
  try {
    return readMembers(env).at(-1);
  } catch {
    return undefined;
  }
}

/** Returns `boundClasses` without the store. */
export async function applicationClasses(env: Env): Promise<readonly ObjectClass[]> {
  const isStore = planInForce(env).classes?.includes("RAFT_NODE") !== true && (await runsStore(env));
  return boundClasses(env).filter(({ name }) => name !== "RAFT_NODE" || !isStore);
}

/** Returns the bindings that the backup plan covers, one for each class. If the plan has no list, they can be of plain classes. */
export async function plannedClasses(env: Env): Promise<readonly ObjectClass[]> {
  const { classes } = planInForce(env);
  const bound = classes
    ? boundClasses(env).filter(({ name }) => classes.includes(name))
    : await applicationClasses(env);
  return bound.filter((one, at) => bound.findIndex(({ catalog }) => catalog.id === one.catalog.id) === at);
}

export async function replicatedBindings(env: Env): Promise<ReplicatedBindings> {
  const others = classBindings(env).filter(([name]) => name !== "RAFT_NODE");
  const bound = others.map(([name, binding]) => ({ name, env: { ...env, RAFT_NODE: binding } }));
  const [isStore, proofs] = await Promise.all([runsStore(env), proofsOf(env, bound)]);
  const own = hasStore(env) && !isStore ? [{ name: "RAFT_NODE", env }] : [];
  // Two bindings of one class have one catalog.
  const ids = bound.map((one, at) => (proofs[at] === true ? registryIdOf(one.env) : undefined));
  const known = [...own, ...bound.filter((_, at) => ids[at] !== undefined && ids.indexOf(ids[at]) === at)];
  return {
    hasStore: isStore,
    known: known.toSorted((one, other) => (one.name < other.name ? -1 : 1)),
    unsure: bound.filter((_, at) => proofs[at] === undefined).map(({ name }) => name),
  };
}

/** Like `replicatedBindings`, for one binding that the caller has named. */
export async function chosenBinding(env: Env, name: string): Promise<ReplicatedBindings> {
  const [, binding] = classBindings(env).find(([other]) => other === name) ?? [];
  if (binding === undefined) throw new ApiError("not_found", `The Worker has no Durable Object binding ${name}.`);
  const { known, unsure, hasStore: isStore } = await replicatedBindings(env);
  const own = { name, env: { ...env, RAFT_NODE: binding } };
  const isKnown = known.some((one) => registryIdOf(one.env) === registryIdOf(own.env));
  return { hasStore: isStore, known: isKnown ? [own] : [], unsure: unsure.filter((other) => other === name) };
}

/** Returns for each binding whether it has replicated groups, or undefined if that is unknown. */
async function proofsOf(env: Env, bound: readonly ReplicatedBinding[]): Promise<readonly (boolean | undefined)[]> {
  if (bound.length === 0) return [];
  const listed = listedClasses(env);
  if (listed !== undefined) return bound.map(({ name }) => listed.includes(name));
  if (hasStore(env)) {
    const announced = (await askMonitor<ClassDescription>(env, { kind: "describe" }))?.announced;
    return bound.map((one) => announced?.includes(registryIdOf(one.env)));
  }
  // A Worker without the store serves this API for at least one replicated class.
  if (bound.length === 1) return [true];
  if (env.RAFT_BACKUPS === undefined) return bound.map(() => undefined);
  const { classes = [] } = planInForce(env);
  return await Promise.all(
    boundClasses(env).map(async (one) => classes.includes(one.name) || (await hasObjects(one).catch(() => undefined))),
  );
}

/** The health report shows an invalid list. */
function listedClasses(env: Env): readonly string[] | undefined {
  try {
    return readClasses(env);
  } catch {
    return undefined;
  }
}

function registryIdOf(env: Env): string {
  return inJurisdiction(env).RAFT_NODE.idFromName(objectName(monitorObject.group, monitorObject.node)).toString();
}
