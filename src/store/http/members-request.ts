/** Reads the members and the settings of a group, and their changes, from JSON. */

import { isIdentifier, minStoreBytes, regions } from "../../support/settings/env.ts";
import type { MemberSpecification } from "../../node/protocol/calls.ts";
import type { GroupSettings, RequestedChange } from "../../node/protocol/membership.ts";
import { maxValueBytes } from "../model/limits.ts";
import { readOptionalJsonBody } from "./body/json-body.ts";
import { Fields } from "./body/json-fields.ts";

const nodeFields = ["id", "role", "location_hint", "promote"] as const;
const actions = ["add", "remove", "promote", "demote"] as const;

export const idRule = '1 to 64 letters, digits, "_", "." and "-", beginning with a letter or digit';

/**
 * The body of `POST /cluster/members`. One node: `{"id", "role", "location_hint", "promote"}`, of which only the id is
 * required. By default the node is added as a learner and becomes a voter when it has caught up; `"promote": false` gives
 * it its vote at once. Or several changes that take effect together:
 * `{"changes": [{"add": {…}}, {"remove": "n3"}, {"promote": "n4"}, {"demote": "n2"}]}`. There an added voter votes at once
 * unless `"promote": true` is set, so that one request can replace a node.
 */
export async function readChanges(request: Request): Promise<readonly RequestedChange[]> {
  const fields = await readFields(request, [...nodeFields, "changes"]);
  const changes = fields.list("changes");
  if (changes === undefined) return [readNode(fields, true)];
  if (nodeFields.some((name) => fields.has(name))) fields.refuse("changes", "can't be combined with other fields");
  return changes.map((change, at) => readChange(change, `changes[${at}]`, changes.length === 1));
}

/** The fields of an optional JSON object. An empty body counts as an empty object. */
export async function readFields(request: Request, known: readonly string[]): Promise<Fields> {
  return fieldsWithoutNull(await readOptionalJsonBody(request, maxValueBytes), "", known);
}

/** Undefined unless given. */
export function readId(fields: Fields, name: string): string | undefined {
  const id = fields.text(name);
  return id === undefined || isIdentifier(id) ? id : fields.refuse(name, `must be ${idRule}`);
}

/**
 * Wraps an object of the body, and refuses fields that are null. A script may send null for a variable that was never
 * set, and that must not decide which node changes, or where a new node is created.
 */
function fieldsWithoutNull(value: unknown, path: string, known: readonly string[]): Fields {
  return new Fields(value, path, known).withoutNull("must not be null");
}

function readChange(value: unknown, path: string, isOnly: boolean): RequestedChange {
  const fields = fieldsWithoutNull(value, path, actions);
  const [action, ...more] = actions.filter((name) => fields.has(name));
  if (action === undefined || more.length > 0) return fields.refuseAll(`must have one of ${actions.join(", ")}`);
  if (action !== "add") return { action, id: readId(fields, action) ?? "" };
  return readNode(fieldsWithoutNull(fields.value(action), fields.pathOf(action), nodeFields), isOnly);
}

function readNode(fields: Fields, promoteVoters: boolean): RequestedChange {
  const member = readMember(fields);
  const promote = fields.has("promote") ? fields.flag("promote") : promoteVoters && member.role === "voter";
  return { action: "add", promote, ...member };
}

/** A list of all nodes of a group: `[{"id", "role", "location_hint"}]`. */
function readMembers(fields: Fields, name: string): readonly MemberSpecification[] | undefined {
  const path = fields.pathOf(name);
  const members = fields
    .list(name)
    ?.map((value, at) => readMember(fieldsWithoutNull(value, `${path}[${at}]`, ["id", "role", "location_hint"])));
  if (members === undefined) return undefined;
  if (!members.some(({ role }) => role === "voter")) fields.refuse(name, "must have at least one voter");
  if (new Set(members.map(({ id }) => id)).size < members.length) fields.refuse(name, "must not name a node twice");
  return members;
}

function readMember(fields: Fields): MemberSpecification {
  const id = readId(fields, "id") ?? fields.refuse("id", "is required");
  const role = fields.choice("role", ["voter", "learner"]) ?? "voter";
  const locationHint = fields.choice("location_hint", regions);
  return { id, role, ...(locationHint !== undefined && { locationHint }) };
}

/**
 * Reads the nodes and settings of a group from the body
 * `{"nodes": [{"id", "role", "location_hint"}], "keep_revisions", "keep_seconds", "max_bytes"}`. A missing field
 * changes nothing, and null resets a setting to the deployment's value. `changeSettings` takes the group's current
 * settings, and returns them with these changes.
 */
export async function readGroup(request: Request): Promise<{
  readonly nodes: readonly MemberSpecification[] | undefined;
  readonly changeSettings: (before: GroupSettings) => GroupSettings;
}> {
  const known = ["nodes", "keep_revisions", "keep_seconds", "max_bytes"];
  const fields = new Fields(await readOptionalJsonBody(request), "", known);
  if (fields.isNull("nodes")) fields.refuse("nodes", "must be a list");
  const nodes = readMembers(fields, "nodes");
  const keepRevisions = positive(fields, "keep_revisions", 1);
  const keepSeconds = positive(fields, "keep_seconds", 1);
  if ((keepSeconds ?? 0) > maxKeepSeconds) fields.refuse("keep_seconds", `must be at most ${maxKeepSeconds}`);
  const keepMs = typeof keepSeconds === "number" ? 1000 * keepSeconds : keepSeconds;
  const given = { keepRevisions, keepMs, maxBytes: positive(fields, "max_bytes", minStoreBytes) };
  const changeSettings = (before: GroupSettings): GroupSettings => {
    // The body names all limits of the history. So if it sets only one of the two, the other is dropped.
    const kept: Partial<typeof given> =
      (keepRevisions ?? keepMs ?? null) === null ? before : { maxBytes: before.maxBytes };
    const settings = Object.entries(given).map(([name, value]) => {
      return [name, value === undefined ? kept[name as keyof typeof given] : value] as const;
    });
    return Object.fromEntries(settings.filter(([, value]) => typeof value === "number"));
  };
  return { nodes, changeSettings };
}

const maxKeepSeconds = Math.floor(Number.MAX_SAFE_INTEGER / 1000);

/** Undefined for a missing field, and null for null. */
function positive(fields: Fields, name: string, min: number): number | null | undefined {
  if (fields.isNull(name)) return null;
  if (!fields.has(name)) return undefined;
  const value = fields.number(name);
  return value >= min ? value : fields.refuse(name, `must be an integer of at least ${min}`);
}
