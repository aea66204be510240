/** Keeps an object's entry in the registry of its class up to date. */

import { ignoringLock, isLocked } from "../../cluster/base/bucket.ts";
import { ApiError } from "../../cluster/base/errors.ts";
import { Registry } from "../../cluster/objects/registry.ts";
import { callerOf } from "../../cluster/routing/transport/caller.ts";
import type { Target } from "../../cluster/access/target.ts";
import type { Env } from "../../env.ts";
import type { CallBudget } from "../../node/transport/call-budget.ts";
import { mayWrite } from "../../settings/format.ts";
import { BoundedMap } from "../../support/bounded-map.ts";
import { withTimeout } from "../../support/time.ts";
import type { BackupStatus, Registrar } from "../base/replicated-class.ts";
import { namespaceOf } from "../calls/fan-out.ts";
import { propose, read } from "../calls/object-calls.ts";
import { plainGroupOf } from "../calls/object-names.ts";
import { real } from "../sandbox/binding-values.ts";
import { encodeListedName, backupStatusMethod } from "./change-notices.ts";
import { isIndexGroup } from "../calls/id-index.ts";

/** A call of R2 can't be aborted, but one that hangs must not prevent the next attempt. */
const bucketTimeoutMs = 15_000;
const maxNamed = 2000;
/** The groups of each class that have their name. Null for a wrapped class, whose objects ask for it. */
const named = new WeakMap<object, BoundedMap<string, true> | null>();

/** Earlier releases write without clearing the mark of a backup, so objects register only once a rollback is ruled out. */
function bucketOf(env: Env): R2Bucket | undefined {
  return env.RAFT_BACKUPS !== undefined && mayWrite(env, "0.5") ? real(env.RAFT_BACKUPS) : undefined;
}

export function registrarOf(
  env: Env,
  group: string,
  node: { readonly budget: CallBudget; proposeHere(command: Uint8Array): Promise<boolean> },
): Registrar | undefined {
  const bucket = bucketOf(env);
  if (bucket === undefined || isIndexGroup(group)) return undefined;
  /** The log has the bucket's error, and the object tries again. */
  const attempt = (work: (registry: Registry) => Promise<void>): Promise<boolean> => {
    const workUntil = (signal: AbortSignal): Promise<void> =>
      new Promise((resolve, reject) => {
        signal.addEventListener("abort", reject);
        work(Registry.of(bucket, env.RAFT_NODE)).then(resolve, reject);
      });
    return node.budget
      .run("", () => withTimeout(bucketTimeoutMs, workUntil))
      .then(
        () => true,
        () => false,
      );
  };
  return {
    notify: async (backupStatus, wasSaved, noticeMs, confirmation) =>
      (await attempt((registry) => notify(registry, group, { ...backupStatus, noticeMs }, wasSaved))) &&
      (await node.proposeHere(confirmation).catch(() => false)),
    verify: (backupStatus, wasSaved) =>
      attempt(async (registry) => {
        if (!(await isCovered(registry, group, backupStatus))) await notify(registry, group, backupStatus, wasSaved);
      }),
  };
}

async function notify(registry: Registry, group: string, backupStatus: BackupStatus, wasSaved: boolean): Promise<void> {
  const { name, state, round, noticeMs } = backupStatus;
  if (state === "absent") return;
  // The backup that follows the notice updates the entry too, and reports a lock.
  const wasKnown = await registry.register({ group, name: plainGroupOf(group) ?? name, state }).catch(ignoringLock);
  await registry.addNotice(registry.noticeOf(group, noticeMs ?? Math.floor(Date.now()), round));
  if (wasSaved && wasKnown === false) await registry.addLoss();
}

/** Whether the bucket has the object's last backup, or the notice that leads to its next one. */
async function isCovered(registry: Registry, group: string, { noticeMs, round }: BackupStatus): Promise<boolean> {
  if (noticeMs !== null) return await registry.has(registry.noticeOf(group, noticeMs, round).key);
  const entry = await registry.entry(group);
  return entry !== undefined && (await registry.hasLastBackup(entry));
}

export async function readBackupStatus(
  target: Target,
  consistency: "linearizable" | "stale" = "linearizable",
): Promise<BackupStatus> {
  const result = await read(target, { method: backupStatusMethod, args: [] }, consistency);
  if (result.kind !== "returned") {
    throw new ApiError("unavailable", "The object's leader runs an earlier release. Retry when the deploy is over.");
  }
  const backupStatus = result.value as BackupStatus;
  return { ...backupStatus, name: plainGroupOf(target.group) ?? backupStatus.name };
}

/** A `Replicated` object knows only the hash of a name such as "user:1". Each isolate checks that once, after a call. */
export function offerName(target: Target, name: string): void {
  if (bucketOf(target.env) === undefined || callerOf(target).isNode) return;
  const namespace = namespaceOf(target);
  if (!named.has(namespace)) named.set(namespace, new BoundedMap(maxNamed));
  const groups = named.get(namespace);
  if (!groups || groups.has(target.group)) return;
  groups.set(target.group, true);
  const offer = async (): Promise<void> => {
    const backupStatus = await readBackupStatus(target);
    if (backupStatus.isWrapped) named.set(namespace, null);
    else if (backupStatus.name === null) await propose(target, encodeListedName(name));
  };
  target.keepAlive?.(offer().catch(() => groups.delete(target.group)));
}

/** A deletion does not depend on the bucket. If this fails, the list shows the object until it is deleted again. */
export async function registerDeletion(target: Target): Promise<void> {
  const bucket = bucketOf(target.env);
  if (bucket === undefined) return;
  const registry = Registry.of(bucket, namespaceOf(target));
  try {
    const known = await registry.entry(target.group);
    if (known !== undefined) await registry.register({ ...known, state: "deleted" });
  } catch (error) {
    // Each trigger then tries again. The log has any other error of the bucket.
    if (isLocked(error)) await registry.addFailure(target.group, (error as Error).message).catch(() => undefined);
  }
}
