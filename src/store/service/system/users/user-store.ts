/** Stores the users and roles of each group in the system group, which is the `store` of each function. */

import { encodeJson } from "../../../../support/json/json.ts";
import { withShare } from "../../../../support/memory/memory.ts";
import { Deadline } from "../../../../support/time/time.ts";
import { ApiError, groupDeleted, notUnderstood } from "../../../../group/base/errors.ts";
import { directoryKey, epochInEntry } from "../../known-groups.ts";
import type { StoreClient } from "../../store.ts";
import { conditional, keyHas, listQuery, putOperation } from "../../../model/operations.ts";
import { decodeUsers, type GroupUsers, maxUsersBytes, noUsers, usersKey } from "./user-record.ts";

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

/** A record is in memory this many times while it changes: as bytes and parsed, before and after, and as a command. */
const editCopies = 8;
/**
 * The least memory that a change reserves. Of the changes that compete for a record, only one succeeds and the others
 * must retry. This minimum lets the isolate's memory budget limit how many run at a time, even if they are small.
 */
const minEditBytes = 256 * 1024;
const maxEditMs = 30_000;

/** Does nothing if `edit` returns what it was given. Throws `overloaded` if other changes delay it for too long. */
export async function editUsers(
  store: StoreClient,
  group: string,
  edit: (before: GroupUsers) => GroupUsers,
): Promise<void> {
  const [deadline, key] = [new Deadline(maxEditMs), usersKey(group)];
  const claim = { bytes: editCopies * maxUsersBytes, waitMs: store.target.timeoutMs, refused: refuseEdit };
  await withShare("edits", claim, async (share) => {
    while (deadline.remainingMs > 0) {
      const { users: before = noUsers, revision } = await findUsers(store, group);
      const after = edit(before);
      if (after === before) return;
      const value = encodeJson({ ...after, revision: before.revision + 1 });
      share.hold(Math.max(minEditBytes, editCopies * value.length));
      const compares = [keyHas(key, "mod", revision), keyHas(directoryKey("deleted", group), "version", 0)];
      const { txn } = await store.txn(conditional(putOperation({ key, value }), compares, key));
      if (txn.succeeded) return;
    }
    refuseEdit();
  });
}

function refuseEdit(): never {
  throw new ApiError("overloaded", "Too many requests change users and roles at the same time. Try again later.");
}
