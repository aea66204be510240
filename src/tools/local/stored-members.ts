/** Reads the members of the stored cluster, because configuration cannot change a group's first members. */

import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { readMembers } from "../../support/settings/env.ts";
import type { MemberSpecification } from "../../node/protocol/calls.ts";
import { UsageError } from "./start-options.ts";

/** The regions of `n1` to `n9` in a cluster that is spread over the world. Those of wrangler.toml come first. */
const spread = ["weur", "enam", "eeur", "wnam", "apac", "oc", "apac-ne", "sam", "me"];

/** The voters `n1` to `n{count}`, with location hints if they are spread over the world. */
export function generateMembers(count: number, isSpread = false): MemberSpecification[] {
  return Array.from({ length: count }, (_, position) => {
    const locationHint = isSpread ? spread[position] : undefined;
    return { id: `n${position + 1}`, role: "voter", ...(locationHint !== undefined && { locationHint }) };
  });
}

/**
 * Returns the stored members, or the requested number for a new cluster. Returns undefined to use wrangler.toml. Throws
 * a `UsageError` if the requested number differs from the stored one.
 *
 * @param isSpread whether the nodes of a new cluster get a region each
 */
export function chooseMembers(
  statePath: string,
  nodes: number | undefined,
  isSpread: boolean,
): readonly MemberSpecification[] | undefined {
  const stored = readStoredMembers(statePath);
  if (stored === undefined) return nodes === undefined ? undefined : generateMembers(nodes, isSpread);
  if (nodes === undefined || nodes === stored.length) return stored;
  const count = stored.length === 1 ? "1 node" : `${stored.length} nodes`;
  throw new UsageError(`the stored cluster has ${count}: add --fresh to forget it and start ${nodes}`);
}

export function storeMembers(statePath: string, members: readonly MemberSpecification[]): void {
  writeFileSync(membersPath(statePath), `${JSON.stringify(members)}\n`);
}

function readStoredMembers(statePath: string): readonly MemberSpecification[] | undefined {
  const path = membersPath(statePath);
  if (!existsSync(path)) return undefined;
  return readMembers({ RAFT_MEMBERS: JSON.parse(readFileSync(path, "utf8")) });
}

function membersPath(statePath: string): string {
  return `${statePath}/members.json`;
}
