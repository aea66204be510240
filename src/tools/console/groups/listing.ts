/**
 * Collects the groups of all kinds in one list, without a call to any of them.
 *
 * The store's directory has its groups. The registry of each class has its objects or state machines. The bucket has
 * their backups, also those of objects that are deleted or belong to an earlier deployment.
 */

import type { Backup, ObjectClass, ObjectIdentity, ObjectSummary, RaftAdmin } from "../../../client/index.ts";
import { messageOf } from "../problems.ts";

export interface Listed {
  /** As the health reports have it, such as `USER/sha256.1f…`. */
  readonly id: string;
  /** As the application has it, such as `USER/ada@example.com`. It is also the address of the group's page. */
  readonly name: string;
  /** Null for a group of the store. */
  readonly binding: string | null;
  readonly state: ObjectSummary["state"];
  readonly lastBackup?: string | undefined;
  readonly hasFailedBackup?: boolean;
  readonly hasFailingWork?: boolean;
}

export interface GroupListing {
  readonly groups: readonly Listed[];
  /** Whether a source has more groups than were read. */
  readonly isCut: boolean;
  /** A sentence for each source that could not be read. */
  readonly gaps: readonly string[];
}

const limit = 1000;
const maxAsked = 20;

/** One source that fails must not hide the others. @param isWhole whether to read more than one page of each source */
export async function readListing(admin: RaftAdmin, hasStore: boolean, isWhole: boolean): Promise<GroupListing> {
  const gaps = new Set<string>();
  let isCut = false;
  const read = async <Item>(
    what: string,
    page: (after?: string) => Promise<readonly [readonly Item[], string | null]>,
  ): Promise<Item[]> => {
    const all: Item[] = [];
    try {
      for (let after: string | null | undefined; after !== null;) {
        const [items, next] = await page(after);
        all.push(...items);
        isCut ||= !isWhole && next !== null;
        after = isWhole ? next : null;
      }
    } catch (error) {
      gaps.add(`${what} can't be listed now. ${messageOf(error)}`);
    }
    return all;
  };
  const ofStore = (deleted: boolean): Promise<Listed[]> =>
    read("The groups of the store", async (after) => {
      const { groups, cursor } = await admin.listGroups({ limit, deleted, cursor: after });
      const state = deleted ? "deleted" : "present";
      return [groups.map(({ group }): Listed => ({ id: group, name: group, binding: null, state })), cursor];
    });
  const ofBucket = (one: ObjectClass): Promise<Listed[]> =>
    read(`The backups of ${one.class}`, async (after) => {
      const { objects, next } = await admin.listObjects(one.class, { limit, after });
      return [objects.flatMap((object) => savedObject(one, object)), next];
    });
  const [deployment] = await read("The backups of objects", async () => [[await admin.listClasses()], null]);
  const { has_bucket: hasBucket = false, classes = [] } = deployment ?? {};
  const [registered, ...others] = await Promise.all([
    read("Objects and state machines", async (after) => {
      const { groups, next, missing } = await admin.listRegisteredGroups({ limit, after, names: !hasBucket });
      for (const binding of missing) gaps.add(`The groups of ${binding} can't be listed now.`);
      return [groups, next];
    }),
    hasStore && hasBucket ? ofStore(true).then((all) => withBackups(admin, all)) : [],
    hasStore ? ofStore(false) : [],
    ...classes.map(ofBucket),
  ]);
  const byName = new Map(others.flat().map((one) => [one.id, one]));
  for (const { group, name, work } of registered) {
    const [binding = "", own = ""] = boundName(group).split("/");
    const known = identity(binding, { group: own, name });
    const saved = byName.get(known.id);
    const state = saved?.state === "moved" ? "moved" : "present";
    byName.set(known.id, {
      ...known,
      ...saved,
      ...(known.name !== known.id && known),
      state,
      hasFailingWork: work !== null,
    });
  }
  const rank = ({ binding }: Listed): number => Number(binding !== null);
  const groups = [...byName.values()].toSorted(
    (one, other) => rank(one) - rank(other) || collator.compare(one.name, other.name),
  );
  return { groups, isCut, gaps: [...gaps] };
}

/**
 * Keeps the deleted groups that can be restored. Each takes a call, so those beyond the first stay in the list unasked,
 * as do those whose call fails.
 */
async function withBackups(admin: RaftAdmin, deleted: readonly Listed[]): Promise<Listed[]> {
  const asked = deleted.slice(0, maxAsked).map(async (one) => {
    const { backups } = await admin
      .request(`/v1/groups/${one.name}/backups`, { query: { former: true } })
      .then((response) => response.json() as Promise<{ readonly backups?: readonly Backup[] }>)
      .catch(() => ({ backups: undefined }));
    return backups?.length === 0 ? [] : [{ ...one, lastBackup: backups?.[0]?.until }];
  });
  return [...(await Promise.all(asked)).flat(), ...deleted.slice(maxAsked)];
}

const collator = new Intl.Collator("en", { numeric: true });

/** The reports name a state machine that is bound as `RAFT_NODE` without its binding. */
export function boundName(group: string): string {
  return group.includes("/") ? group : `RAFT_NODE/${group}`;
}

function identity(binding: string, { name, group }: ObjectIdentity): Pick<Listed, "id" | "name" | "binding"> {
  // An address can't have a lone surrogate, and the API takes a name in the form of a hash for that hash.
  const isUsable = typeof name === "string" && name.isWellFormed() && !name.startsWith("sha256.");
  return { id: `${binding}/${group}`, name: `${binding}/${isUsable ? name : group}`, binding };
}

function savedObject({ class: binding, last_run: run }: ObjectClass, object: ObjectSummary): Listed[] {
  const { state, last_backup: last } = object;
  if (state === "deleted" && last === null) return [];
  const hasFailedBackup = run?.failures.some(({ group }) => group === object.group) === true;
  return [{ ...identity(binding, object), state, lastBackup: last?.time, hasFailedBackup }];
}
