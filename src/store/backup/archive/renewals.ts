/**
 * Records the renewals of leases, which have no revision and so are not among the changes of keys.
 *
 * A key that was saved with ten minutes left may still exist a day later, because its lease has been renewed. If a
 * restore knew only the saved expiry, it would drop that key. So a run that continues a backup also stores the "terms",
 * the TTL and the expiry, of the leases that were granted or renewed since the last run.
 */

import { encodeBase64Url } from "../../../support/bytes/base64.ts";
import { type Ask, type Found, foundIn } from "../../service/answers.ts";
import type { LeaseId } from "../../model/model.ts";
import type { RenewedLease } from "../../model/query-model.ts";
import { parseJson } from "../../../support/json/json.ts";
import { type Archive, damaged } from "./archive.ts";
import { type Backup, lagGrowthMs, lastOf, lastReading } from "./backup.ts";
import type { Terms } from "../format/entry.ts";
import type { Present } from "./present.ts";

const renewalsFormat = 1;
/**
 * If the cluster time has fallen behind the wall clock by more than this since the last run, the group has had an
 * outage. A smaller difference may be a slow round trip.
 */
const minOutageMs = 1000;

/**
 * One lease in a bucket object with renewals. Each line after the header has this form. `name` comes from
 * `nameOfLease`.
 */
type RenewalLine = readonly [name: string, ttlMs: number, expiresAtMs: number];

/**
 * Returns the name of a lease in a backup. The lease behind a single key's TTL has no id there, so it is named after
 * the key.
 */
export function nameOfLease(lease: LeaseId | null, key: Uint8Array): string {
  return lease ?? `key ${encodeBase64Url(key)}`;
}

/**
 * The cluster time up to which a backup has all renewals. Before the first object with renewals, that is the time of
 * the copy's revision, because the copy has read the leases after it.
 */
function renewedUntilMs({ renewals, stampMs }: Backup): number {
  return renewals.at(-1)?.toMs ?? stampMs ?? 0;
}

/** The time up to which the bucket has lost no object with renewals. Endless if it has lost none. */
export function renewalsIntactUntilMs({ renewals, stampMs, timeMs }: Backup): number {
  const gap = renewals.findIndex(({ fromMs }, at) => fromMs !== (renewals[at - 1]?.toMs ?? stampMs ?? 0));
  return gap < 0 ? Number.POSITIVE_INFINITY : (renewals[gap - 1]?.timeMs ?? timeMs);
}

/** Yields the pages of the leases that were granted or renewed after the cluster time `sinceMs`. */
async function* pagesSince(ask: Ask, sinceMs: number): AsyncGenerator<Found<"renewals">, void> {
  let after: LeaseId | null = null;
  do {
    const page: Found<"renewals"> = foundIn("renewals", await ask({ kind: "renewals", sinceMs, after }));
    yield page;
    after = page.next;
  } while (after !== null);
}

/** The cluster time of the last command that a node has applied. */
export async function readAppliedMs(ask: Ask): Promise<number> {
  return foundIn("renewals", await ask({ kind: "renewals", sinceMs: Number.MAX_SAFE_INTEGER, after: null })).appliedMs;
}

export async function hasNewRenewals(ask: Ask, backup: Backup): Promise<boolean> {
  for await (const { leases } of pagesSince(ask, renewedUntilMs(backup))) if (leases.length > 0) return true;
  return false;
}

/**
 * Stores the terms of the leases that were granted or renewed since the backup, if there are any.
 *
 * An outage stops the cluster time, and so prolongs all leases. A restore detects that from `lagMs`, how far the
 * cluster time is behind the wall clock, which each object records. So after an outage, an empty object is stored even
 * if no key has changed and no lease was renewed.
 */
export async function recordRenewals(ask: Ask, archive: Archive, backup: Backup, present: Present): Promise<void> {
  const fromMs = renewedUntilMs(backup);
  const lineOf = ({ id, ownKey, ttlMs, expiresAtMs }: RenewedLease): string => {
    const name = ownKey === null ? id : nameOfLease(null, ownKey);
    return `${JSON.stringify([name, ttlMs, expiresAtMs + present.lagMs] satisfies RenewalLine)}\n`;
  };
  const { readable, writable } = new CompressionStream("gzip");
  const [writer, compressed] = [writable.getWriter(), new Response(readable).arrayBuffer()];
  await writer.write(encoder.encode(`${JSON.stringify({ renewals: { format: renewalsFormat } })}\n`));
  let [count, toMs] = [0, Number.POSITIVE_INFINITY];
  for await (const { leases, appliedMs } of pagesSince(ask, fromMs)) {
    // A lease of the first page may be renewed after it was read, even within the millisecond of the last command.
    toMs = Math.min(toMs, Math.max(appliedMs - 1, fromMs + 1));
    count += leases.length;
    if (leases.length > 0) await writer.write(encoder.encode(leases.map(lineOf).join("")));
  }
  await writer.close();
  const bytes = new Uint8Array(await compressed);
  const { revision, timeMs, lagMs } = present;
  const wasStopped = revision === lastOf(backup).revision && lagGrowthMs(lastReading(backup), present) > minOutageMs;
  if (count > 0 || (wasStopped && Number.isFinite(toMs))) {
    await archive.putRenewals(backup.id, bytes, { fromMs, toMs, revision, timeMs, lagMs });
  }
}

const encoder = new TextEncoder();

/** Yields the name and the terms of each lease. Throws an `ApiError` if the object is gone or damaged. */
export async function* readRenewals(archive: Archive, name: string): AsyncGenerator<[string, Terms], void> {
  let [rest, format] = ["", 0];
  for await (const chunk of archive.text(name)) {
    const lines = (rest + chunk).split("\n");
    rest = lines.pop() ?? "";
    for (const line of lines) {
      const json = parseJson(encoder.encode(line));
      if (format === renewalsFormat && Array.isArray(json)) {
        const [lease, ttlMs, expiresAtMs] = json as unknown as RenewalLine;
        yield [lease, { ttlMs, expiresAtMs }];
        continue;
      }
      format = (json as { readonly renewals?: { readonly format?: number } } | null | undefined)?.renewals?.format ?? 0;
      if (format !== renewalsFormat) throw damaged(name);
    }
  }
  if (rest !== "" || format !== renewalsFormat) throw damaged(name);
}
