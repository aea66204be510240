/** Tests lists of the values of `ctx.storage`. */

import { expect, test } from "vitest";
import { StoredValues } from "../../../src/classes/tables/stored-values.ts";
import { NodeSql } from "../../harness/node-sql.ts";

test.each([false, true])("a list sees the changes ahead of it (reverse: %s)", (reverse) => {
  const values = new StoredValues(new NodeSql());
  values.put(["a", "b", "c", "e"].map((key) => [key, 1]));
  const seen: string[] = [];
  for (const entry of values.list({ reverse })) {
    if (seen.push(entry.join("")) > 1) continue;
    values.delete("b");
    values.put(["c", "d"].map((key) => [key, 2]));
  }
  expect(reverse ? seen.toReversed() : seen).toEqual(["a1", "c2", "d2", "e1"]);
});
