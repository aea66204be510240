/** Describes the route that calls an object or a state machine, for the OpenAPI document. */

import {
  boolean,
  described,
  flag,
  jsonData,
  keyHeader,
  listOf,
  nullable,
  objectOf,
  ok,
  oneOf,
  type ResourceDescription,
  text,
  textThat,
} from "../../store/http/openapi/schema.ts";

export function callDescription(): ResourceDescription {
  const encoding = oneOf("utf8", "base64");
  return {
    name: "calls",
    description:
      "Calls of an object or a state machine, such as the group `BOOK%2Facme`. They need an admin of all groups, and " +
      "reach what a stub in the Worker reaches.",
    schemas: {
      Call: objectOf({
        "method?": described(
          text,
          "A method of an object. The body has exactly one of `method`, `command` and `query`.",
        ),
        "args?": described(listOf({}), "Its arguments. An integer beyond 2^53 arrives as a bigint."),
        "command?": described(text, "A command for a state machine, which must be wrapped in `exactlyOnce`."),
        "query?": described(text, "A query for a state machine."),
        "encoding?": described(encoding, "Of `command` or `query`. Default: `utf8`."),
        "frees?": described(boolean, "Whether the command deletes data, so that a full group takes it."),
      }),
    },
    operations: {
      "POST /call": {
        id: "call",
        summary: "Runs a method of an object, or sends a state machine a command or a query.",
        query: { create: flag("`true` lets the call create a group that does not exist.") },
        headers: {
          ...keyHeader,
          "Idempotency-Key": textThat(
            "The `key` of a stub: a repetition within a day gets the first result. A call that fails leaves it unused, " +
              "and reads ignore it. A class from `replicate()` refuses it, with the fact `takes_no_key`.",
          ),
        },
        body: jsonData("Call"),
        answers: ok(
          "The result.",
          objectOf({
            group: text,
            result: described({}, "What the method has returned, or the state machine's bytes as text."),
            "encoding?": described(encoding, "Of a state machine's result."),
            warning: described(
              nullable(text),
              "Names the values that JSON can't carry, and what stands in their place. A result above 8 MB is null.",
            ),
          }),
        ),
        errors: [
          "not_found",
          "method_failed",
          "command_failed",
          "read_failed",
          "idempotency_key_reused",
          "result_forgotten",
          "store_full",
        ],
      },
    },
  };
}
