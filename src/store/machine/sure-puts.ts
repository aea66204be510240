/**
 * Predicts the results of puts that follow each other, before the first of them is applied.
 *
 * A node writes fewer rows if it applies several commands together. So the leader may leave committed puts unapplied
 * for a moment, and send their callers predicted results. The result of such a put depends on the unapplied ones before
 * it, which the tables don't show yet.
 */

import type { CommittedCommand } from "../../node/state-machine.ts";
import { type Command, noLease, type PutOperation, type Revisions, type TxnOperation } from "../model/model.ts";
import { encodeResult } from "../model/result-codec.ts";
import type { Commands } from "./commands.ts";
import type { Deduplicator } from "./idempotency/deduplicator.ts";
import type { KeyText } from "../model/key-text.ts";
import { fitsQuota } from "./space/quota.ts";
import type { Usage } from "./space/stored-usages.ts";
import { noUsage, sum, usageOfPut } from "./space/usage.ts";
import type { StoreParts } from "./store-parts.ts";

interface SurePut {
  readonly entry: CommittedCommand;
  readonly key: KeyText;
  readonly idempotencyKey: string | undefined;
  readonly revisions: Revisions;
  /** An upper bound for what this put and the earlier ones add to the usage of any quota. */
  readonly added: Usage;
  /** The position in the sequence of lease ids after this put. */
  readonly leaseSequence: number;
  readonly result: Uint8Array;
}

/**
 * A caller gets a predicted result before the command is applied, so a prediction must be a proof. A put is sure if it
 * takes effect whatever the sure puts before it have done. It then raises the revision by one, writes one key, takes at
 * most one slot in the ring of idempotency keys, adds at most its own size to a quota, and takes the next lease id if it
 * has a time to live. Nothing else that it changes can decide the result of a later sure put. Each put is planned on the
 * applied state, and then checked against these five effects of the earlier ones. No key expires in between, because
 * an expiry is a command in the log.
 */
export class SurePuts {
  private readonly parts: StoreParts;
  private readonly commands: Commands;
  private readonly deduplicator: Deduplicator;
  /** The puts that follow the applied state. A node asks for each of them several times. */
  private readonly puts: SurePut[] = [];

  constructor(parts: StoreParts, commands: Commands, deduplicator: Deduplicator) {
    this.parts = parts;
    this.commands = commands;
    this.deduplicator = deduplicator;
  }

  /** Returns the result of the last of these entries, which follow the applied state. Null unless all are sure puts. */
  resultOfLast(
    entries: readonly CommittedCommand[],
    decode: (entry: CommittedCommand) => Command | undefined,
  ): Uint8Array | null {
    const { puts } = this;
    for (const [position, entry] of entries.entries()) {
      if (isSame(puts[position]?.entry, entry)) continue;
      puts.length = position;
      const command = decode(entry);
      const put = command === undefined ? null : this.next(entry, command);
      if (put === null) return null;
      puts.push(put);
    }
    return puts[entries.length - 1]?.result ?? null;
  }

  /** Called before the state changes. */
  clear(): void {
    this.puts.length = 0;
  }

  private next(entry: CommittedCommand, command: Command): SurePut | null {
    const { body, origin, idempotency } = command;
    if (body.kind !== "txn" || plainPutOf(body) === null || !this.isExecuted(entry, command)) return null;
    const { plan } = this.commands.plan(body, { ...entry, origin }, 0);
    const [effect, planned] = [plan?.effects[0], plan?.result.results[0]];
    if (plan === null || effect?.kind !== "put" || planned?.kind !== "put") return null;

    const { puts } = this;
    const { key, content, lease } = effect.put;
    const added = sum(puts.at(-1)?.added ?? noUsage, usageOfPut(key, content));
    const quota = origin?.quota ?? null;
    if (quota !== null && !fitsQuota(this.parts.usages, added, quota)) return null;

    const sequence = puts.at(-1)?.leaseSequence ?? this.parts.meta.leaseSequence;
    const own = lease.ttlMs > 0 ? this.parts.leases.nextFreeId(sequence) : { id: noLease, sequence };
    // If the next lease id is free now, it stays free, because the earlier puts take lower ids. If it is in use, an
    // earlier put may end its lease, so this put's id can't be predicted.
    if (own.sequence > sequence + 1) return null;

    const revision = this.parts.meta.revision + puts.length + 1;
    const earlier = puts.findLast((put) => put.key === key)?.revisions;
    const created = planned.created && earlier === undefined;
    const revisions = {
      createRevision: created ? revision : (earlier ?? planned).createRevision,
      modRevision: revision,
      version: earlier === undefined ? planned.version : earlier.version + 1,
    };
    const txn = { ...plan.result, results: [{ ...planned, ...revisions, created, lease: own.id }] };
    const result = encodeResult({ status: "txn", revision, txn });
    return { entry, key, idempotencyKey: idempotency?.key, revisions, added, leaseSequence: own.sequence, result };
  }

  /** Whether the command is neither answered as a repetition, nor refused because the ring is full. */
  private isExecuted({ timeMs, rules }: CommittedCommand, { idempotency, laterKeys }: Command): boolean {
    if (idempotency === null) return true;
    // A session can expire, and the first line of a sequence can take many slots.
    if (idempotency.session !== "" || laterKeys !== undefined) return false;
    const keys = this.puts.flatMap(({ idempotencyKey }) => idempotencyKey ?? []);
    return !keys.includes(idempotency.key) && this.deduplicator.isNewAfter(keys.length, idempotency, timeMs, rules);
  }
}

/** Returns the only operation of a transaction, if it is a put that depends on no existing lease and on no earlier content. */
export function plainPutOf({ compares, success }: TxnOperation): PutOperation | null {
  const [put] = success;
  if (compares.length > 0 || success.length > 1 || put?.kind !== "put") return null;
  const dependsOnKey = put.ignoreLease || put.ignoreValue || put.previous !== "none";
  return !dependsOnKey && put.lease === noLease ? put : null;
}

function isSame(known: CommittedCommand | undefined, { index, term, command }: CommittedCommand): boolean {
  return known?.command === command && known.index === index && known.term === term;
}
