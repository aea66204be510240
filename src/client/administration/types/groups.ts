/** The types of `RaftAdmin` for changes of groups. */

import type { CallOptions } from "../../transport/http.ts";
import type { PageOptions } from "./requests.ts";

/** A voter takes part in elections and commits. A learner only receives the log. */
export type MemberRole = "voter" | "learner";

export interface GroupSummary {
  /** The group's name. */
  readonly group: string;
  /** A list has `state`, `leader` and `bytes` only with the option `status`. */
  readonly state?: "active" | "idle" | "unreachable";
  readonly leader?: string | null;
  /** The group's size in bytes. */
  readonly bytes?: number | null;
}

export interface GroupPage {
  readonly groups: readonly GroupSummary[];
  /** Pass it as `cursor` to get the next page. Null on the last page. */
  readonly cursor: string | null;
}

export interface GroupListOptions extends PageOptions {
  /** Adds the state, the leader and the size of each group. `limit` is then at most 100. */
  readonly status?: boolean | undefined;
  /**
   * Lists only the group with this name and its partitions, in one page. Such a call needs no admin token, and can't
   * have `limit`, `cursor` or `status`.
   */
  readonly name?: string | undefined;
  /** Lists the deleted groups instead. */
  readonly deleted?: boolean | undefined;
}

/** The limits of a group. Null means that the deployment's setting applies. */
export interface GroupSettings {
  /** Limits the history to this many revisions. */
  readonly keep_revisions: number | null;
  /** Limits the history to this many seconds. */
  readonly keep_seconds: number | null;
  /** Lowers what each node may store. */
  readonly max_bytes: number | null;
}

export interface Group extends Required<GroupSummary>, GroupSettings {
  /** All nodes of the group. */
  readonly nodes: readonly Pick<Member, "id" | "role" | "location_hint">[];
}

/** A change of a group's nodes or {@link GroupSettings}. A field that it leaves out stays as it is. */
export type GroupChange = { readonly [Name in keyof GroupSettings]?: number | null | undefined } & {
  /** All nodes of the group. */
  readonly nodes?: readonly Omit<NewMember, "promote">[] | undefined;
};

export interface GroupDeletionOptions extends CallOptions {
  /**
   * Deletes the group only if it has this epoch, a number that tells it from deleted groups of the same name. The error
   * `not_confirmed` has the epoch in its `facts`.
   */
  readonly epoch?: number | undefined;
  /** Makes a repetition safe: it does not delete a new group that has taken the name meanwhile. */
  readonly idempotencyKey?: string | null | undefined;
}

export interface GroupDeletion {
  readonly group: string;
  readonly state: "deleted" | "deleting";
  /** The nodes that did not respond. Repeat the call to delete their data. */
  readonly remaining: readonly string[];
  /** Present if, for example, the name was never used. */
  readonly warning?: string;
}

export interface Member {
  readonly id: string;
  readonly role: MemberRole;
  /** Whether this learner becomes a voter as soon as it has caught up. */
  readonly promoting: boolean;
  /** The node's region, such as `weur`, or null. */
  readonly location_hint: string | null;
  /** How many log entries it is behind. */
  readonly lag?: number;
  /** The time since it was last heard from. */
  readonly last_contact_ms?: number | null;
}

export interface Members {
  readonly group: string;
  readonly leader: string | null;
  readonly term: number;
  /** The index of the last log entry that was applied to the data. */
  readonly index: number;
  /** Whether a change of several members is in progress. */
  readonly joint: boolean;
  /**
   * The node that was last chosen with `transferLeadership`, to which the leadership returns. If it is missing, the
   * leadership goes to a node near the callers.
   */
  readonly chosen_leader?: string;
  readonly members: readonly Member[];
}

/** By default the node joins as a learner, and becomes a voter when it has caught up. */
export interface NewMember {
  readonly id: string;
  /** With `"learner"`, the node stays a learner. */
  readonly role?: MemberRole;
  /** A region, such as `weur`. */
  readonly location_hint?: string;
  /** Whether the node becomes a voter only once it has caught up. With false, a new voter votes at once. */
  readonly promote?: boolean;
}

export interface ForceOptions extends CallOptions {
  /** Skips the server's safety checks. */
  readonly force?: boolean | undefined;
}

export interface SkipOptions extends ForceOptions {
  /** Also skips the commands after the entry, as far as the logs reach now. */
  readonly onward?: boolean | undefined;
}

export interface EntrySkip {
  readonly group: string;
  readonly entry: number;
  /** With `onward`, the last entry that is skipped. */
  readonly through?: number;
  /** The nodes that have stored the decision. The others learn it from them. */
  readonly nodes: readonly string[];
}

export interface Recovery {
  readonly group: string;
  /** The surviving node, from which the group was recovered. */
  readonly node: string;
  /** The group's id, which changes with each recovery. */
  readonly group_id: string;
  /** The end of the survivor's log. */
  readonly last_index: number;
  /** The number of its log entries that the recovery has committed. */
  readonly newly_committed: number;
  /** A text about the consequences. */
  readonly warning: string;
}
