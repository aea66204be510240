/** The rules that keep a list at one state of the store, while others write. */

import type { Guard } from "../guard-mutants.ts";

const [file, transaction] = ["lists", "transaction"];

export const guards: Readonly<Record<string, Guard>> = {
  "reverse list compares the wrong side": [
    transaction,
    "reverse ? [last ?? from, to] : [from, last ?? to]",
    "[from, last ?? to]",
    file,
    "a transaction's list",
  ],
  "reverse list misplaces its own new key": [
    transaction,
    "(reverse ? ids.toReversed() : ids)",
    "(reverse ? [...found.keys()] : ids)",
    file,
    "a transaction's list",
  ],
  "own deletion shortens a list": [transaction, "total + own.length", "total", file, "a transaction's list"],
  "pages of a collection show different states": [
    "collection",
    "return { entries: found, cursor: page.cursor, revision };",
    "return { entries: found, cursor: page.cursor, revision: undefined };",
    file,
    "between its pages",
  ],
};
