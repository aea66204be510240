/** Describes exports and imports for the OpenAPI document. */

import {
  answer,
  idempotencyErrors,
  idempotencyHeaders,
  listOf,
  nullable,
  objectOf,
  oneOf,
  optional,
  type ResourceDescription,
  type Schema,
  schemaOf,
  text,
  truth,
  whole,
} from "./schema.ts";

const lines = (description: string) => ({ "application/x-ndjson": { schema: { type: "string", description } } });

const backup = {
  id: text,
  time: text,
  revision: whole,
  until: text,
  until_revision: whole,
  until_keys: nullable(whole),
  keys: whole,
  content: text,
  bytes: whole,
  complete: truth,
};
const counts = { created: whole, replaced: whole, skipped: whole, expired: whole };

const errors = ["invalid_body", "invalid_header", "store_full", "too_many_leases", ...idempotencyErrors] as const;

const ifAbsent = { description: "`true`: leaves existing keys as they are.", schema: truth };
const former = { description: "`true`: the backups of deleted groups that had this name.", schema: truth };

const schemas: Readonly<Record<string, Schema>> = {
  Backup: objectOf(backup),
  Restored: objectOf({
    backup: text,
    revision: whole,
    time: text,
    "content?": text,
    from: text,
    into: text,
    ...counts,
    deleted: whole,
    ...optional({ verified: truth, differing: whole, extra: whole, revoked: whole, remembered: truth }),
    ...optional({ revision_raised: truth, dry_run: truth }),
  }),
  Import: objectOf({
    format: nullable(oneOf("export", "lines", "workers-kv", "consul", "etcd")),
    keys: whole,
    ...counts,
    "deleted?": whole,
    verified: truth,
    ...optional({ differing: whole, revoked: whole, remembered: truth, losses: listOf(text) }),
    content: text,
    "dry_run?": truth,
  }),
};

export const backupDescription: ResourceDescription = {
  name: "backups",
  description: "Exports, imports, and backups in the bucket of the deployment.",
  schemas,
  paths: {
    "/export": {
      get: {
        id: "exportKeys",
        summary: "Returns all keys at one revision, as one JSON object per line.",
        description: "The last line has `end` if the export is complete, and otherwise `error`.",
        query: {
          prefix: { description: "Only keys with this prefix." },
          revision: { description: "The keys at this revision. Default: the latest.", schema: whole },
          summary: { description: "`true`: only the first and the last line.", schema: truth },
        },
        answers: { 200: { description: "The keys.", content: lines("One JSON object per line.") } },
        errors: ["compacted", "future_revision"],
      },
    },
    "/import": {
      post: {
        id: "importKeys",
        summary: "Writes the keys of an export, or of a dump of Workers KV, Consul or etcd.",
        description: "With an `Idempotency-Key`, a repeated request continues where the earlier one stopped.",
        query: {
          prefix: { description: "The prefix of the new keys, in place of the one that the export selected." },
          if_absent: ifAbsent,
          dry_run: { description: "`true`: checks everything and writes nothing.", schema: truth },
          lease_ttl: { description: "Time to live of leases whose dump does not say it, as in etcd's." },
          accept_loss: { description: "`true`: imports a dump that shows signs of loss.", schema: truth },
        },
        headers: idempotencyHeaders,
        body: { required: true, content: lines("An export or a dump.") },
        answers: { 200: answer("What became of the keys.", "Import") },
        errors: ["session_expired", ...errors, "too_large", "unsupported_encoding"],
      },
    },
    "/backups": {
      get: {
        id: "listBackups",
        summary: "Lists the backups of the group, the newest first.",
        query: { former },
        answers: { 200: answer("The backups.", objectOf({ backups: listOf(schemaOf("Backup")) })) },
      },
      post: {
        id: "makeBackup",
        summary: "Backs up what has changed in the group, and all keys if that is due.",
        answers: { 201: answer("The backup is complete.", "Backup") },
      },
    },
    "/restore": {
      post: {
        id: "restore",
        summary: "Writes a backup of the group to a group, and compares the two.",
        description: "With an `Idempotency-Key`, a repeated request continues where the earlier one stopped.",
        query: {
          into: { description: "The group to write to, best a new one.", required: true },
          time: { description: "Restores the state at this time, in RFC 3339." },
          revision: { description: "Restores the state at this revision.", schema: whole },
          only: { description: "Only keys with this prefix." },
          prefix: { description: "The prefix of the new keys, in place of `only`." },
          exact: { description: "`true`: deletes the keys below the prefix that the state lacks.", schema: truth },
          allow_empty: { description: "`true`: lets `exact` delete keys if the state has none.", schema: truth },
          lease_ttl: { description: "Time to live of leases whose backup does not say it." },
          former,
          if_absent: ifAbsent,
          dry_run: { description: "`true`: checks the backup and writes nothing.", schema: truth },
        },
        headers: {
          ...idempotencyHeaders,
          Accept: { description: "`text/event-stream` returns a stream that ends with `restored` or `failure`." },
        },
        answers: { 200: answer("What became of the keys.", "Restored") },
        errors: ["not_found", "not_confirmed", ...errors],
      },
    },
  },
};
