/** Sets the marks that keep a group which has started empty closed during its restore, and that open it (`StartGate`). */

import { hasCode } from "../../../group/base/errors.ts";
import { StoreClient } from "../../service/store.ts";
import type { Target } from "../../../group/base/target.ts";
import type { GroupMarks } from "../../../node/protocol/membership.ts";
import { changeRecords } from "./target-records.ts";

/** Lets the calls of a restore reach a group that awaits it. */
export function forRestore(target: Target): Target {
  return { ...target, machine: "restore" };
}

/** Call it before a restore writes to an unused group. If the group refuses calls, it then does so until `reopen`. */
export async function keepClosed(store: StoreClient): Promise<void> {
  if (store.target.env.RAFT_BACKUPS === undefined) return;
  const asClient = new StoreClient(store.cluster, { ...store.target, machine: "store" });
  await asClient.query("status", { kind: "status" }).catch(async (error: unknown) => {
    if (!hasCode(error, "awaits_restore")) throw error;
    await changeRecords(store, ({ closed }: GroupMarks) => (closed === undefined ? { closed: 1 } : {}));
  });
}

export function reopen(store: StoreClient): Promise<void> {
  return changeRecords(store, ({ closed }: GroupMarks) => (closed === 1 ? { closed: 0 } : {}));
}

/** Opens a group without the keys of its backup. Returns false if it is open already. It needs no call to the bucket. */
export async function acceptEmpty(store: StoreClient): Promise<boolean> {
  const { start } = (await store.cluster.leaderStatus(store.target)).status;
  if (start === undefined) return false;
  const accepted = start === "unchecked" ? { closed: 0, acceptedMs: Date.now() } : { closed: 0 };
  await changeRecords(store, ({ closed }: GroupMarks) => (closed === 0 ? {} : accepted));
  return true;
}
