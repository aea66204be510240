/** Describes `/leases`, `/locks` and `/elections` for the OpenAPI document. */

import {
  idempotencyErrors,
  idempotencyHeaders,
  json,
  listOf,
  nullable,
  objectOf,
  oneOf,
  type OperationDescription,
  type ParameterDescriptions,
  type PathDescriptions,
  type ResourceDescription,
  type Schema,
  schemaOf,
  text,
  textThat,
  timeParameters,
  truth,
  whole,
} from "./schema.ts";

const duration: Schema = { type: "string", pattern: "^\\d+(ms|s|m|h|d)$" };

const ttlParameter = { description: "Time to live without renewal, at least `1s`.", schema: duration };

const acquireParameters: ParameterDescriptions = {
  ...timeParameters,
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

const placeParameters: ParameterDescriptions = {
  ...timeParameters,
  token: { description: "The token of the place.", schema: whole },
  lease: { description: "The lease of the place, instead of `token`.", schema: text },
};

const place = {
  token: { ...whole, description: "The fencing token. Later places have greater tokens." },
  lease: text,
  key: textThat("The key that represents the place."),
  key_encoding: oneOf("base64"),
};
const value = { value: text, encoding: oneOf("utf8", "base64") };
const named = { name: text, ...place };
const optional = ["key_encoding"];

const heldSchemas: Readonly<Record<string, Schema>> = {
  Place: objectOf(place, optional),
  ValuedPlace: objectOf({ ...place, ...value, revision: whole }, optional),
  Taken: objectOf({ ...named, ttl_ms: whole }, [...optional, "ttl_ms"]),
  Renewed: objectOf({ ...named, ttl_ms: whole, held: truth, leads: truth, ahead: whole }, [
    ...optional,
    "held",
    "leads",
  ]),
  GivenUp: objectOf({ ...named, released: truth, resigned: truth, revision: whole }, [
    ...optional,
    "released",
    "resigned",
  ]),
};

/** Errors when a place is created. */
const refusedPlace = ["lease_not_found", "too_many_leases", "store_full", "quota_exceeded"] as const;

const valueBody = { required: false, content: { "*/*": { schema: { type: "string", format: "binary" } } } };

const electionPaths: PathDescriptions = {
  "/elections/{name}": {
    get: {
      id: "showElection",
      summary: "Shows the leader of an election.",
      query: timeParameters,
      answers: { 200: { description: "The election.", content: json(schemaOf("Election")) } },
      errors: ["invalid_name"],
    },
  },
  "/elections/{name}/observe": {
    get: {
      id: "observeElection",
      summary: "Streams changes of the leader.",
      description: "Events: `leader` and `vacant`. If the stream fails, its last event is `failure`.",
      query: {
        ...timeParameters,
        lastEventId: { description: "The same as the header `Last-Event-ID`, for pages that cannot set it." },
      },
      headers: { "Last-Event-ID": { description: "The id of the last event received. It is not sent again." } },
      answers: { 200: { description: "Server-sent events.", content: { "text/event-stream": { schema: text } } } },
      errors: ["invalid_name"],
    },
  },
  "/elections/{name}/campaign": {
    post: {
      id: "campaign",
      summary: "Adds a candidate, which leads at once or waits in the queue.",
      description: "The body is the leader's value, which other clients can read.",
      query: acquireParameters,
      headers: acquireHeaders,
      body: valueBody,
      answers: { 201: { description: "The candidate is now the leader.", content: json(schemaOf("Taken")) } },
      errors: ["invalid_name", "invalid_body", "too_large", "not_elected", ...refusedPlace],
    },
  },
  "/elections/{name}/proclaim": {
    post: {
      id: "proclaim",
      summary: "Changes the leader's value.",
      query: placeParameters,
      headers: idempotencyHeaders,
      body: valueBody,
      answers: { 200: { description: "The leader.", content: json(schemaOf("ValuedPlace")) } },
      errors: [
        "invalid_name",
        "invalid_header",
        "invalid_body",
        "too_large",
        "not_elected",
        "store_full",
        "quota_exceeded",
        ...idempotencyErrors,
      ],
    },
  },
  "/elections/{name}/renew": {
    post: {
      id: "renewCandidacy",
      summary: "Renews a candidacy.",
      query: placeParameters,
      answers: { 200: { description: "Renewed.", content: json(schemaOf("Renewed")) } },
      errors: ["invalid_name", "not_elected"],
    },
  },
  "/elections/{name}/resign": {
    post: {
      id: "resign",
      summary: "Resigns as leader or candidate.",
      query: placeParameters,
      answers: { 200: { description: "Deleted.", content: json(schemaOf("GivenUp")) } },
      errors: ["invalid_name", "not_elected"],
    },
  },
};

const leaseId = textThat("A whole number of 64 bits in decimal digits.", { pattern: "^-?[1-9][0-9]{0,18}$" });

const oneLease = (id: string, summary: string, schema: string, description: string): OperationDescription => ({
  id,
  summary,
  query: timeParameters,
  answers: { 200: { description, content: json(schemaOf(schema)) } },
  errors: ["lease_not_found"],
});

const revokeLease = oneLease("revokeLease", "Revokes a lease and deletes its keys.", "LeaseRevoked", "Revoked.");

export const leasesDescription: ResourceDescription = {
  name: "leases",
  description: "Leases are times to live that several keys share. Keys are deleted when their lease ends.",
  place: "group",
  schemas: {
    Lease: objectOf({ id: leaseId, ttl_ms: whole, revision: whole }, ["revision"]),
    Leases: objectOf({ leases: listOf(objectOf({ id: leaseId })), revision: whole }),
    LeaseStatus: objectOf(
      {
        id: leaseId,
        granted_ttl_ms: whole,
        remaining_ms: whole,
        keys: listOf(objectOf({ key: text, key_encoding: text }, ["key_encoding"])),
        revision: whole,
      },
      ["keys"],
    ),
    LeaseRevoked: objectOf({ id: leaseId, revision: whole }),
  },
  paths: {
    "/leases": {
      get: {
        id: "listLeases",
        summary: "Lists all leases.",
        query: timeParameters,
        answers: { 200: { description: "The ids of the leases.", content: json(schemaOf("Leases")) } },
        errors: [],
      },
      post: {
        id: "grantLease",
        summary: "Grants a lease.",
        query: {
          ...timeParameters,
          ttl: { ...ttlParameter, required: true },
          id: { description: "An unused id. Default: a random id.", schema: leaseId },
        },
        headers: idempotencyHeaders,
        answers: { 201: { description: "Granted.", content: json(schemaOf("Lease")) } },
        errors: [
          "invalid_header",
          "lease_exists",
          "too_many_leases",
          "store_full",
          "quota_exceeded",
          ...idempotencyErrors,
        ],
      },
    },
    "/leases/{lease}": {
      get: {
        ...oneLease("showLease", "Shows a lease and its remaining time.", "LeaseStatus", "The lease."),
        query: { ...timeParameters, keys: { description: "`true` adds the lease's keys.", schema: truth } },
      },
      delete: {
        ...revokeLease,
        headers: idempotencyHeaders,
        errors: [...revokeLease.errors, "invalid_header", ...idempotencyErrors],
      },
    },
    "/leases/{lease}/keepalive": {
      post: oneLease("keepLeaseAlive", "Renews a lease.", "Lease", "Renewed."),
    },
  },
};

const lockNotHeld = ["lock_not_held"] as const;

export const locksDescription: ResourceDescription = {
  name: "locks",
  description: "Fair locks with fencing tokens.",
  place: "group",
  schemas: {
    ...heldSchemas,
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
        query: timeParameters,
        answers: { 200: { description: "The lock.", content: json(schemaOf("Lock")) } },
        errors: ["invalid_name"],
      },
      post: {
        id: "takeLock",
        summary: "Acquires a lock or waits for it.",
        description: "The optional body is the holder's value, which other clients can read.",
        query: acquireParameters,
        headers: acquireHeaders,
        body: { required: false, content: { "*/*": { schema: { type: "string", format: "binary" } } } },
        answers: { 201: { description: "The lock is acquired.", content: json(schemaOf("Taken")) } },
        errors: ["invalid_name", "invalid_body", "too_large", "lock_held", ...refusedPlace],
      },
      delete: {
        id: "releaseLock",
        summary: "Releases a lock or leaves its queue.",
        query: placeParameters,
        answers: { 200: { description: "Deleted.", content: json(schemaOf("GivenUp")) } },
        errors: ["invalid_name", ...lockNotHeld],
      },
    },
    "/locks/{name}/renew": {
      post: {
        id: "renewLock",
        summary: "Renews a lock or a place in its queue.",
        query: placeParameters,
        answers: { 200: { description: "Renewed.", content: json(schemaOf("Renewed")) } },
        errors: ["invalid_name", "lease_not_found", ...lockNotHeld],
      },
    },
  },
};

export const electionsDescription: ResourceDescription = {
  name: "elections",
  description: "Elections of a leader among candidates.",
  place: "group",
  schemas: {
    Election: objectOf({
      name: text,
      leader: nullable(schemaOf("ValuedPlace")),
      candidates: whole,
      revision: whole,
    }),
  },
  paths: electionPaths,
};
