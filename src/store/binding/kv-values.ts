/** Converts stored keys to the values and metadata of Workers KV. */

import type { Item } from "../model/model.ts";
import { KvError } from "./failure.ts";
import { complain } from "./kv-rules.ts";

/** As in Workers KV, invalid bytes become U+FFFD, and a byte order mark stays. */
const decoder = new TextDecoder("utf-8", { fatal: false, ignoreBOM: true });

/** Null if there is none. Metadata that another API has written may not be JSON: then the text is returned. */
export function metadataIn({ metadata }: Item): unknown {
  if (metadata === "") return null;
  return parse(metadata).value ?? metadata;
}

export function valueAs(item: Item, type: string): unknown {
  const bytes = item.value ?? new Uint8Array(0);
  switch (type) {
    case "text":
      return decoder.decode(bytes);
    case "json": {
      const { value, parseError } = parse(decoder.decode(bytes));
      if (parseError !== undefined) throw new KvError(parseError);
      return value;
    }
    case "arrayBuffer":
      // Copied, because the bytes are part of a larger response.
      return bytes.slice().buffer;
    case "stream":
      return new Blob([bytes.slice()]).stream();
    default: {
      const types = 'Possible types are "text", "arrayBuffer", "json", and "stream".';
      throw new KvError(new TypeError(`Unknown response type. ${types}`));
    }
  }
}

/** The value of one key of several. */
export function bulkValueAs(item: Item, type: "text" | "json"): unknown {
  const text = decoder.decode(item.value ?? new Uint8Array(0));
  if (type === "text") return text;
  const { value, parseError } = parse(text);
  if (parseError === undefined) return value;
  throw complain("GET_BULK", 400, "At least one of the requested keys corresponds to a non-json value");
}

function parse(text: string): { readonly value?: unknown; readonly parseError?: Error } {
  try {
    return { value: JSON.parse(text) as unknown };
  } catch (error) {
    return { parseError: error as Error };
  }
}
