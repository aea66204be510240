/**
 * Finds the remembered results whose writes a restore has undone.
 *
 * Suppose that a client's put succeeds but its response is lost, and an operator then restores an earlier state. The
 * client's retry would get the remembered success, although its value is gone. Each restore leaves a record of the
 * prefix and the revisions that it has rolled back. If such a record covers a remembered result, the retry gets
 * `result_forgotten` instead.
 */

import { keyRange, latin1FromBytes, prefixEnd } from "../../model/key-text.ts";
import type { CommandBody, Operation, OperationResult } from "../../model/model.ts";
import { hasWritten } from "../../model/operations.ts";
import { emptyDigest, hasPrefix, lengthOf, type RestoreRecord } from "../../model/restore-records.ts";
import { decodeResult } from "../../model/result-codec.ts";
import type { KeyIndex } from "../mvcc/key-index.ts";

type Rollback = RestoreRecord<"rollback">;

/**
 * Whether a rollback covers a key that the command has written, and the key has changed since that rollback began. The history may
 * be compacted, so a change by another writer counts too.
 *
 * @param rollbacks `any` asks whether some rollback could make this true
 */
export function isUndone(
  index: KeyIndex,
  body: CommandBody,
  remembered: Uint8Array,
  rollbacks: readonly RestoreRecord<"rollback">[] | "any",
): boolean {
  if (body.kind !== "txn" || (rollbacks !== "any" && rollbacks.length === 0)) return false;
  const result = decodeResult(remembered);
  if (result?.status !== "txn") return false;
  const { revision, txn } = result;
  const any = { prefix: emptyDigest, first: revision, last: revision, from: 0, spared: 0 };
  const all = rollbacks === "any" ? [any] : rollbacks;
  return all.some((one) => one.first <= revision && revision <= one.last && undoes(one, index, body, txn));
}

function undoes(
  rollback: Rollback,
  index: KeyIndex,
  operation: Operation,
  result: OperationResult | undefined,
): boolean {
  if (result === undefined || !hasWritten(result)) return false;
  if (operation.kind === "txn") {
    if (result.kind !== "txn") return false;
    const branch = result.succeeded ? operation.success : operation.failure;
    return branch.some((one, at) => undoes(rollback, index, one, result.results[at]));
  }
  // A restore that has only added missing keys (`spared`) can undo nothing but a deletion. But a record with `from` 0 has
  // been merged with older ones, so it counts in any case.
  if (operation.kind !== "delete" && rollback.spared === rollback.last && rollback.from !== 0) return false;
  const isCovered = hasPrefix(operation.key, rollback.prefix);
  if (operation.kind === "delete" && operation.rangeEnd !== null) {
    // A digest does not show where its prefix sorts. So a range that spans several prefixes of that length may include it.
    const [range, length] = [keyRange(operation), lengthOf(rollback.prefix)];
    const spansPrefixes = range.from.length < length || range.to > prefixEnd(range.from.slice(0, length));
    return (isCovered || spansPrefixes) && index.scan(range).next().done !== true;
  }
  if (!isCovered) return false;
  const present = index.get(latin1FromBytes(operation.key));
  return present === undefined ? operation.kind !== "delete" : present.modRevision > rollback.last;
}
