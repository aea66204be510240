/** Describes the paths that read, write, copy and watch keys for the OpenAPI document. */

import type { ByParameter } from "../routes/kv.ts";
import {
  answer,
  binaryBody,
  capacityErrors,
  described,
  either,
  encoding,
  events,
  flag,
  idempotencyHeaders,
  json,
  jsonData,
  lastEventId,
  listOf,
  nullable,
  numberErrors,
  objectOf,
  ok,
  oneOf,
  type OperationDescription,
  optional,
  type ParameterSchemas,
  readDescriptions,
  type ResourceDescription,
  revisions,
  type Schema,
  type Schemas,
  text,
  textThat,
  boolean,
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
const item = {
  ...value,
  "metadata?": { description: "JSON that is stored with the value, if there is any." },
  ...lease,
};
const change = { ...optional(item), "create_revision?": whole, mod_revision: whole, "version?": whole, ...update };
const revisionErrors = ["compacted", "future_revision"] as const;

const positive = { ...whole, minimum: 1 };
const pageLimit = { ...positive, maximum: 1000 };

const conditionHeaders = {
  "If-Match": textThat(
    "The `ETag` that the key must have, or `*` for any existing key. A weak tag counts as a strong one. A " +
      "write refuses lists, dates, and both conditions at once.",
  ),
  "If-None-Match": textThat("In a write `*`: the key must not exist. In a read: the `ETag`s of cached copies."),
};

const bookmarkHeaders = {
  "X-Raft-Bookmark": textThat("The bookmark of an earlier response. The result is at least as new."),
};

const writeHeaders = { ...conditionHeaders, ...idempotencyHeaders };
const written = { 200: answer("Replaced.", "Written"), 201: answer("Created.", "Written") };

/** The parameters that set the lifetime of a key. A request may have at most one of them. */
const lifetimeDescriptions = {
  ttl: textThat("TTL of the key: `30s`, `5m`, `1h`, or a number of seconds. By default, a put removes the TTL."),
  expires_at: textThat(
    "Time of expiry: RFC 3339, or milliseconds since 1970. The Worker's clock converts it to a TTL.",
  ),
  lease: textThat("The lease of the key. The key is deleted when it ends."),
  keep_lease: flag("`true` keeps the key's present lease or TTL."),
};

export function kvDescription(): ResourceDescription {
  return {
    name: "keys",
    description: "Keys and values.",
    schemas: {
      Item: objectOf({ ...key, ...item, ...revisions, ...optional(update) }),
      History: objectOf({
        items: listOf(objectOf({ type: oneOf("put", "delete"), ...key, ...change })),
        cursor: nullable(text),
        revision: whole,
      }),
      Written: objectOf({ ...key, revision: whole, ...revisions, ...lease }),
      Deleted: objectOf({ ...key, revision: whole, ...revisions, "previous?": "Item" }),
      Number: objectOf({ ...key, value: textThat("Decimal digits."), revision: whole, ...revisions }),
      Page: objectOf({
        items: listOf("Item"),
        "common_prefixes?": listOf(objectOf({ prefix: text, "prefix_encoding?": { const: "base64" } })),
        cursor: nullable(text),
        revision: whole,
      }),
      Deletion: objectOf({ deleted: whole, revision: whole }),
      KeyName: either(text, objectOf(key)),
      Found: objectOf({
        items: listOf(nullable("Item")),
        revision: whole,
        "receipt?": described(
          objectOf({
            key: textThat("Where to store it."),
            "key_encoding?": encoding,
            content_type: textThat("To store it with."),
            "author_type?": textThat("To use in place of `content_type`, so that wider tokens recognize its author."),
            item: nullable("Item"),
            candidates: described(
              listOf(objectOf({ revision: whole, prefixes: listOf(text), item: nullable("Item") })),
              "Receipts of tokens with other prefixes. If there are any, they take the place of `item`.",
            ),
            other_keys: described(
              listOf(objectOf({ key: text, "key_encoding?": encoding, mod_revision: whole })),
              "Where such tokens store theirs. The commit compares these revisions.",
            ),
          }),
          "For the client's `transaction`: the caller's own receipt, if the only key is that of a transaction's result.",
        ),
      }),
    },
    operations: {
      "GET /kv/{key}": {
        id: "getKey",
        summary: "Reads one key.",
        description:
          "The body has the value's bytes and their stored `Content-Type`. `HEAD` is supported. Browsers get untyped " +
          "text as `text/plain`, and security headers keep them from running stored content. With `format=json` the " +
          "`ETag` is weak, because the body has the store's revision.",
        query: {
          ...readDescriptions,
          format: described(oneOf("json"), "`json` returns an object with the value and all revisions."),
          first_bytes: described(positive, "With `format=json`, cuts the value after so many bytes."),
          revision: described(positive, "The revision of the store to read. Default: the latest."),
          history: flag(
            "`true` returns the revisions of the key instead, the newest first, back to the compacted one.",
          ),
          limit: described(pageLimit, "The maximum number of revisions on a page of the history. Default: 100."),
          cursor: textThat("The `cursor` of the previous page of the history."),
          values: flag("`true` adds the values to the history."),
        } satisfies ByParameter<"get", Schema> & ParameterSchemas,
        headers: { ...conditionHeaders, ...bookmarkHeaders },
        answers: {
          200: {
            description:
              "The value. `ETag` is the key's `mod_revision`, `X-Raft-Metadata` its metadata, `X-Raft-Lease` its lease.",
            content: { ...binaryBody.content, ...json(either("Item", "History")) },
          },
          304: { description: "The key still has the revision in `If-None-Match`." },
        },
        errors: ["key_not_found", ...revisionErrors],
      },
      "PUT /kv/{key}": {
        id: "putKey",
        summary: "Stores the body under the key.",
        query: lifetimeDescriptions satisfies ByParameter<"put", Schema>,
        headers: {
          ...writeHeaders,
          "Content-Type": textThat("Stored with the value."),
          "X-Raft-Metadata": textThat(
            "JSON in ASCII, stored with the value. Integers keep all digits. `null` means none.",
          ),
        },
        body: binaryBody,
        answers: written,
        errors: ["lease_not_found", "key_not_found", ...capacityErrors],
      },
      "DELETE /kv/{key}": {
        id: "deleteKey",
        summary: "Deletes one key.",
        query: {
          previous: flag("`true` returns the deleted item as `previous`. Of concurrent callers, only one gets it."),
        } satisfies ByParameter<"delete", Schema>,
        headers: writeHeaders,
        answers: ok("The key's last revisions, and the store's revision after the deletion.", "Deleted"),
        errors: ["key_not_found"],
      },
      "POST /kv/{key}": {
        id: "revertKey",
        summary: "Puts back the value that the key had at a revision.",
        description:
          "Also restores a deleted key, the content type, the metadata, and the TTL that was left when that value was " +
          "replaced or deleted. A value that has expired gets the TTL that it had at that revision. The whole " +
          "path is the key, even if it ends with `/increment`.",
        query: { revert: described(positive, "The revision of the store with the value.") },
        headers: writeHeaders,
        answers: written,
        errors: ["invalid_body", "key_not_found", ...revisionErrors, "method_not_allowed", ...capacityErrors],
      },
      "POST /kv/{key}/increment": {
        id: "incrementKey",
        summary: "Adds to an integer.",
        description:
          "The value is a 64-bit integer in decimal digits. A missing key counts as 0. The last segment of " +
          "the path is no part of the key, whatever the key ends with. An existing key keeps its content type and " +
          "metadata.",
        query: {
          by: described({ type: "integer" }, "The number to add. Default: 1."),
          ttl: textThat("The TTL of a new key, such as `30s`. An existing key keeps its own."),
          min: described({ type: "integer" }, "The least sum. A lower one is refused."),
          max: described({ type: "integer" }, "The greatest sum. A higher one is refused."),
        } satisfies ByParameter<"increment", Schema>,
        headers: writeHeaders,
        answers: { ...ok("The sum.", "Number"), 201: answer("The key was created.", "Number") },
        errors: ["invalid_body", ...numberErrors, "method_not_allowed", ...capacityErrors],
      },
      "GET /kv": {
        id: "listKeys",
        summary: "Lists keys in byte order, in pages.",
        query: {
          ...readDescriptions,
          prefix: textThat("Only keys with this prefix."),
          start: textThat("Only keys from this one on."),
          end: textThat("Only keys before this one."),
          limit: described(pageLimit, "The maximum number of items on a page. Default: 100."),
          cursor: textThat(
            "The `cursor` of the previous page. That of a reverse list needs `reverse` again: `true` to continue, or `false` to turn back.",
          ),
          revision: described(
            positive,
            "The revision of the store to read. Use the first page's for a consistent list.",
          ),
          keys_only: flag("`true` omits the values."),
          metadata: flag("`true` adds the metadata."),
          reverse: flag("`true` lists keys in descending order."),
          delimiter: textThat(
            "Groups keys that have it after the prefix into common prefixes, which count towards `limit`.",
          ),
        },
        headers: bookmarkHeaders,
        answers: ok("A page. `cursor` is null on the last page. `revision` is always the store's latest.", "Page"),
        errors: revisionErrors,
      },
      "DELETE /kv": {
        id: "deleteKeys",
        summary: "Deletes all keys with a prefix, at one revision.",
        query: {
          prefix: textThat(
            "The prefix of the keys to delete. It must not be empty. A `+` is ambiguous: write `%2B` or `%20`.",
          ),
          all: flag("`true` deletes every key."),
        } satisfies ByParameter<"deleteMany", Schema>,
        headers: idempotencyHeaders,
        answers: ok("The number of deleted keys.", "Deletion"),
      },
      "POST /get": {
        id: "getKeys",
        summary: "Reads several keys at one revision.",
        query: {
          ...readDescriptions,
          revision: described(positive, "The revision of the store to read, always linearizably. Default: the latest."),
        } satisfies ByParameter<"get", Schema> & ParameterSchemas,
        headers: bookmarkHeaders,
        body: jsonData(objectOf({ keys: { ...listOf("KeyName"), minItems: 1, maxItems: 100 }, "keys_only?": boolean })),
        answers: ok("One item per key in the same order, or null for a missing key.", "Found"),
        errors: ["answer_too_large", ...revisionErrors],
      },
    },
  };
}

const copyFields = {
  "key?": textThat("The only key. Excludes `prefix`."),
  "prefix?": textThat("The prefix of the keys. It must not be empty."),
  to: textThat("The new name of the key, or the new prefix of the keys."),
  "key_encoding?": described(encoding, "Of `key`, `prefix` and `to`."),
  "existing?": described(oneOf("refuse", "skip", "replace"), "What happens if a new name is taken. Default: `refuse`."),
  "cursor?": textThat("The `cursor` of the previous page."),
};

function copying(id: string, summary: string, more: Schemas): OperationDescription {
  return {
    id,
    summary,
    description:
      "Each key keeps its value, content type, metadata and TTL. A request takes a page of up to 250 keys, " +
      "all at one revision or none. Repeat it with the `cursor` of the response until that is null. If its keys " +
      "change meanwhile, a page is retried, and gets 412 after eight attempts: copy busy keys from a `revision`. " +
      "Keys that are created behind the cursor are left out. Without `revision`, no new name may start with the " +
      "old prefix. A move first checks 1,000 keys of the new prefix for taken names, and a copy skips identical " +
      "keys. Use one `Idempotency-Key` for each page. A key keeps its granted lease if that still exists, and " +
      "otherwise gets its remaining TTL under a new lease id. A copy that could compact its own `revision` gets " +
      "412 or 507 before it writes. A token needs rights to both names, and copies count towards its quota. The " +
      "private keys of a prefix follow its ordinary keys, unless the new prefix has them, and the response does not " +
      "count them. To bring back deleted keys, copy them to the same name from a `revision`.",
    headers: idempotencyHeaders,
    body: jsonData(objectOf({ ...copyFields, ...optional(more) }), { prefix: "drafts/", to: "pages/" }),
    answers: ok("What this page has done.", "Copied"),
    errors: ["invalid_key", "key_not_found", "precondition_failed", ...revisionErrors, "store_full"],
  };
}

const revision = described(positive, "The revision at which the keys are read. Default: the latest.");

export function copyDescription(): ResourceDescription {
  return {
    name: "copies",
    description: "Keys under other names.",
    schemas: {
      Copied: objectOf({
        keys: described(whole, "The keys that were written."),
        skipped: described(whole, "The keys whose new names are taken."),
        expired: described(whole, "The keys whose leases ended before the store kept past TTLs."),
        cursor: nullable(textThat("Leads to the next page.")),
        revision: whole,
        "warning?": textThat("Why results of `once`, limits or receipts of the prefix were not copied."),
      }),
    },
    operations: {
      "POST /copy": copying("copyKeys", "Copies a key or a prefix, also from a past revision.", { revision }),
      "POST /move": copying("moveKeys", "Renames a key or a prefix.", {}),
    },
  };
}

export function watchDescription(): ResourceDescription {
  return {
    name: "watch",
    description: "Streams of changes.",
    operations: {
      "GET /watch": {
        id: "watch",
        summary: "Streams changes of keys as server-sent events or over a WebSocket.",
        description:
          "Events: `created`, `put`, `delete`, `progress`; then `compacted`, `slow`, `ended` or `failure` as the " +
          "last. With `Upgrade: websocket` each message is a JSON text. An idle socket briefly wakes the group once " +
          "a minute. With exactly `Accept: " +
          "text/event-stream`, 410, 429 and 503 become events, because an `EventSource` gives up after any status " +
          "but 200. The event id `7.2` lies within revision 7, and `7` marks its end. On a socket, a revision of over " +
          "1,000 changes is split into messages, of which all but the last have `fragment`.",
        query: {
          ...readDescriptions,
          key: textThat("One key."),
          prefix: textThat("All keys with this prefix."),
          start: textThat("Keys from this one on."),
          end: textThat("Keys before this one."),
          from: described(whole, "The first revision to report. Default: the next one."),
          prev: flag("`true` adds the previous items."),
          events: described(oneOf("put", "delete"), "Reports only puts or only deletes."),
          progress: textThat("Interval of `progress` events while no key changes, from `1s` to `1h`."),
          lastEventId,
        },
        headers: { "Last-Event-ID": textThat("The id of the last event received. The watch resumes after it.") },
        answers: { 101: { description: "A WebSocket." }, 200: events },
        errors: ["compacted"],
      },
    },
  };
}
