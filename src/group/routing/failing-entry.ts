/** Reports to the caller of a user's state machine that `apply` throws, which otherwise looks like an election or an outage. */

import { commandFor } from "../base/group-name.ts";
import { nameOf, type Target } from "../base/target.ts";
import { ApiError, type ErrorCode, type ErrorDetails } from "../base/errors.ts";
import type { NodeClient } from "./node-client.ts";

/**
 * Returns an error with the same code, or undefined unless a node has reported an entry that the group has not passed. The thrown
 * text is only among the facts, because it can quote SQL or another caller's command, and a message is safe to show.
 */
export function failingEntryError(
  nodes: NodeClient,
  target: Target,
  code: ErrorCode,
  details: ErrorDetails,
): ApiError | undefined {
  const isOwn = target.machine === undefined || target.machine === "once";
  if (!isOwn || !["no_leader", "timeout", "unavailable"].includes(code)) return undefined;
  const view = nodes.view(target);
  const failures = nodes.members(target).flatMap(({ id }) => {
    const { failedEntry } = view.node(id);
    return failedEntry !== undefined && failedEntry.index > Number(view.position?.index) ? { id, ...failedEntry } : [];
  });
  const [first] = failures.toSorted((one, other) => one.index - other.index);
  if (first === undefined) return undefined;
  const { index: entry, reason } = first;
  const ids = failures.flatMap(({ id, index }) => (index === entry ? id : [])).join(", ");
  const message =
    `The state machine's apply() throws at entry ${entry} on ${ids}. The exception is in facts.reason, and in the nodes' log. ` +
    `Deploy code that handles the entry, or skip it with ${commandFor(nameOf(target), `skip ${entry}`)} or skipEntry().`;
  const doubt = details.ambiguous === true ? " This request may still take effect." : "";
  return new ApiError(code, message + doubt, { ...details, facts: { ...details.facts, entry, reason } });
}
