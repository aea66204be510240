/** Stores the users and roles of each group in the deployment's own group. */

import type { ClusterClient } from "../cluster-client.ts";
import { ApiError, notUnderstood } from "../errors.ts";
import { deletedKey } from "../groups/directory.ts";
import { failureMessages } from "../routing/refusals.ts";
import { StoreClient } from "../store/store.ts";
import type { Target } from "../target.ts";
import type { Compare } from "../../kv/model.ts";
import { conditional, oneKey, putOperation } from "../../kv/operations.ts";
import { decodeUsers, encodeUsers, type GroupUsers, noUsers, usersKey } from "./record.ts";

interface Found {
  /** Undefined for a group that never had any. */
  readonly users: GroupUsers | undefined;
  readonly revision: number;
}

interface UsersPage {
  readonly groups: readonly (GroupUsers & { readonly group: string })[];
  readonly next: Uint8Array | null;
}

const pageGroups = 100;

/** All methods throw an `ApiError` if the deployment's own group does not respond. */
export class UserStore {
  private readonly store: StoreClient;

  /** @param target the deployment's own group */
  constructor(cluster: ClusterClient, target: Target) {
    this.store = new StoreClient(cluster, target);
  }

  /** Throws `group_deleted` for a deleted group. */
  async find(group: string): Promise<Found> {
    const keys = [usersKey(group), deletedKey(group)];
    const { items, position } = await this.store.query("many", { kind: "getMany", keys, withValues: true });
    const [item = null, deleted = null] = items;
    if (deleted !== null) throw new ApiError("group_deleted", failureMessages.group_deleted);
    if (item === null) return { users: undefined, revision: 0 };
    const users = decodeUsers(item.value ?? new Uint8Array(0));
    if (users === undefined) throw notUnderstood({ position });
    return { users, revision: item.modRevision };
  }

  /** The users of some groups, in the order of the groups. `next` is the `after` of the next page, or null. */
  async list(after: Uint8Array | null): Promise<UsersPage> {
    const prefix = usersKey("");
    const all = { start: null, end: null, reverse: false, keysOnly: false, delimiter: new Uint8Array(0) } as const;
    const query = { kind: "list", prefix, after, limit: pageGroups, revision: 0, ...all } as const;
    const { items, next } = await this.store.query("list", query);
    const groups = items.flatMap(({ key, value }) => {
      const users = value === null ? undefined : decodeUsers(value);
      return users === undefined ? [] : [{ ...users, group: new TextDecoder().decode(key.subarray(prefix.length)) }];
    });
    return { groups, next };
  }

  /** Does nothing if `edit` returns what it was given. */
  async change(group: string, edit: (before: GroupUsers) => GroupUsers): Promise<void> {
    for (;;) {
      const { users: before = noUsers, revision } = await this.find(group);
      const after = edit(before);
      if (after === before) return;
      const [key, deleted] = [usersKey(group), deletedKey(group)];
      const put = putOperation({ key, value: encodeUsers({ ...after, revision: before.revision + 1 }) });
      const unchanged: Compare = { ...oneKey(key), target: "mod", result: "equal", operand: revision };
      const exists: Compare = { ...oneKey(deleted), target: "version", result: "equal", operand: 0 };
      const { txn } = await this.store.txn(conditional(put, [unchanged, exists], key));
      if (txn.succeeded) return;
    }
  }
}
