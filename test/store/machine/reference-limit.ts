/** The rate limits of the reference store, which list each unit of cost by its end, and read only the key of the command. */

import type { LimitCommand, LimitCount, PutOperation } from "../../../src/store/model/model.ts";
import { putOperation } from "../../../src/store/model/operations.ts";
import { bytes, text } from "./requests.ts";

type Find = (key: Uint8Array) => { value: Uint8Array; metadata: string; expiresAtMs: number } | undefined;

export function referenceLimit(command: LimitCommand, nowMs: number, find: Find): LimitCount & { put?: PutOperation } {
  const { name, windowMs, sliding, action, cost, max } = command;
  const key = bytes(`${text(name)}/limit/${windowMs}${sliding ? "/uses" : ""}`);
  const item = find(key);
  const json = item === undefined ? "[]" : sliding ? text(item.value) : `[[${text(item.value)},${item.metadata}]]`;
  const live = (JSON.parse(json) as [number, number][]).filter(([, endMs]) => endMs > nowMs);
  let units = live.flatMap(([count, endMs]) => Array.from({ length: count }, () => endMs));
  if (action === "take" ? units.length + cost > max : units.length === 0) {
    return { isCounted: false, uses: live.map(([count, endMs]) => ({ cost: count, leftMs: endMs - nowMs })) };
  }
  const endMs = sliding ? nowMs + windowMs : (live[0]?.[1] ?? nowMs + windowMs);
  const sliceOf = (timeMs: number): number => Math.floor(timeMs / Math.ceil(windowMs / 60));
  if (action === "refund") units = units.slice(0, -cost);
  else {
    units = units.map((one) => (sliceOf(one) === sliceOf(endMs) ? endMs : one));
    units.push(...Array.from({ length: cost }, () => endMs));
  }
  const pairs = [...new Set(units)].map((end) => [units.filter((one) => one === end).length, end]);
  const keepsLease = sliding ? (item?.expiresAtMs ?? 0) >= endMs : live.length > 0;
  const put = putOperation({
    key,
    value: bytes(JSON.stringify(sliding ? pairs : units.length)),
    metadata: sliding ? "" : `${endMs}`,
    ...(keepsLease ? { ignoreLease: true } : { ttlMs: (sliding ? 2 : 1) * windowMs }),
  });
  return { isCounted: true, uses: [{ cost: units.length, leftMs: (units[0] ?? endMs) - nowMs }], put };
}
