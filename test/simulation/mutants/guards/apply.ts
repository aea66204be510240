/** The rules that give `apply` the same world on every node, let a bad command fail alone, and bound the kept results. */

import type { Guard } from "../guard-mutants.ts";

const [guard, sql] = ["machine-guard", "guarded-sql"];
const [failures, kept] = ["undoing", "kept-commands"];
const replica = "replica";
const world = "same-world";
const drawn = "guarded-sql";
const failed = "failed-commands";
const results = "machines/kept-results";
const [rows, law] = ["kept-results", "machine/kept-results"];
const shared = "shared-results";

export const guards: Readonly<Record<string, Guard>> = {
  "a kept Date reads the node's clock": ["machine-world", "letConstructorsFollowNow();", "", world, "module has kept"],
  "Temporal reads the node's clock": ["same-world", "letClocksFollowNow();", "", "codec/values", "Temporal"],
  "commands share their chance": [guard, "    this.chance = null;", "", world, "each plain"],
  "apply changes the log": [guard, "machine.apply(copied(some)", "machine.apply((some)", world, "erase"],
  "results share a buffer": [guard, "shareBytes(results)", "false", world, "erase"],
  "refusal is caught": [guard, "guarded.throwRefusal();", "", world, "would differ"],
  "query writes": [sql, "reading.writes && !mayWrite", "false", world, "may not write"],
  "default reads the clock": [sql, "called.length > named", "false", world, "would differ"],
  "statement stays harmless": [sql, "if (reading.defines) this.harmless.clear();", "", world, "harmless before"],
  "bound 'now' reads the clock": [sql, "if (hasNow(reading, bindings))", "if (false)", world, "would differ"],
  "ignored insert sets the rowid": [sql, '?.["count"] !== 0', '?.["count"] !== -1', drawn, "added a row"],
  "deferred key fails the commit": [guard, "this.guarded.endCommand();", "", drawn, "could not commit"],
  "late write is only logged": ["undoing", "applied = entries;", "", world, "arrives after"],
  "apply tells subscribers": [guard, "!this.guarded.rights.isRepeated", "true", "early-messages", "n1"],
  "batch hides a missing table": [guard, "isInBatch && ", "false && ", "table-check", "exactly"],
  "new member replays": ["newcomer-state", "!isForbidden", "true", world, "new member"],
  "predicted command is undone": ["applier", "?? null) !== null;", "?? null) === 0;", failed, "was predicted"],
  "earlier prediction is forgotten": ["applier", "return hasPredicted;", "return false;", failed, "was predicted"],
  "failures are not compared": [replica, "this.tally?.count(entry);", "void entry;", failed, "disagrees"],
  "failure causes no check": [replica, "this.needsCheck && ", "false && ", failed, "disagrees"],
  "new sum is never compared": [replica, "this.tally?.adopt(agreed, own);", "", failed, "disagrees"],
  "sum outlasts a rollback": ["failure-tally", "stored?.index === stateIndex", "stored", failed, "its rollback"],
  "stored verdict is ignored": [replica, "if (this.tally !== null) for", "if (false) for", failed, "a verdict"],
  "later envelope is applied": [failures, "refuseLaterEnvelope(data);", "void data;", "later-format", "catches"],
  "key outlives its day": [kept, "envelope !== undefined && hasExpired(envelope, timeMs)", "false", results, "with 7"],
  "sweep reaches apply": [kept, "Math.floor(entries)", "Math.ceil(entries) + 1", results, "with 5"],
  "sweep names a shared row by its name": [rows, "shared?.result.subarray(0, tagBytes) ??", "", shared, "sweeps"],
  "shared row expires before a result": [rows, "untilMs <= row.untilMs && ", "", law, "command takes"],
  "deleted row comes back": [
    rows,
    "newer?.entry === row.entry && newer.untilMs === row.untilMs",
    "newer",
    law,
    "command takes",
  ],
  "trial run forgets its results": ["trial-results", "this.added.get(call) ?? ", "", law, "method takes"],
  "result of a lost batch stays": ["trial-results", "this.added.clear();", "", law, "method takes"],
  "full group refuses a repetition": ["calls/client-requests", '!== "store_full"', '!== ""', results, "10000 bytes"],
  "results pass the limit": [kept, "view?.isInReserve === true", "false", results, "within the limit"],
  "freeing command is refused": [
    kept,
    "true || isExpiry(bytes)) return false;",
    "true || isExpiry(bytes)) return true;",
    results,
    "advises",
  ],
};
