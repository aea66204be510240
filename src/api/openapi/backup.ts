/** Describes exports and imports for the OpenAPI document. */

import {
  answer,
  described,
  flag,
  idempotencyHeaders,
  listOf,
  nullable,
  objectOf,
  ok,
  oneOf,
  optional,
  type ResourceDescription,
  text,
  textThat,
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

const ifAbsent = flag("`true`: leaves existing keys as they are.");
const former = flag("`true`: the backups of deleted groups that had this name.");

const schemas = {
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
    ...optional({ revision_raised: truth, dry_run: truth }),
  }),
};

export const backupDescription: ResourceDescription = {
  name: "backups",
  description: "Exports, imports, and backups in the bucket of the deployment.",
  schemas,
  operations: {
    "GET /export": {
      id: "exportKeys",
      summary: "Returns all keys at one revision, as one JSON object per line.",
      description: "The last line has `end` if the export is complete, and otherwise `error`.",
      query: {
        prefix: textThat("Only keys with this prefix."),
        revision: described(whole, "The keys at this revision. Default: the latest."),
        summary: flag("`true`: only the first and the last line."),
      },
      answers: { 200: { description: "The keys.", content: lines("One JSON object per line.") } },
      errors: ["compacted", "future_revision"],
    },
    "POST /import": {
      id: "importKeys",
      summary: "Writes the keys of an export, or of a dump of Workers KV, Consul or etcd.",
      description: "With an `Idempotency-Key`, a repeated request continues where the earlier one stopped.",
      query: {
        prefix: textThat("The prefix of the new keys, in place of the one that the export selected."),
        if_absent: ifAbsent,
        dry_run: flag("`true`: checks everything and writes nothing."),
        lease_ttl: textThat("Time to live of leases whose dump does not say it, as in etcd's."),
        accept_loss: flag("`true`: imports a dump that shows signs of loss."),
      },
      headers: idempotencyHeaders,
      body: { required: true, content: lines("An export or a dump.") },
      answers: ok("What became of the keys.", "Import"),
      errors: ["store_full", "too_many_leases"],
    },
    "GET /backups": {
      id: "listBackups",
      summary: "Lists the backups of the group, the newest first.",
      query: { former },
      answers: ok("The backups.", objectOf({ backups: listOf("Backup") })),
    },
    "POST /backups": {
      id: "makeBackup",
      summary: "Backs up what has changed in the group, and all keys if that is due.",
      answers: { 201: answer("The backup is complete.", "Backup") },
    },
    "POST /restore": {
      id: "restore",
      summary: "Writes a backup of the group to a group, and compares the two.",
      description: "With an `Idempotency-Key`, a repeated request continues where the earlier one stopped.",
      query: {
        into: { ...textThat("The group to write to, best a new one."), required: true },
        time: textThat("Restores the state at this time, in RFC 3339."),
        revision: described(whole, "Restores the state at this revision."),
        only: textThat("Only keys with this prefix."),
        prefix: textThat("The prefix of the new keys, in place of `only`."),
        exact: flag("`true`: deletes the keys below the prefix that the state lacks."),
        allow_empty: flag("`true`: lets `exact` delete keys if the state has none."),
        lease_ttl: textThat("Time to live of leases whose backup does not say it."),
        former,
        if_absent: ifAbsent,
        dry_run: flag("`true`: checks the backup and writes nothing."),
      },
      headers: {
        ...idempotencyHeaders,
        Accept: textThat("`text/event-stream` returns a stream that ends with `restored` or `failure`."),
      },
      answers: ok("What became of the keys.", "Restored"),
      errors: ["not_found", "not_confirmed", "invalid_body", "store_full", "too_many_leases"],
    },
  },
};
