/** Describes `/leases`, `/locks`, `/elections` and `/limits` for the OpenAPI document. */

import type { ErrorCode } from "../../../group/base/errors.ts";
import {
  answer,
  type Answers,
  binaryBody,
  capacityErrors,
  described,
  encoding,
  events,
  flag,
  idempotencyHeaders,
  keyHeader,
  lastEventId,
  listOf,
  nullable,
  objectOf,
  ok,
  oneOf,
  type ResourceDescription,
  text,
  textThat,
  boolean,
  whole,
} from "./schema.ts";

const duration = { type: "string", pattern: "^\\d+(ms|s|m|h|d)$" };

const ttlParameter = described(duration, "TTL without renewal, at least `1s`.");

const acquireParameters = {
  ttl: described(ttlParameter, "TTL of the waiter without renewal. Default: `60s`."),
  lease: textThat("An existing lease for the waiter, instead of `ttl`. The waiter ends with it."),
  wait: described(duration, "Maximum time to wait, up to `60s`, or `60m` on a stream. Default: `0s`."),
};

const acquireHeaders = {
  Accept: textThat("`text/event-stream` returns a stream that ends with one event, `held` or `failure`."),
};

const waiterParameters = {
  token: described(whole, "The fencing token of the waiter."),
  lease: textThat("The lease of the waiter, instead of `token`."),
};

const waiter = {
  token: described(whole, "The fencing token. Later waiters have greater ones."),
  lease: text,
  key: textThat("The key that represents the waiter."),
  "key_encoding?": oneOf("base64"),
};

const waiterSchemas = {
  Place: objectOf(waiter),
  ValuedPlace: objectOf({ ...waiter, value: text, encoding, revision: whole }),
  Taken: objectOf({
    name: text,
    ...waiter,
    "ttl_ms?": whole,
  }),
  Renewed: objectOf({ name: text, ...waiter, ttl_ms: whole, "held?": boolean, "leads?": boolean, ahead: whole }),
  GivenUp: objectOf({ name: text, ...waiter, "released?": boolean, "resigned?": boolean, revision: whole }),
};

/** The parts of the description that acquiring a lock and campaigning in an election have in common. */
const acquiring = (done: string, refusal: ErrorCode) =>
  ({
    query: acquireParameters,
    headers: acquireHeaders,
    body: binaryBody,
    answers: { 201: answer(done, "Taken") },
    errors: [refusal, "lease_not_found", "too_many_leases", ...capacityErrors],
  }) as const;

const ofWaiter = (id: string, summary: string, answers: Answers, ...errors: readonly ErrorCode[]) =>
  ({ id, summary, query: waiterParameters, answers, errors }) as const;
const [renewed, givenUp] = [ok("Renewed.", "Renewed"), ok("Deleted.", "GivenUp")];

const leaseId = textThat("A whole number of 64 bits in decimal digits.", { pattern: "^-?[1-9][0-9]{0,18}$" });

const placeParameters = {
  kind: { ...described(oneOf("locks", "elections", "permits", "once"), "What the place is for."), required: true },
  name: { ...textThat("The name of the lock, the election, the permits or the work."), required: true },
  slots: described(whole, "How many permits there are. Required for `permits`."),
  stay: flag("`true` keeps a place that is not admitted in the queue. By default it is given up."),
};

export function leasesDescription(): ResourceDescription {
  return {
    name: "leases",
    description: "Leases are times to live that several keys share. Keys are deleted when their lease ends.",
    schemas: {
      Lease: objectOf({ id: leaseId, ttl_ms: whole, "revision?": whole }),
      Leases: objectOf({ leases: listOf(objectOf({ id: leaseId })), revision: whole }),
      LeaseStatus: objectOf({
        id: leaseId,
        granted_ttl_ms: whole,
        remaining_ms: whole,
        "keys?": listOf(objectOf({ key: text, "key_encoding?": text })),
        revision: whole,
      }),
      LeaseWaiter: objectOf({ key: text, token: waiter.token, mod_revision: whole }),
      Standing: objectOf({ held: boolean, "ahead?": whole, place: nullable("LeaseWaiter") }),
      LeaseRevoked: objectOf({ id: leaseId, revision: whole, "held?": boolean }),
    },
    operations: {
      "GET /leases": {
        id: "listLeases",
        summary: "Lists the leases, except those that the `ttl` of a key or a lock has created.",
        answers: ok("The ids of the leases.", "Leases"),
      },
      "POST /leases": {
        id: "grantLease",
        summary: "Grants a lease.",
        query: {
          ttl: { ...ttlParameter, required: true },
          id: described(leaseId, "An unused id. Default: a random id."),
        },
        headers: keyHeader,
        answers: { 201: answer("Granted.", "Lease") },
        errors: ["lease_exists", "too_many_leases", ...capacityErrors],
      },
      "GET /leases/{lease}": {
        id: "showLease",
        summary: "Shows a lease and its remaining time.",
        answers: ok("The lease.", "LeaseStatus"),
        query: {
          keys: flag("`true` adds the lease's keys."),
          key: textThat("If the lease has ended, shows what would remain of the TTL that this key had at `revision`."),
          revision: described(whole, "The `mod_revision` of `key`."),
        },
      },
      "DELETE /leases/{lease}": {
        id: "revokeLease",
        summary: "Revokes a lease and deletes its keys.",
        query: {
          key: textThat("The key of a lock's holder or of a leader. `held` then says whether it still existed."),
          token: described(whole, "The fencing token that belongs to `key`."),
        },
        headers: idempotencyHeaders,
        answers: ok("Revoked.", "LeaseRevoked"),
      },
      "POST /leases/{lease}/place": {
        id: "enterQueue",
        summary: "Takes a lock, a leadership or a permit for a lease, or a place in its queue.",
        description:
          "A place is one caller's entry in a queue, and lasts as long as its lease. The client's `withLock`, " +
          "`withLeadership`, `withPermit` and `once` use it. The optional body is the value of the place. Renew the " +
          "lease while waiting or working, and revoke it after the work or a refusal. If the connection closes " +
          "before the response, the place is deleted after a second unless it is taken again.",
        query: {
          ...placeParameters,
          ttl: described(ttlParameter, "Grants the lease with this TTL, unless it exists."),
        },
        headers: keyHeader,
        body: binaryBody,
        answers: ok("The place is held, waits, or was refused.", "Standing"),
        errors: ["invalid_name", "too_many_leases", ...capacityErrors],
      },
      "POST /leases/{lease}/place/wait": {
        id: "awaitTurn",
        summary: "Waits until a place is admitted.",
        description:
          "The stream ends with one event, `standing` or `failure`. If the connection closes earlier, the place is " +
          "deleted after a second unless it is taken again. Never repeat this request without taking the place again.",
        query: {
          ...placeParameters,
          token: { ...described(whole, "The `token` of the place."), required: true },
          mod_revision: { ...described(whole, "The `mod_revision` of the place."), required: true },
          wait: described(duration, "Maximum time to wait, up to `60s`. Default: `0s`."),
        },
        answers: { 200: events },
        errors: ["invalid_name"],
      },
      "POST /leases/{lease}/keepalive": {
        id: "keepLeaseAlive",
        summary: "Renews a lease.",
        answers: ok("Renewed.", "Lease"),
      },
    },
  };
}

export function locksDescription(): ResourceDescription {
  return {
    name: "locks",
    description: "Fair locks with fencing tokens.",
    schemas: {
      ...waiterSchemas,
      Lock: objectOf({
        name: text,
        held: boolean,
        holder: nullable("ValuedPlace"),
        waiting: whole,
        queue: listOf("Place"),
        revision: whole,
      }),
    },
    operations: {
      "GET /locks/{name}": {
        id: "showLock",
        summary: "Shows the holder of a lock and the queue.",
        answers: ok("The lock.", "Lock"),
      },
      "POST /locks/{name}": {
        id: "takeLock",
        summary: "Acquires a lock or waits for it.",
        description:
          "The optional body is the holder's value, which other clients can read. A body with a field `ttl`, `lease` or " +
          "`wait` is refused unless the query sets that too. Near the front of the queue, a " +
          "waiter's lease lasts 1.5 times its `ttl`, so others can wait that long if its Worker fails. A disconnect " +
          "is noticed within two seconds on a stream, and possibly later otherwise. Without `lease`, the caller leaves " +
          "the queue when its wait ends, it disconnects, or its access is revoked. Clients of etcd's API compete for " +
          "the same lock under the name `locks/{name}`.",
        ...acquiring("The lock is acquired.", "lock_held"),
      },
      "DELETE /locks/{name}": ofWaiter("releaseLock", "Releases a lock or leaves its queue.", givenUp, "lock_not_held"),
      "POST /locks/{name}/renew": ofWaiter(
        "renewLock",
        "Renews a lock or a place in its queue.",
        renewed,
        "lease_not_found",
        "lock_not_held",
      ),
    },
  };
}

export function electionsDescription(): ResourceDescription {
  return {
    name: "elections",
    description: "Elections of a leader among candidates.",
    schemas: {
      Election: objectOf({ name: text, leader: nullable("ValuedPlace"), candidates: whole, revision: whole }),
    },
    operations: {
      "GET /elections/{name}": {
        id: "showElection",
        summary: "Shows the leader of an election.",
        answers: ok("The election.", "Election"),
      },
      "GET /elections/{name}/observe": {
        id: "observeElection",
        summary: "Streams changes of the leader.",
        description:
          "Events: `leader` and `vacant`, starting with the current state. If the stream fails, its last event is " +
          "`failure`. A leader that is replaced at once may be skipped, but no value of a reported leader is.",
        query: { lastEventId },
        headers: { "Last-Event-ID": textThat("The id of the last event received. It is not sent again.") },
        answers: { 200: events },
      },
      "POST /elections/{name}/campaign": {
        id: "campaign",
        summary: "Adds a candidate, which leads at once or waits in the queue.",
        description: "The body is the leader's value, which other clients can read.",
        ...acquiring("The candidate is now the leader.", "not_elected"),
      },
      "POST /elections/{name}/proclaim": {
        ...ofWaiter("proclaim", "Changes the leader's value.", ok("The leader.", "ValuedPlace")),
        errors: ["not_elected", ...capacityErrors],
        headers: keyHeader,
        body: binaryBody,
      },
      "POST /elections/{name}/renew": ofWaiter("renewCandidacy", "Renews a candidacy.", renewed, "not_elected"),
      "POST /elections/{name}/resign": ofWaiter("resign", "Resigns as leader or candidate.", givenUp, "not_elected"),
    },
  };
}

export function limitsDescription(): ResourceDescription {
  return {
    name: "limits",
    description: "Rate limits that all regions share.",
    schemas: {
      LimitReset: objectOf({ reset: boolean }),
      LimitRefund: objectOf({ refunded: boolean }),
      LimitDecision: objectOf({
        allowed: boolean,
        remaining: described(whole, "The cost that the window still admits."),
        retry_after_ms: described(whole, "The time until a refused call can be admitted. 0 if it was admitted."),
        reset_ms: described(whole, "The time until `remaining` grows."),
        revision: described(whole, "The revision that has counted the call, for a refund. 0 if none has."),
      }),
    },
    operations: {
      "POST /limits/{name}": {
        id: "limit",
        summary: "Counts a call against a rate limit, unless it would exceed the limit.",
        query: {
          max: { ...described(whole, "The cost that one window admits. 0 refuses all calls."), required: true },
          window: { ...described(duration, "The length of the window, up to `366d`."), required: true },
          cost: described(whole, "The cost of this call. More than `max` is refused. 0 only reads. Default: 1."),
          sliding: described(
            boolean,
            "Limits every period of this length. Default: a fixed window from its first call.",
          ),
          new_key: described(
            boolean,
            "Promises that the idempotency key is unused unless the request has `X-Raft-Retry-Ms`. The Worker can then repeat a refusal from memory.",
          ),
        },
        headers: idempotencyHeaders,
        answers: ok("The call was admitted or refused.", "LimitDecision"),
        errors: ["invalid_body", "too_many_leases", ...capacityErrors],
      },
      "DELETE /limits/{name}": {
        id: "resetLimit",
        summary: "Clears the counts of all windows of a rate limit.",
        headers: idempotencyHeaders,
        answers: ok("The limit has no counts.", "LimitReset"),
        errors: [...capacityErrors],
      },
      "POST /limits/{name}/refund": {
        id: "refundLimit",
        summary: "Takes a cost off the count of a window, down to 0.",
        query: {
          window: { ...described(duration, "The length of the window."), required: true },
          cost: described(whole, "The cost to give back. Default: 1."),
          sliding: described(boolean, "Whether the window is a sliding one."),
          revision: described(
            whole,
            "The `revision` of the admitted call. If that call no longer counts, `refunded` is false. Without it, the cost is taken from whichever calls count now.",
          ),
        },
        headers: idempotencyHeaders,
        answers: ok("The cost no longer counts.", "LimitRefund"),
        errors: ["invalid_body", ...capacityErrors],
      },
    },
  };
}
