/** One version of a key with all of its properties, and the writes that fail if the key no longer has that version. */

import { percent } from "../../../client/base/bytes.ts";
import { type Lease, RaftError } from "../../../client/index.ts";
import { formatDuration } from "../../../support/format.ts";
import type { Session } from "../session.ts";
import { bytesOfName } from "./names.ts";
import { metadataIn, type Properties } from "./properties.ts";
import { hasPath, type Item, parseExactly, pathOf, type ReadItem, readItem } from "./store.ts";

/** All that a write can change. */
export interface Content {
  readonly value: Uint8Array;
  readonly contentType: string;
  /** The header `X-Raft-Metadata`. Only that is exact: a parser changes spaces, digits and the order of fields. */
  readonly metadataText: string | null;
  readonly lease: string | null;
  /** Null without a lease, or if its terms can't be read. Only a present version has `leftMs`. */
  readonly ttl: { readonly grantedMs: number; readonly leftMs?: number } | null;
}

export type Version = Omit<ReadItem, "value"> & Content;

export function describeTtl({ lease, ttl }: Content): string {
  if (lease === null) return "none";
  return ttl === null ? "set" : formatDuration(ttl.grantedMs);
}

/**
 * Returns null if there is no such key.
 *
 * @param revision 0 for the present
 */
export async function readVersion(session: Session, name: string, revision = 0): Promise<Version | null> {
  const item = await readItem(session, name, revision).catch((error: unknown) => {
    if (error instanceof RaftError && error.code === "key_not_found") return null;
    throw error;
  });
  if (item === null) return null;
  const [metadataText, ttl] = await Promise.all([
    readMetadata(session, item, revision || item.storeRevision),
    readTtl(session, item, revision === 0),
  ]);
  return { ...item, value: item.value ?? new Uint8Array(0), metadataText, ttl };
}

/** The parsed metadata stands in during an outage, when nothing is written, and for a key that has no path. */
async function readMetadata(session: Session, { name, metadata }: Item, revision: number): Promise<string | null> {
  if (metadata === null) return null;
  const parsed = metadataIn(JSON.stringify(metadata));
  if (!hasPath(name) || session.reads.consistency === "stale") return parsed;
  const { headers } = await session.admin.request(pathOf(name), { method: "HEAD", query: { revision } });
  return headers.get("x-raft-metadata") ?? parsed;
}

/** A key can be shown and saved without the terms of its lease, which a token may not be allowed to read. */
async function readTtl(session: Session, item: Item, isPresent: boolean): Promise<Content["ttl"]> {
  if (item.lease === null || session.reads.consistency === "stale") return null;
  const path = `leases/${item.lease}?key=${percent(item.keyBytes)}&revision=${item.modRevision}`;
  try {
    const terms = (await (await session.admin.request(path)).json()) as Omit<Lease, "keys">;
    return { grantedMs: terms.granted_ttl_ms, ...(isPresent && { leftMs: terms.remaining_ms }) };
  } catch {
    return null;
  }
}

function conditionOf(seen: Item | null): { ifAbsent: true } | { ifRevision: number } {
  return seen === null ? { ifAbsent: true } : { ifRevision: seen.modRevision };
}

/** Stores a value if the key has the version `seen`, or is missing if that is null. */
export async function saveOver(
  session: Session,
  name: string,
  value: Uint8Array | string,
  properties: Properties,
  seen: Version | null,
): Promise<void> {
  const { contentType, lifetime, metadata = seen?.metadataText ?? "null" } = properties;
  const ttlMs = typeof lifetime === "object" ? lifetime.ttlMs : undefined;
  const keepLease = lifetime === "keep" && seen !== null && seen.lease !== null;
  if (metadata === "null" || !hasPath(name)) {
    await session.client.put(bytesOfName(name), value, {
      contentType,
      ...conditionOf(seen),
      ...(metadata !== "null" && { metadata: parseExactly(metadata) as Item["metadata"] }),
      ...(ttlMs !== undefined && { ttlMs }),
      ...(keepLease && { keepLease }),
    });
    return;
  }
  const headers = {
    "content-type": contentType,
    ...(seen === null ? { "if-none-match": "*" } : { "if-match": `"${seen.modRevision}"` }),
    "x-raft-metadata": metadata,
  };
  const body = typeof value === "string" ? new TextEncoder().encode(value) : new Uint8Array(value);
  const query = { keep_lease: keepLease, ttl: ttlMs === undefined ? undefined : `${ttlMs}ms` };
  await session.admin.request(pathOf(name), { method: "PUT", query, headers, body });
}

/** Stores exactly what a confirmation has shown. A lease other than that of `seen` becomes a new one with its TTL. */
export async function writeOver(session: Session, name: string, content: Content, seen: Version | null): Promise<void> {
  const { value, contentType, metadataText, lease, ttl } = content;
  const other = lease === null || ttl === null ? "none" : { ttlMs: ttl.grantedMs };
  const lifetime = lease === seen?.lease ? "keep" : other;
  await saveOver(session, name, value, { contentType, lifetime, metadata: metadataText ?? "null" }, seen);
}

export async function deleteOver(session: Session, seen: Item): Promise<void> {
  await session.client.delete(seen.keyBytes, conditionOf(seen));
}

export async function revertOver(session: Session, name: string, revision: number, seen: Item | null): Promise<void> {
  await session.client.revert(bytesOfName(name), revision, conditionOf(seen));
}

export function isConflict(error: unknown): boolean {
  return error instanceof RaftError && error.code === "precondition_failed";
}

/** Explains the failure of a write over the version that the user has seen. */
export async function overSeen(
  write: Promise<void>,
  explanation = "This key has changed in the meantime. Cancel, and open it again.",
): Promise<void> {
  try {
    await write;
  } catch (error) {
    throw isConflict(error) ? new Error(explanation, { cause: error }) : error;
  }
}
