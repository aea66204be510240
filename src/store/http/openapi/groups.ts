/** Describes `/v1/groups`, the directory of the store's groups, for the OpenAPI document. */

import {
  answer,
  described,
  flag,
  jsonData,
  keyHeader,
  listOf,
  nullable,
  objectOf,
  ok,
  oneOf,
  optional,
  type ResourceDescription,
  text,
  textThat,
  whole,
} from "./schema.ts";

export const role = oneOf("voter", "learner");
export const newMember = { id: text, "role?": role, "location_hint?": text };

const state = { state: oneOf("active", "idle", "unreachable"), leader: nullable(text), bytes: nullable(whole) };
const settings = {
  keep_revisions: described(nullable(whole), "Limits the history to this many revisions."),
  keep_seconds: described(nullable(whole), "Limits the history to this many seconds."),
  max_bytes: described(nullable(whole), "Lowers what each node may store."),
};

/** Errors of requests to the directory, which is a group itself. */
const directoryErrors = ["overloaded", "no_leader", "timeout", "unavailable", "misconfigured"] as const;

export function groupsDescription(): ResourceDescription {
  return {
    name: "groups",
    description:
      "The groups of a deployment. Changes need the role `admin`. If one is interrupted, repeat it to continue.",
    scope: "root",
    schemas: {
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
      GroupChange: described(
        objectOf(optional({ nodes: described(listOf(objectOf(newMember)), "All nodes of the group."), ...settings })),
        "A missing field changes nothing, and null resets a setting to the deployment's.",
      ),
      GroupDeletion: objectOf({
        group: text,
        state: oneOf("deleted", "deleting"),
        remaining: listOf(text),
        "warning?": text,
      }),
    },
    operations: {
      "GET /v1/groups": {
        id: "listGroups",
        summary: "Lists the groups in the order of their names.",
        description: "It needs an admin of all groups, unless you pass `name`.",
        query: {
          limit: described(whole, "1 to 1,000, or to 100 with `status`. Default: 100."),
          cursor: textThat("The `cursor` of the previous page."),
          status: flag("`true` adds the state and the size of each group, without waking it."),
          deleted: flag("`true` lists the deleted groups instead."),
          name: textThat(
            "Only this group and its partitions, as far as the caller may use them. Excludes `limit`, `cursor` and `status`.",
          ),
        },
        answers: ok("A page of groups.", "Groups"),
        errors: directoryErrors,
      },
      "GET /v1/groups/{group}": {
        id: "describeGroup",
        summary: "Shows the nodes, the settings, the state and the size of a group.",
        answers: ok("The group.", "Group"),
        errors: [...directoryErrors, "not_found", "group_deleted"],
      },
      "PUT /v1/groups/{group}": {
        id: "putGroup",
        summary: "Creates a group, or changes its nodes and settings.",
        description:
          "New nodes receive the data before old ones are removed. If old and new voters together would be two, or " +
          "more than nine, move in two steps. `max_bytes` is at least 1,000,000.",
        query: {
          recreate: flag(
            "`true` creates a new group in place of a deleted one. It reuses no revision, lease id or fencing token, and " +
              "does not see the old backups. The request returns 503 until enough of the old nodes are erased. Until " +
              "all are, a stale read can return the old data.",
          ),
          closed: flag(
            "With `recreate`: the group that takes a deleted one's place returns `awaits_restore` until a restore from the bucket has finished.",
          ),
        },
        body: { ...jsonData("GroupChange"), required: false },
        answers: ok("The group.", "Group"),
        errors: [
          ...directoryErrors,
          ...(["group_deleted", "too_many_members", "two_voters"] as const),
          ...(["quorum_at_risk", "node_in_use", "region_conflict", "node_unreachable", "transfer_failed"] as const),
        ],
      },
      "DELETE /v1/groups/{group}": {
        id: "deleteGroup",
        summary: "Deletes a group with all its data.",
        description:
          "The group `default` can't be deleted. Later requests get 410 `group_deleted`, until you create the group " +
          "again with `recreate=true`. Tokens that name the group lose access within ten seconds, and its etcd users " +
          "are deleted.",
        query: {
          confirm: { ...textThat("The name of the group."), required: true },
          epoch: described(whole, "Deletes the group only if it has this epoch, as reported by `not_confirmed`."),
        },
        headers: keyHeader,
        answers: {
          200: answer("All data is deleted.", "GroupDeletion"),
          202: answer(
            "The `remaining` nodes did not respond. Retry the request to delete their data.",
            "GroupDeletion",
          ),
        },
        errors: [...directoryErrors, "not_confirmed"],
      },
    },
  };
}
