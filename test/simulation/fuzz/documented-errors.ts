/** The error codes and statuses that docs/reference/errors.md documents. */

import { readFileSync } from "node:fs";
import { resolve } from "node:path";

const page = readFileSync(resolve(import.meta.dirname, "../../../docs/reference/errors.md"), "utf8");
const row = /^\| (?<status>\d{3}) +\| (?<codes>`\w+`(?:, `\w+`)*) +\|/gm;

/** Read from the tables of the page, so an undocumented error fails the test. */
export const documentedStatus: ReadonlyMap<string, number> = new Map(
  [...page.matchAll(row)].flatMap(({ groups }) =>
    [...(groups?.["codes"] ?? "").matchAll(/\w+/g)].map(([code]) => [code, Number(groups?.["status"])] as const),
  ),
);

/** Stack traces, paths and program text must not reach clients. */
export const unfitForClients = /\bat \S+ \(|\.ts:\d|\bundefined\b|\[object |SQLITE|\bNaN\b/;
