/** Describes `/txn`, `/batch`, `/stream`, `/compact` and `/sessions` for the OpenAPI document. */

import {
  answer,
  capacityErrors,
  either,
  encoding,
  idempotencyHeaders,
  json,
  listOf,
  numberErrors,
  objectOf,
  oneOf,
  type OperationDescription,
  optional,
  repeatErrors,
  type ResourceDescription,
  revisions,
  type Schema,
  schemaOf,
  text,
  textThat,
  truth,
  whole,
} from "./schema.ts";

const keyName = { key: text, "key_encoding?": encoding };
/** One key, a prefix, a range, or all. */
const span = { ...keyName, prefix: text, start: text, end: text, all: truth };
const options = (fields: Readonly<Record<string, Schema>>): Schema => objectOf(optional(fields));
const int64 = either({ type: "integer" }, textThat("Decimal digits."));
const time = either(text, whole);

const put = objectOf({
  ...keyName,
  ...optional({ value: text, encoding, content_type: text, metadata: { description: "Any JSON." } }),
  ...optional({ ttl: time, expires_at: time, lease: int64, keep_lease: truth, keep_value: truth, previous: truth }),
});

const get = options({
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

const schemas: Readonly<Record<string, Schema>> = {
  Txn: options(txnFields(listOf(schemaOf("Compare")), listOf(schemaOf("Operation")), listOf(schemaOf("Operation")))),
  Compare: {
    ...options({
      ...span,
      exists: truth,
      target: oneOf("value", "version", "create_revision", "mod_revision", "lease"),
      op: oneOf("=", "!=", "<", ">"),
      to: either(text, { type: "integer" }),
      encoding,
    }),
    description: "Either `exists`, or `target` with `to`. It must hold for all selected keys.",
  },
  Operation: either(
    objectOf({ put }),
    objectOf({ get }),
    objectOf({ delete: options({ ...span, previous: truth }) }),
    objectOf({ increment: objectOf({ ...keyName, ...optional({ by: int64, ttl: time, min: int64, max: int64 }) }) }),
    objectOf({ txn: schemaOf("Txn") }),
  ),
  OperationResult: either(
    objectOf({
      put: objectOf({ ...keyName, created: truth, ...revisions, "lease?": text, "previous?": schemaOf("Item") }),
    }),
    objectOf({ get: objectOf({ items: listOf(schemaOf("Item")), count: whole, more: truth }) }),
    objectOf({ delete: objectOf({ deleted: whole, "previous?": listOf(schemaOf("Item")) }) }),
    objectOf({ increment: objectOf({ ...keyName, value: text, created: truth, ...revisions }) }),
    objectOf({ txn: objectOf({ succeeded: truth, results: listOf(schemaOf("OperationResult")) }) }),
  ),
  TxnResult: objectOf({ succeeded: truth, results: listOf(schemaOf("OperationResult")), revision: whole }),
  LineResult: either({ allOf: [schemaOf("OperationResult"), objectOf({ revision: whole })] }, schemaOf("Error")),
  Compaction: objectOf({ compact_revision: whole, revision: whole }),
  Session: objectOf({ id: text, ttl_ms: whole }),
};

const ndjson = (schema: Schema) => ({
  "application/x-ndjson": { schema: { ...schema, description: "One JSON object per line." } },
});

const transact: OperationDescription = {
  id: "transact",
  summary: "Runs one of two lists of operations atomically, depending on compares.",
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
  answers: { 200: answer("`succeeded` is true if the operations of `then` ran.", "TxnResult") },
  errors: [
    ...(["invalid_body", "invalid_header", "too_large", "too_many_operations", "duplicate_key"] as const),
    ...(["answer_too_large", "compacted", "future_revision", "lease_not_found", "key_not_found"] as const),
    ...numberErrors,
    ...capacityErrors,
    ...repeatErrors,
  ],
};

const writeAll: OperationDescription = {
  id: "writeAll",
  summary: "Runs many independent writes in one request.",
  description: "An invalid line fails the whole request before any write.",
  headers: idempotencyHeaders,
  body: { required: true, content: ndjson(schemaOf("Operation")) },
  answers: { 200: { description: "One result per line, in the same order.", content: ndjson(schemaOf("LineResult")) } },
  errors: ["invalid_body", "invalid_header", "too_large", "too_many_operations"],
};

const compact: OperationDescription = {
  id: "compact",
  summary: "Deletes the history before a revision.",
  headers: idempotencyHeaders,
  body: { required: true, content: json(objectOf({ revision: { ...whole, minimum: 1 } })) },
  answers: { 200: answer("Compacted.", "Compaction") },
  errors: ["invalid_body", "invalid_header", "compacted", "future_revision", ...repeatErrors],
};

const openSession: OperationDescription = {
  id: "openSession",
  summary: "Opens a session for idempotency keys.",
  headers: idempotencyHeaders,
  body: { required: false, content: json(options({ ttl: time })) },
  answers: { 201: answer("The session's id, for `Idempotency-Session`.", "Session") },
  errors: ["invalid_body", "invalid_header", "too_many_sessions", ...repeatErrors],
};

const listSessions: OperationDescription = {
  id: "listSessions",
  summary: "Lists the caller's sessions, or all for an admin.",
  answers: {
    200: answer(
      "An id ends with the name of its owner.",
      objectOf({ sessions: listOf(objectOf({ id: text, ttl_ms: whole, remaining_ms: whole })) }),
    ),
  },
};

const closeSession: OperationDescription = {
  id: "closeSession",
  summary: "Closes a session.",
  answers: { 200: answer("It is closed.", objectOf({ id: text, closed: truth })) },
  errors: ["not_found"],
};

export const txnDescription: ResourceDescription = {
  name: "transactions",
  description: "Transactions, batches, compaction and sessions.",
  schemas,
  paths: {
    "/txn": { post: transact },
    "/batch": { post: writeAll },
    "/compact": { post: compact },
    "/sessions": { get: listSessions, post: openSession },
    "/sessions/{session}": { delete: closeSession },
  },
};

export const streamDescription: ResourceDescription = {
  name: "stream",
  description: "Streams of commands.",
  paths: {
    "/stream": {
      get: {
        id: "openStream",
        summary: "Opens a WebSocket on which the leader takes many commands.",
        description: "Requires `Upgrade: websocket`. docs/stream.md describes the messages.",
        query: { session: { description: "A session. The ids of writes are then its idempotency keys." } },
        answers: { 101: { description: "A WebSocket." } },
        errors: ["invalid_header"],
      },
    },
  },
};
