/** Describes the nodes, the members and the health of any kind of group, and the probes, for the OpenAPI document. */

import { findingCodes, healthLevels } from "../health/findings.ts";
import { newMember, role } from "../../store/http/openapi/groups.ts";
import {
  consistencyParameter,
  described,
  either,
  flag,
  jsonData,
  listOf,
  nullable,
  objectOf,
  ok,
  oneOf,
  type OperationDescription,
  optional,
  type ResourceDescription,
  terms,
  text,
  textThat,
  boolean,
  whole,
} from "../../store/http/openapi/schema.ts";

const forceParameter = {
  force: flag("`true` overrides refusals that are only warnings."),
};

const level = oneOf(...healthLevels);
const work = nullable(
  described(
    objectOf({ failing: whole, set_aside: whole, waiting: whole, target: text, failing_since: text, error: text }),
    "The numbers of an object's failing work, and the item that has failed for the longest time.",
  ),
);
const finding = {
  code: oneOf(...findingCodes),
  level,
  text,
  advice: text,
  nodes: listOf(text),
  "replaceable?": boolean,
};
export const health = objectOf({ level, available: boolean, summary: text, findings: listOf(objectOf(finding)) });
const backup = objectOf({ planned: boolean, time: nullable(text), age_ms: nullable(whole) });
const amount = { type: "number" } as const;
const items = { worker_requests: amount, object_requests: amount, rows_written: amount, storage: amount };
const dollars = described(objectOf({ ...items, total: amount, max_duration: amount }), "In US dollars.");
const operationCounts = { reads: whole, writes: whole, object_requests: whole, rows_written: whole };
const cost = objectOf({
  prices_as_of: text,
  since: text,
  counted_ms: whole,
  nodes: whole,
  counts: objectOf({ ...operationCounts, awake_ms: whole, stored_bytes: whole }),
  spent: dollars,
  month: dollars,
  plain_object_month: dollars,
});

const nodeStatus = optional({
  version: { description: "The version that the node runs." },
  role: { description: "`follower`, `preCandidate`, `candidate` or `leader`." },
  log: { description: "Its first, last, committed and applied index." },
  lag: { description: "The number of committed entries that it has not applied." },
  last_contact_ms: { description: "The time since it heard from the leader. Null for the leader." },
  round_trip_ms: { description: "The 99th percentile of its round trip with the leader. 0 until it is known." },
  median_round_trip_ms: { description: "The median of the latest round trips." },
  quiescent: { description: "Whether the group is idle and the node waits for no timer." },
  timing: { description: "The current timeouts, which grow on a slow network." },
  lease: { description: "With lease reads: the allowed drift, and how long it can read without a majority." },
  store: { description: "Its used `bytes` and `limit`, whether it is `full`, and `full_in_ms` at the present rate." },
  home_region: { description: "After a repair has displaced it: the region to which it will return." },
  data_center: { description: "With `RAFT_TRACE_URL`: where it runs, such as `AMS`." },
  paused: { description: "After repeated failures: the `reason`, the `entry`, and `remaining_ms` until it retries." },
  failed: {
    description:
      "For some minutes after the state machine has thrown: the `entry`, the `reason`, and `stuck` if it refuses calls.",
  },
  start_failure: { description: "The exception of its migration, its constructor or its `createStateMachine`." },
  skipped: { description: "The entries in its log that it skips." },
  divergence: {
    description:
      "If data differs or did: the `state`, the compared `entry`, the `nodes` in dispute, and `recurring` after two differences in ten minutes.",
  },
  problem: { description: "Present if it has no space for a snapshot, has deleted its data for one, or data differs." },
  standing: {
    description: "`member`, `joining`, `removed`, `fenced` (its storage changed) or `superseded` (by a recovery).",
  },
  reason: { description: "The reason for its standing, or why it is unreachable." },
  match_index: { description: "If it is unreachable: the last entry that the leader knows it to have." },
});

export function clusterDescription(): ResourceDescription {
  return {
    name: "cluster",
    description:
      "The nodes of a group and their leader. These paths and those of the members also serve an object or a state " +
      "machine: `/v1/groups/BOOK%2Facme` is `acme` of the binding `BOOK`. That needs an admin of all groups and keys, " +
      "and never creates it.",
    schemas: {
      Cluster: objectOf({
        group: text,
        kind: described(nullable(oneOf("store", "object", "machine")), "Null if no node has told it."),
        quiescent: boolean,
        leader: nullable(text),
        term: nullable(whole),
        "last_request_ms?": described(
          whole,
          "The time since its last read or write. Missing once that node has left memory.",
        ),
        "leader_change?": described(
          objectOf({ leader: text, cause: text, "transfer_cause?": text, age_ms: whole }),
          "Why and when the leader was elected. Missing once that node has restarted or left memory.",
        ),
        commit_index: nullable(whole),
        joint: boolean,
        group_id: nullable(text),
        nodes: listOf("Node"),
        health,
        backup: nullable(backup),
        cost: nullable(cost),
      }),
      Node: objectOf({ id: text, member: role, location_hint: nullable(text), reachable: boolean, ...nodeStatus }),
      Leadership: objectOf({ group: text, leader: text, term: whole }),
      SkippedEntry: objectOf({ group: text, entry: whole, "through?": whole, nodes: listOf(text) }),
      Settlement: objectOf({ group: text, node: text }),
      Recovery: objectOf({
        group: text,
        node: text,
        group_id: text,
        last_index: whole,
        newly_committed: whole,
        warning: text,
        warning_terms: terms,
      }),
    },
    operations: {
      "GET /cluster": {
        id: "describeCluster",
        summary: "Shows the health and the cost of a group, and the status of every node.",
        description:
          "It works even without a leader. `quiescent` means that the group is idle, and it may then have no leader " +
          "until its next request. A node that does not respond within a second has `reachable: false`. " +
          "`joint` is true during a change of several members. `group_id` changes with each recovery. `backup` is " +
          "null without a bucket, and `cost` for a token with prefixes.",
        answers: ok("Includes nodes that are unreachable.", "Cluster"),
      },
      "POST /cluster/transfer": {
        id: "transferLeadership",
        summary: "Transfers leadership to another voter.",
        description:
          "The group remembers the voter `to` as its `chosen_leader`, and hands the leadership back to it after a " +
          "failure. A request without a body clears that choice. Writes pause for at most one election timeout.",
        body: {
          ...jsonData(described(objectOf({ "to?": text }), "`to` defaults to the most up-to-date voter.")),
          required: false,
        },
        answers: ok("The new leader.", "Leadership"),
        errors: ["unknown_node", "not_a_voter", "change_pending", "transferring", "transfer_failed"],
      },
      "POST /cluster/skip": {
        id: "skipEntry",
        summary: "Skips an entry of the log at which the nodes fail.",
        description:
          "**This can lose acknowledged writes.** Read docs/operate/groups.md first. The entry's command " +
          "has no effect, and with `onward` neither have those after it. The request can be retried. It needs a " +
          "majority, or all members with `onward`, unless it is forced.",
        query: forceParameter,
        body: jsonData(objectOf({ entry: whole, "onward?": boolean })),
        answers: ok("All nodes skip the entry.", "SkippedEntry"),
        errors: ["not_skippable", "node_unreachable"],
      },
      "POST /cluster/settle": {
        id: "settleDispute",
        summary: "Gives all nodes the data of one voter, which ends a dispute.",
        description:
          "**Data that only the other nodes have is lost.** The group keeps its members and its log. `timeout` " +
          "limits each step, and the request can be retried. Without a dispute it is refused, unless it is forced.",
        query: forceParameter,
        body: jsonData(objectOf({ node: textThat("The id of the voter whose data is right.") })),
        answers: ok("All nodes have its data.", "Settlement"),
        errors: ["unknown_node", "not_confirmed", "node_unreachable"],
      },
      "POST /cluster/recover": {
        id: "recoverCluster",
        summary: "Restarts a group from one survivor after the permanent loss of the majority.",
        description:
          "**This can lose acknowledged writes.** Read docs/operate/disaster-recovery.md first. " +
          "The request searches for a majority for half of `timeout`, at most 12 s, and is always refused if one serves " +
          "a read. If most voters respond but elect no leader, it needs `timeout=24s` or more, and `force` if they " +
          "miss some calls. `newly_committed` counts the entries that were not known to be committed.",
        query: forceParameter,
        body: jsonData(
          objectOf({
            node: textThat("The id of the survivor."),
            confirm: textThat("Must be `the majority is gone for good and committed writes may be lost`."),
          }),
        ),
        answers: ok("The group now has one node.", "Recovery"),
        errors: ["not_confirmed", "group_alive", "newer_survivor", "node_unreachable"],
      },
    },
  };
}

const changeErrors = [
  ...(["invalid_change", "member_exists", "role_unchanged", "unknown_node", "change_pending", "joint_change"] as const),
  ...(["transferring", "no_voters", "too_many_members", "two_voters", "quorum_at_risk", "not_caught_up"] as const),
  ...(["node_in_use", "region_conflict", "node_unreachable", "transfer_failed"] as const),
];

const changeAnswers = ok("The members after the change.", "Members");

const oneMember = (id: string, summary: string): OperationDescription => ({
  id,
  summary,
  query: forceParameter,
  answers: changeAnswers,
  errors: changeErrors,
});

export function membersDescription(): ResourceDescription {
  return {
    name: "members",
    description:
      "The members of a group. A change responds once a majority of the new voters knows it. From then on, the group " +
      "tolerates the loss of any minority of them. After 503 `timeout`, list the members to learn the outcome.",
    schemas: {
      Members: objectOf({
        group: text,
        leader: nullable(text),
        term: whole,
        index: whole,
        joint: boolean,
        "chosen_leader?": text,
        members: listOf("Member"),
      }),
      Member: objectOf({
        id: text,
        role,
        promoting: boolean,
        location_hint: nullable(text),
        "lag?": whole,
        "last_contact_ms?": nullable(whole),
      }),
      NewMember: objectOf({ ...newMember, "promote?": boolean }),
      MemberChange: either(
        objectOf({ add: "NewMember" }),
        ...["remove", "promote", "demote"].map((action) => objectOf({ [action]: text })),
      ),
    },
    operations: {
      "GET /cluster/members": {
        id: "listMembers",
        summary: "Lists the members of a group.",
        description: "With `consistency=stale`, it works even without a leader.",
        query: consistencyParameter,
        answers: ok("The members.", "Members"),
      },
      "POST /cluster/members": {
        id: "changeMembers",
        summary: "Adds a node, or applies several changes at once.",
        description:
          "A new node becomes a voter, unless its `role` is `learner`. " +
          "With `promote: true` a new node votes once it has caught up, and with `false` a new voter votes at once. " +
          "For a voter, the default is true alone and false within `changes`. A leader that would lose its vote " +
          "first transfers leadership.",
        query: forceParameter,
        body: jsonData(either("NewMember", objectOf({ changes: listOf("MemberChange") })), {
          id: "n4",
          location_hint: "apac",
        }),
        answers: changeAnswers,
        errors: changeErrors,
      },
      "DELETE /cluster/members/{id}": oneMember("removeMember", "Removes a node."),
      "POST /cluster/members/{id}/promote": oneMember("promoteMember", "Makes a learner a voter."),
      "POST /cluster/members/{id}/demote": oneMember("demoteMember", "Makes a voter a learner."),
    },
  };
}

const exposition = { 200: { description: "Prometheus' text format.", content: { "text/plain": { schema: text } } } };

export function probesDescription(): ResourceDescription {
  return {
    name: "probes",
    description: "Routes for load balancers and Prometheus.",
    scope: "both",
    operations: {
      "GET /readyz": {
        id: "isReady",
        summary: "Checks that a leader serves linearizable reads.",
        description:
          "`/readyz` checks the group `default` and the system group. With a group in its path, it checks only that group. In a Worker without the store, `/readyz` fails while an object or state machine is known not to serve, and `group` and `leader` are empty. It ignores unknown parameters, which monitors add.",
        answers: ok("The group is ready.", objectOf({ status: { const: "ready" }, group: text, leader: text })),
      },
      "GET /metrics": {
        id: "metrics",
        summary: "Returns the metrics of all nodes for Prometheus.",
        answers: exposition,
      },
    },
  };
}

export function deploymentDescription(): ResourceDescription {
  return {
    name: "deployment",
    description: "Reports on all groups at once, without a call to those that are idle.",
    scope: "root",
    schemas: {
      DeploymentHealth: objectOf({
        level,
        summary: text,
        version: text,
        findings: listOf(objectOf({ group: nullable(text), ...finding })),
        groups: listOf(
          objectOf({
            group: text,
            level,
            available: boolean,
            quiescent: nullable(boolean),
            leader: nullable(text),
            age_ms: described(nullable(whole), "The time since the nodes were asked. Null if they were not."),
            nodes: listOf(objectOf({ id: text, reachable: boolean, "version?": text })),
            backup: nullable(backup),
            cost: nullable(cost),
          }),
        ),
        bindings: described(
          listOf(objectOf({ binding: text, kind: { enum: ["object", "machine"] }, groups: whole, failing: whole })),
          "The replicated classes and state machines. `groups` above has up to 50 of each, the failing ones first.",
        ),
      }),
    },
    operations: {
      "GET /v1/deployment/groups": {
        id: "listRegisteredGroups",
        summary: "Lists the replicated objects and state machines by name, and wakes none.",
        query: {
          after: described(text, "`next` of the previous page."),
          limit: described(whole, "From 1 to 1,000. Default: 100."),
          binding: described(text, "Lists only those of this binding."),
          failing: flag("`true` lists only those with a finding."),
          failing_work: flag("`true` lists only the objects with work that is failing or set aside."),
          fresh: flag("`true` first asks the nodes of those with a finding, which ends the findings that are cured."),
          names: flag("`true` asks the objects that are listed by a hash for their names, once for each."),
        },
        answers: ok(
          "A page.",
          objectOf({
            groups: listOf(
              objectOf({ group: text, name: nullable(text), level, available: boolean, code: nullable(text), work }),
            ),
            next: nullable(text),
            missing: described(listOf(text), "The bindings whose groups can't be listed now."),
            has_store: described(boolean, "Whether the Worker also has the key-value store."),
          }),
        ),
        errors: ["not_found", "misconfigured"],
      },
      "GET /v1/deployment/health": {
        id: "describeDeployment",
        summary: "Says what is wrong in any group, and what to do.",
        query: { fresh: flag("`true` asks the nodes of idle groups, too.") },
        answers: ok("Also if something is wrong.", "DeploymentHealth"),
        errors: ["overloaded", "misconfigured"],
      },
      "GET /v1/deployment/report": {
        id: "reportDeployment",
        summary:
          "Shows an admin the Worker's version, its settings without secrets, and the latest failed and slow requests.",
        answers: ok(
          "`events` is null if the monitor does not respond.",
          objectOf({
            version: { type: "string" },
            settings: { type: "object" },
            events: { type: ["array", "null"], items: { type: "object" } },
          }),
        ),
        errors: ["misconfigured"],
      },
      "GET /v1/deployment/metrics": {
        id: "deploymentMetrics",
        summary: "Returns the metrics of all groups for Prometheus.",
        answers: exposition,
        errors: ["overloaded", "misconfigured"],
      },
    },
  };
}

export function workerDescription(): ResourceDescription {
  return {
    name: "worker",
    description: "Paths that the Worker serves without a group.",
    scope: "root",
    operations: {
      "GET /healthz": {
        id: "isAlive",
        summary: "Checks that the Worker runs. Needs no token.",
        query: null,
        answers: ok("The Worker runs.", objectOf({ status: { const: "ok" } })),
      },
      "GET /": {
        id: "signposts",
        summary: "Returns an index of the API.",
        query: null,
        answers: ok("Paths by purpose.", { type: "object" }),
      },
      "GET /openapi.json": {
        id: "describeApi",
        summary: "Returns the OpenAPI document.",
        query: null,
        answers: ok("OpenAPI 3.1.", { type: "object" }),
      },
    },
  };
}
