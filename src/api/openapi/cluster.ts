/** Describes the administration of groups, their members and their nodes for the OpenAPI document. */

import type { ErrorCode } from "../../cluster/errors.ts";
import {
  answer,
  consistencyParameter,
  either,
  json,
  listOf,
  nullable,
  objectOf,
  oneOf,
  type OperationDescription,
  optional,
  type ParameterDescriptions,
  type ResourceDescription,
  type Schema,
  schemaOf,
  text,
  truth,
  whole,
} from "./schema.ts";

const forceParameter: ParameterDescriptions = {
  force: { description: "`true` overrides refusals that are only warnings.", schema: truth },
};

const role = oneOf("voter", "learner");
const newMember = { id: text, "role?": role, "location_hint?": text };

const clusterSchemas: Readonly<Record<string, Schema>> = {
  Cluster: objectOf({
    group: text,
    quiescent: truth,
    leader: nullable(text),
    term: nullable(whole),
    commit_index: nullable(whole),
    joint: truth,
    group_id: nullable(text),
    nodes: listOf(schemaOf("Node")),
  }),
  Node: {
    ...objectOf({ id: text, member: role, location_hint: nullable(text), reachable: truth }),
    description: "Reachable nodes have more fields: see docs/api.md.",
  },
  Leadership: objectOf({ group: text, leader: text, term: whole }),
  SkippedEntry: objectOf({ group: text, entry: whole, "through?": whole, nodes: listOf(text) }),
  Recovery: objectOf({
    group: text,
    node: text,
    group_id: text,
    last_index: whole,
    newly_committed: whole,
    warning: text,
  }),
};

export const clusterDescription: ResourceDescription = {
  name: "cluster",
  description: "The nodes of a group and their leader.",
  schemas: clusterSchemas,
  paths: {
    "/cluster": {
      get: {
        id: "describeCluster",
        summary: "Shows the status of every node.",
        answers: { 200: answer("Includes nodes that are unreachable.", "Cluster") },
      },
    },
    "/cluster/transfer": {
      post: {
        id: "transferLeadership",
        summary: "Transfers leadership to another voter.",
        body: {
          required: false,
          content: json({ ...objectOf({ "to?": text }), description: "`to` defaults to the most up-to-date voter." }),
        },
        answers: { 200: answer("The new leader.", "Leadership") },
        errors: ["invalid_body", "unknown_node", "not_a_voter", "change_pending", "transferring", "transfer_failed"],
      },
    },
    "/cluster/skip": {
      post: {
        id: "skipEntry",
        summary:
          "Skips an entry of the log at which the nodes fail. Its command has no effect, and with `onward` neither have those after it.",
        query: forceParameter,
        body: { required: true, content: json(objectOf({ entry: whole, "onward?": truth })) },
        answers: { 200: answer("All nodes skip the entry.", "SkippedEntry") },
        errors: ["invalid_body", "not_skippable", "node_unreachable"],
      },
    },
    "/cluster/recover": {
      post: {
        id: "recoverCluster",
        summary: "Restarts a group from one survivor after the permanent loss of the majority.",
        query: forceParameter,
        body: { required: true, content: json(objectOf({ node: text, confirm: text })) },
        answers: { 200: answer("The group now has one node.", "Recovery") },
        errors: ["invalid_body", "not_confirmed", "group_alive", "newer_survivor", "node_unreachable"],
      },
    },
  },
};

const memberSchemas: Readonly<Record<string, Schema>> = {
  Members: objectOf({
    group: text,
    leader: nullable(text),
    term: whole,
    index: whole,
    joint: truth,
    members: listOf(schemaOf("Member")),
  }),
  Member: objectOf({
    id: text,
    role,
    promoting: truth,
    location_hint: nullable(text),
    "lag?": whole,
    "last_contact_ms?": nullable(whole),
  }),
  NewMember: objectOf({ ...newMember, "promote?": truth }),
  MemberChange: either(
    objectOf({ add: schemaOf("NewMember") }),
    ...["remove", "promote", "demote"].map((action) => objectOf({ [action]: text })),
  ),
};

const changeErrors = [
  ...(["invalid_change", "member_exists", "role_unchanged", "unknown_node", "change_pending", "joint_change"] as const),
  ...(["transferring", "no_voters", "too_many_members", "two_voters", "quorum_at_risk", "not_caught_up"] as const),
  ...(["node_in_use", "node_unreachable", "transfer_failed"] as const),
];

const changeAnswers = { 200: answer("The members after the change.", "Members") };

const oneMember = (id: string, summary: string): OperationDescription => ({
  id,
  summary,
  query: forceParameter,
  answers: changeAnswers,
  errors: changeErrors,
});

export const membersDescription: ResourceDescription = {
  name: "members",
  description: "The members of a group.",
  schemas: memberSchemas,
  paths: {
    "/cluster/members": {
      get: {
        id: "listMembers",
        summary: "Lists the members of a group.",
        query: consistencyParameter,
        answers: { 200: answer("The members.", "Members") },
      },
      post: {
        id: "changeMembers",
        summary: "Adds a node, or applies several changes at once.",
        query: forceParameter,
        body: {
          required: true,
          content: json(either(schemaOf("NewMember"), objectOf({ changes: listOf(schemaOf("MemberChange")) }))),
        },
        answers: changeAnswers,
        errors: ["invalid_body", "too_large", ...changeErrors],
      },
    },
    "/cluster/members/{id}": { delete: oneMember("removeMember", "Removes a node.") },
    "/cluster/members/{id}/promote": { post: oneMember("promoteMember", "Makes a learner a voter.") },
    "/cluster/members/{id}/demote": { post: oneMember("demoteMember", "Makes a voter a learner.") },
  },
};

const state = { state: oneOf("active", "idle", "unreachable"), leader: nullable(text), bytes: nullable(whole) };
const settings = { keep_revisions: nullable(whole), keep_seconds: nullable(whole), max_bytes: nullable(whole) };

const groupSchemas: Readonly<Record<string, Schema>> = {
  Groups: objectOf({
    groups: listOf(objectOf({ group: text, ...optional(state) })),
    cursor: nullable(text),
  }),
  Group: objectOf({
    group: text,
    ...state,
    ...settings,
    nodes: listOf(objectOf({ id: text, role, location_hint: nullable(text) })),
  }),
  GroupChange: {
    ...objectOf(optional({ nodes: listOf(objectOf(newMember)), ...settings })),
    description: "A missing field changes nothing, and null resets a setting to the deployment's.",
  },
  GroupDeletion: objectOf({
    group: text,
    state: oneOf("deleted", "deleting"),
    remaining: listOf(text),
    "warning?": text,
  }),
};

/** Errors of requests to the directory, which is a group itself. */
const directoryErrors: readonly ErrorCode[] = [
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
  scope: "root",
  schemas: groupSchemas,
  paths: {
    "/v1/groups": {
      get: {
        id: "listGroups",
        summary: "Lists the groups in the order of their names.",
        query: {
          limit: { description: "1 to 1,000, or to 100 with `status`. Default: 100.", schema: whole },
          cursor: { description: "The `cursor` of the previous page." },
          status: { description: "`true` adds the state and the size of each group.", schema: truth },
          deleted: { description: "`true` lists the deleted groups instead.", schema: truth },
        },
        answers: { 200: answer("A page of groups.", "Groups") },
        errors: directoryErrors,
      },
    },
    "/v1/groups/{group}": {
      get: {
        id: "describeGroup",
        summary: "Shows the nodes, the settings, the state and the size of a group.",
        answers: { 200: answer("The group.", "Group") },
        errors: [...directoryErrors, "invalid_group", "not_found", "group_deleted"],
      },
      put: {
        id: "putGroup",
        summary: "Creates a group, or changes its nodes and settings.",
        query: { recreate: { description: "`true` creates a new group in place of a deleted one.", schema: truth } },
        body: { required: false, content: json(schemaOf("GroupChange")) },
        answers: { 200: answer("The group.", "Group") },
        errors: [
          ...directoryErrors,
          ...(["invalid_group", "invalid_body", "group_deleted", "too_many_members", "two_voters"] as const),
          ...(["quorum_at_risk", "node_in_use", "node_unreachable", "transfer_failed"] as const),
        ],
      },
      delete: {
        id: "deleteGroup",
        summary: "Deletes a group with all its data.",
        query: { confirm: { description: "The name of the group.", required: true } },
        answers: {
          200: answer("All data is deleted.", "GroupDeletion"),
          202: answer(
            "The `remaining` nodes did not respond. Repeat the request to delete their data.",
            "GroupDeletion",
          ),
        },
        errors: [...directoryErrors, "invalid_group", "not_confirmed"],
      },
    },
  },
};
