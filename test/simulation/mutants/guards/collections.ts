/** Faults of a collection's update, which the generated cases of its law must find. */

import type { Guard } from "../guard-mutants.ts";

/** The title selects the properties, and leaves out the examples in the same file. */
const law = ["collection-law", "equals the change of the stored JSON"] as const;
const [hidden, order, update] = ["collection-hidden", "collection-order", "collection-update"];

export const guards: Readonly<Record<string, Guard>> = {
  "spread element loses its fields": [hidden, "target[symbol] = mark;", "", ...law],
  "clone loses its fields": [hidden, "this.#refuseLost(strangers, carried);", ";", ...law],
  "sorted element inherits by position": [order, "if (isMoved(path))", "if (false)", ...law],
  "untouched number is rounded": [update, "parseExactly(text)", "before.json", ...law],
  "numbers that parse alike are confused": [
    hidden,
    "this.#digits?.isAmbiguous(stored, name) === true",
    "false",
    ...law,
  ],
};
