/** Keeps the SQL of a class from changing the tables of its node, which share a database with its own. */

import { isOwnName } from "../node/snapshot/own-names.ts";
import type { Token } from "../sql/tokens.ts";

/** The name of what a statement changes follows one of these. SQLite also takes a string there. */
const beforeNames = new Set(
  "into update from table index trigger view on to references exists . replace ignore fail abort rollback".split(" "),
);

/** Throws an error if a statement that is not a mere read names one of the library's tables. */
export function requireClassNames(tokens: readonly Token[]): void {
  for (const [at, { kind, value }] of tokens.entries()) {
    if (kind === "other" || !isOwnName(value) || !beforeNames.has(tokens[at - 1]?.key ?? "")) continue;
    throw new Error(`The name ${value} belongs to the node of this object. A class can change its own tables only.`);
  }
}
