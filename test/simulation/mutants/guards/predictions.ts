/** The conditions of a predicted result and the rules of a batch, each with the test that needs it. */

import type { Guard } from "../guard-mutants.ts";

const [puts, ring] = ["sure-puts", "idempotency-table"];
const [keys, applier, proposals] = ["deduplicator", "applier", "turn/proposals"];
const [rows, batches, scenes] = ["sure-puts", "group-commit", "busy-puts"];
const [runs, lines] = ["key-runs", "line-runs"];
const [hub, groups, unwatched] = ["watch-hub", "delivery", "unwatched"];

export const guards: Readonly<Record<string, Guard>> = {
  "earlier revisions": [puts, "revision + puts.length + 1", "revision + 1", rows, "the client's puts"],
  "earlier put of the key": [puts, "put.key === key", "false", rows, "puts of one key"],
  "waiting idempotency key": [puts, "!keys.includes(idempotency.key) && ", "", rows, "a waiting one is not"],
  "applied idempotency key": [
    keys,
    "this.findEarlier(idempotency, timeMs, rules) === undefined && ",
    "",
    rows,
    "an applied one",
  ],
  session: [puts, 'idempotency.session !== "" || ', "", rows, "a session"],
  "first line": [puts, " || laterKeys !== undefined", "", rows, "first line"],
  "slots of waiting puts": [ring, "meta.remembered + count;", "meta.remembered;", rows, "fill the ring"],
  "moved run": [ring, "this.runs?.newestMs(row.key) ?? ", "", rows, "moves a run"],
  "more puts than slots": [ring, "count >= (limits.formerCommands ?? limits.commands)", "false", rows, "has slots"],
  "usage of waiting puts": [puts, "puts.at(-1)?.added ?? noUsage", "noUsage", rows, "fit into a quota"],
  condition: [puts, "compares.length > 0 || ", "", rows, "a condition"],
  "second operation": [puts, "success.length > 1 || ", "", rows, "second operation"],
  "kept lease": [puts, "put.ignoreLease || ", "", rows, "keeps its lease"],
  "kept value": [puts, "put.ignoreValue || ", "", rows, "keeps its value"],
  "previous item": [puts, ' || put.previous !== "none"', "", rows, "previous item"],
  "named lease": [puts, " && put.lease === noLease", "", rows, "names the lease"],
  "earlier lease ids": [puts, "puts.at(-1)?.leaseSequence ?? ", "", rows, "their lease ids"],
  "lease ids beside a watch": [puts, "leaseSequence: own.sequence", "leaseSequence: sequence", scenes, "restarts"],
  "put without a lease": [puts, "lease.ttlMs > 0", "true", rows, "their lease ids"],
  "used lease id": [puts, "own.sequence > sequence + 1", "false", rows, "is in use"],
  "replaced entry": [puts, "isSame(puts[position]?.entry, entry)", "position < puts.length", "predictions", "replaced"],
  "applied puts": ["machine", "this.surePuts.clear();", "", "predictions", "has changed"],
  subscribers: [applier, "this.driver.subscriptions.mayWant(data)", "false", scenes, "a watch on"],
  "watched key": [groups, "this.ofKeys.has(key)", "false", unwatched, "of the key"],
  "watched range": [groups, "(isFound = true)", "undefined", unwatched, "of a range"],
  "watch that is behind": [hub, "...this.behind, ...this.waiting", "...this.waiting", unwatched, "is behind"],
  "watch of the future": [hub, "...this.behind, ...this.waiting", "...this.behind", unwatched, "future"],
  "other commands": ["machine", "put !== null && !this", "put === null || !this", unwatched, "other command"],
  "short hold": ["hold-time", "nowMs - this.lastCommandMs < busyMs / 2", "true", scenes, "lone put"],
  "one batch in flight": [proposals, "this.awaitsCommit ? maxRoundWaitMs : pauseMs", "pauseMs", scenes, "busy put"],
  "responses first": [proposals, "? responsesMs : 0", "? 0 : 0", scenes, "busy put"],
  "appends before the apply": [proposals, " || this.followsApply", "", batches, "has to be applied"],
  "pipelined streams": [proposals, "sequence.isSingle === true)", "true)", batches, "few milliseconds"],
  "full batch": [proposals, "return !isFull && ", "return ", batches, "full batch"],
  "lines: known in a run": [keys, " || inRuns.has(nameOf(line))", "", lines, "takes effect once"],
  "lines: fading run": [keys, "?.isFading === false", " !== undefined", lines, "takes effect once"],
  "lines: expired in a run": [ring, "nowMs - timeMs < idempotencyWindowMs)", "timeMs >= 0)", lines, "after a day"],
  "lines: trimmed run": [runs, " || /\\/\\d+$/.test(key)", "", lines, "a full store"],
  "lines: restart": [runs, "& lineRunsVersion) !== 0", "& lineRunsVersion) < 0", lines, "its own request"],
};
