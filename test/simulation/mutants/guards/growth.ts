/** The rules that keep a much-used store cheap and right, each with the test that needs it. */

import type { Guard } from "../guard-mutants.ts";

const [tables, usage, stored] = ["key-tables", "usage", "stored-usages"];
const [conversion, ids] = ["slow/conversion", "lease-ids"];
const upgrades = "upgrades/conversion";
const agree = "wherever the rules change";

export const guards: Readonly<Record<string, Guard>> = {
  "one row for a key": [
    tables,
    "if (this.isApart) this.sql.exec(removeFrom",
    "if (false) this.sql.exec(removeFrom",
    conversion,
    agree,
  ],
  "returning keys find their history": [
    tables,
    "!this.isApart || found.length === keys.length",
    "true",
    conversion,
    agree,
  ],
  "past reads find recent deletions": [tables, "h.position >= ", "h.position > ", conversion, agree],
  "steps of the conversion": [tables, "next = position;", "", conversion, "bounded steps"],
  "limits during the conversion": [
    "key-index",
    "this.tables.isMixed",
    "!this.tables.isApart",
    conversion,
    "until they have moved",
  ],
  "stopped conversion after a start": [tables, "row?.is_stopped === 1", "false", conversion, "short of space"],
  "conversion waits for sizes": ["machine", "&& this.knowsAllSizes());", "&& true);", upgrades, "away at first"],
  "timers need their cause": ["machine", "&& !this.knowsAllSizes()", "&& false", upgrades, "no timer"],
  "usages wait for the format": [usage, "!this.index.tables.isApart || !(", "!(", conversion, "write nothing"],
  "usages before a compaction": [stored, " || meta.forgottenPosition >= position", "", conversion, "counts no key"],
  "usages after a large deletion": [usage, "this.isOutdated ||= ", "", conversion, "counts no key"],
  "ids after a raise": ["machine/schema", "if (withLeases) ", "", ids, "share no lease id"],
  "prediction of the first id": [
    "machine",
    "(this.beginsConversion(rules) && hasTtl(command))",
    "false",
    ids,
    "not predicted",
  ],
};
