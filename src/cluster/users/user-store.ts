/** Stores the users and roles of each group in the system group, which is the `store` of each function. */

import { encodeJson } from "../../protocol/json.ts";
import { groupDeleted, notUnderstood } from "../errors.ts";
import { directoryKey, epochInEntry } from "../groups/known-groups.ts";
import type { StoreClient } from "../store/store.ts";
import { conditional, keyHas, listQuery, putOperation } from "../../kv/operations.ts";
import { decodeUsers, type GroupUsers, noUsers, usersKey } from "./record.ts";

const pageGroups = 100;

/** Throws `group_deleted` for a deleted group. `users` is undefined for a group that never had any. */
export async function findUsers(
  store: StoreClient,
  group: string,
): Promise<{ users: GroupUsers | undefined; revision: number; epoch: number }> {
  const keys = [usersKey(group), directoryKey("deleted", group), directoryKey("present", group)];
  const { items, position } = await store.query("many", { kind: "getMany", keys, withValues: true });
  const [item = null, deleted = null, present = null] = items;
  const epoch = epochInEntry(present) ?? 0;
  if (deleted !== null) throw groupDeleted();
  if (item === null) return { users: undefined, revision: 0, epoch };
  const users = decodeUsers(item.value ?? new Uint8Array(0));
  if (users === undefined) throw notUnderstood({ position });
  return { users, revision: item.modRevision, epoch };
}

/** The users of some groups, in the order of the groups. `next` is the `after` of the next page, or null. */
export async function pageOfUsers(
  store: StoreClient,
  after: Uint8Array | null,
): Promise<{ groups: (GroupUsers & { group: string })[]; next: Uint8Array | null }> {
  const prefix = usersKey("");
  const { items, next } = await store.query("list", listQuery({ prefix, after, limit: pageGroups }));
  const groups = items.flatMap(({ key, value }) => {
    const users = value === null ? undefined : decodeUsers(value);
    return users === undefined ? [] : [{ ...users, group: new TextDecoder().decode(key.subarray(prefix.length)) }];
  });
  return { groups, next };
}

/** Does nothing if `edit` returns what it was given. */
export async function editUsers(
  store: StoreClient,
  group: string,
  edit: (before: GroupUsers) => GroupUsers,
): Promise<void> {
  for (;;) {
    const { users: before = noUsers, revision } = await findUsers(store, group);
    const after = edit(before);
    if (after === before) return;
    const key = usersKey(group);
    const put = putOperation({ key, value: encodeJson({ ...after, revision: before.revision + 1 }) });
    const compares = [keyHas(key, "mod", revision), keyHas(directoryKey("deleted", group), "version", 0)];
    const { txn } = await store.txn(conditional(put, compares, key));
    if (txn.succeeded) return;
  }
}
