/** The rules that keep the tables of a user's state machine whole, and equal on all nodes. */

import type { Guard } from "../guard-mutants.ts";

const [store, start] = ["machine-snapshots", "machine-start"];
const [replica, pace] = ["replica", "write-pace"];
const lastCopy = "last-copy";
const unit = "machine-snapshots";
const [released, comparison] = ["released-tables", "machines/comparison"];

export const guards: Readonly<Record<string, Guard>> = {
  "cut outlasts a dropped table": [store, "return this.cutNames.has(name);", "return false;", unit, "commands define"],
  "cut misses a new unique index": [store, '["unique index", "trigger"]', '["trigger"]', unit, "new unique index"],
  "any definition ends a cut": [store, " && !this.cutNames.has(name)", "", unit, "outlasts definitions"],
  "undone command hides the cut": [store, "this.cutTriggers().length > 0", "false", unit, "commands define"],
  "spoiled cut is sent": [
    "snapshot-transfer",
    "this.host.snapshots.isCutSpoiled === true",
    "false",
    "machines/backups",
    "fails aloud",
  ],
  "first rows return": [start, "this.changes.size > 0 && !this.hasDefined", "false", unit, "0.9.0 either"],
  "first rows return with a migration": [start, " || this.repeatsFirstRows(text, hash)", "", unit, "with a migration"],
  "later rows are ignored": [start, "!isComplete || this.newChange === null", "true", unit, "only adds a row"],
  "table made anew stays empty": [start, "this.dropped.size > 0 || ", "", unit, "anew"],
  "gap replaces a whole copy": [store, "gaps.includes(name) || ", "", released, "outlasts a snapshot"],
  "receiver forgets the sender's gaps": [store, "...(sent?.gaps ?? []), ", "", unit, "whichever nodes"],
  "doubtful rows are erased": [store, "setAside(sql, entry);", "void entry;", lastCopy, "an operator has chosen"],
  "restore erases a follower's table": [
    "caller/restore",
    "if (table !== undefined)",
    "if (false)",
    lastCopy,
    "all rows",
  ],
  "export of 0.9.0 replaces a whole copy": [store, "if (gap === undefined) return", "return", released, "an export of"],
  "rollback goes unnoticed": ["state-record", "row?.anchor === anchorOf(sql)", "row", released, "a rollback has"],
  "partial nodes outvote": ["check-rounds", "!report.isPartial", "true", released, "the comparison"],
  "reads are compared": [pace, "this.urgent > 0 || this.unchecked > 0", "true", comparison, "no checks"],
  "single writes are never compared": [pace, " || this.unchecked >= least", "", comparison, "single writes"],
  "followers serve in a dispute": [replica, "...(dispute !== undefined && { dispute }),", "", comparison, "every node"],
  "any leader rebuilds": ["driver", "source !== part.message.from", "false", comparison, "another leader's"],
};
