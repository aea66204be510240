/**
 * Estimates what a command adds to the storage, for a leader that has to decide whether it fits.
 *
 * A committed command can't be refused for lack of space, because every node must apply it. So the leader checks before
 * it proposes one.
 *
 * The leader asks `grows` from 90% of the storage on. From 95% the store is nearly full, and from 97% it is in its
 * reserve, which is for commands that leave nothing behind. A client must always be able to delete keys. But even a
 * deletion first adds rows to the history, and frees space only after a compaction.
 */

import type { LeaderView } from "../../../node/contract/capacity.ts";
import {
  maxContentTypeLength,
  maxKeyBytes,
  maxMetadataBytes,
  maxStoredValueBytes,
  maxWindowKeys,
  maxWindowValueBytes,
} from "../../model/limits.ts";
import {
  type Command,
  type CommandBody,
  type Idempotency,
  type LeaseId,
  type LimitCommand,
  noLease,
  type TxnOperation,
} from "../../model/model.ts";
import { windowKey } from "../../model/rate-window.ts";
import type { Commands } from "../commands.ts";
import { detailBytesOf, indexRowBytes, tableRowBytes } from "../sizes.ts";
import { rowFrameBytes } from "../mvcc/history.ts";
import { itemFrameBytes } from "../mvcc/items.ts";
import { type Content, exists, valueBytesOf } from "../mvcc/key-state.ts";
import { wholeKeyRange } from "../../model/key-text.ts";
import type { Lease } from "../lease/lease.ts";
import { statesOf } from "../read/range.ts";
import { planLimit } from "../rate-limits.ts";
import type { StoreParts } from "../store-parts.ts";
import type { TxnPlan } from "../txn/txn.ts";
import { maxNumberBytes, type Step } from "../txn/txn-path.ts";
import { partsOf } from "../txn/txn-work.ts";
import { findWaiter } from "../lease/waiters.ts";
import { maxDeletedKeyBytes } from "../mvcc/writer.ts";

/** The estimated effect of a command on the storage, in bytes, if it is applied next. */
interface Forecast {
  /** The rows of its puts, leases and sessions. */
  readonly putBytes: number;
  /** The rows of its deletions. */
  readonly deletionBytes: number;
  /** At least the size of the keys that it deletes, with their values. */
  readonly deletedBytes: number;
  /** The values that its puts replace. */
  readonly replacedBytes: number;
  /** The row of its idempotency key and result. */
  readonly rememberedBytes: number;
}

const nothing: Forecast = {
  putBytes: 0,
  deletionBytes: 0,
  deletedBytes: 0,
  replacedBytes: 0,
  rememberedBytes: 0,
};

/** The size of the row of a lease or a session, with its entry in an index. */
const leaseBytes = 200;
/**
 * What the renewal of a lease can add. It moves the lease's entry in the index, and can leave this much of a page
 * empty.
 */
const renewalBytes = 32;
/** The result of a command or an operation, without items. */
const resultBytes = 64;
const maxTextBytes = maxContentTypeLength + maxMetadataBytes;
/**
 * The store keeps the result of a command with an idempotency key. A result this small is no reason to refuse the
 * command.
 */
const smallResultBytes = 8192;
/**
 * A deletion with an idempotency key stores its result, which takes space. In a nearly full store, that result may take
 * this part of what the command deletes. Clients add idempotency keys automatically, so their large deletions must also
 * be accepted in the reserve. No key is put while the store is in its reserve. So even if no deletion frees a page, all
 * these results together take less than this part of the store.
 */
const rememberedPart = 1 / 128;
/** How many keys of a deletion are measured. The others are assumed to be like them. */
const sampledKeys = 512;
/** The most rows of the history that `reclaimableBytes` reads. */
const maxRows = 1024;
/**
 * While a node sends a snapshot, it keeps copies of the rows that change. A key has rows in the history and in two
 * indexes. This is the most space that their copies take, beyond the pages that the deletion of the rows frees.
 */
const copiedKeyBytes = 3 * indexRowBytes(maxKeyBytes);
/** A copy can take this multiple of its row, if the row just exceeds what a page of an index holds. */
const worstCopy = 5;
/** The space for such copies of the stored results that one command deletes. */
const copiedResultBytes = 16 * 1024 * 1024;

const rememberedAdvice =
  "There is no space to remember the result of this request for its Idempotency-Key or session. " +
  "Delete more keys at once without returning their values, or send the deletion without an Idempotency-Key";
const renewalAdvice = "There is no space to renew so many leases. Revoke some of them, or delete keys";
const waitAdvice = "This request waits until earlier deletions have freed their space: retry it after a moment";

/** How full the fullest member would be with all that a command adds. */
interface Fullness extends Pick<LeaderView, "isInReserve"> {
  readonly isNearlyFull: boolean;
  readonly openBytes: number;
}

/**
 * Only the leader uses these estimates, before it proposes a command. No outcome of a logged command depends on them.
 */
export class Growth {
  private readonly parts: StoreParts;
  private readonly commands: Commands;
  /** The most that the deletions of one command write at once. A full store reclaims that before it writes more. */
  readonly stepBytes: number;

  constructor(parts: StoreParts, commands: Commands) {
    this.parts = parts;
    this.commands = commands;
    this.stepBytes = 2 * (2 * maxDeletedKeyBytes + parts.deletedRows * rowFrameBytes);
  }

  /** The most that a command adds, whichever commands come before it. */
  maxBytes({ body, idempotency, origin, laterKeys }: Command, maxResultBytes: number): number {
    let [bytes, itemBytes, results, deletesMany] = [0, 0, 1, body.kind === "leaseRevoke"];
    for (const part of body.kind === "txn" ? partsOf(body) : []) {
      if (!("kind" in part)) continue;
      bytes += maxWrittenBytes(part);
      itemBytes += maxItemBytes(part);
      results += 1;
      deletesMany ||= part.kind === "delete" && part.rangeEnd !== null;
    }
    if (body.kind === "leaseKeepAlive") results += body.ids.length;
    if (body.kind === "waiter") [bytes, results] = [tableRowBytes(maxKeyBytes), 2 + maxKeyBytes / resultBytes];
    if (body.kind === "limit") bytes += maxLimitBytes(body);
    if (body.kind === "leaseGrant" || body.kind === "sessionOpen") bytes += leaseBytes;
    if (body.kind === "leaseGrant") bytes += ownerBytes(origin);
    if (laterKeys !== undefined) bytes += laterKeys.length * rememberedBytes(idempotency, 0);
    if (origin !== undefined) bytes += tableRowBytes(origin.author.length);
    const result = Math.min(itemBytes, maxResultBytes) + results * resultBytes;
    return bytes + (deletesMany ? this.stepBytes : 0) + rememberedBytes(idempotency, result);
  }

  /** The most that copies of the rows take which a command changes or deletes, beyond what it adds. */
  changedBytes(body: CommandBody, timeMs: number, isCompacting: boolean, endsSessions: boolean): number {
    const { meta, leases, deletedRows } = this.parts;
    const ofKeys = (keys: number): number => Math.min(keys * copiedKeyBytes, worstCopy * meta.sizeBytes);
    const ofStep = ofKeys(Math.min(2 * deletedRows, meta.lastPosition - meta.forgottenPosition));
    const keysOf = (lease: Lease | undefined): number =>
      lease === undefined ? 0 : leases.countUpTo(lease, deletedRows);
    if (body.kind === "compact" || body.kind === "reclaim") return ofStep;
    if (["trimIdempotency", "expireIdempotency", "trimSessions"].includes(body.kind)) return copiedResultBytes;
    if (body.kind === "leaseRevoke") return ofKeys(keysOf(leases.find(body.id)));
    if (body.kind === "leaseKeepAlive") return body.ids.length * copiedKeyBytes;
    if (isRenewal(body)) return copiedKeyBytes;
    if (body.kind !== "timer") return 0;
    const ended = leases.expired(timeMs, deletedRows).reduce((sum, lease) => sum + 1 + keysOf(lease), 0);
    return ofKeys(ended) + (isCompacting ? ofStep : 0) + (endsSessions ? copiedResultBytes : 0);
  }

  /** The same for the dead rows that a command's rows overwrite (`DeadRows`). */
  overwrittenBytes(body: CommandBody, timeMs: number): number {
    // The keys of leases are counted there.
    if (body.kind === "leaseRevoke" || body.kind === "timer") return this.changedBytes(body, timeMs, false, false);
    const { meta, deletedRows } = this.parts;
    let rows = body.kind === "limit" || body.kind === "waiter" ? 1 : 0;
    for (const part of body.kind === "txn" ? partsOf(body) : []) {
      if (!("kind" in part) || part.kind === "range") continue;
      rows += part.kind === "delete" && part.rangeEnd !== null ? deletedRows : 1;
    }
    return Math.min(rows * copiedKeyBytes, worstCopy * meta.sizeBytes);
  }

  /** The growth that a command causes if it is the next one. */
  nextBytes(command: Command, maxResultBytes: number): number {
    const forecast = this.forecast(command, maxResultBytes);
    return forecast.putBytes + Math.min(forecast.deletionBytes, this.stepBytes) + forecast.rememberedBytes;
  }

  /**
   * Whether a full store refuses a command, or the advice for its caller if it does. What a command frees depends on the pages that
   * its rows share, so that counts only until the store is nearly full. From then on the measured size decides.
   */
  grows(command: Command, maxResultBytes: number, fullness: Fullness): boolean | string {
    const { isNearlyFull, isInReserve = false, openBytes } = fullness;
    // A client may need a session to delete safely.
    if (command.body.kind === "sessionOpen") return isInReserve;
    if (isRenewal(command.body) && isInReserve && this.hasManyLeases()) return renewalAdvice;
    const forecast = this.forecast(command, maxResultBytes);
    const { putBytes, deletionBytes, deletedBytes, replacedBytes, rememberedBytes: remembered } = forecast;
    if (putBytes > 0) {
      if (!isNearlyFull && openBytes + putBytes < this.reclaimableBytes()) return false;
      return isNearlyFull || putBytes + deletionBytes + remembered >= replacedBytes;
    }
    const affordableBytes = (isNearlyFull ? rememberedPart : 1) * deletedBytes + (isInReserve ? 0 : smallResultBytes);
    if (remembered > affordableBytes) return rememberedAdvice;
    return isNearlyFull && deletionBytes > 0 && this.isCompactable() && waitAdvice;
  }

  private forecast(command: Command, maxResultBytes: number): Forecast {
    const { body, idempotency, origin, isLine } = command;
    const at = { index: 0, timeMs: this.parts.meta.timeMs, origin };
    if (body.kind === "waiter") {
      const found = findWaiter(this.parts, body);
      const step = found?.step ? this.forecast({ ...command, body: found.step }, maxResultBytes) : nothing;
      return { ...step, rememberedBytes: rememberedBytes(idempotency, resultBytes + (found?.key.length ?? 0)) };
    }
    if (body.kind === "limit") {
      // A window that is full now may have room at the time of the entry, so each call counts as admitted.
      const { step } = planLimit(this.parts, { ...body, max: Number.POSITIVE_INFINITY }, at.timeMs);
      return this.forecast({ ...command, body: step }, maxResultBytes);
    }
    if (body.kind !== "txn") {
      const results = body.kind === "leaseKeepAlive" ? 1 + body.ids.length : 1;
      return {
        ...this.forecastOther(body, origin),
        rememberedBytes: rememberedBytes(idempotency, results * resultBytes),
      };
    }
    const { plan } = this.commands.plan(body, at, maxResultBytes);
    const effects = plan?.effects ?? [];
    const result = (plan?.itemBytes ?? 0) + resultBytesOf(body);
    const isRemembered = effects.length > 0 || isLine === true;
    return {
      ...this.forecastWrites(effects),
      rememberedBytes: isRemembered ? rememberedBytes(idempotency, result) : 0,
    };
  }

  private forecastOther(body: Exclude<CommandBody, TxnOperation>, origin: Command["origin"]): Forecast {
    if (body.kind === "leaseRevoke") return this.forecastRevocation(body.id);
    if (body.kind === "leaseGrant") return { ...nothing, putBytes: leaseBytes + ownerBytes(origin) };
    return body.kind === "sessionOpen" ? { ...nothing, putBytes: leaseBytes } : nothing;
  }

  private forecastRevocation(id: LeaseId): Forecast {
    const { leases, index } = this.parts;
    const lease = leases.find(id);
    if (lease === undefined) return nothing;
    // Keys that a pending deletion has deleted count too, because it can take minutes to find others behind them.
    const keys = lease.ownKey === null ? leases.keysIn(id, wholeKeyRange, sampledKeys) : [lease.ownKey];
    const states = keys.map((key) => ({ key, valueBytes: index.get(key)?.valueBytes ?? 0 }));
    return { ...nothing, ...deletionOf(states, leases.countUpTo(lease, Number.MAX_SAFE_INTEGER)) };
  }

  private forecastWrites(effects: TxnPlan["effects"]): Forecast {
    let { putBytes, deletionBytes, deletedBytes, replacedBytes } = nothing;
    for (const effect of effects) {
      if (effect.kind === "put") {
        const { key, content, lease, before } = effect.put;
        const indexes = Number(!exists(before)) + Number(lease.id !== noLease);
        putBytes += bytesOfPut(key.length, content, indexes);
        replacedBytes += exists(before) ? before.valueBytes : 0;
        continue;
      }
      const deletion = deletionOf(statesOf(this.parts.index, effect.operation), effect.deleted);
      deletionBytes += deletion.deletionBytes;
      deletedBytes += deletion.deletedBytes;
    }
    return { ...nothing, putBytes, deletionBytes, deletedBytes, replacedBytes };
  }

  /** Whether renewals could take much of the reserve, which is 3% of a store and at least 80 kB. */
  private hasManyLeases(): boolean {
    const { leases, sizeBytes } = this.parts.meta;
    return leases * renewalBytes > Math.max(16_000, sizeBytes / 100);
  }

  /** Whether the leader can compact more without another revision. */
  private isCompactable(): boolean {
    const { meta, history } = this.parts;
    if (meta.compactRevision < meta.revision) return true;
    return meta.forgottenPosition < history.firstPosition(meta.compactRevision, meta) - 1;
  }

  /**
   * The size of the replaced rows that a compaction can delete only once there is another revision. A full store accepts
   * a write that needs less space than it frees in this way.
   */
  private reclaimableBytes(): number {
    const { meta, history } = this.parts;
    if (meta.compactRevision < meta.revision) return 0;
    const replaced = history
      .changes(meta.forgottenPosition, meta.lastPosition, maxRows)
      .flatMap(({ previous }) => (previous > 0 ? [previous] : []));
    const rows = [...history.states(replaced).values()];
    return rows.reduce((sum, { key, valueBytes }) => sum + rowFrameBytes + key.length + valueBytes, 0);
  }
}

function isRenewal(body: CommandBody): boolean {
  return body.kind === "leaseKeepAlive" || (body.kind === "waiter" && !["leave", "giveUp"].includes(body.action));
}

/** The owner of a lease is in a table, and in its index. */
function ownerBytes(origin: Command["origin"]): number {
  return origin === undefined ? 0 : 2 * indexRowBytes(new TextEncoder().encode(origin.author).length);
}

/** @param indexes how many rows it adds for the key and its lease. A lease in a run takes less, with its terms in the history */
function bytesOfPut(keyBytes: number, content: Content, indexes: number): number {
  const detailBytes = detailBytesOf(content);
  const row = tableRowBytes(keyBytes + valueBytesOf(content) + detailBytes);
  return row + (indexes + Number(detailBytes > 0)) * indexRowBytes(keyBytes);
}

/** A sliding window may also delete the slices that were written under earlier rules. */
function maxLimitBytes(command: LimitCommand): number {
  const keyBytes = windowKey(command, `/${Number.MAX_SAFE_INTEGER}`).length;
  const deletions = command.sliding ? maxWindowKeys : 0;
  return (
    tableRowBytes(keyBytes + maxWindowValueBytes) + 3 * indexRowBytes(keyBytes) + deletions * tableRowBytes(keyBytes)
  );
}

function maxWrittenBytes(step: Step): number {
  const keyBytes = step.key.length;
  const ofKept = (valueBytes: number): number =>
    tableRowBytes(keyBytes + valueBytes + maxTextBytes) + 3 * indexRowBytes(keyBytes);
  if (step.kind === "increment") return ofKept(maxNumberBytes);
  if (step.kind === "delete") return tableRowBytes(keyBytes);
  if (step.kind !== "put") return 0;
  if (step.ignoreValue) return ofKept(maxStoredValueBytes);
  return bytesOfPut(keyBytes, step, step.lease === noLease && step.ttlMs === 0 ? 1 : 2);
}

function maxItemBytes(step: Step): number {
  const ofItem = (withValue: boolean): number =>
    itemFrameBytes + maxKeyBytes + maxTextBytes + (withValue ? maxStoredValueBytes : 0);
  const many = Number.POSITIVE_INFINITY;
  if (step.kind === "range") {
    const items = step.rangeEnd === null ? 1 : step.limit > 0 ? step.limit : many;
    return step.countOnly ? 0 : items * ofItem(!step.keysOnly);
  }
  if (!("previous" in step) || step.previous === "none") return 0;
  return step.kind === "delete" && step.rangeEnd !== null ? many : ofItem(step.previous === "values");
}

function resultBytesOf(txn: TxnOperation): number {
  return (1 + [...partsOf(txn)].length) * resultBytes;
}

/** The key is in the table, and in its index. */
export function rememberedBytes(idempotency: Idempotency | null, result: number): number {
  if (idempotency === null) return 0;
  const { key, session, fingerprint } = idempotency;
  const bytes = key.length + session.length + fingerprint.length + result;
  return session === "" ? tableRowBytes(bytes) + indexRowBytes(key.length) : indexRowBytes(bytes);
}

interface DeletedKey {
  readonly key: string;
  readonly valueBytes: number;
}

/**
 * Measures the first keys of a deletion, and assumes that the others add as much. For `deletedBytes`, which is a lower
 * bound, the others count without their keys and values.
 */
function deletionOf(states: Iterable<DeletedKey>, count: number): Pick<Forecast, "deletionBytes" | "deletedBytes"> {
  let [sampled, deletionBytes, deletedBytes] = [0, 0, 0];
  for (const { key, valueBytes } of states) {
    deletionBytes += tableRowBytes(key.length);
    deletedBytes += 2 * (rowFrameBytes + key.length) + valueBytes;
    sampled += 1;
    if (sampled === sampledKeys) break;
  }
  const scale = sampled < sampledKeys ? 1 : count / sampled;
  return { deletionBytes: deletionBytes * scale, deletedBytes: deletedBytes + (scale - 1) * sampled * rowFrameBytes };
}
