/**
 * The names of the fields and of the shared query parameters that the API accepts.
 *
 * The OpenAPI document describes the same names, and a test compares the two. Routes don't read them from there,
 * because each isolate would then load and build the whole document.
 */

import type { CommandBody, Compare, Operation } from "../model/model.ts";

/** The parameters that choose how recent a read must be, and which node serves it. */
export const readParameters = ["consistency", "max_staleness", "node", "min_index"];

/** Only the store itself proposes these commands. */
type Internal = "timer" | "trimIdempotency" | "expireIdempotency" | "reclaim" | "stopConversion" | "raise";
type Parts = {
  [Part in CommandBody | Operation as Part["kind"] extends "range" ? "get" : Part["kind"]]: Part;
} & { compare: Compare };
export type PartKind = Exclude<keyof Parts, Internal>;

type Plain = string | number | boolean | Uint8Array | readonly unknown[];
/** The fields of each member of a union. A nested field has a path, such as `limits.min`. */
type PathOf<Part, Name = keyof Part> = Name extends keyof Part & string
  ? NonNullable<Part[Name]> extends Plain
    ? Name
    : `${Name}.${Paths<NonNullable<Part[Name]>>}`
  : never;
type Paths<Part> = Part extends unknown ? PathOf<Part> : never;

/** The names that set each field of the model at one interface. An empty row means that no name sets the field there. */
export type NameRows<Kind extends PartKind, Name = string> = {
  readonly [Path in Exclude<Paths<Parts[Kind]>, "kind">]: readonly Name[];
};
export type NameIn<Rows> = Extract<Rows[keyof Rows], readonly string[]>[number];

/** Error messages list the names in the order of the rows. */
export function namesIn(rows: Readonly<Record<string, readonly string[]>>): readonly string[] {
  return Object.values(rows).flat();
}

export const keyFields = ["key", "key_encoding"] as const;
const span = { key: keyFields, rangeEnd: ["prefix", "start", "end", "all"] } as const;
/** The fields that select keys: one key, a prefix, a range, or all keys. */
export const spanFields = namesIn(span);

/** The JSON fields of each operation, and the query parameters or JSON fields of each command's route. */
export const apiNames = {
  put: {
    key: keyFields,
    value: ["value", "encoding"],
    contentType: ["content_type"],
    metadata: ["metadata"],
    ttlMs: ["ttl", "expires_at"],
    lease: ["lease"],
    ignoreLease: ["keep_lease"],
    ignoreValue: ["keep_value"],
    previous: ["previous"],
  },
  get: {
    ...span,
    limit: ["limit"],
    revision: ["revision"],
    sortTarget: ["sort"],
    sortOrder: ["order"],
    keysOnly: ["keys_only"],
    countOnly: ["count_only"],
    minModRevision: ["min_mod_revision"],
    maxModRevision: ["max_mod_revision"],
    minCreateRevision: ["min_create_revision"],
    maxCreateRevision: ["max_create_revision"],
  },
  delete: { ...span, previous: ["previous"] },
  increment: { key: keyFields, delta: ["by"], "limits.ttlMs": ["ttl"], "limits.min": ["min"], "limits.max": ["max"] },
  txn: { compares: ["if"], success: ["then"], failure: ["else"] },
  compare: { ...span, target: ["exists", "target"], result: ["op"], operand: ["to", "encoding"] },
  waiter: { key: [], rangeEnd: [], action: [], slots: [], createRevision: ["token", "lease"] },
  limit: { name: [], action: [], max: ["max"], windowMs: ["window"], cost: ["cost"], sliding: ["sliding"] },
  compact: { revision: ["revision"] },
  leaseGrant: { ttlMs: ["ttl"], id: ["id"] },
  leaseRevoke: { id: [], spared: [], "holder.key": [], "holder.createRevision": [] },
  leaseKeepAlive: { ids: [] },
  sessionOpen: { ttlMs: ["ttl"] },
  trimSessions: { ids: [], upTo: [] },
} as const satisfies { readonly [Kind in PartKind]: NameRows<Kind> };

export type ApiName<Kind extends PartKind> = NameIn<(typeof apiNames)[Kind]>;

export const operationFields = {
  put: namesIn(apiNames.put),
  get: namesIn(apiNames.get),
  delete: namesIn(apiNames.delete),
  increment: namesIn(apiNames.increment),
  txn: namesIn(apiNames.txn),
  compare: namesIn(apiNames.compare),
};
export const moveFields = ["key", "prefix", "to", "key_encoding", "existing", "cursor"];
export const rightsFields = ["name", "role", "groups", "prefixes", "expires_at", "quotas", "ttl"];
export const quotaFields = ["keys", "bytes", "requests_per_second"];
