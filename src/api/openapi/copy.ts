/** Describes `/copy` and `/move` for the OpenAPI document. */

import {
  idempotencyErrors,
  idempotencyHeaders,
  json,
  nullable,
  objectOf,
  oneOf,
  type OperationDescription,
  type ResourceDescription,
  type Schema,
  schemaOf,
  textThat,
  timeParameters,
  whole,
} from "./schema.ts";

const fields = {
  key: textThat("The only key. Excludes `prefix`."),
  prefix: textThat("The beginning of the keys. It must not be empty."),
  to: textThat("The new name of the key, or the new beginning of the keys."),
  key_encoding: { ...oneOf("utf8", "base64"), description: "Of `key`, `prefix` and `to`." },
  existing: {
    ...oneOf("refuse", "skip", "replace"),
    description: "What happens if a new name is taken. Default: `refuse`.",
  },
  cursor: textThat("The `cursor` of the previous page."),
};

function operation(id: string, summary: string, more: Readonly<Record<string, Schema>>): OperationDescription {
  const all = { ...fields, ...more };
  const optional = Object.keys(all).filter((name) => name !== "to");
  return {
    id,
    summary,
    description:
      "Each key keeps its value, content type, metadata and lifetime. A request takes a page of up to 250 keys, all at " +
      "one revision or none. Repeat it with the `cursor` of the response until that is null.",
    query: timeParameters,
    headers: idempotencyHeaders,
    body: { required: true, content: json(objectOf(all, optional), { prefix: "drafts/", to: "pages/" }) },
    answers: { 200: { description: "What this page has done.", content: json(schemaOf("Copied")) } },
    errors: [
      ...(["invalid_body", "invalid_header", "invalid_key", "too_large", "key_not_found"] as const),
      ...(["precondition_failed", "compacted", "future_revision", "store_full", "session_expired"] as const),
      ...idempotencyErrors,
    ],
  };
}

const revision = { ...whole, minimum: 1, description: "The revision at which the keys are read. Default: the latest." };

export const copyDescription: ResourceDescription = {
  name: "copies",
  description: "Keys under other names.",
  place: "group",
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
    "/copy": { post: operation("copyKeys", "Copies a key or a prefix, also from a past revision.", { revision }) },
    "/move": { post: operation("moveKeys", "Renames a key or a prefix.", {}) },
  },
};
