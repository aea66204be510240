/** Describes `/leases`, `/locks` and `/elections` for the OpenAPI document. */

import type { ErrorCode } from "../../cluster/errors.ts";
import {
  answer,
  type Answer,
  binaryBody,
  capacityErrors,
  encoding,
  events,
  idempotencyErrors,
  idempotencyHeaders,
  lastEventId,
  listOf,
  nullable,
  objectOf,
  oneOf,
  type OperationDescription,
  type ParameterDescriptions,
  type ResourceDescription,
  type Schema,
  schemaOf,
  text,
  textThat,
  truth,
  whole,
} from "./schema.ts";

const duration: Schema = { type: "string", pattern: "^\\d+(ms|s|m|h|d)$" };

const ttlParameter = { description: "Time to live without renewal, at least `1s`.", schema: duration };

const acquireParameters: ParameterDescriptions = {
  ttl: { ...ttlParameter, description: "Time to live of the place without renewal. Default: `60s`." },
  lease: { description: "An existing lease for the place, instead of `ttl`. The place ends with it.", schema: text },
  wait: {
    description: "Maximum time to wait, up to `60s`, or `60m` on a stream. Default: `0s`.",
    schema: duration,
  },
};

const acquireHeaders: ParameterDescriptions = {
  Accept: { description: "`text/event-stream` returns a stream that ends with one event, `held` or `failure`." },
};

const waiterParameters: ParameterDescriptions = {
  token: { description: "The token of the place.", schema: whole },
  lease: { description: "The lease of the place, instead of `token`.", schema: text },
};

const waiter = {
  token: { ...whole, description: "The fencing token. Later places have greater tokens." },
  lease: text,
  key: textThat("The key that represents the place."),
  "key_encoding?": oneOf("base64"),
};

const waiterSchemas: Readonly<Record<string, Schema>> = {
  Place: objectOf(waiter),
  ValuedPlace: objectOf({ ...waiter, value: text, encoding, revision: whole }),
  Taken: objectOf({ name: text, ...waiter, "ttl_ms?": whole }),
  Renewed: objectOf({ name: text, ...waiter, ttl_ms: whole, "held?": truth, "leads?": truth, ahead: whole }),
  GivenUp: objectOf({ name: text, ...waiter, "released?": truth, "resigned?": truth, revision: whole }),
};

const valueErrors = ["invalid_body", "too_large"] as const;

/** What the operations of locks and of elections have in common. */
const acquiring = (done: string, refusal: ErrorCode) =>
  ({
    query: acquireParameters,
    headers: acquireHeaders,
    body: binaryBody,
    answers: { 201: answer(done, "Taken") },
    errors: ["invalid_name", ...valueErrors, refusal, "lease_not_found", "too_many_leases", ...capacityErrors],
  }) as const;

const ofWaiter = (id: string, summary: string, done: Answer, ...errors: readonly ErrorCode[]): OperationDescription => {
  return { id, summary, query: waiterParameters, answers: { 200: done }, errors: ["invalid_name", ...errors] };
};
const [renewed, givenUp] = [answer("Renewed.", "Renewed"), answer("Deleted.", "GivenUp")];

const leaseId = textThat("A whole number of 64 bits in decimal digits.", { pattern: "^-?[1-9][0-9]{0,18}$" });

const oneLease = (id: string, summary: string, schema: string, description: string): OperationDescription => ({
  id,
  summary,
  answers: { 200: answer(description, schema) },
  errors: ["lease_not_found"],
});

export const leasesDescription: ResourceDescription = {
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
    LeaseRevoked: objectOf({ id: leaseId, revision: whole }),
  },
  paths: {
    "/leases": {
      get: {
        id: "listLeases",
        summary: "Lists all leases.",
        answers: { 200: answer("The ids of the leases.", "Leases") },
      },
      post: {
        id: "grantLease",
        summary: "Grants a lease.",
        query: {
          ttl: { ...ttlParameter, required: true },
          id: { description: "An unused id. Default: a random id.", schema: leaseId },
        },
        headers: idempotencyHeaders,
        answers: { 201: answer("Granted.", "Lease") },
        errors: ["invalid_header", "lease_exists", "too_many_leases", ...capacityErrors, ...idempotencyErrors],
      },
    },
    "/leases/{lease}": {
      get: {
        ...oneLease("showLease", "Shows a lease and its remaining time.", "LeaseStatus", "The lease."),
        query: { keys: { description: "`true` adds the lease's keys.", schema: truth } },
      },
      delete: {
        ...oneLease("revokeLease", "Revokes a lease and deletes its keys.", "LeaseRevoked", "Revoked."),
        headers: idempotencyHeaders,
        errors: ["lease_not_found", "invalid_header", ...idempotencyErrors],
      },
    },
    "/leases/{lease}/keepalive": { post: oneLease("keepLeaseAlive", "Renews a lease.", "Lease", "Renewed.") },
  },
};

export const locksDescription: ResourceDescription = {
  name: "locks",
  description: "Fair locks with fencing tokens.",
  schemas: {
    ...waiterSchemas,
    Lock: objectOf({
      name: text,
      held: truth,
      holder: nullable(schemaOf("ValuedPlace")),
      waiting: whole,
      queue: listOf(schemaOf("Place")),
      revision: whole,
    }),
  },
  paths: {
    "/locks/{name}": {
      get: {
        id: "showLock",
        summary: "Shows the holder of a lock and the queue.",
        answers: { 200: answer("The lock.", "Lock") },
        errors: ["invalid_name"],
      },
      post: {
        id: "takeLock",
        summary: "Acquires a lock or waits for it.",
        description: "The optional body is the holder's value, which other clients can read.",
        ...acquiring("The lock is acquired.", "lock_held"),
      },
      delete: ofWaiter("releaseLock", "Releases a lock or leaves its queue.", givenUp, "lock_not_held"),
    },
    "/locks/{name}/renew": {
      post: ofWaiter(
        "renewLock",
        "Renews a lock or a place in its queue.",
        renewed,
        "lease_not_found",
        "lock_not_held",
      ),
    },
  },
};

export const electionsDescription: ResourceDescription = {
  name: "elections",
  description: "Elections of a leader among candidates.",
  schemas: {
    Election: objectOf({ name: text, leader: nullable(schemaOf("ValuedPlace")), candidates: whole, revision: whole }),
  },
  paths: {
    "/elections/{name}": {
      get: {
        id: "showElection",
        summary: "Shows the leader of an election.",
        answers: { 200: answer("The election.", "Election") },
        errors: ["invalid_name"],
      },
    },
    "/elections/{name}/observe": {
      get: {
        id: "observeElection",
        summary: "Streams changes of the leader.",
        description: "Events: `leader` and `vacant`. If the stream fails, its last event is `failure`.",
        query: { lastEventId },
        headers: { "Last-Event-ID": { description: "The id of the last event received. It is not sent again." } },
        answers: { 200: events },
        errors: ["invalid_name"],
      },
    },
    "/elections/{name}/campaign": {
      post: {
        id: "campaign",
        summary: "Adds a candidate, which leads at once or waits in the queue.",
        description: "The body is the leader's value, which other clients can read.",
        ...acquiring("The candidate is now the leader.", "not_elected"),
      },
    },
    "/elections/{name}/proclaim": {
      post: {
        ...ofWaiter("proclaim", "Changes the leader's value.", answer("The leader.", "ValuedPlace")),
        headers: idempotencyHeaders,
        body: binaryBody,
        errors: [
          "invalid_name",
          "invalid_header",
          ...valueErrors,
          "not_elected",
          ...capacityErrors,
          ...idempotencyErrors,
        ],
      },
    },
    "/elections/{name}/renew": { post: ofWaiter("renewCandidacy", "Renews a candidacy.", renewed, "not_elected") },
    "/elections/{name}/resign": { post: ofWaiter("resign", "Resigns as leader or candidate.", givenUp, "not_elected") },
  },
};
