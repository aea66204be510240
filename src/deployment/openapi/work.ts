/** Describes the routes for the effects, the schedules and the alarm of an object, for the OpenAPI document. */

import { workKinds, workStates } from "../../node/protocol/work.ts";
import {
  boolean,
  described,
  listOf,
  nullable,
  objectOf,
  ok,
  oneOf,
  type ResourceDescription,
  text,
  textThat,
  whole,
} from "../../store/http/openapi/schema.ts";

const selection = {
  id: textThat("The id of one item."),
  target: textThat("Selects the items of this target that are failing or set aside."),
  all: described(boolean, "Selects those of all targets. Pass exactly one of `id`, `target` and `all`."),
};
const changed = ok("The number of changed items, which is 0 if none matches.", objectOf({ group: text, count: whole }));
const errors = ["unavailable", "node_unreachable"] as const;

export function workDescription(): ResourceDescription {
  return {
    name: "work",
    description:
      "The effects, the schedules and the alarm of a replicated object, such as the group `EVENT%2Fgig`. These routes " +
      "need an admin of all groups. A change takes one replicated write for up to 1,000 items, and is safe to repeat.",
    schemas: {
      WorkItem: objectOf({
        id: text,
        kind: oneOf(...workKinds),
        target: textThat("Such as `fetch https://pay.example.com`, `object CART/u1`, `method release` or `alarm`."),
        lane: nullable(text),
        state: described(
          oneOf(...workStates),
          "`waiting`: it is behind an earlier effect. `failing`: it is retried. `set_aside`: it awaits an operator.",
        ),
        since: described(nullable(text), "When the effect was recorded, or when the method is first due."),
        attempts: described(whole, "The number of failed attempts."),
        failing_since: nullable(text),
        error: nullable(text),
        next_attempt: nullable(text),
        behind: described(whole, "The number of effects that wait behind it."),
        "details?": textThat("The request or the arguments as JSON, cut after 2,000 characters."),
      }),
    },
    operations: {
      "GET /work": {
        id: "listWork",
        summary: "Lists the alarm, the schedules and the effects. It does not wake an idle object.",
        query: {
          failing: described(boolean, "Lists only the items that are failing or set aside."),
          target: text,
          id: text,
          details: described(boolean, "Adds URLs, headers, bodies and arguments, but no value of `secretHeaders`."),
          after: textThat("The field `next` of the previous page."),
          limit: described(whole, "Default 100, at most 1,000."),
        },
        answers: ok(
          "A page. It can be short or empty, so continue until `next` is null.",
          objectOf({ group: text, items: listOf("WorkItem"), next: nullable(text) }),
        ),
        errors,
      },
      "POST /retry-work": {
        id: "retryWork",
        summary: "Retries failed work now. An effect that was set aside returns to the end of its lane.",
        query: selection,
        answers: changed,
        errors,
      },
      "POST /cancel-work": {
        id: "cancelWork",
        summary: "Cancels work. The `then` of an effect gets a failed result.",
        query: { ...selection, pending: described(boolean, "Also cancels the items that have not failed.") },
        answers: changed,
        errors,
      },
    },
  };
}
