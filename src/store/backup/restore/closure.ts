/** Sets the marks that keep an empty group closed during its restore, and that open it (`StartGate`). */

import { ignoring } from "../../../group/base/errors.ts";
import { StoreClient } from "../../service/store.ts";
import type { Target } from "../../../group/base/target.ts";
import type { GroupMarks } from "../../../node/protocol/membership.ts";
import { changeRecords } from "./target-records.ts";

/** Lets the calls of a restore reach a group that awaits it. */
export function forRestore(target: Target): Target {
  return { ...target, machine: "restore" };
}

/**
 * Call it before a restore writes to an unused group. The group then refuses other calls until `reopen`, because they would
 * miss keys, and the restore would replace their writes. Only a group that serves, and is given one prefix among others,
 * stays open.
 *
 * @param isNew whether the restore creates the group
 */
export async function keepClosed(store: StoreClient, isWhole: boolean, isNew: boolean): Promise<void> {
  const asClient = new StoreClient(store.cluster, { ...store.target, machine: "store" });
  const serves = async (): Promise<boolean> =>
    (await asClient.query("status", { kind: "status" }).catch(ignoring("awaits_restore"))) !== undefined;
  const awaitsPrefix = !isWhole && (await serves());
  if (awaitsPrefix && !isNew) return;
  await changeRecords(store, ({ closed }: GroupMarks) =>
    closed === 1 ? {} : { closed: 1, awaitsPrefix: Number(awaitsPrefix) },
  );
}

/** @param isWhole false if only a prefix has been restored */
export function reopen(store: StoreClient, isWhole = true): Promise<void> {
  return changeRecords(store, ({ closed, awaitsPrefix }: GroupMarks) =>
    closed === 1 && (isWhole || awaitsPrefix === 1) ? { closed: 0 } : {},
  );
}

/** Opens a group without the keys of its backup. Returns false if it is open already. It needs no call to the bucket. */
export async function acceptEmpty(store: StoreClient): Promise<boolean> {
  const { start } = (await store.cluster.leaderStatus(store.target)).status;
  if (start === undefined) return false;
  const accepted = start === "unchecked" ? { closed: 0, acceptedMs: Date.now() } : { closed: 0 };
  await changeRecords(store, ({ closed }: GroupMarks) => (closed === 0 ? {} : accepted));
  return true;
}
