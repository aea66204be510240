/**
 * Keeps an object's entry in the catalog of its class up to date.
 *
 * A Worker can't list the objects of a class, so the cron trigger that makes backups would not know of them. The R2
 * bucket of the backups therefore has a "catalog" for each class, with one entry for each object. An object also puts
 * a "notice" there at its first change after a backup. That is a key which asks the next trigger to back it up
 * (docs/internals/object-backups.md).
 */

import { CatalogNotifier } from "../../node/catalog/notifier.ts";
import { callerOf } from "../../group/routing/transport/caller.ts";
import type { Target } from "../../group/base/target.ts";
import type { Env } from "../../support/settings/env.ts";
import type { CallBudget } from "../../node/transport/call-budget.ts";
import { BoundedMap } from "../../support/memory/bounded-map.ts";
import { backupStatusMethod, type BackupStatus, type ChangeNotifier } from "../base/replicated-class.ts";
import { namespaceOf } from "../../group/client/binding-clients.ts";
import { propose, read } from "../calls/object-calls.ts";
import { isRehearsalGroup, plainGroupOf } from "../calls/object-names.ts";
import { real } from "../sandbox/binding-values.ts";
import { encodeListedName } from "./change-notices.ts";
import { isIndexGroup } from "../calls/id-index.ts";
import { returnedIn } from "../codec/call-codec.ts";

const maxNamed = 2000;
/**
 * For each class, the groups that `offerName` has already checked in this isolate, up to `maxNamed`. Null for a class
 * from `replicate()`, which needs no check, because its objects refuse all calls until a caller has sent their name.
 */
const named = new WeakMap<object, BoundedMap<string, true> | null>();

export function bucketOf(env: Env): R2Bucket | undefined {
  return env.RAFT_BACKUPS && real(env.RAFT_BACKUPS);
}

/**
 * Returns the calls by which a node keeps its object registered. Returns undefined without a usable bucket, and for the
 * library's own groups that look up ids or rehearse a restore, which have no backups.
 */
export function notifierOf(
  env: Env,
  group: string,
  node: { readonly budget: CallBudget; proposeHere(command: Uint8Array): Promise<boolean> },
): ChangeNotifier | undefined {
  const bucket = bucketOf(env);
  if (bucket === undefined || isIndexGroup(group) || isRehearsalGroup(group)) return undefined;
  const notifier = new CatalogNotifier(bucket, env.RAFT_NODE, node.budget);
  const send = async (call: "notify" | "verify", status: BackupStatus, wasSaved: boolean): Promise<boolean> => {
    const { name, state, round, noticeMs } = status;
    if (state === "absent") return true;
    return await notifier[call]({
      entry: { group, name: plainGroupOf(group) ?? name, state },
      round,
      noticeMs,
      wasSaved,
    });
  };
  return {
    notify: async (backupStatus, wasSaved, noticeMs, confirmation) =>
      (await send("notify", { ...backupStatus, noticeMs }, wasSaved)) &&
      (await node.proposeHere(confirmation).catch(() => false)),
    verify: (backupStatus, wasSaved) => send("verify", backupStatus, wasSaved),
  };
}

export async function readBackupStatus(
  target: Target,
  consistency: "linearizable" | "stale" = "linearizable",
): Promise<BackupStatus> {
  const result = await read(target, { method: backupStatusMethod, args: [] }, consistency);
  const backupStatus = returnedIn(result) as BackupStatus;
  return { ...backupStatus, name: plainGroupOf(target.group) ?? backupStatus.name };
}

/**
 * Gives an object its name, so that the catalog can list it. A name such as "user:1" can't be the name of a group, so
 * the group has its hash instead, and a `Replicated` object that 0.9.0 or a restore has created can lack the name. So
 * after a call, each isolate checks once in the background whether the object has it, and otherwise sends it.
 */
export function offerName(target: Target, name: string): void {
  if (bucketOf(target.env) === undefined || callerOf(target).isNode) return;
  const namespace = namespaceOf(target);
  const groups = named.getOrInsertComputed(namespace, () => new BoundedMap(maxNamed));
  if (!groups || groups.has(target.group)) return;
  groups.set(target.group, true);
  const offer = async (): Promise<void> => {
    const backupStatus = await readBackupStatus(target);
    if (backupStatus.isWrapped) named.set(namespace, null);
    else if (backupStatus.name === null) await propose(target, encodeListedName(name));
  };
  target.keepAlive?.(offer().catch(() => groups.delete(target.group)));
}
