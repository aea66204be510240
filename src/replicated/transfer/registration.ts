/** Keeps an object's entry in the registry of its class up to date. */

import { ApiError } from "../../cluster/base/errors.ts";
import { Registry } from "../../cluster/objects/registry.ts";
import { callerOf } from "../../cluster/routing/transport/caller.ts";
import type { Target } from "../../cluster/access/target.ts";
import type { Env } from "../../env.ts";
import type { CallBudget } from "../../node/transport/call-budget.ts";
import { mayWrite } from "../../settings/format.ts";
import { BoundedMap } from "../../support/bounded-map.ts";
import { withTimeout } from "../../support/time.ts";
import type { BackupStanding, ReplicatedClass } from "../base/replicated-class.ts";
import { namespaceOf } from "../calls/fan-out.ts";
import { propose, read } from "../calls/object-calls.ts";
import { plainGroupOf } from "../calls/object-names.ts";
import { real } from "../sandbox/binding-values.ts";
import { encodeListedName, standingMethod } from "./change-notices.ts";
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
): ReplicatedClass["registrar"] {
  const bucket = bucketOf(env);
  if (bucket === undefined || isIndexGroup(group)) return undefined;
  return async ({ name, state, round }, noticeMs, confirmation) => {
    if (state === "absent") return false;
    const send = async (): Promise<void> => {
      const registry = Registry.of(bucket, env.RAFT_NODE);
      await registry.register({ group, name: plainGroupOf(group) ?? name, state });
      await registry.addNotice(registry.noticeOf(group, noticeMs, round));
    };
    const sendUntil = (signal: AbortSignal): Promise<void> =>
      new Promise((resolve, reject) => {
        signal.addEventListener("abort", reject);
        send().then(resolve, reject);
      });
    try {
      await node.budget.run("", () => withTimeout(bucketTimeoutMs, sendUntil));
      return await node.proposeHere(confirmation);
    } catch {
      // The log has the bucket's error, and the notice is still owed.
      return false;
    }
  };
}

export async function readStanding(
  target: Target,
  consistency: "linearizable" | "stale" = "linearizable",
): Promise<BackupStanding> {
  const result = await read(target, { method: standingMethod, args: [] }, consistency);
  if (result.kind !== "returned") {
    throw new ApiError("unavailable", "The object's leader runs an earlier release. Retry when the deploy is over.");
  }
  const standing = result.value as BackupStanding;
  return { ...standing, name: plainGroupOf(target.group) ?? standing.name };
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
    const standing = await readStanding(target);
    if (standing.isWrapped) named.set(namespace, null);
    else if (standing.name === null) await propose(target, encodeListedName(name));
  };
  target.keepAlive?.(offer().catch(() => groups.delete(target.group)));
}

/** A deletion does not depend on the bucket. If this fails, the list shows the object until it is deleted again. */
export async function registerDeletion(target: Target): Promise<void> {
  const bucket = bucketOf(target.env);
  if (bucket === undefined) return;
  try {
    const registry = Registry.of(bucket, namespaceOf(target));
    const known = await registry.entry(target.group);
    if (known !== undefined) await registry.register({ ...known, state: "deleted" });
  } catch {
    // The log has the bucket's error.
  }
}
