/** Describes `/groups` for the OpenAPI document. */

import type { ErrorCode } from "../../cluster/errors.ts";
import {
  json,
  listOf,
  nullable,
  objectOf,
  oneOf,
  type ResourceDescription,
  type Schema,
  schemaOf,
  text,
  timeParameters,
  truth,
  whole,
} from "./schema.ts";

const role = oneOf("voter", "learner");

const state = { state: oneOf("active", "idle", "unreachable"), leader: nullable(text), bytes: nullable(whole) };
const settings = { keep_revisions: nullable(whole), keep_seconds: nullable(whole), max_bytes: nullable(whole) };

const schemas: Readonly<Record<string, Schema>> = {
  Groups: objectOf({
    groups: listOf(objectOf({ group: text, ...state }, Object.keys(state))),
    cursor: nullable(text),
  }),
  Group: objectOf({
    group: text,
    ...state,
    ...settings,
    nodes: listOf(objectOf({ id: text, role, location_hint: nullable(text) })),
  }),
  GroupChange: {
    ...objectOf(
      { nodes: listOf(objectOf({ id: text, role, location_hint: text }, ["role", "location_hint"])), ...settings },
      ["nodes", ...Object.keys(settings)],
    ),
    description: "A missing field changes nothing, and null resets a setting to the deployment's.",
  },
  GroupDeletion: objectOf(
    { group: text, state: oneOf("deleted", "deleting"), remaining: listOf(text), warning: text },
    ["warning"],
  ),
};

/** Errors of requests to the directory, which is a group itself. */
const errors: readonly ErrorCode[] = [
  "invalid_parameter",
  "overloaded",
  "no_leader",
  "timeout",
  "unavailable",
  "misconfigured",
];

export const groupsDescription: ResourceDescription = {
  name: "groups",
  description: "The groups of a deployment.",
  place: "root",
  schemas,
  paths: {
    "/v1/groups": {
      get: {
        id: "listGroups",
        summary: "Lists the groups in the order of their names.",
        query: {
          ...timeParameters,
          limit: { description: "1 to 1,000, or to 100 with `status`. Default: 100.", schema: whole },
          cursor: { description: "The `cursor` of the previous page." },
          status: { description: "`true` adds the state and the size of each group.", schema: truth },
          deleted: { description: "`true` lists the deleted groups instead.", schema: truth },
        },
        answers: { 200: { description: "A page of groups.", content: json(schemaOf("Groups")) } },
        errors,
      },
    },
    "/v1/groups/{group}": {
      get: {
        id: "describeGroup",
        summary: "Shows the nodes, the settings, the state and the size of a group.",
        query: timeParameters,
        answers: { 200: { description: "The group.", content: json(schemaOf("Group")) } },
        errors: [...errors, "invalid_group", "not_found", "group_deleted"],
      },
      put: {
        id: "putGroup",
        summary: "Creates a group, or changes its nodes and settings.",
        query: {
          ...timeParameters,
          recreate: { description: "`true` creates a new group in place of a deleted one.", schema: truth },
        },
        body: { required: false, content: json(schemaOf("GroupChange")) },
        answers: { 200: { description: "The group.", content: json(schemaOf("Group")) } },
        errors: [
          ...errors,
          ...(["invalid_group", "invalid_body", "group_deleted", "too_many_members", "two_voters"] as const),
          ...(["quorum_at_risk", "node_in_use", "node_unreachable", "transfer_failed"] as const),
        ],
      },
      delete: {
        id: "deleteGroup",
        summary: "Deletes a group with all its data.",
        query: {
          ...timeParameters,
          confirm: { description: "The name of the group.", required: true },
        },
        answers: {
          200: { description: "All data is deleted.", content: json(schemaOf("GroupDeletion")) },
          202: {
            description: "The `remaining` nodes did not respond. Repeat the request to delete their data.",
            content: json(schemaOf("GroupDeletion")),
          },
        },
        errors: [...errors, "invalid_group", "not_confirmed"],
      },
    },
  },
};
