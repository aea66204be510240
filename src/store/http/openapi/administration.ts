/** Describes the administration of callers and of backups for the OpenAPI document. */

import {
  answer,
  described,
  either,
  flag,
  idempotencyHeaders,
  jsonData,
  listOf,
  nullable,
  objectOf,
  ok,
  oneOf,
  optional,
  type ResourceDescription,
  terms,
  text,
  textThat,
  boolean,
  whole,
} from "./schema.ts";

const limit = nullable(whole);
const moment = nullable({ type: "string", format: "date-time" });
const quotas = { keys: limit, bytes: limit, requests_per_second: limit };
const identity = { name: textThat("The author of what the token writes."), role: oneOf("reader", "writer", "admin") };
const rights = {
  groups: described(listOf(text), 'Names of groups, or their prefixes and a "*". Default: the group `default`.'),
  prefixes: described(listOf(text), "The prefixes of the keys, locks and elections that it may use. Default: all."),
  expires_at: moment,
  quotas: objectOf(quotas),
};
const occasional = {
  created_by: textThat("The admin that created it, unless that was `API_TOKEN`."),
  deleted_groups: described(listOf(text), "Groups that it could use until they were deleted."),
  warning: textThat("After a change: rights that are seldom what was meant."),
  unreached: described(
    listOf(text),
    "After a change: nodes and groups that may still have connections with lost rights. Repeat the request.",
  ),
};
const shown = { id: text, ...identity, ...rights, created_at: text, ...optional(occasional) };
const changeParameters = { disconnect: flag("Has no effect. Connections end whenever the token loses a right.") };
const wanted = {
  ...rights,
  prefixes: either(rights.prefixes, oneOf("all")),
  ttl: textThat("A duration such as `30d`, in place of `expires_at`. `expires_at` can also be `never`."),
  quotas: described(objectOf(optional(quotas)), "0 means no limit."),
};

const user = objectOf({ group: text, name: text, roles: listOf(text), enabled: boolean, created_by: nullable(text) });

const example = { name: "team-a", role: "writer", prefixes: ["team-a/"], quotas: { keys: 10_000 } };

export function tokensDescription(): ResourceDescription {
  return {
    name: "tokens",
    description: "Who may use the API, for which groups and keys. All but `/v1/token` need an admin of all groups.",
    scope: "root",
    schemas: {
      Token: objectOf(shown),
      NewToken: described(
        objectOf({ token: text, ...shown }),
        "`token` is what clients send. It is not stored, and never shown again.",
      ),
    },
    operations: {
      "GET /v1/token": {
        id: "whoAmI",
        summary: "Shows what the sender of the request may do.",
        query: null,
        answers: ok("`id` is null for `API_TOKEN`.", { type: "object" }),
      },
      "GET /v1/tokens": {
        id: "listTokens",
        summary: "Lists tokens, without their secrets.",
        query: {
          limit: described(whole, "The most tokens of a page. Default: 100."),
          cursor: textThat("The `cursor` of the page before."),
        },
        answers: ok("A page.", objectOf({ tokens: listOf("Token"), cursor: nullable(text) })),
      },
      "POST /v1/tokens": {
        id: "createToken",
        summary: "Creates a token.",
        description:
          "Without `groups`, `prefixes`, `quotas` and `ttl`, it covers all keys of the group `default` and never expires. " +
          "A token with prefixes can't list all leases, read metrics, or use a lease with keys outside its prefixes. " +
          "Tokens with identical prefixes share their leases, except on command streams.",
        body: jsonData(objectOf({ ...identity, ...optional(wanted) }), example),
        answers: { 201: answer("The token.", "NewToken") },
      },
      "GET /v1/tokens/{token}": {
        id: "showToken",
        summary: "Shows a token, without its secret.",
        answers: ok("The token.", "Token"),
      },
      "PATCH /v1/tokens/{token}": {
        id: "changeToken",
        summary: "Changes what a token may do. What the body leaves out stays as it is.",
        query: changeParameters,
        body: jsonData(objectOf(optional({ ...identity, ...wanted })), example),
        answers: ok("The token.", "Token"),
      },
      "DELETE /v1/tokens/{token}": {
        id: "deleteToken",
        summary: "Revokes a token, and ends its watches and streams.",
        query: changeParameters,
        answers: ok("It is deleted.", { type: "object" }),
      },
      "GET /v1/users": {
        id: "listUsers",
        summary: "Lists the users of etcd's API in all groups.",
        query: { cursor: textThat("The `cursor` of the page before.") },
        answers: ok("A page.", objectOf({ users: listOf(user), cursor: nullable(text) })),
      },
      "POST /v1/tokens/{token}/rotate": {
        id: "rotateToken",
        summary: "Gives a token another secret. The earlier ones work until the overlap is over.",
        query: changeParameters,
        body: { ...jsonData(objectOf({ "overlap?": text }), { overlap: "1h" }), required: false },
        answers: ok("The token.", "NewToken"),
      },
    },
  };
}

export function usageDescription(): ResourceDescription {
  return {
    name: "usage",
    description: "How much of a group a caller uses.",
    operations: {
      "GET /usage": {
        id: "showUsage",
        summary: "Counts the keys that the caller may use, regardless of their author.",
        query: { token: textThat("The id of another token, for an admin of all groups.") },
        answers: ok(
          "`bytes` are those of keys and values.",
          objectOf({ group: text, keys: whole, bytes: whole, quotas: objectOf(quotas), revision: whole }),
        ),
      },
    },
  };
}

const lines = (description: string) => ({ "application/x-ndjson": { schema: { type: "string", description } } });

const backup = {
  id: text,
  time: text,
  revision: whole,
  until: text,
  until_revision: whole,
  written_revision: whole,
  until_keys: nullable(whole),
  keys: whole,
  content: text,
  bytes: whole,
  complete: boolean,
};
const counts = { created: whole, replaced: whole, skipped: whole, expired: whole };

const ifAbsent = flag("`true`: leaves existing keys as they are.");
const former = flag("`true`: the backups of deleted groups that had this name.");
const reviveTokens = flag(
  "`true`: in `_system`, also restores the tokens and users that were revoked or changed since.",
);

export function backupDescription(): ResourceDescription {
  return {
    name: "backups",
    description: "Exports, imports, and backups in the bucket of the deployment.",
    schemas: {
      Backup: objectOf({ ...backup, "warning?": text }),
      Restored: objectOf({
        backup: text,
        revision: whole,
        time: text,
        "content?": text,
        from: text,
        into: text,
        ...counts,
        deleted: whole,
        ...optional({
          verified: boolean,
          differing: whole,
          extra: whole,
          revoked: whole,
          deleted_groups: listOf(text),
          remembered: boolean,
        }),
        ...optional({ revision_raised: boolean, other_deployment: boolean, dry_run: boolean, warning: text }),
        ...optional({ overwritten: whole, undo_revision: whole, source_changed: boolean }),
      }),
      Import: objectOf({
        format: nullable(oneOf("export", "lines", "workers-kv", "consul", "etcd")),
        keys: whole,
        ...counts,
        "deleted?": whole,
        verified: boolean,
        ...optional({
          differing: whole,
          overwritten: whole,
          revoked: whole,
          deleted_groups: listOf(text),
          remembered: boolean,
          losses: listOf(text),
          loss_terms: listOf(terms),
          warning: text,
          warning_terms: terms,
        }),
        content: text,
        ...optional({ revision_raised: boolean, dry_run: boolean }),
      }),
    },
    operations: {
      "GET /export": {
        id: "exportKeys",
        summary: "Returns all keys at one revision, as one JSON object per line.",
        description:
          "The lines are an `export` header, the keys, and an `end` with their count and checksums. **An export is " +
          "complete only if its last line has `end`.** If it fails after the status 200 was sent, the last line is " +
          "an `error`, such as `compacted` if the client reads too slowly.\n\n" +
          "Writes continue during an export. Followers serve it, and each page may take 30 s or a longer `timeout`. `ttl_ms` " +
          "is the TTL that a key had left, and `lease` its granted lease. `metadata_text` has the exact metadata if " +
          "rewriting would change it. `checksum` is the CRC-32 of all earlier lines with their line ends. `content` " +
          "is a checksum of the keys without `prefix`, values, types and metadata, so it is equal for copies. " +
          "`Accept-Encoding: gzip` compresses it.",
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
        description:
          "Any sign of missing or damaged data is refused. But an import is not atomic, and some signs show only at the " +
          "end of the file. So first check the file with " +
          "`dry_run=true`.\n\n" +
          "```sh\ncurl 'localhost:8787/v1/import?prefix=copy/' -H 'Idempotency-Key: menu-0' " +
          `-d '{"key":"tea","value":"black","ttl_ms":3600000}'\n# {"format":"lines","keys":1,…}\n` +
          "```\n\n" +
          "With an `Idempotency-Key`, a retry continues where the earlier one stopped. It then reports " +
          "`remembered`, or gets 409 if `lease_ttl` differs or all keys of the export are gone.\n\nThe body may be " +
          "compressed with gzip. A line with `deleted: true` deletes its key, and the last line of a key counts. An " +
          "error names the line, and `imported` counts the keys written before it.\n\n`verified` means that the export " +
          "was intact and each key was read back unchanged, and `differing` counts the others. Keys get their " +
          "remaining TTL, and `expired` counts those whose TTL is over. Keys of one lease share a new " +
          "one. In the group of the export they keep a lease that still exists, and unchanged keys are not written.",
        query: {
          prefix: textThat("The prefix of the new keys, in place of the one that the export selected."),
          if_absent: ifAbsent,
          dry_run: flag(
            "`true`: checks everything and writes nothing. `group_not_found` then has the result in `if_created`.",
          ),
          lease_ttl: textThat("TTL of leases whose dump does not say it, as in etcd's. Such a dump needs it."),
          revive_tokens: reviveTokens,
          part: described(
            whole,
            "Numbers the requests of one import from 1 on. They share an Idempotency-Key, and with it their leases.",
          ),
          source_revision: described(
            whole,
            "The revision to continue above, in place of the dump's. Only this applies to a `part`.",
          ),
          compare: flag(
            "`true`: a dry run that also counts the keys that differ from the dump, and in `overwritten` those of them that exist.",
          ),
          accept_loss: flag("`true`: imports a dump that shows signs of loss."),
          format: textThat("`lines`, `workers-kv`, `consul` or `etcd`. Default: detected from the content."),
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
      "POST /accept-empty": {
        id: "acceptEmpty",
        summary: "Lets a group that has started empty serve without the keys of its backup.",
        description:
          "It ends the error `awaits_restore`. It changes neither the bucket nor a group that serves already.",
        answers: ok("Whether the group was waiting for this.", objectOf({ accepted: boolean })),
      },
      "GET /restore": {
        id: "listUnfinishedRestores",
        summary: "Lists the restores into the group that are running, or were interrupted.",
        description: "To finish one, send `POST /restore` to the group `from`, with `options`, `revision` and `into`.",
        answers: ok(
          "The restores, the latest last.",
          objectOf({
            restores: listOf(
              objectOf({
                revision: described(whole, "The revision of the restored state."),
                time: textThat("The time of that state."),
                from: described(nullable(text), "The source. Null if it is unknown, or the token does not cover it."),
                options: described(nullable({ type: "object" }), "The other parameters. Null without `from`."),
                written: described(
                  nullable(whole),
                  "How many keys of its prefix any client has written since it began.",
                ),
              }),
            ),
          }),
        ),
      },
      "DELETE /restore": {
        id: "abandonRestores",
        summary: "Abandons the unfinished restores into the group, and leaves its keys as they are.",
        answers: ok("Their number.", objectOf({ abandoned: whole })),
      },
      "POST /restore": {
        id: "restore",
        summary: "Writes a backup of the group to a group, and compares the two.",
        description:
          "The target is backed up first. If that is impossible, a restore that would replace or delete values " +
          "fails, with their number in `overwritten`. That includes a restore of a group from its own backup without `time` or `revision`.\n\n" +
          "With an `Idempotency-Key`, a retry continues where the earlier one stopped. A restore may keep running " +
          "after its client has disconnected, unless the request has `Accept: text/event-stream`. The health report " +
          "lists an interrupted restore until you finish or abandon it. If a new request restores the same keys into their own group, names no " +
          "state, and the latest backup has another one than that restore, it gets `not_confirmed` with a request for each.",
        query: {
          into: { ...textThat("The group to write to, preferably a new one."), required: true },
          time: textThat("Restores the state at this time, in RFC 3339. It must not be in the future."),
          revision: described(whole, "Restores the state at this revision."),
          only: textThat("Only keys with this prefix, with their results of `once`, limits and receipts."),
          prefix: textThat("The prefix of the new keys, in place of `only`."),
          exact: flag("`true`: deletes the keys below the prefix that the state lacks."),
          allow_empty: flag("`true`: lets `exact` delete keys if the state has none."),
          if_behind: flag("`true`: refuses with `precondition_failed` unless the target awaits this restore."),
          lease_ttl: textThat("TTL of leases whose backup does not say it."),
          accept_loss: flag("`true`: replaces or deletes values of the target even if no backup has them."),
          revive_tokens: reviveTokens,
          former,
          if_absent: ifAbsent,
          dry_run: flag("`true`: checks the backup and writes nothing."),
        },
        headers: {
          ...idempotencyHeaders,
          Accept: textThat(
            "`text/event-stream` returns a stream that ends with `restored` or `failure`. With `;progress=true`, events named `progress` count the keys that are `done`, `written` and `deleted`.",
          ),
        },
        answers: ok("What became of the keys.", "Restored"),
        errors: ["not_found", "not_confirmed", "precondition_failed", "invalid_body", "store_full", "too_many_leases"],
      },
    },
  };
}
