/**
 * The names of the fields and of the shared query parameters that the API accepts.
 *
 * The OpenAPI document describes the same names, and a test compares the two. Routes don't read them from there,
 * because each isolate would then load and build the whole document.
 */

/** The parameters that choose how recent a read must be, and which node serves it. */
export const readParameters = ["consistency", "max_staleness", "node", "min_index"];

export const keyFields = ["key", "key_encoding"];
/** The fields that select keys: one key, a prefix, a range, or all keys. */
export const spanFields = [...keyFields, "prefix", "start", "end", "all"];
export const operationFields = {
  put: [
    ...keyFields,
    "value",
    "encoding",
    "content_type",
    "metadata",
    "ttl",
    "expires_at",
    "lease",
    "keep_lease",
    "keep_value",
    "previous",
  ],
  get: [
    ...spanFields,
    "limit",
    "revision",
    "sort",
    "order",
    "keys_only",
    "count_only",
    "min_mod_revision",
    "max_mod_revision",
    "min_create_revision",
    "max_create_revision",
  ],
  delete: [...spanFields, "previous"],
  increment: [...keyFields, "by", "ttl", "min", "max"],
  compare: [...spanFields, "exists", "target", "op", "to", "encoding"],
};
export const moveFields = ["key", "prefix", "to", "key_encoding", "existing", "cursor"];
export const rightsFields = ["name", "role", "groups", "prefixes", "expires_at", "quotas", "ttl"];
export const quotaFields = ["keys", "bytes", "requests_per_second"];
