/** Describes the routes that `raftctl check` needs, for the OpenAPI document. */

import { described, objectOf, ok, type ResourceDescription, text, boolean, whole } from "./schema.ts";

const probed = { type: ["boolean", "null"] } as const;
const errors = ["invalid_body", "unknown_node", "node_unreachable"] as const;

export function diagnosisDescription(): ResourceDescription {
  return {
    name: "diagnosis",
    description:
      "The routes that `raftctl check` needs beside the others. A probe or a restart needs an admin's token that " +
      "is not limited to prefixes, and is logged.",
    schemas: {
      NodeProbe: objectOf({
        group: text,
        node: text,
        round_trip_ms: described(whole, "The median of three empty calls from the Worker."),
        commit_ms: described(whole, "How much longer such a call takes if the node writes to its storage."),
        large_call_ms: described(whole, "One call with 500 kB."),
        clock_offset_ms: described({ type: "integer" }, "How far the node's clock is ahead of the Worker's."),
        clock_margin_ms: described({ type: "number" }, "The error of a clock that leases allow for."),
        calls_at_once: described(whole, "How many of eight concurrent calls were open at the node together."),
        object_calls_at_once: described(
          { type: ["integer", "null"] },
          "The same for eight calls that the node makes in two of its events. Null unless it follows a leader.",
        ),
        timer_fired: described(boolean, "Whether a timer fired while the node was working in steps."),
        runtime: described(
          objectOf({ next_event: probed, worker_context: boolean, callers_apart: probed, moved_row: probed }),
          "Whether each undocumented behaviour of the runtime holds. Null: this request could not tell.",
        ),
      }),
    },
    operations: {
      "POST /cluster/members/{id}/probe": {
        id: "probeMember",
        summary: "Measures calls, storage, clock and timers of a node, without changing data.",
        answers: ok("The measurements.", "NodeProbe"),
        errors,
      },
      "POST /cluster/members/{id}/restart": {
        id: "restartMember",
        summary: "Restarts a node as abruptly as a crash. Its storage stays.",
        answers: ok("A new instance has responded.", objectOf({ group: text, node: text, restarted: boolean })),
        errors,
      },
      "DELETE /scratch-backups": {
        id: "deleteScratchBackups",
        summary: "Deletes the backups of a group whose name begins with `raftctl-check-`.",
        answers: ok("The number of objects deleted from the bucket.", objectOf({ group: text, deleted: whole })),
      },
    },
  };
}
