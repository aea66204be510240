/**
 * Validates a change of members or a transfer of leadership before it is sent.
 *
 * The leader would refuse an invalid field too, but to the Worker that refusal looks like a node of another version
 * that does not know the call.
 */

import { internalPath } from "../../node/protocol/calls.ts";
import { readChangeRequest, readTransferRequest, unknownFields } from "../../node/protocol/change-requests.ts";
import { ApiError } from "../base/errors.ts";

/** Throws `invalid_parameter` for what every leader would refuse, and for unknown fields, which a leader would ignore. */
export function checkFields(path: string, body: Uint8Array): void {
  if (path !== internalPath.members && path !== internalPath.transfer) return;
  const isChange = path === internalPath.members;
  const read = isChange ? readChangeRequest(body) : readTransferRequest(body);
  const unknown = unknownFields(body, isChange ? "members" : "transfer").map(
    (field) => `The field ${field} is unknown.`,
  );
  const problems = typeof read === "string" ? [read, ...unknown] : unknown;
  if (problems.length > 0) throw new ApiError("invalid_parameter", problems.join(" "));
}
