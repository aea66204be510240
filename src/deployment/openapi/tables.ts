/** Describes the routes that show the tables of objects and state machines, for the OpenAPI document. */

import { operators } from "../../node/protocol/tables.ts";
import {
  boolean,
  described,
  either,
  listOf,
  nullable,
  objectOf,
  ok,
  oneOf,
  type ResourceDescription,
  text,
  textThat,
  whole,
} from "../../store/http/openapi/schema.ts";

const node = textThat("The node whose tables are read. Default: the one with the newest data.");
const source = {
  group: text,
  node: text,
  index: described(whole, "The last entry of the log that the tables include."),
  warning: described(nullable(text), "Why this may not be the group's current state. Null if it is."),
};
const errors = ["node_unreachable", "read_failed"] as const;

export const dumpAnswers = {
  200: {
    description:
      "SQL for `sqlite3`, in one transaction. **It is complete only if its last line is `COMMIT;`.** After an error " +
      "on the way, it ends with a rollback, a statement that fails, and a comment with the cause.",
    content: { "application/sql": { schema: text } },
  },
};

export function tablesDescription(): ResourceDescription {
  return {
    name: "tables",
    description:
      "The tables of an object or a state machine, such as the group `BOOK%2Facme`. These routes need an admin of all " +
      "groups, and refuse the groups of the store. They show only committed rows, change no data, and need no leader. " +
      "An object's values of `storage.put` are in the table `replicated_values`.",
    schemas: {
      Cell: described(
        either(
          { type: ["null", "number", "string"] },
          objectOf({
            type: oneOf("integer", "real", "text", "raw_text", "blob", "stored"),
            text: described(text, "Hex for a `blob` and for `raw_text`, which is invalid UTF-8. JSON for `stored`."),
            "literal?": described(text, "A `stored` value in the notation of JavaScript, if its JSON is not exact."),
            "size_bytes?": described(whole, "The size of the whole value, if it is cut."),
          }),
        ),
        "A value. It is an object if it is cut, or if JSON can't hold it exactly.",
      ),
    },
    operations: {
      "GET /tables": {
        id: "listTables",
        summary: "Lists the tables with their columns, and counts up to 1,000 rows of each.",
        query: { node },
        answers: ok(
          "The tables.",
          objectOf({
            ...source,
            nodes: described(listOf(text), "The members of the group."),
            tables: listOf(
              objectOf({
                name: text,
                kind: described(oneOf("table", "view", "index"), "Only a dump can query a view or a full-text index."),
                columns: listOf(objectOf({ name: text, type: text })),
                rows: nullable(whole),
                more: described(boolean, "Whether the count has stopped at `rows`."),
              }),
            ),
          }),
        ),
        errors,
      },
      "GET /rows": {
        id: "listRows",
        summary: "Returns a page of a table's rows.",
        description:
          "A page examines at most 5,000 rows or about 8 MB, and returns about 256 KiB, or 1 MB with a `limit` " +
          "above 1,000. So a page can be short or empty although more rows follow: continue until `next` is null. The rows are in the order of the table's " +
          "key, or of an index that begins with `column`. Each page reads the tables as they are then.",
        query: {
          table: textThat("The name of the table.", { required: true }),
          column: textThat("The column of the filter."),
          operator: described(oneOf(...operators), "Default: `=`. `~` means contains. Texts compare by their bytes."),
          value: textThat(
            "A number, `null`, `true`, `false`, `x'00ff'`, `'42'` for a text, or any other text as it is.",
          ),
          after: textThat("`next` of the previous page."),
          limit: described(whole, "From 1 to 5,000. Default: 100."),
          value_bytes: described(whole, "Longer values are cut. From 1 to 8,388,608. Default: 1,024."),
          node,
        },
        answers: ok(
          "A page.",
          objectOf({
            ...source,
            table: text,
            columns: listOf(text),
            rows: listOf(listOf("Cell")),
            examined: described(whole, "How many rows were tested with the filter."),
            next: nullable(text),
          }),
        ),
        errors,
      },
      "GET /dump": {
        id: "dump",
        summary: "Streams the tables of one moment as SQL.",
        query: { node },
        answers: dumpAnswers,
        errors,
      },
    },
  };
}
