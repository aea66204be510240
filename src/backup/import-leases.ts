/** Grants new leases in place of those that several keys of a dump share. */

import { sha256 } from "../bytes/digest.ts";
import { permitReads } from "../cluster/access/guard.ts";
import type { ClusterClient } from "../cluster/cluster-client.ts";
import { ApiError } from "../cluster/errors.ts";
import { emptyTxn, type IdempotencyKey, nameOfWrite } from "../cluster/store/idempotency.ts";
import { outcomeIn, StoreClient } from "../cluster/store/store.ts";
import type { Target } from "../cluster/target.ts";
import { encodeCommand } from "../kv/command-codec.ts";
import type { LeaseId } from "../kv/model.ts";
import { deleteOperation, oneKey } from "../kv/operations.ts";
import { decodeResult } from "../kv/result-codec.ts";
import { hasEnded } from "./entry.ts";
import type { Chunk, ImportedEntry } from "./import-chunks.ts";
import { Retries } from "./retries.ts";

/**
 * The new ids follow from the idempotency key, so that a repeated import finds them. They differ from the old ones: a
 * lock that was held at the time of the backup must not be held by its former owner.
 */
export class ImportLeases {
  private readonly cluster: ClusterClient;
  private readonly target: Target;
  private readonly once: IdempotencyKey;
  /** The new ids by the old ones. */
  private readonly granted = new Map<LeaseId, LeaseId>();
  private isTtlChecked = false;

  constructor(cluster: ClusterClient, target: Target, once: IdempotencyKey) {
    this.cluster = cluster;
    this.target = target;
    this.once = once;
  }

  /** Returns the new id of a lease. */
  idOf(lease: LeaseId): LeaseId {
    return this.granted.get(lease) ?? lease;
  }

  /**
   * Throws if an earlier request with this idempotency key had another `lease_ttl`. The fingerprints of the chunks lack it,
   * and must stay those of earlier releases, so the store remembers it with an empty command.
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
      throw new ApiError("idempotency_key_reused", `${cause} To change the lifetimes, use another Idempotency-Key.`);
    });
    this.isTtlChecked = true;
  }

  /** Grants the leases of these keys, unless that was done before. */
  async grant(chunks: readonly Chunk[], retries: Retries): Promise<void> {
    const wanted = new Map<LeaseId, number>();
    const { access } = this.target;
    for (const { key, lifetime } of chunks.flatMap(({ entries }) => entries.filter(needsLease))) {
      const { lease, leftMs } = lifetime ?? { lease: null, leftMs: null };
      if (lease === null || leftMs === null || leftMs <= 0 || this.granted.has(lease)) continue;
      // The lease of a forbidden key would stay, and count towards the caller's quota.
      if (access !== undefined) permitReads(access, { ...emptyTxn, success: [deleteOperation(oneKey(key))] });
      wanted.set(lease, leftMs);
    }
    const leases = await Promise.all(
      Array.from(wanted, async ([lease, ttlMs]) => ({ lease, ttlMs, id: await this.newId(lease, ttlMs) })),
    );
    await retries.run(leases, async (open) => {
      const commands = open.map(({ id, ttlMs }) =>
        encodeCommand({ body: { kind: "leaseGrant", id, ttlMs }, idempotency: null }),
      );
      const { answers } = await this.cluster.proposeAll(this.target, commands, true);
      return open.filter(({ lease, id }, at) => {
        const answer = retries.answered(answers[at]);
        if (answer === null) return true;
        const result = decodeResult(answer.body);
        const isOwn = result?.status === "refused" && result.refusal.reason === "lease_exists";
        if (!isOwn) outcomeIn("lease", result, answer);
        this.granted.set(lease, id);
        return false;
      });
    });
  }

  /** Marks the keys whose lease has ended while they were still to come. They have ended with it. */
  async withoutEnded(chunk: Chunk): Promise<Chunk> {
    const store = new StoreClient(this.cluster, this.target);
    const shared = new Set(chunk.entries.filter(needsLease).flatMap(({ lifetime }) => lifetime?.lease ?? []));
    const ended = new Set<LeaseId>();
    for (const lease of shared) {
      const { lease: found } = await store.query("lease", { kind: "lease", id: this.idOf(lease), withKeys: false });
      if (found === null) ended.add(lease);
    }
    const entries = chunk.entries.map((entry): ImportedEntry => {
      const lease = needsLease(entry) ? (entry.lifetime?.lease ?? null) : null;
      return lease !== null && ended.has(lease) ? { ...entry, lifetime: { lease, leftMs: 0 } } : entry;
    });
    return { ...chunk, entries };
  }

  /** A lease can outlive its import: a refused one leaves it behind. So a dump with another lifetime must not find it. */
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
