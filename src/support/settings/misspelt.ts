/**
 * Finds a misspelt setting that places nodes.
 *
 * A Durable Object never moves, so a group that was created without its jurisdiction or its regions can't be corrected.
 * A Worker's variables also belong to its application. So a name counts only if it is close to a missing setting, and
 * has a value of that setting's kind. A member's unknown field counts if its name or its value suggests a placement.
 */

import { isObject } from "../json/json.ts";

const memberFields = ["id", "role", "locationHint"];

const ifThereIsData = " If the deployment has data, delete it instead, because a jurisdiction has other, empty nodes.";

const isJurisdiction = (value: unknown): boolean =>
  typeof value === "string" && /^(?:eu|us|fedramp(?:-high)?)$/i.test(value);

const placing: Readonly<Record<string, (value: unknown) => boolean>> = {
  RAFT_JURISDICTION: isJurisdiction,
  RAFT_MEMBERS: (value) =>
    Array.isArray(value) && value.length > 0 && value.every((one) => isObject(one) && "id" in one),
};

/** Returns a sentence that names the first misspelling and its correction, or null. */
export function misspeltPlacement(env: object, regions: readonly string[]): string | null {
  const variables = new Map<string, unknown>(Object.entries(env).filter(([, value]) => value !== undefined));
  for (const [known, fits] of Object.entries(placing)) {
    if (variables.has(known)) continue;
    for (const [name, value] of variables) {
      if (/^raft/i.test(name) && fits(value) && isWithinEdits(name.toUpperCase(), known, 2)) {
        const unless = known === "RAFT_JURISDICTION" ? ifThereIsData : "";
        return `${name} is unknown. Rename it to ${known}.${unless}`;
      }
    }
  }
  const members = variables.get("RAFT_MEMBERS");
  for (const [at, member] of Array.isArray(members) ? members.entries() : []) {
    if (!isObject(member)) continue;
    const places = ([field, value]: readonly [string, unknown]): boolean =>
      [...regions, "learner"].includes(value as string) ||
      isJurisdiction(value) ||
      ["ROLE", "LOCATIONHINT"].some((known) => isWithinEdits(field.toUpperCase(), known, known.length / 4));
    const [unknown] = Object.entries(member).find((one) => !memberFields.includes(one[0]) && places(one)) ?? [];
    if (unknown !== undefined) return `RAFT_MEMBERS[${at}].${unknown} is unknown. Use ${memberFields.join(", ")}.`;
    const { locationHint } = member;
    if (locationHint !== undefined && !regions.some((region) => region === locationHint)) {
      return `RAFT_MEMBERS[${at}].locationHint must be one of ${regions.join(", ")}.`;
    }
  }
  return null;
}

/** Whether so many insertions, deletions or replacements of a letter turn one text into the other. */
function isWithinEdits(one: string, other: string, edits: number): boolean {
  if (edits < 0) return false;
  if (one === "" || other === "") return one.length + other.length <= edits;
  const [rest, otherRest] = [one.slice(1), other.slice(1)];
  if (one[0] === other[0]) return isWithinEdits(rest, otherRest, edits);
  return (
    isWithinEdits(rest, otherRest, edits - 1) ||
    isWithinEdits(rest, other, edits - 1) ||
    isWithinEdits(one, otherRest, edits - 1)
  );
}
