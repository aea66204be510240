/**
 * Grants new leases in place of those that several keys of a dump share.
 *
 * A dump names the lease of each key and its remaining time, but those leases do not exist in the target. So before a
 * set of chunks is written, `grant` creates one new lease for each old one. Keys that shared a lease then still expire
 * together. A key with a TTL of its own needs nothing here, because its put has the TTL.
 */

import { sha256 } from "../../../support/bytes/digest.ts";
import { permitReads } from "../../service/access/guard.ts";
import type { ClusterClient } from "../../../group/client/cluster-client.ts";
import { ApiError, returning } from "../../../group/base/errors.ts";
import { emptyTxn, type IdempotencyKey, nameOfWrite } from "../../service/idempotency.ts";
import { outcomeIn, StoreClient } from "../../service/store.ts";
import type { Target } from "../../../group/base/target.ts";
import { encodeCommand } from "../../model/command-codec.ts";
import type { CommandBody, LeaseId } from "../../model/model.ts";
import { deleteOperation, oneKey } from "../../model/operations.ts";
import { decodeResult } from "../../model/result-codec.ts";
import { bytesFromLatin1, wholeKeyRange } from "../../model/key-text.ts";
import { hasEnded, type Lifetime } from "../format/entry.ts";
import type { Chunk, ImportedEntry } from "./import-chunks.ts";
import { Retries } from "./retries.ts";
import { term } from "../../model/terms.ts";

/**
 * The ids of the new leases are derived from the import's idempotency key, so that a repeated import finds them. They
 * differ from the old ids, because the former owner of a lock in the backup must not hold that lock again.
 */
export class ImportLeases {
  private readonly cluster: ClusterClient;
  private readonly target: Target;
  private readonly once: IdempotencyKey;
  /** The id of the new lease for each lease of the dump. The map's keys come from `nameOf`. */
  private readonly granted = new Map<string, LeaseId>();
  /**
   * The leases that were first granted for the chunks that are being written, each with the number of its grants so
   * far.
   */
  private readonly recent = new Map<string, number>();
  private isTtlChecked = false;

  constructor(cluster: ClusterClient, target: Target, once: IdempotencyKey) {
    this.cluster = cluster;
    this.target = target;
    this.once = once;
  }

  /** Returns the new id of a lease. Null for a lifetime of a single key. */
  idOf(lifetime: Lifetime): LeaseId | null {
    return this.granted.get(nameOf(lifetime)) ?? lifetime.lease;
  }

  /**
   * Throws if an earlier request with this idempotency key had another `lease_ttl`. The store detects a reused key by
   * the command's fingerprint, a hash. The TTL can't be added to the fingerprints of the chunks, because stored
   * idempotency keys have those. So this sends an empty command with an idempotency key of its own, whose fingerprint
   * is the hash of the TTL.
   */
  async requireSameTtl(leaseTtlMs: number | null): Promise<void> {
    if (this.isTtlChecked) return;
    const once = { key: `${this.once.key}/lease_ttl`, session: this.once.session };
    const idempotency = { ...once, fingerprint: await sha256(String(leaseTtlMs)) };
    const [name, retries] = [await nameOfWrite(once), new Retries()];
    await retries.run([encodeCommand({ body: emptyTxn, idempotency, isLine: true })], async (commands) => {
      const answer = retries.answered((await this.cluster.proposeLines(this.target, commands, name)).answers[0]);
      if (answer === null) return commands;
      const result = decodeResult(answer.body);
      if (result?.status !== "refused" || result.refusal.reason !== "idempotency_key_reused") return [];
      const cause = "An earlier import with this Idempotency-Key had another lease_ttl, or none.";
      throw new ApiError(
        "idempotency_key_reused",
        (door) => `${cause} To change the TTLs, ${term(door, "other_key")}.`,
      );
    });
    this.isTtlChecked = true;
  }

  /**
   * Runs `write`, which writes some chunks. If it is refused, this revokes the leases that were granted for those
   * chunks and have no keys, because they would count towards the caller's quota.
   */
  async during(write: () => Promise<void>): Promise<void> {
    this.recent.clear();
    try {
      await write();
    } catch (error) {
      if (error instanceof ApiError && this.recent.size > 0) await this.revokeUnused();
      throw error;
    }
  }

  /**
   * Revokes the `recent` leases that have no keys. The store refuses to revoke a lease that has a key in the ranges of
   * `spared`, which here cover all keys.
   */
  private async revokeUnused(): Promise<void> {
    const spared = [[bytesFromLatin1(wholeKeyRange.from), bytesFromLatin1(wholeKeyRange.to)] as const];
    const ids = [...this.recent.keys()].flatMap((lease) => this.granted.get(lease) ?? []);
    const commands = ids.map((id) => encodeCommand({ body: { kind: "leaseRevoke", id, spared }, idempotency: null }));
    if (commands.length > 0) await this.cluster.proposeAll(this.target, commands, true).catch(returning());
  }

  /** Grants the new leases of these keys. Renews one that an earlier request has granted, because it may be about to end. */
  async grant(chunks: readonly Chunk[], retries: Retries): Promise<void> {
    const wanted = new Map<string, { lease: LeaseId; ttlMs: number }>();
    const { access } = this.target;
    for (const { key, lifetime } of chunks.flatMap(({ entries }) => entries.filter(needsLease))) {
      if (typeof lifetime?.lease !== "string" || this.granted.has(nameOf(lifetime))) continue;
      // The caller's rights are checked before the grant. Otherwise the lease of a forbidden key would remain, and
      // count towards the caller's quota.
      if (access !== undefined) permitReads(access, { ...emptyTxn, success: [deleteOperation(oneKey(key))] });
      wanted.set(nameOf(lifetime), { lease: lifetime.lease, ttlMs: lifetime.leaseLeftMs ?? lifetime.leftMs ?? 0 });
    }
    const leases = await Promise.all(
      Array.from(wanted, async ([name, { lease, ttlMs }]) => ({ name, ttlMs, id: await this.newId(lease, ttlMs) })),
    );
    const existing = new Set<LeaseId>();
    await retries.run(leases, async (open) => {
      const commands = open.map(({ id, ttlMs }) => {
        const body: CommandBody = existing.has(id)
          ? { kind: "leaseKeepAlive", ids: [id] }
          : { kind: "leaseGrant", id, ttlMs };
        return encodeCommand({ body, idempotency: null });
      });
      const { answers } = await this.cluster.proposeAll(this.target, commands, true);
      return open.filter(({ name, id }, at) => {
        const answer = retries.answered(answers[at]);
        if (answer === null) return true;
        const result = decodeResult(answer.body);
        if (result?.status === "refused" && result.refusal.reason === "lease_exists") {
          existing.add(id);
          return true;
        }
        outcomeIn(existing.has(id) ? "keptAlive" : "lease", result, answer);
        this.granted.set(name, id);
        this.recent.set(name, (this.recent.get(name) ?? 0) + 1);
        return false;
      });
    });
  }

  /**
   * Handles a chunk that was refused because a lease is missing. If the lease has expired during the import, its
   * remaining keys are marked as expired too. A lease that was granted just now gets one more grant instead, because a
   * refused request with the same idempotency key may have revoked it.
   */
  async withoutEnded(chunk: Chunk): Promise<Chunk> {
    const store = new StoreClient(this.cluster, this.target);
    const shared = new Set(
      chunk.entries.filter(needsLease).flatMap(({ lifetime }) => (lifetime ? nameOf(lifetime) : [])),
    );
    const ended = new Set<string>();
    for (const lease of shared) {
      const id = this.granted.get(lease);
      if (id === undefined) continue;
      const { lease: found } = await store.query("lease", { kind: "lease", id, withKeys: false });
      if (found !== null) continue;
      if (this.recent.get(lease) === 1) this.granted.delete(lease);
      else ended.add(lease);
    }
    const entries = chunk.entries.map((entry): ImportedEntry => {
      const lifetime = needsLease(entry) ? entry.lifetime : null;
      return lifetime !== null && ended.has(nameOf(lifetime))
        ? { ...entry, lifetime: { ...lifetime, leftMs: 0 } }
        : entry;
    });
    return { ...chunk, entries };
  }

  /**
   * Derives the id of a new lease. An interrupted import leaves its leases behind. The TTL is part of the hash, so that
   * a dump with another lifetime does not find such a lease.
   */
  private async newId(lease: LeaseId, ttlMs: number): Promise<LeaseId> {
    const { key, session } = this.once;
    // Another caller may have imported the same dump with the same key.
    const scope = this.target.access?.scope ?? "";
    const name = [session, key, lease, ttlMs, ...(scope === "" ? [] : [scope])].join("\n");
    const view = new DataView((await sha256(name)).buffer);
    // Positive and below 2^53, as new leases are.
    return String((view.getUint32(0) & 0x1f_ffff) * 0x1_0000_0000 + view.getUint32(4) || 1);
  }
}

function needsLease(entry: ImportedEntry): boolean {
  return entry.keeps === undefined && !hasEnded(entry);
}

/** Identifies a lease within a dump. Keys with the same result get the same new lease. */
function nameOf({ lease, leaseLeftMs }: Lifetime): string {
  return `${lease} ${leaseLeftMs}`;
}
