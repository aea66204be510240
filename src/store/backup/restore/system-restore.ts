/**
 * Keeps a restore or an import of the system group from bringing back rights that have ended.
 *
 * The system group has the directory of groups, the tokens and etcd's users. Suppose that it is backed up on Monday,
 * with a token for `shop`. On Tuesday `shop` is deleted, and another team creates a new `shop`, its "successor". If
 * Monday's keys were simply written back, the directory would describe the old group, and the old token could read the
 * new team's data.
 *
 * So restores and imports pass their entries through `SystemRestore`. It merges the saved directory into the current
 * one, so that no entry goes back. It also removes from the saved tokens and users the rights in each group that was
 * deleted since.
 *
 * A token may also have been revoked, rotated or narrowed on Tuesday. So a saved token, or a group's record of users,
 * is written only if the system group has never had it, as in a new deployment.
 */

import type { ClusterClient } from "../../../group/client/cluster-client.ts";
import { ApiError } from "../../../group/base/errors.ts";
import { addToEntries, directoryPrefix, type GroupEntry } from "../../service/system/groups/directory.ts";
import { readLife, reconcile, stageOf } from "../../service/system/groups/reconciliation.ts";
import type { StoreClient } from "../../service/store.ts";
import { defaultGroup, type Target } from "../../../group/base/target.ts";
import {
  decodeTokenRecord,
  tokenPrefix,
  type TokenRecord,
  withoutGroup,
} from "../../service/system/tokens/token-store.ts";
import { usersKey } from "../../service/system/users/user-record.ts";
import { isIdentifier, systemGroup } from "../../../support/settings/env.ts";
import type { Compare } from "../../model/model.ts";
import { keyHas, keysWithPrefix } from "../../model/operations.ts";
import { latin1FromBytes } from "../../model/key-text.ts";
import { encodeJson } from "../../../support/json/json.ts";
import { memberRecord } from "../../../node/protocol/membership.ts";
import { Archive } from "../archive/archive.ts";
import { hasContent, visitItems } from "../import/comparison.ts";
import type { DumpedEntry } from "../format/dump.ts";
import type { Entry } from "../format/entry.ts";
import { pagesOf } from "../export/export.ts";

const [groupsPrefix, usersPrefix] = [latin1FromBytes(directoryPrefix), latin1FromBytes(usersKey(""))];
/** The number of groups or tokens that are read at the same time. */
const maxAsked = 16;

interface Choices {
  readonly ifAbsent: boolean;
  /** Whether the caller wants the saved tokens and users even if they were revoked or changed since. */
  readonly revivesTokens: boolean;
}

const overtaken =
  "A group was deleted, or a token or user was changed, during this request. Retry the request, and it will skip them.";

/**
 * Adapts the entries of one restore or import of the system group. Such a restore does not roll back the other groups,
 * so the keys of the directory are merged instead of overwritten.
 */
export class SystemRestore {
  private readonly store: StoreClient;
  private readonly saved = new Map<string, GroupEntry>();
  private current = new Map<string, GroupEntry>();
  private readonly choices: Choices;
  /** The keys of the tokens and users that were revoked or changed since the backup, or may have been. */
  private readonly revoked = new Set<string>();
  /**
   * For each group in which a saved token or user has rights: whether the group's nodes or the bucket show that it was
   * deleted.
   */
  private readonly hasSuccessor = new Map<string, boolean>();
  /**
   * The tokens whose rights in a group would be withheld, but whose current record equals the saved one. A deletion of
   * that group would have changed the record, so these tokens keep their rights.
   */
  private readonly unchanged = new Set<string>();
  /** The groups whose rights are not restored. */
  private readonly withheld = new Set<string>();
  private isSettled = false;
  /** The export that the first entry of a dump belongs to. All other entries must belong to the same one. */
  private first: { readonly source: DumpedEntry["source"] } | undefined;

  private constructor(store: StoreClient, choices: Choices) {
    this.store = store;
    this.choices = choices;
  }

  /** Returns null unless the target is the system group. */
  static of(store: StoreClient, renamesKeys: boolean, choices: Choices): SystemRestore | null {
    if (store.target.group !== systemGroup) return null;
    if (renamesKeys) throw new ApiError("invalid_parameter", "prefix can't be used for the system group.");
    return new SystemRestore(store, choices);
  }

  /** Collects the backup's directory of groups from its entries, in `saved`. */
  read(entries: readonly Entry[]): void {
    for (const { key, value } of entries) if (addToEntries(this.saved, key, value)) this.isSettled = false;
  }

  /**
   * Reads the current directory, and updates the groups for which the saved directory has a later creation or deletion.
   *
   * @param merged the prefix of the directory's keys that may be updated. If it is null, nothing is updated
   */
  async settle(merged: Uint8Array | null): Promise<void> {
    if (this.isSettled) return;
    const { cluster, target } = this.store;
    await this.readDirectory();
    const { saved, current } = this;
    const isMerged = (group: string, entry: GroupEntry): boolean =>
      merged !== null &&
      `${groupsPrefix}${entry.deleted ? "deleted" : "present"}/${group}`.startsWith(latin1FromBytes(merged));
    const behind = [...saved].filter(
      ([group, entry]) => isMerged(group, entry) && stageOf(current.get(group) ?? {}) < stageOf(entry),
    );
    for (let from = 0; from < behind.length; from += maxAsked) {
      const merges = behind.slice(from, from + maxAsked).map(async ([group, entry]) => {
        current.set(group, await reconcile(cluster, { ...target, group }, entry));
      });
      await Promise.all(merges);
    }
    this.isSettled = true;
  }

  /**
   * Runs `read`, `settle`, `findSuccessors`, `spareRevoked` and `adapt` on the next entries of an import, whose dump can be read only
   * once. That works because an export has the directory before the tokens and users.
   */
  async take(entries: readonly DumpedEntry[], merged: Uint8Array | null): Promise<DumpedEntry[]> {
    if (!entries.every(isOfSystem)) {
      throw new ApiError("invalid_body", `${systemGroup} accepts only its own exports.`);
    }
    for (const { source } of entries) {
      // Tokens and users are checked against the directory that was saved with them, which must not come from another
      // export.
      if ((this.first ??= { source }).source === source) continue;
      throw new ApiError("invalid_body", `The file has several exports of ${systemGroup}. Import each by itself.`);
    }
    this.read(entries);
    if (entries.some(({ key }) => !latin1FromBytes(key).startsWith(groupsPrefix))) await this.settle(merged);
    await this.findSuccessors(entries, merged !== null);
    const extent = this.first?.source?.extent;
    const hasDirectory = extent === "all" || (extent === "range" && this.saved.size > 0);
    if (!hasDirectory) this.refuseSuccessors(entries);
    await this.spareRevoked(this.adapt(entries));
    return this.adapt(entries);
  }

  /**
   * Looks for successors of the groups in which these entries grant rights. The directory may not know a successor. If
   * the directory was lost, only the group's nodes know it, and in a new deployment only the bucket does. Call it after
   * `settle`.
   *
   * @param isListed whether to add the successors to the directory, so that later tokens count as theirs
   */
  async findSuccessors(entries: readonly Entry[], isListed: boolean): Promise<void> {
    const { cluster, target } = this.store;
    const bucket = target.env.RAFT_BACKUPS;
    const isOpen = (group: string): boolean => !this.hasSuccessor.has(group) && !this.wasDeletedSince(group);
    const groups = [...new Set(entries.flatMap(groupsGrantedBy))].filter(isOpen);
    for (let from = 0; from < groups.length; from += maxAsked) {
      const searches = groups.slice(from, from + maxAsked).map(async (group) => {
        const entry = this.saved.get(group);
        // If the directory learned of that deletion only later, it would end the rights that are restored now.
        if (isListed && entry !== undefined && stageOf(entry) > Math.max(0, stageOf(this.current.get(group) ?? {}))) {
          this.current.set(group, await reconcile(cluster, { ...target, group }, entry));
        }
        const saved = Math.max(0, Math.floor(stageOf(entry ?? {}) / 2));
        const archive = bucket && new Archive(bucket, group, { epoch: saved, isCertain: false });
        const [archived = 0, running] = await Promise.all([archive?.lastEpoch(), this.epochOfNodes(group, isListed)]);
        const epoch = Math.max(archived, running ?? 0);
        const successor = { present: { epoch }, deleted: null, unfinished: null };
        // This successor has been in use, so the present rights can be its own.
        if (epoch > saved && isListed) await reconcile(cluster, { ...target, group }, successor, false);
        this.hasSuccessor.set(group, epoch > saved || running === null);
      });
      await Promise.all(searches);
    }
    const narrowed = entries.filter((entry) => this.lostBy(entry).length > 0);
    await visitItems(this.store, narrowed, (entry, item) => {
      if (item !== null && hasContent(item, entry)) this.unchanged.add(latin1FromBytes(entry.key));
    });
  }

  /**
   * A group may be deleted or a token revoked between `adapt` and the write. Throws if that has happened to these entries.
   * Otherwise returns for each list the compares that fail if it happens from now on.
   */
  async guard(lists: readonly (readonly Entry[])[]): Promise<readonly (readonly Compare[])[]> {
    const { revision } = await this.store.query("status", { kind: "status" });
    await this.readDirectory();
    const directory = keysWithPrefix(directoryPrefix);
    const isUnchanged: Compare = { ...directory, target: "mod", result: "less", operand: revision + 1 };
    const guards: Compare[][] = [];
    for (const entries of lists) {
      const records = await this.spareRevoked(entries);
      const adapted = this.adapt(entries);
      if (entries.some((entry, at) => entry !== adapted[at])) throw new ApiError("precondition_failed", overtaken);
      guards.push([isUnchanged, ...records]);
    }
    return guards;
  }

  /**
   * Leaves out the tokens and users that were revoked or changed since they were saved. Returns compares that hold while
   * the others stay as they are.
   *
   * @param entries the result of `adapt`
   */
  async spareRevoked(entries: readonly Entry[]): Promise<readonly Compare[]> {
    const { ifAbsent, revivesTokens } = this.choices;
    const records = entries.filter(isCredential);
    if (records.length === 0 || (revivesTokens && !ifAbsent)) return [];
    const compares: Compare[] = [];
    const missing: Uint8Array[] = [];
    await visitItems(this.store, records, (entry, item) => {
      compares.push(keyHas(entry.key, "mod", item?.modRevision ?? 0));
      if (item === null) missing.push(entry.key);
      else if (!ifAbsent && !hasContent(item, entry)) this.revoked.add(latin1FromBytes(entry.key));
    });
    const unknown: Uint8Array[] = [];
    for (let from = 0; from < missing.length; from += maxAsked) {
      const reads = missing.slice(from, from + maxAsked).map(async (key) => {
        const query = { kind: "history", key, before: 0, limit: 1, withValues: false } as const;
        const [last] = (await this.store.query("history", query)).items;
        if (last?.version === 0) this.revoked.add(latin1FromBytes(key));
        else unknown.push(key);
      });
      await Promise.all(reads);
    }
    // After a compaction, a revoked token looks like one that the group has never had.
    if (
      unknown.length > 0 &&
      !revivesTokens &&
      (await this.store.query("status", { kind: "status" })).compactRevision > 1
    ) {
      for (const key of unknown) this.revoked.add(latin1FromBytes(key));
    }
    return compares;
  }

  /** The groups that exist after `settle`. */
  get groups(): readonly string[] {
    return [...new Set([defaultGroup, ...[...this.current].flatMap(([group, { present }]) => (present ? group : []))])];
  }

  /** The fields of a response that name what was left out. */
  get omissionsJson(): { readonly revoked?: number; readonly deleted_groups?: readonly string[] } {
    return {
      ...(this.revoked.size > 0 && { revoked: this.revoked.size }),
      ...(this.withheld.size > 0 && { deleted_groups: [...this.withheld].sort() }),
    };
  }

  /** Whether the restore neither writes nor deletes this key. */
  spares(key: Uint8Array): boolean {
    const text = latin1FromBytes(key);
    if (text.startsWith(groupsPrefix) || this.revoked.has(text) || this.unchanged.has(text)) return true;
    return this.hasFormerUsers(key);
  }

  /** The entries as they are to be written. */
  adapt<Kind extends Entry>(entries: readonly Kind[]): Kind[] {
    const users = entries.filter(({ key }) => this.hasFormerUsers(key));
    for (const group of users.flatMap(groupsGrantedBy)) this.withheld.add(group);
    return entries
      .filter(({ key }) => !this.spares(key))
      .map((entry) => {
        const [record, lost] = [tokenIn(entry), this.lostBy(entry)];
        for (const group of lost) this.withheld.add(group);
        if (record === undefined || lost.length === 0) return entry;
        return { ...entry, value: encodeJson(lost.reduce(withoutGroup, record)) };
      });
  }

  private hasFormerUsers(key: Uint8Array): boolean {
    const text = latin1FromBytes(key);
    return text.startsWith(usersPrefix) && this.wasDeletedSince(text.slice(usersPrefix.length));
  }

  /** Returns the groups that are removed from a saved token. */
  private lostBy(entry: Entry): readonly string[] {
    // The deletion may have been unfinished at the backup, or a successor may have been deleted since without a trace.
    const isLost = (group: string): boolean => Boolean(this.saved.get(group)?.deleted) || this.wasDeletedSince(group);
    return tokenIn(entry)?.groups.filter(isLost) ?? [];
  }

  /**
   * Returns the epoch that the group's nodes report, or null if they have deleted the group. Throws an `ApiError` if
   * none responds.
   */
  private async epochOfNodes(group: string, mayCreate: boolean): Promise<number | null> {
    // A call would create the nodes of a group that was never used.
    const isListed = Boolean(this.current.get(group)?.present ?? (mayCreate && this.saved.get(group)?.present));
    if (group === defaultGroup) return 0;
    const [{ cluster }, target] = [this.store, { ...this.store.target, group }];
    const { epoch, hasDeleted } = isListed
      ? await readLife(cluster, target)
      : { epoch: await recordedEpoch(cluster, target), hasDeleted: false };
    if (epoch >= 0) return epoch;
    if (hasDeleted) return null;
    throw new ApiError(
      "unavailable",
      `No node of ${group} responds, so it is unknown whether its tokens and users still apply.`,
    );
  }

  /** Only a whole export shows which of the groups of one name its tokens and users belong to. */
  private refuseSuccessors(entries: readonly Entry[]): void {
    const group = entries
      .flatMap(groupsGrantedBy)
      .find((name) => this.hasSuccessor.get(name) === true || (this.current.get(name)?.present?.epoch ?? 0) > 0);
    if (group === undefined) return;
    throw new ApiError(
      "invalid_body",
      `The group ${group} was deleted and created again, and a part of an export does not show which one its tokens and users ` +
        "belong to. Import a whole export, or restore from the bucket with only.",
    );
  }

  private async readDirectory(): Promise<void> {
    const current = new Map<string, GroupEntry>();
    for await (const items of pagesOf(this.store, directoryPrefix)) {
      for (const { key, value } of items) addToEntries(current, key, value);
    }
    this.current = current;
  }

  private wasDeletedSince(group: string): boolean {
    if (this.hasSuccessor.get(group) === true) return true;
    return stageOf(this.current.get(group) ?? {}) > Math.max(0, stageOf(this.saved.get(group) ?? {}));
  }
}

/** The founders of a successor note its epoch in the record of members. -1 if that does not respond. */
async function recordedEpoch(cluster: ClusterClient, target: Target): Promise<number> {
  const record = await cluster.askNode(target, memberRecord.node, memberRecord.path, []);
  return record.kind === "answer" ? record.position.generation : -1;
}

function isCredential({ key, value }: Entry): boolean {
  return value !== null && [tokenPrefix, usersPrefix].some((prefix) => latin1FromBytes(key).startsWith(prefix));
}

function tokenIn({ key, value }: Entry): TokenRecord | undefined {
  return value !== null && latin1FromBytes(key).startsWith(tokenPrefix) ? decodeTokenRecord(value) : undefined;
}

/**
 * The groups in which an entry grants rights: those that a token names, or the group of a record of users. A token's
 * patterns are left out, because they are meant for later groups too.
 */
function groupsGrantedBy({ key, value }: Entry): readonly string[] {
  const text = latin1FromBytes(key);
  if (value === null) return [];
  if (text.startsWith(tokenPrefix)) return decodeTokenRecord(value)?.groups.filter(isIdentifier) ?? [];
  return text.startsWith(usersPrefix) ? [text.slice(usersPrefix.length)].filter(isIdentifier) : [];
}

/** Lines without the first line of their export show their group only by their keys. */
function isOfSystem({ key, source }: DumpedEntry): boolean {
  if (source?.group !== undefined) return source.group === systemGroup;
  return [groupsPrefix, usersPrefix, tokenPrefix].some((prefix) => latin1FromBytes(key).startsWith(prefix));
}
