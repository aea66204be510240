/**
 * Makes a node's calls to the catalog in the bucket (docs/internals/object-backups.md).
 *
 * A replicated object or a state machine registers there, and puts a notice at its first change after a backup, which asks
 * the next trigger for another one. Each kind decides by itself when such a call is due.
 */

import { withTimeout } from "../../support/time/time.ts";
import { ignoringLock } from "../../support/platform/bucket-calls.ts";
import { type ObjectEntry, CatalogEntries, catalogIdOf } from "./entries.ts";
import { log } from "../metrics/log-lines.ts";

/** `round` and `noticeMs` make the key of the group's notice. The time is null until the bucket has that notice. */
export interface NoticeState {
  readonly entry: ObjectEntry;
  readonly round: number;
  readonly noticeMs: number | null;
  /** Whether a backup has begun before. */
  readonly wasSaved: boolean;
}

/** The pauses between the attempts at a notice. */
export const noticePauseMs = { first: 20_000, max: 3_600_000 } as const;
/** How often a group in use checks that the bucket still has its keys. A lifecycle rule or an operator can have deleted them. */
export const verifyEveryMs = 600_000;
/**
 * How long a node waits for the bucket. A call of R2 can't be aborted, so the node only stops waiting for it. Otherwise
 * one call that hangs would prevent all further attempts.
 */
const bucketTimeoutMs = 15_000;

/** Each method returns false if it fails or times out. The log has the bucket's error, and the node retries. */
export class CatalogNotifier {
  private readonly open: () => CatalogEntries;
  private readonly budget: { run(callee: string, call: () => Promise<void>): Promise<void> };

  constructor(bucket: R2Bucket, namespace: DurableObjectNamespace, budget: CatalogNotifier["budget"]) {
    this.open = () => new CatalogEntries(bucket, catalogIdOf(namespace), logged);
    this.budget = budget;
  }

  /** Stores the entry and the notice. */
  notify(state: NoticeState): Promise<boolean> {
    return this.attempt((catalog) => notify(catalog, state));
  }

  /** Asks for a backup if the bucket has lost the entry, the notice or the last backup. */
  verify(state: NoticeState): Promise<boolean> {
    return this.attempt(async (catalog) => {
      if (!(await isCovered(catalog, state))) await notify(catalog, state);
    });
  }

  private attempt(work: (catalog: CatalogEntries) => Promise<void>): Promise<boolean> {
    const workUntil = (signal: AbortSignal): Promise<void> =>
      new Promise((resolve, reject) => {
        signal.addEventListener("abort", reject);
        work(this.open()).then(resolve, reject);
      });
    return this.budget
      .run("", () => withTimeout(bucketTimeoutMs, workUntil))
      .then(
        () => true,
        () => false,
      );
  }
}

function logged(error: unknown): never {
  log({ event: "bucket_failed", reason: String(error) });
  throw error;
}

/** If the entry of a saved group is missing, keys have been deleted from the bucket. The health report shows that loss. */
async function notify(catalog: CatalogEntries, { entry, round, noticeMs, wasSaved }: NoticeState): Promise<void> {
  // A bucket lock can refuse to overwrite the entry. We ignore that here, because the backup that follows the notice
  // updates the entry too, and reports the lock.
  const wasKnown = await catalog.register(entry).catch(ignoringLock);
  await catalog.addNotice(catalog.noticeOf(entry.group, noticeMs ?? Math.floor(Date.now()), round));
  if (wasSaved && wasKnown === false) await catalog.addLoss();
}

/** Whether the bucket has the group's last backup, or the notice that leads to its next one. */
async function isCovered(
  catalog: CatalogEntries,
  { entry: { group }, noticeMs, round }: NoticeState,
): Promise<boolean> {
  if (noticeMs !== null) return await catalog.has(catalog.noticeOf(group, noticeMs, round).key);
  const entry = await catalog.entry(group);
  return entry !== undefined && (await catalog.hasLastBackup(entry));
}
