/** Finds the names of the library's own commands in its source, so that tests also know one that is added later. */

import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";

const declaration = /const \w+(?:Method|[pP]refix) = "(#[^"]*)"/g;
const declared = globSync(join(import.meta.dirname, "../../src/classes/**/*.ts"))
  .flatMap((file) => Array.from(readFileSync(file, "utf8").matchAll(declaration), ([, name]) => name as string))
  .toSorted();

/** With them the empty name of the greeting, and each prefix before a command and before `method`, which the class has. */
export function libraryMethods(method: string): string[] {
  return ["", ...declared.flatMap((name) => (name.endsWith(" ") ? [name + method, `${name}#import`] : [name]))];
}
