/** Reads the nodes and the settings of a group from JSON. */

import { minStoreBytes } from "../env.ts";
import type { MemberSpecification } from "../protocol/calls.ts";
import type { GroupSettings } from "../protocol/membership.ts";
import { Fields, readOptionalJsonBody } from "./body/json-fields.ts";
import { readMembers } from "./members-request.ts";

export interface GroupFields {
  /** Undefined: the nodes stay as they are. */
  readonly nodes: readonly MemberSpecification[] | undefined;
  /** Returns the settings that follow the present ones. */
  readonly changeSettings: (before: GroupSettings) => GroupSettings;
}

/**
 * The body is `{"nodes": [{"id", "role", "location_hint"}], "keep_revisions", "keep_seconds", "max_bytes"}`. A missing field
 * changes nothing, and null resets a setting to the deployment's.
 */
export async function readGroup(request: Request): Promise<GroupFields> {
  const known = ["nodes", "keep_revisions", "keep_seconds", "max_bytes"];
  const fields = new Fields(await readOptionalJsonBody(request), "", known);
  if (fields.isNull("nodes")) fields.refuse("nodes", "must be a list");
  if (fields.has("keep_revisions") && fields.has("keep_seconds")) {
    fields.refuse("keep_seconds", "can't be combined with keep_revisions");
  }
  const nodes = readMembers(fields, "nodes");
  const keepRevisions = positive(fields, "keep_revisions", 1);
  const keepSeconds = positive(fields, "keep_seconds", 1);
  const keepMs = typeof keepSeconds === "number" ? 1000 * keepSeconds : keepSeconds;
  const given = { keepRevisions, keepMs, maxBytes: positive(fields, "max_bytes", minStoreBytes) };
  const changeSettings = (before: GroupSettings): GroupSettings => {
    // One way to limit the history replaces the other.
    const kept: Partial<typeof given> =
      (keepRevisions ?? keepMs ?? null) === null ? before : { maxBytes: before.maxBytes };
    const settings = Object.entries(given).map(([name, value]) => {
      return [name, value === undefined ? kept[name as keyof typeof given] : value] as const;
    });
    return Object.fromEntries(settings.filter(([, value]) => typeof value === "number"));
  };
  return { nodes, changeSettings };
}

/** Undefined for a missing field, and null for null. */
function positive(fields: Fields, name: string, min: number): number | null | undefined {
  if (fields.isNull(name)) return null;
  if (!fields.has(name)) return undefined;
  const value = fields.number(name);
  return value >= min ? value : fields.refuse(name, `must be an integer of at least ${min}`);
}
