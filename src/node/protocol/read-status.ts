/** Validates the status that a node has returned. */

import type { NodeStatus } from "./calls.ts";
import { parseJson } from "../../support/json/json.ts";

/** Reads the status of a node, which may run another version. Undefined if a field is missing that this version needs. */
export function readStatus(bytes: Uint8Array): NodeStatus | undefined {
  const status = parseJson(bytes) as Partial<NodeStatus> | null | undefined;
  const log: Partial<NodeStatus["log"]> = status?.log ?? {};
  const numbers = [status?.term, log.firstIndex, log.lastIndex, log.commitIndex, log.appliedIndex];
  return numbers.every(Number.isSafeInteger) ? (status as NodeStatus) : undefined;
}
