/** Describes `/kv` and `/get` for the OpenAPI document. */

import {
  bookmarkHeaders,
  conditionHeaders,
  either,
  idempotencyErrors,
  idempotencyHeaders,
  json,
  lifetimeDescriptions,
  listOf,
  nullable,
  objectOf,
  oneOf,
  type OperationDescription,
  readDescriptions,
  type ResourceDescription,
  type Schema,
  schemaOf,
  text,
  textThat,
  timeParameters,
  truth,
  whole,
} from "./schema.ts";

const revisions = { create_revision: whole, mod_revision: whole, version: whole };
const key = {
  key: textThat("Plain text if it is UTF-8, otherwise base64."),
  key_encoding: { const: "base64", description: "Present when the key is not UTF-8." },
};
const value = {
  value: textThat("Plain text if it is UTF-8, otherwise base64."),
  encoding: oneOf("utf8", "base64"),
  value_bytes: whole,
  content_type: text,
};
const update = {
  updated_at: {
    type: "string",
    format: "date-time",
    description: "The time of the last change, by the group's clock.",
  },
  updated_by: textThat("The token that made the last change, if it has a name."),
} as const;
const lease = textThat("The lease of the key, if it has one.");
const warning = textThat("Present when the path has slashes that Cloudflare may fold.");
const metadata = { description: "JSON that is stored with the value, if there is any." };
const bytes: Schema = { type: "string", format: "binary" };

const schemas: Readonly<Record<string, Schema>> = {
  Item: objectOf({ ...key, ...value, metadata, lease, ...revisions, ...update }, [
    ...(["key_encoding", "value", "encoding", "metadata", "lease", "updated_at", "updated_by"] as const),
  ]),
  History: objectOf({
    items: listOf(
      objectOf({ type: oneOf("put", "delete"), ...key, ...value, metadata, lease, ...revisions, ...update }, [
        ...(["key_encoding", "value", "encoding", "value_bytes", "content_type", "metadata", "lease"] as const),
        ...(["create_revision", "version", "updated_by"] as const),
      ]),
    ),
    cursor: nullable(text),
    revision: whole,
  }),
  Written: objectOf({ ...key, revision: whole, ...revisions, lease, warning }, ["key_encoding", "lease", "warning"]),
  Deleted: objectOf({ ...key, revision: whole, ...revisions, previous: schemaOf("Item"), warning }, [
    ...(["key_encoding", "previous", "warning"] as const),
  ]),
  Number: objectOf({ ...key, value: textThat("Decimal digits."), revision: whole, ...revisions, warning }, [
    "key_encoding",
    "warning",
  ]),
  Page: objectOf(
    {
      items: listOf(schemaOf("Item")),
      common_prefixes: listOf(objectOf({ prefix: text, prefix_encoding: { const: "base64" } }, ["prefix_encoding"])),
      cursor: nullable(text),
      revision: whole,
    },
    ["common_prefixes"],
  ),
  Deletion: objectOf({ deleted: whole, revision: whole }),
  KeyName: either(text, objectOf(key, ["key_encoding"])),
  Found: objectOf({ items: listOf(nullable(schemaOf("Item"))), revision: whole }),
};

const getKey: OperationDescription = {
  id: "getKey",
  summary: "Reads one key.",
  description: "The body has the value's bytes and their stored `Content-Type`. `HEAD` is supported.",
  query: {
    ...readDescriptions,
    format: { description: "`json` returns an object with the value and all revisions.", schema: oneOf("json") },
    revision: {
      description: "The revision of the store to read. Default: the latest.",
      schema: { ...whole, minimum: 1 },
    },
    history: {
      description: "`true` returns the revisions of the key instead, the newest first, back to the compacted one.",
      schema: truth,
    },
    limit: {
      description: "The maximum number of revisions on a page of the history. Default: 100.",
      schema: { type: "integer", minimum: 1, maximum: 1000 },
    },
    cursor: { description: "The `cursor` of the previous page of the history." },
    values: { description: "`true` adds the values to the history.", schema: truth },
  },
  headers: { ...conditionHeaders, ...bookmarkHeaders },
  answers: {
    200: {
      description:
        "The value. `ETag` is the key's `mod_revision`, `X-Raft-Metadata` its metadata, `X-Raft-Lease` its lease.",
      content: { "*/*": { schema: bytes }, ...json(either(schemaOf("Item"), schemaOf("History"))) },
    },
    304: { description: "The key still has the revision in `If-None-Match`." },
  },
  errors: [
    ...(["invalid_key", "invalid_header", "key_not_found", "precondition_failed"] as const),
    ...(["compacted", "future_revision", "future_index", "bookmark_lost"] as const),
  ],
};

const writeErrors = [
  ...(["invalid_key", "invalid_header", "precondition_failed"] as const),
  ...([...idempotencyErrors, "session_expired"] as const),
] as const;

const putKey: OperationDescription = {
  id: "putKey",
  summary: "Stores the body under the key.",
  query: { ...timeParameters, ...lifetimeDescriptions },
  headers: {
    ...conditionHeaders,
    ...idempotencyHeaders,
    "Content-Type": { description: "Stored with the value." },
    "X-Raft-Metadata": { description: "JSON in ASCII, stored with the value." },
  },
  body: { required: false, content: { "*/*": { schema: bytes } } },
  answers: {
    200: { description: "Replaced.", content: json(schemaOf("Written")) },
    201: { description: "Created.", content: json(schemaOf("Written")) },
  },
  errors: [
    ...writeErrors,
    ...(["invalid_body", "unsupported_encoding", "too_large", "lease_not_found", "key_not_found"] as const),
    "store_full",
    "quota_exceeded",
  ],
};

const deleteKey: OperationDescription = {
  id: "deleteKey",
  summary: "Deletes one key.",
  query: {
    ...timeParameters,
    previous: { description: "`true` returns the deleted item as `previous`.", schema: truth },
  },
  headers: { ...conditionHeaders, ...idempotencyHeaders },
  answers: {
    200: {
      description: "The key's last revisions, and the store's revision after the deletion.",
      content: json(schemaOf("Deleted")),
    },
  },
  errors: [...writeErrors, "key_not_found"],
};

const revertKey: OperationDescription = {
  id: "revertKey",
  summary: "Puts back the value that the key had at a revision.",
  description:
    "Also restores the content type, the metadata and the lifetime of then, and a deleted key. The whole " +
    "path is the key, even if it ends with `/increment`.",
  query: {
    ...timeParameters,
    revert: { description: "The revision of the store with the value.", schema: { ...whole, minimum: 1 } },
  },
  headers: { ...conditionHeaders, ...idempotencyHeaders },
  answers: {
    200: { description: "Replaced.", content: json(schemaOf("Written")) },
    201: { description: "Created.", content: json(schemaOf("Written")) },
  },
  errors: [
    ...writeErrors,
    ...(["invalid_body", "key_not_found", "compacted", "future_revision", "method_not_allowed"] as const),
    "store_full",
    "quota_exceeded",
  ],
};

const incrementKey: OperationDescription = {
  id: "incrementKey",
  summary: "Adds to an integer.",
  description:
    "The value is a 64-bit integer in decimal digits. A missing key counts as 0. The last segment of " +
    "the path is no part of the key, whatever the key ends with.",
  query: {
    ...timeParameters,
    by: { description: "The number to add. Default: 1.", schema: { type: "integer" } },
    ttl: { description: "The lifetime of a new key, such as `30s`. An existing key keeps its own." },
    min: { description: "The least sum. A lower one is refused.", schema: { type: "integer" } },
    max: { description: "The greatest sum. A higher one is refused.", schema: { type: "integer" } },
  },
  headers: { ...conditionHeaders, ...idempotencyHeaders },
  answers: {
    200: { description: "The sum.", content: json(schemaOf("Number")) },
    201: { description: "The key was created.", content: json(schemaOf("Number")) },
  },
  errors: [
    ...writeErrors,
    "invalid_body",
    "not_a_number",
    "number_overflow",
    "number_below_min",
    "number_above_max",
    "method_not_allowed",
    "store_full",
    "quota_exceeded",
  ],
};

const listKeys: OperationDescription = {
  id: "listKeys",
  summary: "Lists keys in byte order, in pages.",
  query: {
    ...readDescriptions,
    prefix: { description: "Only keys with this prefix." },
    start: { description: "Only keys from this one on." },
    end: { description: "Only keys before this one." },
    limit: {
      description: "The maximum number of items on a page. Default: 100.",
      schema: { type: "integer", minimum: 1, maximum: 1000 },
    },
    cursor: { description: "The `cursor` of the previous page." },
    revision: {
      description: "The revision of the store to read. Use the first page's for a consistent list.",
      schema: { ...whole, minimum: 1 },
    },
    keys_only: { description: "`true` omits the values.", schema: truth },
    metadata: { description: "`true` adds the metadata.", schema: truth },
    reverse: { description: "`true` lists keys in descending order.", schema: truth },
    delimiter: { description: "Groups keys that have it after the prefix into common prefixes." },
  },
  headers: bookmarkHeaders,
  answers: { 200: { description: "A page. `cursor` is null on the last page.", content: json(schemaOf("Page")) } },
  errors: ["invalid_header", "compacted", "future_revision", "future_index", "bookmark_lost"],
};

const deleteKeys: OperationDescription = {
  id: "deleteKeys",
  summary: "Deletes all keys with a prefix, at one revision.",
  query: {
    ...timeParameters,
    prefix: { description: "The prefix of the keys to delete. It must not be empty." },
    all: { description: "`true` deletes every key.", schema: truth },
  },
  headers: idempotencyHeaders,
  answers: { 200: { description: "The number of deleted keys.", content: json(schemaOf("Deletion")) } },
  errors: ["invalid_header", ...idempotencyErrors, "session_expired"],
};

const getKeys: OperationDescription = {
  id: "getKeys",
  summary: "Reads several keys at one revision.",
  query: readDescriptions,
  headers: bookmarkHeaders,
  body: {
    required: true,
    content: json(
      objectOf({ keys: { ...listOf(schemaOf("KeyName")), minItems: 1, maxItems: 100 }, keys_only: truth }, [
        "keys_only",
      ]),
    ),
  },
  answers: {
    200: {
      description: "One item per key in the same order, or null for a missing key.",
      content: json(schemaOf("Found")),
    },
  },
  errors: ["invalid_body", "invalid_header", "too_large", "answer_too_large", "future_index", "bookmark_lost"],
};

export const kvDescription: ResourceDescription = {
  name: "keys",
  description: "Keys and values.",
  place: "group",
  schemas,
  paths: {
    "/kv/{key}": { get: getKey, put: putKey, delete: deleteKey, post: revertKey },
    "/kv/{key}/increment": { post: incrementKey },
    "/kv": { get: listKeys, delete: deleteKeys },
    "/get": { post: getKeys },
  },
};
