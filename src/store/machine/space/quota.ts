/** Enforces the quota of a command when it takes effect. */

import { minOwnedLimit, maxLeases, maxSessions, maxOwnedPart } from "../../model/limits.ts";
import type { Quota, StoreRefusal } from "../../model/model.ts";
import { exists } from "../mvcc/key-state.ts";
import { isWithin, keyRange, type KeyRange, type KeyText, latin1FromBytes, prefixEnd } from "../../model/key-text.ts";
import type { TxnPlan } from "../txn/txn.ts";
import type { Usage } from "./stored-usages.ts";
import { noUsage, sum, type Usages, usageOfPut } from "./usage.ts";
import type { Put } from "../mvcc/writer.ts";

const units = ["keys", "bytes"] as const;
const ofStore = { leases: maxLeases, sessions: maxSessions } as const;

/**
 * Refuses a transaction that increases the number of keys or bytes under the quota's prefixes to more than the limit. A
 * transaction that does not increase the usage is allowed even above the limit, so that a client can always free space.
 */
export function refuseQuota(usages: Usages, effects: TxnPlan["effects"], quota: Quota): StoreRefusal | null {
  const { puts, deletions } = changesOf(effects);
  const prefixes = outermost(quota.prefixes.map(latin1FromBytes));
  const counting = puts.filter(({ key }) => prefixes.some((prefix) => key.startsWith(prefix)));
  if (counting.length === 0) return null;
  const used = usageOf(usages, quota.prefixes);
  const added = counting.reduce((all, put) => sum(all, growthOf(usages, put)), noUsage);
  if (exceeded(used, added, quota) === null) return null;
  // Counting the deleted keys takes longer, so it comes last.
  const freed = partsWithin(deletions, prefixes).reduce((all, part) => sum(all, usages.ofRange(part)), noUsage);
  return exceeded(used, sum(added, freed, -1), quota);
}

/** Whether writes that add at most `added` together are certain to stay within the quota. */
export function fitsQuota(usages: Usages, added: Usage, quota: Quota): boolean {
  return exceeded(usageOf(usages, quota.prefixes), added, quota) === null;
}

/** Refuses another lease or session to an author that holds `used` of them. */
export function refuseAnother(unit: keyof typeof ofStore, used: number, { maxKeys }: Quota): StoreRefusal | null {
  const most = ofStore[unit] * maxOwnedPart;
  const limit = maxKeys === 0 ? most : Math.min(most, Math.max(minOwnedLimit, maxKeys));
  return used < limit ? null : { reason: "quota_exceeded", unit, used, limit };
}

export function usageOf(usages: Usages, prefixes: readonly Uint8Array[]): Usage {
  return outermost(prefixes.map(latin1FromBytes)).reduce((all, prefix) => sum(all, usages.ofQuota(prefix)), noUsage);
}

/** The puts that no later deletion of the transaction undoes, and the deletions. */
function changesOf(effects: TxnPlan["effects"]): { puts: readonly Put[]; deletions: readonly KeyRange[] } {
  const puts = new Map<KeyText, Put>();
  const deletions: KeyRange[] = [];
  for (const effect of effects) {
    if (effect.kind === "put") {
      puts.set(effect.put.key, effect.put);
      continue;
    }
    const range = keyRange(effect.operation);
    for (const key of puts.keys()) if (isWithin(key, range)) puts.delete(key);
    deletions.push(range);
  }
  return { puts: [...puts.values()], deletions };
}

/** Leaves out prefixes that begin with another one. Without a prefix, all keys count. */
function outermost(prefixes: readonly KeyText[]): KeyText[] {
  const kept: KeyText[] = [];
  for (const prefix of prefixes.length === 0 ? [""] : prefixes.toSorted()) {
    const last = kept.at(-1);
    if (last === undefined || !prefix.startsWith(last)) kept.push(prefix);
  }
  return kept;
}

function growthOf(usages: Usages, { key, content, before }: Put): Usage {
  const added = usageOfPut(key, content);
  return exists(before) ? sum(added, usages.ofKey(before), -1) : added;
}

function exceeded(used: Usage, added: Usage, { maxKeys, maxBytes }: Quota): StoreRefusal | null {
  const limits = { keys: maxKeys, bytes: maxBytes };
  const unit = units.find((one) => limits[one] > 0 && added[one] > 0 && used[one] + added[one] > limits[one]);
  return unit === undefined ? null : { reason: "quota_exceeded", unit, used: used[unit], limit: limits[unit] };
}

/** The parts of some ranges whose keys begin with one of the prefixes, without overlaps. */
function partsWithin(ranges: readonly KeyRange[], prefixes: readonly KeyText[]): KeyRange[] {
  const parts: KeyRange[] = [];
  let end: KeyText = "";
  for (const { from, to } of ranges.toSorted((one, other) => (one.from < other.from ? -1 : 1))) {
    const start = from > end ? from : end;
    for (const prefix of prefixes) {
      const part = { from: prefix > start ? prefix : start, to: prefixEnd(prefix) < to ? prefixEnd(prefix) : to };
      if (part.from < part.to) parts.push(part);
    }
    if (to > end) end = to;
  }
  return parts;
}
