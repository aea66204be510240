/** The types of `RaftAdmin` for changes of groups. */

import type { CallOptions } from "../../transport/http.ts";
import type { PageOptions } from "./requests.ts";

export type MemberRole = "voter" | "learner";

export interface GroupSummary {
  readonly group: string;
  /** A list has these three only with `status`. */
  readonly state?: "active" | "idle" | "unreachable";
  readonly leader?: string | null;
  readonly bytes?: number | null;
}

export interface GroupPage {
  readonly groups: readonly GroupSummary[];
  /** Null on the last page. */
  readonly cursor: string | null;
}

export interface GroupListOptions extends PageOptions {
  /** Adds the state, the leader and the size of each group. `limit` is then at most 100. */
  readonly status?: boolean | undefined;
  /** Only this group and its partitions, in one page. It needs no admin, and excludes `limit`, `cursor` and `status`. */
  readonly name?: string | undefined;
  /** Lists the deleted groups instead. */
  readonly deleted?: boolean | undefined;
}

/** Null means that the deployment's setting applies. */
export interface GroupSettings {
  readonly keep_revisions: number | null;
  readonly keep_seconds: number | null;
  readonly max_bytes: number | null;
}

export interface Group extends Required<GroupSummary>, GroupSettings {
  readonly nodes: readonly Pick<Member, "id" | "role" | "location_hint">[];
}

/** A missing field stays unchanged. */
export type GroupChange = { readonly [Name in keyof GroupSettings]?: number | null | undefined } & {
  readonly nodes?: readonly Omit<NewMember, "promote">[] | undefined;
};

export interface GroupDeletionOptions extends CallOptions {
  /** Deletes only the group with this epoch. The error `not_confirmed` has it in `facts`. */
  readonly epoch?: number | undefined;
  /** A repetition with this key does not delete a successor of the group. */
  readonly idempotencyKey?: string | undefined;
}

export interface GroupDeletion {
  readonly group: string;
  readonly state: "deleted" | "deleting";
  /** The nodes that did not respond. Repeat the call to delete their data. */
  readonly remaining: readonly string[];
  readonly warning?: string;
}

export interface Member {
  readonly id: string;
  readonly role: MemberRole;
  /** Whether this learner becomes a voter as soon as it has caught up. */
  readonly promoting: boolean;
  readonly location_hint: string | null;
  readonly lag?: number;
  readonly last_contact_ms?: number | null;
}

export interface Members {
  readonly group: string;
  readonly leader: string | null;
  readonly term: number;
  readonly index: number;
  /** Whether a change of several members is in progress. */
  readonly joint: boolean;
  /** The target of the last transfer, to which the leadership returns. Missing: it follows the callers. */
  readonly chosen_leader?: string;
  readonly members: readonly Member[];
}

/** By default the node joins as a learner, and becomes a voter when it has caught up. */
export interface NewMember {
  readonly id: string;
  readonly role?: MemberRole;
  /** A region, such as `weur`. */
  readonly location_hint?: string;
  readonly promote?: boolean;
}

export interface ForceOptions extends CallOptions {
  /** Skips the server's safety checks. */
  readonly force?: boolean | undefined;
}

export interface Recovery {
  readonly group: string;
  readonly node: string;
  readonly group_id: string;
  readonly last_index: number;
  readonly newly_committed: number;
  readonly warning: string;
}
