/** Lets a replicated object or a group of a state machine start without the data that it has elsewhere (`StartCheck`). */

import { internalPath } from "../../node/protocol/calls.ts";
import { type ChangeRequest, isSettled } from "../../node/protocol/membership.ts";
import { awaitUpTo } from "../../support/time/time.ts";
import { BackupCatalog } from "../backups/catalog.ts";
import type { Target } from "../base/target.ts";
import { clientOf, namespaceOf } from "../client/binding-clients.ts";

const bucketTimeoutMs = 3000;

/** It is also the remedy for a bucket that fails, so it succeeds without one. */
export async function acceptAsEmpty(target: Target): Promise<void> {
  const [cluster, { env, group }] = [clientOf(target), target];
  if (!isSettled((await cluster.leaderStatus(target)).status.settings.marks)) {
    const change: ChangeRequest = { changes: [], force: false, marks: { closed: 0 } };
    await cluster.administer(target, internalPath.members, change);
  }
  if (env.RAFT_BACKUPS === undefined) return;
  const noted = BackupCatalog.of(env.RAFT_BACKUPS, namespaceOf(target))
    .putAccepted(group)
    .catch(() => undefined);
  await awaitUpTo(noted, bucketTimeoutMs);
}
