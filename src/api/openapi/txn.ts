/** Describes `/txn`, `/batch`, `/compact` and `/sessions` for the OpenAPI document. */

import {
  either,
  idempotencyErrors,
  idempotencyHeaders,
  json,
  listOf,
  objectOf,
  oneOf,
  type OperationDescription,
  type ResourceDescription,
  type Schema,
  schemaOf,
  text,
  textThat,
  timeParameters,
  truth,
  whole,
} from "./schema.ts";

const keyName = { key: text, key_encoding: oneOf("utf8", "base64") };
/** One key, a prefix, a range, or all. */
const span = { ...keyName, prefix: text, start: text, end: text, all: truth };
const optional = (properties: Readonly<Record<string, Schema>>, ...required: readonly string[]): Schema =>
  objectOf(
    properties,
    Object.keys(properties).filter((name) => !required.includes(name)),
  );
const int64 = either({ type: "integer" }, textThat("Decimal digits."));

const put = optional(
  {
    ...keyName,
    value: text,
    encoding: oneOf("utf8", "base64"),
    content_type: text,
    metadata: { description: "Any JSON." },
    ttl: either(text, whole),
    expires_at: either(text, whole),
    lease: int64,
    keep_lease: truth,
    keep_value: truth,
    previous: truth,
  },
  "key",
);

const get = optional({
  ...span,
  limit: whole,
  revision: whole,
  sort: oneOf("key", "version", "create_revision", "mod_revision", "value"),
  order: oneOf("ascending", "descending"),
  keys_only: truth,
  count_only: truth,
  min_mod_revision: whole,
  max_mod_revision: whole,
  min_create_revision: whole,
  max_create_revision: whole,
});

/** The fields `if`, `then` and `else`. An object literal with a `then` would look like a promise. */
function txnFields<Field>(...fields: readonly Field[]): Record<string, Field> {
  const names = ["if", "then", "else"];
  return Object.fromEntries(fields.map((field, at) => [names[at] ?? "", field]));
}

const revisions = { create_revision: whole, mod_revision: whole, version: whole };

const schemas: Readonly<Record<string, Schema>> = {
  Txn: optional(txnFields(listOf(schemaOf("Compare")), listOf(schemaOf("Operation")), listOf(schemaOf("Operation")))),
  Compare: {
    ...optional({
      ...span,
      exists: truth,
      target: oneOf("value", "version", "create_revision", "mod_revision", "lease"),
      op: oneOf("=", "!=", "<", ">"),
      to: either(text, { type: "integer" }),
      encoding: oneOf("utf8", "base64"),
    }),
    description: "Either `exists`, or `target` with `to`. It must hold for all selected keys.",
  },
  Operation: either(
    objectOf({ put }),
    objectOf({ get }),
    objectOf({ delete: optional({ ...span, previous: truth }) }),
    objectOf({
      increment: optional({ ...keyName, by: int64, ttl: either(text, whole), min: int64, max: int64 }, "key"),
    }),
    objectOf({ txn: schemaOf("Txn") }),
  ),
  OperationResult: either(
    objectOf({
      put: objectOf({ ...keyName, created: truth, ...revisions, lease: text, previous: schemaOf("Item") }, [
        "key_encoding",
        "lease",
        "previous",
      ]),
    }),
    objectOf({ get: objectOf({ items: listOf(schemaOf("Item")), count: whole, more: truth }) }),
    objectOf({ delete: objectOf({ deleted: whole, previous: listOf(schemaOf("Item")) }, ["previous"]) }),
    objectOf({ increment: objectOf({ ...keyName, value: text, created: truth, ...revisions }, ["key_encoding"]) }),
    objectOf({ txn: objectOf({ succeeded: truth, results: listOf(schemaOf("OperationResult")) }) }),
  ),
  TxnResult: objectOf({ succeeded: truth, results: listOf(schemaOf("OperationResult")), revision: whole }),
  LineResult: either({ allOf: [schemaOf("OperationResult"), objectOf({ revision: whole })] }, schemaOf("Error")),
  Compaction: objectOf({ compact_revision: whole, revision: whole }),
  Session: objectOf({ id: text, ttl_ms: whole }),
};

const repeated = [...idempotencyErrors, "session_expired"] as const;
const ndjson = (schema: Schema) => ({
  "application/x-ndjson": { schema: { ...schema, description: "One JSON object per line." } },
});

const transact: OperationDescription = {
  id: "transact",
  summary: "Runs one of two lists of operations atomically, depending on compares.",
  query: timeParameters,
  headers: idempotencyHeaders,
  body: {
    required: true,
    content: json(
      schemaOf("Txn"),
      txnFields(
        [{ key: "owner", exists: false }],
        [{ put: { key: "owner", value: "me" } }],
        [{ get: { key: "owner" } }],
      ),
    ),
  },
  answers: {
    200: { description: "`succeeded` is true if the operations of `then` ran.", content: json(schemaOf("TxnResult")) },
  },
  errors: [
    ...(["invalid_body", "invalid_header", "too_large", "too_many_operations", "duplicate_key"] as const),
    ...(["answer_too_large", "compacted", "future_revision", "lease_not_found", "key_not_found"] as const),
    ...(["not_a_number", "number_overflow", "number_below_min", "number_above_max"] as const),
    ...(["store_full", "quota_exceeded"] as const),
    ...repeated,
  ],
};

const writeAll: OperationDescription = {
  id: "writeAll",
  summary: "Runs many independent writes in one request.",
  description: "An invalid line fails the whole request before any write.",
  query: timeParameters,
  headers: idempotencyHeaders,
  body: { required: true, content: ndjson(schemaOf("Operation")) },
  answers: { 200: { description: "One result per line, in the same order.", content: ndjson(schemaOf("LineResult")) } },
  errors: ["invalid_body", "invalid_header", "too_large", "too_many_operations"],
};

const compact: OperationDescription = {
  id: "compact",
  summary: "Deletes the history before a revision.",
  query: timeParameters,
  headers: idempotencyHeaders,
  body: { required: true, content: json(objectOf({ revision: { ...whole, minimum: 1 } })) },
  answers: { 200: { description: "Compacted.", content: json(schemaOf("Compaction")) } },
  errors: ["invalid_body", "invalid_header", "compacted", "future_revision", ...repeated],
};

const openSession: OperationDescription = {
  id: "openSession",
  summary: "Opens a session for idempotency keys.",
  query: timeParameters,
  headers: idempotencyHeaders,
  body: { required: false, content: json(optional({ ttl: either(text, whole) })) },
  answers: { 201: { description: "The session's id, for `Idempotency-Session`.", content: json(schemaOf("Session")) } },
  errors: ["invalid_body", "invalid_header", "too_many_sessions", ...repeated],
};

const listSessions: OperationDescription = {
  id: "listSessions",
  summary: "Lists the caller's sessions, or all for an admin.",
  query: timeParameters,
  answers: {
    200: {
      description: "An id ends with the name of its owner.",
      content: json(objectOf({ sessions: listOf(objectOf({ id: text, ttl_ms: whole, remaining_ms: whole })) })),
    },
  },
  errors: [],
};

const closeSession: OperationDescription = {
  id: "closeSession",
  summary: "Closes a session.",
  query: timeParameters,
  answers: { 200: { description: "It is closed.", content: json(objectOf({ id: text, closed: truth })) } },
  errors: ["not_found"],
};

export const txnDescription: ResourceDescription = {
  name: "transactions",
  description: "Transactions, batches, compaction and sessions.",
  place: "group",
  schemas,
  paths: {
    "/txn": { post: transact },
    "/batch": { post: writeAll },
    "/compact": { post: compact },
    "/sessions": { get: listSessions, post: openSession },
    "/sessions/{session}": { delete: closeSession },
  },
};
