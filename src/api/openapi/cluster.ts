/** Describes `/cluster` and the addresses below it for the OpenAPI document. */

import {
  consistencyParameter,
  either,
  forceParameter,
  json,
  listOf,
  nullable,
  objectOf,
  oneOf,
  type OperationDescription,
  type ResourceDescription,
  type Schema,
  schemaOf,
  text,
  timeParameters,
  truth,
  whole,
} from "./schema.ts";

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
    ...objectOf({ id: text, member: oneOf("voter", "learner"), location_hint: nullable(text), reachable: truth }),
    description: "Reachable nodes have more fields: see docs/api.md.",
  },
  Leadership: objectOf({ group: text, leader: text, term: whole }),
  SkippedEntry: objectOf({ group: text, entry: whole, through: whole, nodes: listOf(text) }, ["through"]),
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
  place: "group",
  schemas: clusterSchemas,
  paths: {
    "/cluster": {
      get: {
        id: "describeCluster",
        summary: "Shows the status of every node.",
        query: timeParameters,
        answers: {
          200: { description: "Includes nodes that are unreachable.", content: json(schemaOf("Cluster")) },
        },
        errors: [],
      },
    },
    "/cluster/transfer": {
      post: {
        id: "transferLeadership",
        summary: "Transfers leadership to another voter.",
        query: timeParameters,
        body: {
          required: false,
          content: json({
            ...objectOf({ to: text }, ["to"]),
            description: "`to` defaults to the most up-to-date voter.",
          }),
        },
        answers: { 200: { description: "The new leader.", content: json(schemaOf("Leadership")) } },
        errors: ["invalid_body", "unknown_node", "not_a_voter", "change_pending", "transferring", "transfer_failed"],
      },
    },
    "/cluster/skip": {
      post: {
        id: "skipEntry",
        summary:
          "Skips an entry of the log at which the nodes fail. Its command has no effect, and with `onward` neither have those after it.",
        query: { ...timeParameters, ...forceParameter },
        body: { required: true, content: json(objectOf({ entry: whole, onward: truth }, ["onward"])) },
        answers: { 200: { description: "All nodes skip the entry.", content: json(schemaOf("SkippedEntry")) } },
        errors: ["invalid_body", "not_skippable", "node_unreachable"],
      },
    },
    "/cluster/recover": {
      post: {
        id: "recoverCluster",
        summary: "Restarts a group from one survivor after the permanent loss of the majority.",
        query: { ...timeParameters, ...forceParameter },
        body: { required: true, content: json(objectOf({ node: text, confirm: text })) },
        answers: { 200: { description: "The group now has one node.", content: json(schemaOf("Recovery")) } },
        errors: ["invalid_body", "not_confirmed", "group_alive", "newer_survivor", "node_unreachable"],
      },
    },
  },
};

const role = oneOf("voter", "learner");

const memberSchemas: Readonly<Record<string, Schema>> = {
  Members: objectOf({
    group: text,
    leader: nullable(text),
    term: whole,
    index: whole,
    joint: truth,
    members: listOf(schemaOf("Member")),
  }),
  Member: objectOf(
    {
      id: text,
      role,
      promoting: truth,
      location_hint: nullable(text),
      lag: whole,
      last_contact_ms: nullable(whole),
    },
    ["lag", "last_contact_ms"],
  ),
  NewMember: objectOf({ id: text, role, location_hint: text, promote: truth }, ["role", "location_hint", "promote"]),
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

const changeAnswers = {
  200: { description: "The members after the change.", content: json(schemaOf("Members")) },
};
const changeParameters = { ...timeParameters, ...forceParameter };

const oneMember = (id: string, summary: string): OperationDescription => ({
  id,
  summary,
  query: changeParameters,
  answers: changeAnswers,
  errors: changeErrors,
});

export const membersDescription: ResourceDescription = {
  name: "members",
  description: "The members of a group.",
  place: "group",
  schemas: memberSchemas,
  paths: {
    "/cluster/members": {
      get: {
        id: "listMembers",
        summary: "Lists the members of a group.",
        query: { ...timeParameters, ...consistencyParameter },
        answers: { 200: { description: "The members.", content: json(schemaOf("Members")) } },
        errors: [],
      },
      post: {
        id: "changeMembers",
        summary: "Adds a node, or applies several changes at once.",
        query: changeParameters,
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
