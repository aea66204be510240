/** Remembers a restore that replaces a lost group, so that a backup of its partial result does not take the place of its source. */

import { ignoring } from "../../cluster/base/errors.ts";
import type { Env } from "../../env.ts";
import { idempotencyWindowMs } from "../../kv/limits.ts";
import type { Archive, Restored } from "../archive/archive.ts";
import { deploymentOf } from "../archive/deployment.ts";

/** A restore must not fail for one of these records. */
const withoutRecord = ignoring("unavailable", "invalid_body");

/** Deployments can share a bucket. The end has an object of its own, because R2 takes one write a second to each. */
function nameOf(env: Env, event: "begun" | "finished"): string {
  return `in-place.${deploymentOf(env) ?? "local"}.${event}`;
}

export async function markBegun(archive: Archive, env: Env, begun: Restored): Promise<void> {
  await archive.putRestored(nameOf(env, "begun"), begun).catch(withoutRecord);
}

export async function markFinished(archive: Archive, env: Env): Promise<void> {
  const begun = await readUnfinished(archive, env);
  if (begun !== null) await archive.putRestored(nameOf(env, "finished"), begun).catch(withoutRecord);
}

/** Null once the restore can no longer be continued, because the group may have been in use since. */
export async function readUnfinished(archive: Archive, env: Env): Promise<Restored | null> {
  const begun = await archive.restored(nameOf(env, "begun")).catch(withoutRecord);
  if (!begun || begun.startMs < Date.now() - idempotencyWindowMs) return null;
  const finished = await archive.restored(nameOf(env, "finished")).catch(withoutRecord);
  return finished?.startMs === begun.startMs ? null : begun;
}

export function unfinishedWarning({ timeMs }: Restored): string {
  const cause = "A restore of this group has not finished, so its newest backup may lack keys.";
  return `${cause} To finish it, restore the group into itself with time=${new Date(timeMs).toISOString()}.`;
}
