/**
 * The names of the query parameters and the fields that the API accepts.
 *
 * The OpenAPI document describes the same names, and a test compares the two. Routes don't read them from there,
 * because each isolate would then load and build the whole document.
 */

interface Inputs {
  /** The query parameters besides `timeout`, separated by spaces. Null if there is no `timeout` either. */
  readonly query?: string | null;
  readonly hasBody?: true;
}

const read = "consistency max_staleness node min_index";

/** By method and path, with `*` for each variable part. */
export const inputsOfRoutes: Readonly<Record<string, Inputs>> = {
  "GET /kv/*": { query: `${read} format first_bytes revision history limit cursor values` },
  "PUT /kv/*": { query: "ttl expires_at lease keep_lease", hasBody: true },
  "DELETE /kv/*": { query: "previous" },
  "POST /kv/*": { query: "revert" },
  "POST /kv/*/increment": { query: "by ttl min max" },
  "GET /kv": { query: `${read} prefix start end limit cursor revision keys_only metadata reverse delimiter` },
  "DELETE /kv": { query: "prefix all" },
  "POST /get": { query: `${read} revision`, hasBody: true },
  "POST /copy": { hasBody: true },
  "POST /move": { hasBody: true },
  "POST /txn": { hasBody: true },
  "POST /batch": { hasBody: true },
  "POST /compact": { hasBody: true },
  "GET /sessions": {},
  "POST /sessions": { hasBody: true },
  "DELETE /sessions/*": {},
  "GET /stream": { query: "session" },
  "GET /watch": { query: `${read} key prefix start end from prev events progress lastEventId` },
  "GET /export": { query: "prefix revision summary" },
  "POST /import": {
    query: "prefix if_absent dry_run lease_ttl revive_tokens part source_revision compare accept_loss format",
    hasBody: true,
  },
  "GET /backups": { query: "former" },
  "POST /backups": {},
  "POST /accept-empty": {},
  "DELETE /restore": {},
  "POST /restore": {
    query:
      "into time revision only prefix exact allow_empty lease_ttl accept_loss revive_tokens former if_absent dry_run",
  },
  "GET /leases": {},
  "POST /leases": { query: "ttl id" },
  "GET /leases/*": { query: "keys key revision" },
  "DELETE /leases/*": { query: "key token" },
  "POST /leases/*/place": { query: "kind name slots stay ttl", hasBody: true },
  "POST /leases/*/place/wait": { query: "kind name slots stay token mod_revision wait" },
  "POST /leases/*/keepalive": {},
  "GET /locks/*": {},
  "POST /locks/*": { query: "ttl lease wait", hasBody: true },
  "DELETE /locks/*": { query: "token lease" },
  "POST /locks/*/renew": { query: "token lease" },
  "GET /elections/*": {},
  "GET /elections/*/observe": { query: "lastEventId" },
  "POST /elections/*/campaign": { query: "ttl lease wait", hasBody: true },
  "POST /elections/*/proclaim": { query: "token lease", hasBody: true },
  "POST /elections/*/renew": { query: "token lease" },
  "POST /elections/*/resign": { query: "token lease" },
  "POST /limits/*": { query: "max window cost sliding new_key" },
  "DELETE /limits/*": {},
  "POST /limits/*/refund": { query: "window cost sliding revision" },
  "GET /cluster": {},
  "POST /cluster/transfer": { hasBody: true },
  "POST /cluster/skip": { query: "force", hasBody: true },
  "POST /cluster/settle": { query: "force", hasBody: true },
  "POST /cluster/recover": { query: "force", hasBody: true },
  "GET /cluster/members": { query: "consistency" },
  "POST /cluster/members": { query: "force", hasBody: true },
  "DELETE /cluster/members/*": { query: "force" },
  "POST /cluster/members/*/promote": { query: "force" },
  "POST /cluster/members/*/demote": { query: "force" },
  "POST /cluster/members/*/probe": {},
  "POST /cluster/members/*/restart": {},
  "DELETE /scratch-backups": {},
  "GET /v1/groups": { query: "limit cursor status deleted name" },
  "GET /v1/groups/*": {},
  "PUT /v1/groups/*": { query: "recreate", hasBody: true },
  "DELETE /v1/groups/*": { query: "confirm epoch" },
  "GET /v1/objects": {},
  "GET /v1/objects/*": { query: "prefix after limit" },
  "GET /v1/objects/*/object": { query: "name group" },
  "GET /v1/objects/*/dump": { query: "name group backup time" },
  "POST /v1/objects/*/backups": { query: "name group" },
  "POST /v1/objects/*/restore": { query: "name group backup time effects" },
  "GET /tables": { query: "node" },
  "GET /rows": { query: "table column operator value after limit value_bytes node" },
  "GET /dump": { query: "node" },
  "GET /v1/deployment/groups": { query: "after limit failing" },
  "GET /v1/deployment/health": { query: "fresh" },
  "GET /v1/deployment/report": {},
  "GET /v1/deployment/metrics": {},
  "GET /readyz": {},
  "GET /metrics": {},
  "GET /healthz": { query: null },
  "GET /": { query: null },
  "GET /openapi.json": { query: null },
  "GET /v1/token": { query: null },
  "GET /v1/tokens": { query: "limit cursor" },
  "POST /v1/tokens": { hasBody: true },
  "GET /v1/tokens/*": {},
  "PATCH /v1/tokens/*": { query: "disconnect", hasBody: true },
  "DELETE /v1/tokens/*": { query: "disconnect" },
  "GET /v1/users": { query: "cursor" },
  "POST /v1/tokens/*/rotate": { query: "disconnect", hasBody: true },
  "GET /usage": { query: "token" },
};

/** @param path as hono writes it */
export function inputsOf(method: string, path: string): { known: readonly string[]; hasBody: boolean } {
  const inputs = inputsOfRoutes[`${method} ${path.replaceAll(/:\w+/g, "*")}`];
  if (inputs === undefined) throw new Error(`${method} ${path} is missing in src/store/http/accepted.ts`);
  const { query, hasBody = false } = inputs;
  return { known: query === null ? [] : ["timeout", ...(query?.split(" ") ?? [])], hasBody };
}

/** The parameters that choose how recent a read must be, and which node serves it. */
export const readParameters = read.split(" ");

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
