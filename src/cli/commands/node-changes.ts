/** Replaces and adds nodes in steps that follow from the present members, so that a repeated command continues. */

import { setTimeout as sleep } from "node:timers/promises";
import { type Member, type Members, RaftError } from "../../client/index.ts";
import { isRegion, regions } from "../../emulator/network/rules.ts";
import type { Context } from "../context.ts";
import { CliError, exitCode } from "../exit.ts";

export type NodeChange = Readonly<Record<string, unknown>>;

/** The changes to make now. Empty while a node catches up, and null at the end. */
export type NextChanges = readonly NodeChange[] | null;

export interface Successor {
  readonly id: string;
  readonly region: string | null;
}

const maxLag = 100;
const pollMs = 300;
/** A snapshot shows no progress in the lag, so only silence ends the wait for a new node. */
const maxSilenceMs = 60_000;
/** The next reading of the members shows how to continue after these. */
const passing = new Set([
  "not_caught_up",
  "change_pending",
  "joint_change",
  "transferring",
  "member_exists",
  "unknown_node",
  "role_unchanged",
]);

export function checkRegions(named: readonly string[]): void {
  const unknown = named.find((name) => !isRegion(name));
  if (unknown === undefined) return;
  throw new CliError(
    `${JSON.stringify(unknown)} is not a region.`,
    exitCode.usage,
    `The regions are ${regions.join(", ")}.`,
  );
}

export function parseRegions(text: string): string[] {
  return text.split(",").map((region) => region.trim());
}

/** `n2` is followed by `n2.2`, then by `n2.3`. The region completes the id, because an object never moves. */
function stemAfter(old: string): string {
  const [, base = old, number = "1"] = /^(.+)\.(\d{1,6})(?:-[a-z-]+)?$/.exec(old) ?? [];
  return `${base.slice(0, 48)}.${Number(number) + 1}`;
}

export function successorIn(old: string, region: string | null): Successor {
  return { id: region === null ? stemAfter(old) : `${stemAfter(old)}-${region}`, region };
}

/** The member that an earlier command has added in place of a node. */
export function findSuccessor(members: readonly Member[], old: string): Member | undefined {
  const stem = stemAfter(old);
  return members.find(({ id }) => id === stem || id.startsWith(`${stem}-`));
}

/** @param replaced the old node as it was at the start */
export function nextReplacementChanges(
  members: readonly Member[],
  replaced: Member,
  { id, region }: Successor,
): NextChanges {
  const old = replaced.id;
  const leaving = members.find((member) => member.id === old);
  const joining = findSuccessor(members, old);
  if (leaving === undefined) {
    const own = members.find((member) => member.id === id);
    if (own !== undefined && (own.role === "voter" || replaced.role === "learner")) return null;
    // Another operator, or the group's own repair, has been faster.
    const rest = joining === undefined ? "" : ` Promote or remove the learner ${joining.id}.`;
    throw new CliError(`Another change has removed ${old}.${rest}`, exitCode.unmet);
  }
  if (joining === undefined) {
    return [{ add: { id, role: "learner", ...(region !== null && { location_hint: region }) } }];
  }
  if (joining.role === "voter") {
    throw new CliError(`${joining.id} is already a voter beside ${old}. Remove one of them.`, exitCode.refused);
  }
  // An interrupted command has named another region.
  if (joining.id !== id) return [{ remove: joining.id }];
  if (typeof joining.last_contact_ms !== "number" || (joining.lag ?? maxLag) >= maxLag) return [];
  return [...(leaving.role === "voter" || leaving.promoting ? [{ promote: id }] : []), { remove: old }];
}

/** Changes the members until `next` returns null. Fails if one of the `awaited` nodes stays silent. */
export async function changeInSteps(
  { connection }: Context,
  awaited: readonly string[],
  next: (members: readonly Member[]) => NextChanges,
): Promise<void> {
  for (let heardMs = Date.now(); ; await sleep(pollMs)) {
    const { members, joint }: Members = await connection.administer((admin) => admin.listMembers());
    const changes = joint ? [] : next(members);
    if (changes === null) return;
    const isSilent = ({ id, last_contact_ms: agoMs }: Member): boolean =>
      awaited.includes(id) && (agoMs ?? maxSilenceMs) >= maxSilenceMs;
    const silent = members.find(isSilent);
    if (silent === undefined) heardMs = Date.now();
    else if (Date.now() - heardMs > maxSilenceMs) {
      throw new CliError(
        `${silent.id} does not respond.`,
        exitCode.ambiguous,
        "Repeat the command, or name another region.",
      );
    }
    if (changes.length === 0) continue;
    // A single voter has no peer to which it could transfer leadership, so it has to remove itself.
    const voters = members.filter(({ role }) => role === "voter");
    const force = voters.length === 1 && changes.some(({ remove }) => remove === voters[0]?.id);
    const request = { method: "POST", body: JSON.stringify({ changes }), query: { force } };
    await connection
      .administer(async (admin) => await (await admin.request("cluster/members", request)).text())
      .catch((error: unknown) => {
        if (!(error instanceof RaftError && passing.has(error.code))) throw error;
      });
  }
}
