/**
 * The directory of groups, in the system group: which names are in use, and which groups were deleted.
 *
 * The platform can't list Durable Objects, so this is the only list of a deployment's groups. Each name has up to three
 * keys below `groups/`, one in each of the folders `present`, `deleted` and `unfinished`.
 *
 * An entry changes only from the state that was read, so two calls never undo each other. A name never leaves the
 * directory, so a stale read at one node can prove that a group was created. Only the absence of a name needs a
 * linearizable read.
 */

import { groupsNamed, parsePartition, partitionMarker } from "../../../../client/base/partition-name.ts";
import { isIdentifier } from "../../../../support/settings/env.ts";
import type { Compare, Operation } from "../../../model/model.ts";
import { deleteOperation, keyHas, listQuery, oneKey, putOperation, single } from "../../../model/operations.ts";
import { encodeJson, isObject, parseJson } from "../../../../support/json/json.ts";
import { epochOf } from "../../../../node/protocol/membership.ts";
import type { Founding } from "../../../../node/protocol/membership.ts";
import { requireRole } from "../../access/access.ts";
import type { ClusterClient } from "../../../../group/client/cluster-client.ts";
import { ignoring } from "../../../../group/base/errors.ts";
import { readNewestStatus } from "../../../../group/administration/node-status.ts";
import { exactlyOnce, type ReadOptions, StoreClient } from "../../store.ts";
import { defaultGroup, type Target } from "../../../../group/base/target.ts";
import { systemTargetFor } from "../../store-target.ts";
import { TokenStore } from "../tokens/token-store.ts";
import { usersKey } from "../users/user-record.ts";
import { directoryKey } from "../../known-groups.ts";

/** The records of a group in the directory. A missing one is null. */
export interface GroupEntry {
  /** A group in use. */
  readonly present: {
    /** Missing: 0. */
    readonly epoch?: number;
    /** The epoch of the deleted group whose name it has taken. Missing if there was none, or if that is unknown. */
    readonly formerEpoch?: number;
    /**
     * The generation of its last forced recovery. Missing if there was none, or if the directory was unavailable then.
     */
    readonly generation?: number;
    /** See `DeletedGroup`. */
    readonly awaitsRepetition?: true;
    /**
     * The nodes with which the group begins, its generation, and the time from which its first log index is derived.
     * Present only while the group is created anew after a deletion.
     */
    readonly founding?: Founding;
    /** Set beside `founding` if the group begins closed (`Closure`). */
    readonly awaitsKeys?: true;
    /** Set instead of `founding` if release 0.2.0 has begun the creation. */
    readonly creating?: true;
  } | null;
  readonly deleted: DeletedGroup | null;
  /** A deletion that has not reached all of these nodes. A new group of the same name may exist by now. */
  readonly unfinished: {
    readonly epoch: number;
    readonly nodes: readonly string[];
    /** The voters of the deleted group. Missing if no majority of them has confirmed that. */
    readonly voters?: readonly string[];
    /** Its voters and learners. Missing if they are unknown, as in entries of 0.2.0. */
    readonly members?: readonly string[];
    /** The applied index of the node that has reported `voters` and `members`. Missing: 0. */
    readonly index?: number;
  } | null;
}

/**
 * The last epoch of a deleted group, and the highest generation and log index that its nodes reported. A new group of
 * the same name begins above them. Release 0.2.0 stored neither the generation nor the index.
 */
export interface DeletedGroup {
  readonly epoch: number;
  readonly generation?: number;
  readonly lastIndex?: number;
  /** No request has reported the deletion as complete, so its client may repeat it. */
  readonly awaitsRepetition?: true;
}

type Folder = keyof GroupEntry;

/** A page of names in their order. */
export interface GroupPage {
  readonly groups: readonly string[];
  /** The name after which the next page begins. Null on the last page. */
  readonly next: string | null;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder();

const pageGroups = 1000;

const folders = ["present", "deleted", "unfinished"] as const satisfies readonly Folder[];

export class GroupDirectory {
  private readonly store: StoreClient;

  /** @param target if it carries the rights of a caller, that caller must be an admin of the target's group */
  constructor(cluster: ClusterClient, target: Target | Pick<Target, "env" | "timeoutMs" | "keepAlive">) {
    const system = systemTargetFor({ group: defaultGroup, ...target }, (access) => {
      requireRole(access, "admin", "administer groups");
    });
    this.store = new StoreClient(cluster, system);
  }

  /** The groups with an entry of this kind. The default group is always present, even if nothing is stored about it. */
  async page(folder: Folder, after: string | null, limit: number, mayBeStale = false): Promise<GroupPage> {
    const page = await this.stored(folder, after, limit, mayBeStale);
    const isWithin = (after === null || after < defaultGroup) && (page.next === null || defaultGroup <= page.next);
    if (folder !== "present" || !isWithin || page.groups.includes(defaultGroup)) return page;
    const all = [...page.groups, defaultGroup].sort();
    const groups = all.slice(0, limit);
    return { groups, next: groups.length < all.length ? (groups.at(-1) ?? null) : page.next };
  }

  /** The group of this name and its partitions, as far as they have an entry of this kind. */
  async named(folder: Folder, name: string, mayBeStale: boolean): Promise<string[]> {
    const pageAfter = (after: string | null): Promise<GroupPage> =>
      this.stored(folder, after, pageGroups, mayBeStale, name + partitionMarker);
    const [own, first] = await Promise.all([this.stored(folder, null, 1, mayBeStale, name), pageAfter(null)]);
    const groups = [...(folder === "present" ? [defaultGroup] : []), ...own.groups, ...first.groups];
    for (let page = first; page.next !== null; groups.push(...page.groups)) page = await pageAfter(page.next);
    return groupsNamed(name, [...new Set(groups)]);
  }

  async find(group: string, options: ReadOptions = {}): Promise<GroupEntry> {
    const keys = folders.map((folder) => directoryKey(folder, group));
    const { items } = await this.store.query("many", { kind: "getMany", keys, withValues: true }, options);
    const values = items.map((item) => (item?.value ? parseJson(item.value) : null));
    // Only this class writes these values.
    return Object.fromEntries(folders.map((folder, at) => [folder, values[at] ?? null])) as unknown as GroupEntry;
  }

  /** Changes the entry of a group, unless it has changed since it was read. Returns whether it did. */
  async replace(group: string, before: GroupEntry, after: GroupEntry, once = exactlyOnce()): Promise<boolean> {
    const compares = folders.map((folder): Compare => {
      const [key, value] = [directoryKey(folder, group), before[folder]];
      if (value === null) return keyHas(key, "version", 0);
      return { ...oneKey(key), target: "value", result: "equal", operand: encodeJson(value) };
    });
    const success = folders.map((folder): Operation => {
      const [key, value] = [directoryKey(folder, group), after[folder]];
      return value === null ? deleteOperation(oneKey(key)) : putOperation({ key, value: encodeJson(value) });
    });
    // A new group of the same name must not have the users of the deleted one.
    if (after.present === null) success.push(deleteOperation(oneKey(usersKey(group))));
    // The transaction has an idempotency key, so that a repeated attempt returns the first result. If it returned false
    // instead, the caller would begin again, and might delete a new group of the same name.
    const { txn } = await this.store.txn({ kind: "txn", compares, success, failure: [] }, once);
    return txn.succeeded;
  }

  /** Ends the rights in the groups of this name up to an epoch, whose deletion the directory has missed. */
  async endRights(group: string, epoch: number, hasFormerUsers: boolean): Promise<void> {
    const { cluster, target } = this.store;
    await new TokenStore(cluster, target).removeFormerGroup(group, epoch);
    if (hasFormerUsers) await this.store.txn(single(deleteOperation(oneKey(usersKey(group)))), exactlyOnce());
  }

  /**
   * Adds groups in use, except those that are known or deleted.
   *
   * @param isByUse whether they have only been called, which creates no group beside partitions of its name
   */
  async register(groups: readonly string[], isByUse = false): Promise<void> {
    const valid = groups.filter(isIdentifier);
    const keysOf = (group: string): Uint8Array[] => [directoryKey("present", group), directoryKey("deleted", group)];
    const query = { kind: "getMany", keys: valid.flatMap(keysOf), withValues: false } as const;
    // A stale read does not wake the system group.
    const { items } = await this.store.query("many", query, { consistency: "stale" });
    const unlisted = valid.filter((_, at) => (items[2 * at] ?? items[2 * at + 1] ?? null) === null);
    const refused = isByUse ? await Promise.all(unlisted.map((group) => this.isRefusedName(group))) : [];
    const missing = unlisted.filter((_, at) => refused[at] !== true);
    if (missing.length === 0) return;
    const add = async (group: string): Promise<Operation> => {
      const epoch = await this.runningEpoch(group);
      const compares = keysOf(group).map((key) => keyHas(key, "version", 0));
      const put = putOperation({ key: directoryKey("present", group), value: encodeJson(epoch > 0 ? { epoch } : {}) });
      return { kind: "txn", compares, success: [put], failure: [] };
    };
    const success = await Promise.all(missing.map(add));
    await this.store.txn({ kind: "txn", compares: [], success, failure: [] }, { harmless: true });
  }

  /** Whether the nodes refuse a name because it has partitions. They serve it if it had data before those. */
  private async isRefusedName(group: string): Promise<boolean> {
    if (parsePartition(group) !== null) return false;
    if ((await this.stored("present", null, 1, true, group + partitionMarker)).groups.length === 0) return false;
    const named = new StoreClient(this.store.cluster, { ...this.store.target, group });
    return (await named.query("status", { kind: "status" }).catch(ignoring("group_not_found"))) === undefined;
  }

  /**
   * Returns the epoch of the group that runs under this name. It is usually 0, but after a loss of the directory a
   * group that was created again can be missing too. The nodes need no call if their responses have generation 0,
   * because only a first group that was never recovered has that.
   */
  private async runningEpoch(group: string): Promise<number> {
    const { cluster, target } = this.store;
    if ((cluster.lastPosition(group)?.generation ?? 0) === 0) return 0;
    const newest = await readNewestStatus(cluster, { ...target, group }).catch(
      ignoring("group_deleted", "unavailable"),
    );
    return newest === undefined ? 0 : epochOf(newest.status.groupId);
  }

  private async stored(
    folder: Folder,
    after: string | null,
    limit: number,
    mayBeStale: boolean,
    start = "",
  ): Promise<GroupPage> {
    const prefix = directoryKey(folder, "");
    const last = after === null ? null : directoryKey(folder, after);
    const query = listQuery({ prefix: directoryKey(folder, start), after: last, limit, keysOnly: true });
    // Only a cron trigger reads this folder. It need not wake the system group each time.
    const consistency = folder === "unfinished" || mayBeStale ? "stale" : "linearizable";
    const { items, next } = await this.store.query("list", query, { consistency });
    const nameIn = (key: Uint8Array): string => decoder.decode(key.subarray(prefix.length));
    // 0.2.0 has registered invalid names, too.
    return { groups: items.map(({ key }) => nameIn(key)).filter(isIdentifier), next: next && nameIn(next) };
  }
}

export const directoryPrefix = encoder.encode("groups/");

/** Adds a key of the system group to the entry of its group. Returns false if it is not a key of the directory. */
export function addToEntries(entries: Map<string, GroupEntry>, key: Uint8Array, value: Uint8Array | null): boolean {
  const [, name, group = ""] = /^groups\/(\w+)\/(.+)$/.exec(decoder.decode(key)) ?? [];
  const folder = folders.find((one) => one === name);
  const json = value && parseJson(value);
  if (folder === undefined || !isIdentifier(group) || !isObject(json)) return false;
  if (!Number.isSafeInteger(json["epoch"] ?? (folder === "present" ? 0 : null))) return false;
  entries.set(group, { present: null, deleted: null, unfinished: null, ...entries.get(group), [folder]: json });
  return true;
}
