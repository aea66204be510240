/** Describes the routes for replicated objects, for the OpenAPI document. */

import { backupReasons } from "../../node/catalog/entries.ts";
import { health } from "./cluster.ts";
import {
  answer,
  described,
  listOf,
  nullable,
  objectOf,
  ok,
  oneOf,
  type ResourceDescription,
  text,
  textThat,
  boolean,
  whole,
} from "../../store/http/openapi/schema.ts";
import { dumpAnswers } from "./tables.ts";

const address = {
  name: described(
    nullable(text),
    "Null if only its hash is known, or it is too long for a list. Then address the object by its `group`.",
  ),
  group: text,
};
const entry = {
  ...address,
  state: described(
    oneOf("present", "deleted", "moved", "absent"),
    "`moved`: its data is in the plain class. `absent`: only another deployment has it.",
  ),
  last_backup: nullable("ObjectBackup"),
};
const unrestored = described(
  nullable("ObjectBackup"),
  "The last backup of an earlier deployment, if the object has begun again without it.",
);
const counted = described(whole, "Objects at present, counted up to 10,000.");
const lastRun = objectOf({
  time: text,
  saved: whole,
  failed: counted,
  waiting: described(whole, "Registered objects that await a backup, counted up to 10,000."),
  failures: listOf(objectOf({ ...address, reason: text })),
});
const leftBehind = described(
  objectOf({
    count: counted,
    objects: listOf(
      objectOf({
        ...address,
        reason: described(
          oneOf("missing", "changed"),
          "It was never restored, or has changed there since that backup.",
        ),
        unsaved: described(boolean, "Whether it has changes there that are in no backup."),
        last_backup: nullable("ObjectBackup"),
      }),
    ),
  }),
  "The objects whose newest data is in an earlier deployment, with the first 100 of them.",
);
const query = { name: textThat("The object's name."), group: textThat("Its group, in place of the name.") };
const backupChoice = {
  backup: textThat("The id of a backup. Default: the newest that no restore has made."),
  time: textThat(
    "Takes the last backup up to this time, in RFC 3339 or milliseconds since 1970. It must not be in the future.",
  ),
};
const bucketErrors = ["not_found", "misconfigured", "unavailable", "overloaded"] as const;
const errors = [...bucketErrors, "invalid_group", "invalid_body", "no_leader", "timeout", "node_unreachable"] as const;

export function objectsDescription(): ResourceDescription {
  return {
    name: "objects",
    description:
      "The objects of replicated classes. These routes need an admin of all groups, and the bucket `RAFT_BACKUPS`. " +
      "An unknown name gets 404, and creates no object. In a backup or restore, `timeout` limits each step, by " +
      "default to 30 s. A Worker without the key-value store still serves these routes, the console and " +
      "`/v1/deployment/`, but accepts only `API_TOKEN` and JSON Web Tokens.",
    scope: "root",
    schemas: {
      ObjectBackup: objectOf({
        id: text,
        time: text,
        size_bytes: whole,
        reason: oneOf(...backupReasons),
        other_deployment: boolean,
      }),
      ReplicatedObject: objectOf({
        class: text,
        ...entry,
        planned: boolean,
        changed: described(boolean, "Whether it may have changed since its last backup."),
        leader: nullable(text),
        quiescent: boolean,
        size_bytes: nullable(whole),
        nodes: listOf("Node"),
        health: nullable(health),
        backups: listOf("ObjectBackup"),
        unrestored,
      }),
    },
    operations: {
      "GET /v1/objects": {
        id: "listClasses",
        summary: "Lists the replicated classes with the state of their backups.",
        answers: ok(
          "The classes.",
          objectOf({
            has_store: boolean,
            has_bucket: boolean,
            maintenance: described(nullable(oneOf("store", "all")), "What `RAFT_MAINTENANCE` has closed."),
            classes: listOf(
              objectOf({ class: text, planned: boolean, last_run: nullable(lastRun), left_behind: leftBehind }),
            ),
            other_bindings: described(
              listOf(text),
              "The Durable Object bindings without a plan or registered objects.",
            ),
          }),
        ),
        errors: bucketErrors,
      },
      "GET /v1/objects/{class}": {
        id: "listObjects",
        summary: "Lists the objects of a class in the order of their percent-encoded names, and wakes none.",
        query: {
          prefix: textThat("The start of their names, with up to 64 characters."),
          after: textThat("`next` of the previous page."),
          limit: described(whole, "From 1 to 1,000. Default: 100."),
        },
        answers: ok("A page.", objectOf({ class: text, objects: listOf(objectOf(entry)), next: nullable(text) })),
        errors: bucketErrors,
      },
      "GET /v1/objects/{class}/object": {
        id: "getObject",
        summary: "Shows the nodes and the backups of an object.",
        query,
        answers: ok("The object.", "ReplicatedObject"),
        errors,
      },
      "GET /v1/objects/{class}/dump": {
        id: "dumpBackup",
        summary: "Streams a backup as SQL.",
        query: { ...query, ...backupChoice },
        answers: dumpAnswers,
        errors: [...errors, "read_failed"],
      },
      "POST /v1/objects/{class}/backups": {
        id: "backUpObject",
        summary: "Backs up an object now.",
        query,
        answers: { 201: answer("The backup.", objectOf({ class: text, ...address, backup: "ObjectBackup" })) },
        errors,
      },
      "POST /v1/objects/{class}/accept-empty": {
        id: "acceptEmptyObjects",
        summary: "Lets an object, or all objects of the class, start without the data that they have elsewhere.",
        description: "It ends the error `awaits_restore`, and erases nothing. Only `all` needs the bucket.",
        query: { ...query, all: described(boolean, "The whole class, in place of `name` or `group`.") },
        answers: ok(
          "What was accepted. `group` is null for the whole class.",
          objectOf({ class: text, group: nullable(text) }),
        ),
        errors,
      },
      "POST /v1/objects/{class}/restore": {
        id: "restoreObject",
        summary: "Backs up an object, and then replaces its data with that of an earlier backup.",
        description:
          "A backup of an earlier version is migrated. A refused restore changes nothing. To undo the restore, pass the id of the response's `saved` as `backup`. If it repeats an earlier restore, `saved_earlier` has the data from before that one.",
        query: {
          ...query,
          ...backupChoice,
          effects: described(
            oneOf("send", "drop"),
            "What becomes of the effects that were pending in the backup. Without it, `effects_pending` lists them.",
          ),
          if_absent: described(
            boolean,
            "Refuses with `precondition_failed` if the object has data here, or is deleted.",
          ),
          if_behind: described(
            boolean,
            "Like `if_absent`, but takes an earlier deployment's backup that the object has not got yet.",
          ),
          dry_run: described(boolean, "Only chooses the backup."),
        },
        answers: ok(
          "Both backups.",
          objectOf({
            class: text,
            ...address,
            restored: "ObjectBackup",
            saved: nullable("ObjectBackup"),
            "saved_earlier?": "ObjectBackup",
            unrestored,
          }),
        ),
        errors: [...errors, "store_full", "effects_pending", "precondition_failed"],
      },
    },
  };
}
