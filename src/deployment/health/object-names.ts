/**
 * Finds the names of objects that the registry lists by a hash.
 *
 * Without a bucket, only an object itself has its name. The registry keeps what it is told, so each object is asked once.
 */

import { isHashedName } from "../../classes/calls/object-names.ts";
import { classTarget } from "../../classes/calls/deployment.ts";
import { readBackupStatus } from "../../classes/transfer/catalog-entry.ts";
import { maxStatusMs } from "../../group/administration/node-status.ts";
import { ApiError, returning } from "../../group/base/errors.ts";
import { askMonitor } from "../../group/base/monitor.ts";
import { clientOf } from "../../group/client/binding-clients.ts";
import type { RegisteredGroup } from "../../node/protocol/registry.ts";
import type { Deadline } from "../../support/time/time.ts";
import type { ReplicatedBinding } from "../lookup/bindings.ts";
import { askGroups } from "./survey-steps.ts";

/** Bounds the calls of one request. A later one continues. */
const maxAsked = 100;
/** A longer name stays a hash, which bounds the size of a page. */
const maxNameLength = 1024;

export async function findNames(
  { env }: ReplicatedBinding,
  listed: readonly RegisteredGroup[],
  deadline: Deadline,
): Promise<readonly RegisteredGroup[]> {
  const unnamed = listed.flatMap(({ group, name }) => (name === undefined && isHashedName(group) ? [group] : []));
  const ask = async (group: string): Promise<string | null | undefined> => {
    const target = classTarget(env, group, 2 * maxStatusMs);
    // A read would create a missing group, and a state machine would take it for a query of its own.
    if ((await clientOf(target).lookUp(target)).kind !== "object") return undefined;
    const { name } = await readBackupStatus(target, "stale");
    return name !== null && name.length <= maxNameLength ? name : null;
  };
  const asked = await askGroups(deadline, unnamed.slice(0, maxAsked), (group) => ask(group).catch(returning()));
  const names = new Map(
    [...asked].flatMap(([group, name]) =>
      name === undefined || name instanceof ApiError ? [] : [[group, name] as const],
    ),
  );
  if (names.size > 0) await askMonitor(env, { kind: "names", names: [...names] });
  return listed.map((one) => ({ ...one, name: one.name ?? names.get(one.group) }));
}
