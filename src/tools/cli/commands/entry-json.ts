/** Writes entries as the JSON of the HTTP API. */

import type { Entry } from "../../../client/index.ts";
import { jsonOf } from "../bytes.ts";

export function entryJson(entry: Entry): Readonly<Record<string, unknown>> {
  const { keyBytes, value, valueBytes, contentType, metadata, lease } = entry;
  return {
    ...jsonOf(keyBytes, "key", "key_encoding"),
    ...(value !== null && { encoding: "utf8", ...jsonOf(value, "value", "encoding") }),
    value_bytes: value?.length ?? valueBytes,
    ...(contentType !== "" && { content_type: contentType }),
    ...(metadata !== null && { metadata }),
    ...(lease !== null && { lease }),
    create_revision: entry.createRevision,
    mod_revision: entry.modRevision,
    version: entry.version,
  };
}
