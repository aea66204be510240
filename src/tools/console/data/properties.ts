/** Validates the type, the lifetime and the metadata that the user has typed for a key. */

import { parseDurationMs } from "../../../support/time/duration.ts";
import { findJsonSyntaxError } from "./json.ts";

export interface TypedProperties {
  readonly contentType: string;
  /** A duration. Empty for none, and null to keep the lease of the key. */
  readonly lifetime: string | null;
  /** JSON. Empty for none. */
  readonly metadata: string;
}

export interface Properties {
  readonly contentType: string;
  readonly lifetime: { readonly ttlMs: number } | "keep" | "none";
  /** The header `X-Raft-Metadata`. Undefined keeps the stored one. */
  readonly metadata?: string;
}

/**
 * Throws an `Error` for invalid text.
 *
 * @param untouched the text of the field before the user typed
 */
export function propertiesIn(typed: TypedProperties, untouched?: string): Properties {
  const contentType = typed.contentType.trim();
  if (!/^[ -~]+$/.test(contentType)) throw new Error("Enter a type such as text/plain or application/json.");
  return {
    contentType,
    lifetime: typed.lifetime === null ? "keep" : lifetimeIn(typed.lifetime.trim()),
    ...(typed.metadata !== untouched && { metadata: metadataIn(typed.metadata.trim()) }),
  };
}

function lifetimeIn(text: string): Properties["lifetime"] {
  if (text === "") return "none";
  const ttlMs = parseDurationMs(text, ["s", "m", "min", "h", "d"]) ?? 0;
  // `1.000s` may mean a thousand seconds.
  if (ttlMs > 0 && !text.includes(".")) return { ttlMs };
  throw new Error(`“${text}” is not a valid TTL. Enter a whole number with a unit, such as 90s, 10m, 12h or 30d.`);
}

/** Shows the characters that `metadataIn` escapes, and changes nothing else. */
export function shownMetadata(header: string | null): string {
  return (header ?? "").replaceAll(/\\(?:u([\da-f]{4})|.)/g, (escape, digits: string | undefined) => {
    const unit = Number.parseInt(digits ?? "0", 16);
    return unit > 0xa0 ? String.fromCharCode(unit) : escape;
  });
}

/** A header is one line of ASCII. */
export function metadataIn(text: string): string {
  if (text === "") return "null";
  const syntaxError = findJsonSyntaxError(text);
  if (syntaxError !== null) throw new Error(`The metadata is not valid JSON: ${syntaxError}.`);
  return text
    .replaceAll(/[\t\r\n]+/g, " ")
    .replaceAll(/[^ -~]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`);
}
