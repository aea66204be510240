/** The faults of a collection's update in 0.5.0 to 0.7.0, which the generated cases of its law must find. */

import type { Guard } from "../support/guard-mutants.ts";

export const folder = "client/collections";

/** The title selects the properties, and leaves out the examples in the same file. */
const law = ["client/collections/collection-law", "equals the change of the stored JSON"] as const;
/** The properties accept a loss that comes with a warning. These examples do not. */
const kept = [law[0], "keeps the hidden data"] as const;
const [matching, origins, update] = ["collection-matching", "collection-origins", "collection-update"];

export const guards: Readonly<Record<string, Guard>> = {
  "fallback replaces an untouched field": [
    origins,
    "isEqual(part.value, read) || isEqual(output, read) ?",
    "false ?",
    ...law,
  ],
  "new element inherits by position": [
    matching,
    "this.#pair(freeGroups(indexOf, made, read));",
    "this.#pair(freeGroups(indexOf, made, stored));",
    ...law,
  ],
  "spread element loses its fields": [matching, "this.#guess(made, read, isAlone);", "", ...kept],
  "elements with one fallback share an origin": [
    origins,
    "this.#known.set(copy, old);",
    "this.#known.set(copy, [...this.#known.values()].find((one) => one.value === value) ?? old);",
    ...law,
  ],
  "id is found only in its own array": [matching, "this.#pair(freeGroups(idOf, copies, gone));", "", ...kept],
  "id passes data to another kind": [matching, "isKind(part, kind[0] ?? part)", "true", ...law],
  "untouched number is rounded": [update, "parseExactly(entry.text())", "stored", ...law],
  "computed field is compared by position": [update, "!origins.isOverwritten(after, path)", "false", ...law],
};
