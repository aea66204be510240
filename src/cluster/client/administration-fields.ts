/**
 * Validates a change of members or a transfer of leadership before it is sent.
 *
 * The leader would refuse an invalid field too, but to the Worker that refusal looks like a node of another version
 * that does not know the call.
 */

import { internalPath } from "../../protocol/calls.ts";
import { readChangeRequest, readTransferRequest, unknownFields } from "../../protocol/change-requests.ts";
import { ApiError } from "../base/errors.ts";
import { logAccess } from "../base/log.ts";

/** Throws `invalid_parameter` for what every leader would refuse. Leaders ignore unknown fields, so those are only logged. */
export function checkFields(path: string, body: Uint8Array): void {
  if (path !== internalPath.members && path !== internalPath.transfer) return;
  const isChange = path === internalPath.members;
  const read = isChange ? readChangeRequest(body) : readTransferRequest(body);
  const unknown = unknownFields(body, isChange ? "members" : "transfer").map(
    (field) => `The field ${field} is unknown.`,
  );
  if (typeof read === "string") throw new ApiError("invalid_parameter", [read, ...unknown].join(" "));
  for (const reason of unknown) logAccess({ event: "field_warning", reason });
}
