/** Creates requests to a store, with defaults. */

import type {
  Compare,
  DeleteOperation,
  IncrementLimits,
  IncrementOperation,
  Item,
  Operation,
  PutOperation,
  RangeOperation,
  TxnOperation,
} from "../../../src/store/model/model.ts";
import type { ListQuery } from "../../../src/store/model/query-model.ts";
import type { WatchRequest } from "../../../src/store/model/watch-model.ts";
import { putOperation, rangeOperation } from "../../../src/store/model/operations.ts";

export function bytes(characters: string): Uint8Array {
  // `Uint8Array.from` takes ten times as long, and tests fill stores with this.
  const result = new Uint8Array(characters.length);
  for (let at = 0; at < characters.length; at += 1) result[at] = characters.charCodeAt(at);
  return result;
}

export function text(value: Uint8Array | null): string {
  return value === null ? "" : String.fromCharCode(...value);
}

/** All keys from `key` on. */
export const onward = new Uint8Array(1);

export function put(key: string, value: string, more: Partial<PutOperation> = {}): PutOperation {
  return putOperation({ key: bytes(key), value: bytes(value), ...more });
}

export function remove(key: string, end: string | null = null, more: Partial<DeleteOperation> = {}): DeleteOperation {
  return { kind: "delete", key: bytes(key), rangeEnd: end === null ? null : bytes(end), previous: "none", ...more };
}

export function range(key: string, end: string | null = null, more: Partial<RangeOperation> = {}): RangeOperation {
  return rangeOperation({ key: bytes(key), rangeEnd: end === null ? null : bytes(end), ...more });
}

export function increment(key: string, delta: string, limits?: Partial<IncrementLimits>): IncrementOperation {
  const operation = { kind: "increment", key: bytes(key), delta } as const;
  if (limits === undefined) return operation;
  return { ...operation, limits: { ttlMs: 0, min: "-9223372036854775808", max: "9223372036854775807", ...limits } };
}

export function txn(
  success: readonly Operation[],
  compares: readonly Compare[] = [],
  failure: readonly Operation[] = [],
): TxnOperation {
  return { kind: "txn", compares, success, failure };
}

export function list(more: Partial<ListQuery> = {}): ListQuery {
  return {
    kind: "list",
    prefix: bytes(""),
    start: null,
    end: null,
    after: null,
    reverse: false,
    delimiter: bytes(""),
    limit: 100,
    keysOnly: false,
    revision: 0,
    ...more,
  };
}

export function watchOf(key: string, end: string | null, more: Partial<WatchRequest> = {}): WatchRequest {
  return {
    key: bytes(key),
    rangeEnd: end === null ? null : bytes(end),
    format: "binary",
    startRevision: 0,
    withPrevious: false,
    noPut: false,
    noDelete: false,
    progressMs: 0,
    fragment: false,
    ...more,
  };
}

/** An item in a line: `key=value@modRevision`. */
export function line({ key, value, modRevision }: Item): string {
  return `${text(key)}=${text(value)}@${modRevision}`;
}
