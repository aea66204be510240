/** Describes `/txn`, `/batch`, `/stream`, `/compact` and `/sessions` for the OpenAPI document. */

import type { ApiName, PartKind } from "../accepted.ts";
import {
  answer,
  capacityErrors,
  described,
  either,
  encoding,
  idempotencyHeaders,
  jsonData,
  listOf,
  numberErrors,
  objectOf,
  ok,
  oneOf,
  optional,
  type ResourceDescription,
  revisions,
  schemaOf,
  type Schema,
  text,
  textThat,
  boolean,
  whole,
} from "./schema.ts";

const keyName = { key: text, "key_encoding?": encoding };
/** The fields that select keys: one key, a prefix, a range, or all keys. */
const span = { key: text, key_encoding: encoding, prefix: text, start: text, end: text, all: boolean };
const options = <Kind extends PartKind>(fields: Record<ApiName<Kind>, Schema>) => objectOf(optional(fields));
const withKey = (schema: Schema): Schema => ({ ...schema, required: ["key"] });
const int64 = either({ type: "integer" }, textThat("Decimal digits."));
const time = either(text, whole);

const put = options<"put">({
  key: text,
  key_encoding: encoding,
  value: text,
  encoding,
  content_type: text,
  metadata: { description: "Any JSON." },
  ttl: time,
  expires_at: time,
  lease: int64,
  keep_lease: boolean,
  keep_value: boolean,
  previous: boolean,
});

const get = options<"get">({
  ...span,
  limit: whole,
  revision: whole,
  sort: oneOf("key", "version", "create_revision", "mod_revision", "value"),
  order: oneOf("ascending", "descending"),
  keys_only: boolean,
  count_only: boolean,
  min_mod_revision: whole,
  max_mod_revision: whole,
  min_create_revision: whole,
  max_create_revision: whole,
});

const deletion = options<"delete">({ ...span, previous: boolean });
const increment = options<"increment">({
  key: text,
  key_encoding: encoding,
  by: int64,
  ttl: time,
  min: int64,
  max: int64,
});
const compare = options<"compare">({
  ...span,
  exists: boolean,
  target: oneOf("value", "version", "create_revision", "mod_revision", "lease"),
  op: oneOf("=", "!=", "<", ">"),
  to: either(text, { type: "integer" }),
  encoding,
});

type TxnFields<Field> = Record<"if" | "then" | "else", Field>;

/**
 * Returns an object that has the arguments as its fields `if`, `then` and `else`. It is built this way because an
 * object literal with a `then` would look like a promise.
 */
function txnFields<Field>(...fields: readonly Field[]): TxnFields<Field> {
  const names = ["if", "then", "else"];
  return Object.fromEntries(fields.map((field, at) => [names[at] ?? "", field])) as TxnFields<Field>;
}

const ndjson = (name: string) => ({
  "application/x-ndjson": { schema: described(schemaOf(name), "One JSON object per line.") },
});

export function txnDescription(): ResourceDescription {
  return {
    name: "transactions",
    description: "Transactions, batches, compaction and sessions.",
    schemas: {
      Txn: options<"txn">(txnFields(listOf("Compare"), listOf("Operation"), listOf("Operation"))),
      Compare: {
        ...compare,
        description:
          "Either `exists`, or `target` with `to`. It must hold for all selected keys. `op` defaults to `=`. Values " +
          "are compared as bytes. For a missing key, a compare of `value` is false, and the other targets count as 0.",
      },
      Operation: either(
        objectOf({ put: withKey(put) }),
        objectOf({ get }),
        objectOf({ delete: deletion }),
        objectOf({ increment: withKey(increment) }),
        objectOf({ txn: "Txn" }),
      ),
      OperationResult: either(
        objectOf({
          put: objectOf({ ...keyName, created: boolean, ...revisions, "lease?": text, "previous?": "Item" }),
        }),
        objectOf({ get: objectOf({ items: listOf("Item"), count: whole, more: boolean }) }),
        objectOf({ delete: objectOf({ deleted: whole, "previous?": listOf("Item") }) }),
        objectOf({ increment: objectOf({ ...keyName, value: text, created: boolean, ...revisions }) }),
        objectOf({ txn: objectOf({ succeeded: boolean, results: listOf("OperationResult") }) }),
      ),
      TxnResult: objectOf({ succeeded: boolean, results: listOf("OperationResult"), revision: whole }),
      LineResult: either({ allOf: [schemaOf("OperationResult"), objectOf({ revision: whole })] }, "Error"),
      Compaction: objectOf({ compact_revision: whole, revision: whole }),
      Session: objectOf({ id: text, ttl_ms: whole }),
    },
    operations: {
      "POST /txn": {
        id: "transact",
        summary: "Runs one of two lists of operations atomically, depending on compares.",
        description:
          "All changes happen at one revision, or none if an operation fails. A `get` sees the writes of earlier " +
          "operations, but nested compares see the state before the outer transaction. Each key can be put only " +
          "once. `keep_value` changes only the TTL. A range without `start` or `end` is open on that side. " +
          "Sorting by value reads the whole range, and the items within `limit` can have 32 MiB. Beside writes, that " +
          "whole range counts towards the 8 MiB of a response. Each key counts with 64 bytes more.",
        headers: idempotencyHeaders,
        body: jsonData(
          "Txn",
          txnFields(
            [{ key: "owner", exists: false }],
            [{ put: { key: "owner", value: "me" } }],
            [{ get: { key: "owner" } }],
          ),
        ),
        answers: ok("`succeeded` is true if the operations of `then` ran.", "TxnResult"),
        errors: [
          ...(["too_many_operations", "duplicate_key", "answer_too_large", "compacted", "future_revision"] as const),
          ...(["lease_not_found", "key_not_found", ...numberErrors, ...capacityErrors] as const),
        ],
      },
      "POST /batch": {
        id: "writeAll",
        summary: "Runs many independent writes in one request.",
        description:
          "An invalid line fails the whole request before any write. Empty lines are skipped. A read fails if it " +
          "follows a write whose outcome is unknown. Reads can return 8 MiB in all, and writes 16 MiB, divided " +
          "equally among the lines. The `Idempotency-Key` has at most 251 characters, because each line uses it with " +
          "`/1`, `/2` and so on: give no other request such a key. With a key, writes after `store_full`, " +
          "`overloaded` or `too_large` get the same error, and a retry continues there, so send deletions first. A " +
          "retry is compared line by line, and its reads show the same revision or get `compacted`. Lines that the " +
          "token may not send are not remembered.",
        headers: idempotencyHeaders,
        body: { required: true, content: ndjson("Operation") },
        answers: { 200: { description: "One result per line, in the same order.", content: ndjson("LineResult") } },
        errors: ["too_many_operations"],
        hasLineErrors: true,
      },
      "POST /compact": {
        id: "compact",
        summary: "Deletes the history before a revision.",
        headers: idempotencyHeaders,
        body: jsonData(objectOf({ revision: { ...whole, minimum: 1 } } satisfies Record<ApiName<"compact">, Schema>)),
        answers: ok("Compacted.", "Compaction"),
        errors: ["compacted", "future_revision"],
      },
      "GET /sessions": {
        id: "listSessions",
        summary: "Lists the caller's sessions, or all for an admin.",
        answers: ok(
          "An id ends with the name of its owner.",
          objectOf({ sessions: listOf(objectOf({ id: text, ttl_ms: whole, remaining_ms: whole })) }),
        ),
      },
      "POST /sessions": {
        id: "openSession",
        summary: "Opens a session for idempotency keys.",
        description: "The `ttl` defaults to an hour, and restarts with each write. Later writes get `session_expired`.",
        headers: idempotencyHeaders,
        body: { ...jsonData(options<"sessionOpen">({ ttl: time })), required: false },
        answers: { 201: answer("The session's id, for `Idempotency-Session`.", "Session") },
        errors: ["too_many_sessions"],
      },
      "DELETE /sessions/{session}": {
        id: "closeSession",
        summary: "Closes a session.",
        answers: ok("It is closed.", objectOf({ id: text, closed: boolean })),
      },
    },
  };
}

export function streamDescription(): ResourceDescription {
  return {
    name: "stream",
    description: "Streams of commands.",
    operations: {
      "GET /stream": {
        id: "openStream",
        summary: "Opens a WebSocket on which the leader takes many commands.",
        description:
          "Requires `Upgrade: websocket`. docs/reference/streams.md describes the messages. `timeout` limits only " +
          "the search for the leader. A read can get `compacted`, because it reads the revision of its place in the " +
          "stream. A resent read can see later writes, unless it has an `id` in a session, which costs a log entry. " +
          "A write with an ambiguous `answer_too_large` has taken effect. After a write exceeds the token's rate, " +
          "the writes behind it are refused too, and the next message ends the stream with `expired`.",
        query: { session: textThat("A session. The ids of writes are then its idempotency keys.") },
        answers: { 101: { description: "A WebSocket." } },
        errors: ["invalid_header"],
      },
    },
  };
}
