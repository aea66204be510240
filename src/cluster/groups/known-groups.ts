/** Refuses groups that the directory does not have, in a deployment that creates none by use. */

import { decodeAnswer, encodeQuery } from "../../kv/query-codec.ts";
import { parseJson } from "../../protocol/json.ts";
import { BoundedMap } from "../../support/bounded-map.ts";
import { ApiError, notUnderstood } from "../errors.ts";
import type { NodeAnswer } from "../routing/node-call.ts";
import { systemTarget, type Target } from "../target.ts";

/** Limits the memory of an isolate that serves many groups. */
const maxGroups = 10_000;

const encoder = new TextEncoder();

/** The key of a group's entry in the system group. */
export function directoryKey(folder: "present" | "deleted" | "unfinished", group: string): Uint8Array {
  return encoder.encode(`groups/${folder}/${group}`);
}

/** The epoch in a group's `present` or `deleted` entry. Undefined if there is no such entry. */
export function epochInEntry(item: { readonly value: Uint8Array | null } | null): number | undefined {
  // Only `GroupDirectory` writes these values.
  return item?.value ? ((parseJson(item.value) as { readonly epoch?: number }).epoch ?? 0) : undefined;
}

type Reader = { queryQuorum(target: Target, query: Uint8Array): Promise<NodeAnswer> };

export class KnownGroups {
  /** A name never leaves the directory. The nodes of a deleted group refuse its requests themselves. */
  private readonly known = new BoundedMap<string, true>(maxGroups);

  /** Throws `group_not_found` without a call to a node of the group, because that call would create it. */
  async require({ group, env, timeoutMs, keepAlive }: Target, cluster: Reader): Promise<void> {
    if (this.known.has(group)) return;
    const keys = [directoryKey("present", group), directoryKey("deleted", group)];
    const query = encodeQuery({ kind: "getMany", keys, withValues: false });
    const answer = decodeAnswer((await cluster.queryQuorum(systemTarget(env, timeoutMs, keepAlive), query)).body);
    if (answer?.status !== "many") throw notUnderstood();
    if (answer.items.every((item) => item === null)) {
      throw new ApiError("group_not_found", `There is no group ${group}. PUT /v1/groups/${group} creates it.`);
    }
    this.known.set(group, true);
  }
}
