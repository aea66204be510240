/** Describes the paths that read, write, copy and watch keys for the OpenAPI document. */

import {
  answer,
  binaryBody,
  capacityErrors,
  either,
  encoding,
  events,
  idempotencyErrors,
  idempotencyHeaders,
  json,
  lastEventId,
  listOf,
  nullable,
  numberErrors,
  objectOf,
  oneOf,
  type OperationDescription,
  optional,
  type ParameterDescriptions,
  readDescriptions,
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

const key = {
  key: textThat("Plain text if it is UTF-8, otherwise base64."),
  "key_encoding?": { const: "base64", description: "Present when the key is not UTF-8." },
};
const value = {
  "value?": textThat("Plain text if it is UTF-8, otherwise base64."),
  "encoding?": encoding,
  value_bytes: whole,
  content_type: text,
};
const update = {
  updated_at: textThat("The time of the last change, by the group's clock.", { format: "date-time" }),
  "updated_by?": textThat("The token that made the last change, if it has a name."),
} as const;
const lease = { "lease?": textThat("The lease of the key, if it has one.") };
const warning = { "warning?": textThat("Present when the path has slashes that Cloudflare may fold.") };
const item = {
  ...value,
  "metadata?": { description: "JSON that is stored with the value, if there is any." },
  ...lease,
};
const change = { ...optional(item), "create_revision?": whole, mod_revision: whole, "version?": whole, ...update };
const positive = { ...whole, minimum: 1 };
const pageLimit = { ...positive, maximum: 1000 };

const schemas: Readonly<Record<string, Schema>> = {
  Item: objectOf({ ...key, ...item, ...revisions, ...optional(update) }),
  History: objectOf({
    items: listOf(objectOf({ type: oneOf("put", "delete"), ...key, ...change })),
    cursor: nullable(text),
    revision: whole,
  }),
  Written: objectOf({ ...key, revision: whole, ...revisions, ...lease, ...warning }),
  Deleted: objectOf({ ...key, revision: whole, ...revisions, "previous?": schemaOf("Item"), ...warning }),
  Number: objectOf({ ...key, value: textThat("Decimal digits."), revision: whole, ...revisions, ...warning }),
  Page: objectOf({
    items: listOf(schemaOf("Item")),
    "common_prefixes?": listOf(objectOf({ prefix: text, "prefix_encoding?": { const: "base64" } })),
    cursor: nullable(text),
    revision: whole,
  }),
  Deletion: objectOf({ deleted: whole, revision: whole }),
  KeyName: either(text, objectOf(key)),
  Found: objectOf({ items: listOf(nullable(schemaOf("Item"))), revision: whole }),
};

const conditionHeaders: ParameterDescriptions = {
  "If-Match": { description: "The `ETag` that the key must have, or `*` for any existing key." },
  "If-None-Match": { description: "In a write `*`: the key must not exist. In a read: the `ETag`s of cached copies." },
};

const bookmarkHeaders: ParameterDescriptions = {
  "X-Raft-Bookmark": { description: "The bookmark of an earlier response. The result is at least as new." },
};

const getKey: OperationDescription = {
  id: "getKey",
  summary: "Reads one key.",
  description: "The body has the value's bytes and their stored `Content-Type`. `HEAD` is supported.",
  query: {
    ...readDescriptions,
    format: { description: "`json` returns an object with the value and all revisions.", schema: oneOf("json") },
    revision: { description: "The revision of the store to read. Default: the latest.", schema: positive },
    history: {
      description: "`true` returns the revisions of the key instead, the newest first, back to the compacted one.",
      schema: truth,
    },
    limit: {
      description: "The maximum number of revisions on a page of the history. Default: 100.",
      schema: pageLimit,
    },
    cursor: { description: "The `cursor` of the previous page of the history." },
    values: { description: "`true` adds the values to the history.", schema: truth },
  },
  headers: { ...conditionHeaders, ...bookmarkHeaders },
  answers: {
    200: {
      description:
        "The value. `ETag` is the key's `mod_revision`, `X-Raft-Metadata` its metadata, `X-Raft-Lease` its lease.",
      content: { ...binaryBody.content, ...json(either(schemaOf("Item"), schemaOf("History"))) },
    },
    304: { description: "The key still has the revision in `If-None-Match`." },
  },
  errors: [
    ...(["invalid_key", "invalid_header", "key_not_found", "precondition_failed"] as const),
    ...(["compacted", "future_revision", "future_index", "bookmark_lost"] as const),
  ],
};

const writeErrors = ["invalid_key", "invalid_header", "precondition_failed", ...repeatErrors] as const;
const writeHeaders = { ...conditionHeaders, ...idempotencyHeaders };
const written = { 200: answer("Replaced.", "Written"), 201: answer("Created.", "Written") };

/** They exclude each other. */
const lifetimeDescriptions: ParameterDescriptions = {
  ttl: { description: "Time to live of the key: `30s`, `5m`, `1h`, or a number of seconds." },
  expires_at: { description: "Time of expiry: RFC 3339, or milliseconds since 1970." },
  lease: { description: "The lease of the key. The key is deleted when it ends." },
  keep_lease: { description: "`true` keeps the key's present lease or time to live.", schema: truth },
};

const putKey: OperationDescription = {
  id: "putKey",
  summary: "Stores the body under the key.",
  query: lifetimeDescriptions,
  headers: {
    ...writeHeaders,
    "Content-Type": { description: "Stored with the value." },
    "X-Raft-Metadata": { description: "JSON in ASCII, stored with the value." },
  },
  body: binaryBody,
  answers: written,
  errors: [
    ...writeErrors,
    ...(["invalid_body", "unsupported_encoding", "too_large", "lease_not_found", "key_not_found"] as const),
    ...capacityErrors,
  ],
};

const deleteKey: OperationDescription = {
  id: "deleteKey",
  summary: "Deletes one key.",
  query: { previous: { description: "`true` returns the deleted item as `previous`.", schema: truth } },
  headers: writeHeaders,
  answers: { 200: answer("The key's last revisions, and the store's revision after the deletion.", "Deleted") },
  errors: [...writeErrors, "key_not_found"],
};

const revertKey: OperationDescription = {
  id: "revertKey",
  summary: "Puts back the value that the key had at a revision.",
  description:
    "Also restores the content type, the metadata and the lifetime of then, and a deleted key. The whole " +
    "path is the key, even if it ends with `/increment`.",
  query: { revert: { description: "The revision of the store with the value.", schema: positive } },
  headers: writeHeaders,
  answers: written,
  errors: [
    ...writeErrors,
    ...(["invalid_body", "key_not_found", "compacted", "future_revision", "method_not_allowed"] as const),
    ...capacityErrors,
  ],
};

const incrementKey: OperationDescription = {
  id: "incrementKey",
  summary: "Adds to an integer.",
  description:
    "The value is a 64-bit integer in decimal digits. A missing key counts as 0. The last segment of " +
    "the path is no part of the key, whatever the key ends with.",
  query: {
    by: { description: "The number to add. Default: 1.", schema: { type: "integer" } },
    ttl: { description: "The lifetime of a new key, such as `30s`. An existing key keeps its own." },
    min: { description: "The least sum. A lower one is refused.", schema: { type: "integer" } },
    max: { description: "The greatest sum. A higher one is refused.", schema: { type: "integer" } },
  },
  headers: writeHeaders,
  answers: {
    200: answer("The sum.", "Number"),
    201: answer("The key was created.", "Number"),
  },
  errors: [...writeErrors, "invalid_body", ...numberErrors, "method_not_allowed", ...capacityErrors],
};

const listKeys: OperationDescription = {
  id: "listKeys",
  summary: "Lists keys in byte order, in pages.",
  query: {
    ...readDescriptions,
    prefix: { description: "Only keys with this prefix." },
    start: { description: "Only keys from this one on." },
    end: { description: "Only keys before this one." },
    limit: { description: "The maximum number of items on a page. Default: 100.", schema: pageLimit },
    cursor: { description: "The `cursor` of the previous page." },
    revision: {
      description: "The revision of the store to read. Use the first page's for a consistent list.",
      schema: positive,
    },
    keys_only: { description: "`true` omits the values.", schema: truth },
    metadata: { description: "`true` adds the metadata.", schema: truth },
    reverse: { description: "`true` lists keys in descending order.", schema: truth },
    delimiter: { description: "Groups keys that have it after the prefix into common prefixes." },
  },
  headers: bookmarkHeaders,
  answers: { 200: answer("A page. `cursor` is null on the last page.", "Page") },
  errors: ["invalid_header", "compacted", "future_revision", "future_index", "bookmark_lost"],
};

const deleteKeys: OperationDescription = {
  id: "deleteKeys",
  summary: "Deletes all keys with a prefix, at one revision.",
  query: {
    prefix: { description: "The prefix of the keys to delete. It must not be empty." },
    all: { description: "`true` deletes every key.", schema: truth },
  },
  headers: idempotencyHeaders,
  answers: { 200: answer("The number of deleted keys.", "Deletion") },
  errors: ["invalid_header", ...repeatErrors],
};

const getKeys: OperationDescription = {
  id: "getKeys",
  summary: "Reads several keys at one revision.",
  query: readDescriptions,
  headers: bookmarkHeaders,
  body: {
    required: true,
    content: json(
      objectOf({ keys: { ...listOf(schemaOf("KeyName")), minItems: 1, maxItems: 100 }, "keys_only?": truth }),
    ),
  },
  answers: { 200: answer("One item per key in the same order, or null for a missing key.", "Found") },
  errors: ["invalid_body", "invalid_header", "too_large", "answer_too_large", "future_index", "bookmark_lost"],
};

export const kvDescription: ResourceDescription = {
  name: "keys",
  description: "Keys and values.",
  schemas,
  paths: {
    "/kv/{key}": { get: getKey, put: putKey, delete: deleteKey, post: revertKey },
    "/kv/{key}/increment": { post: incrementKey },
    "/kv": { get: listKeys, delete: deleteKeys },
    "/get": { post: getKeys },
  },
};

const copyFields = {
  "key?": textThat("The only key. Excludes `prefix`."),
  "prefix?": textThat("The beginning of the keys. It must not be empty."),
  to: textThat("The new name of the key, or the new beginning of the keys."),
  "key_encoding?": { ...encoding, description: "Of `key`, `prefix` and `to`." },
  "existing?": {
    ...oneOf("refuse", "skip", "replace"),
    description: "What happens if a new name is taken. Default: `refuse`.",
  },
  "cursor?": textThat("The `cursor` of the previous page."),
};

function copying(id: string, summary: string, more: Readonly<Record<string, Schema>>): OperationDescription {
  return {
    id,
    summary,
    description:
      "Each key keeps its value, content type, metadata and lifetime. A request takes a page of up to 250 keys, all at " +
      "one revision or none. Repeat it with the `cursor` of the response until that is null.",
    headers: idempotencyHeaders,
    body: {
      required: true,
      content: json(objectOf({ ...copyFields, ...optional(more) }), { prefix: "drafts/", to: "pages/" }),
    },
    answers: { 200: answer("What this page has done.", "Copied") },
    errors: [
      ...(["invalid_body", "invalid_header", "invalid_key", "too_large", "key_not_found"] as const),
      ...(["precondition_failed", "compacted", "future_revision", "store_full", "session_expired"] as const),
      ...idempotencyErrors,
    ],
  };
}

const revision = { ...positive, description: "The revision at which the keys are read. Default: the latest." };

export const copyDescription: ResourceDescription = {
  name: "copies",
  description: "Keys under other names.",
  schemas: {
    Copied: objectOf({
      keys: { ...whole, description: "The keys that were written." },
      skipped: { ...whole, description: "The keys whose new names are taken." },
      expired: { ...whole, description: "The keys whose leases ended before the store kept past lifetimes." },
      cursor: nullable(textThat("Leads to the next page.")),
      revision: whole,
    }),
  },
  paths: {
    "/copy": { post: copying("copyKeys", "Copies a key or a prefix, also from a past revision.", { revision }) },
    "/move": { post: copying("moveKeys", "Renames a key or a prefix.", {}) },
  },
};

export const watchDescription: ResourceDescription = {
  name: "watch",
  description: "Streams of changes.",
  paths: {
    "/watch": {
      get: {
        id: "watch",
        summary: "Streams changes of keys as server-sent events or over a WebSocket.",
        description:
          "Events: `created`, `put`, `delete`, `progress`; then `compacted`, `slow`, `ended` or `failure` as the last. " +
          "With `Upgrade: websocket` each message is a JSON text.",
        query: {
          ...readDescriptions,
          key: { description: "One key." },
          prefix: { description: "All keys with this prefix." },
          start: { description: "Keys from this one on." },
          end: { description: "Keys before this one." },
          from: { description: "The first revision to report. Default: the next one.", schema: whole },
          prev: { description: "`true` adds the previous items.", schema: truth },
          events: { description: "Reports only puts or only deletes.", schema: oneOf("put", "delete") },
          progress: { description: "Interval of `progress` events while no key changes, from `1s` to `1h`." },
          lastEventId,
        },
        headers: { "Last-Event-ID": { description: "The id of the last event received. The watch resumes after it." } },
        answers: { 101: { description: "A WebSocket." }, 200: events },
        errors: ["invalid_header", "compacted", "future_index", "bookmark_lost"],
      },
    },
  },
};
