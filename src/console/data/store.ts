/** Reads and writes keys of the group through the public API. */

import { percent } from "../../client/bytes.ts";
import { type CopyResult, type Entry, RaftError } from "../../client/index.ts";
import { entryOf, type JsonObject } from "../../client/json.ts";
import type { Session } from "../session.ts";
import { bytesOfName, nameOf } from "./names.ts";

/** A stored key as the page uses it. */
export interface Item extends Omit<Entry, "updatedAt"> {
  readonly name: string;
  readonly updatedAt: Date | null;
  readonly updatedBy: string | null;
}

export interface Change extends Item {
  readonly type: "put" | "delete";
}

export interface Page {
  readonly folders: readonly string[];
  readonly items: readonly Item[];
  readonly cursor: string | null;
  readonly revision: number;
}

const encoder = new TextEncoder();
const pageItems = 200;

/** @param revision 0 for the present one */
export async function listFolder(
  session: Session,
  prefix: string,
  cursor: string | null,
  revision: number,
): Promise<Page> {
  const page = await session.client.list({
    prefix: bytesOfName(prefix),
    delimiter: "/",
    keysOnly: true,
    limit: pageItems,
    cursor,
    ...(revision !== 0 && { revision }),
  });
  const items = page.entries.map((entry) => itemOf(entry));
  return { folders: page.commonPrefixBytes.map(nameOf), items, cursor: page.cursor, revision: page.revision };
}

/** The client's `get` returns neither the author nor the exact digits of the metadata. */
export async function readItem(session: Session, name: string, revision = 0): Promise<Item> {
  const at = revision === 0 ? "" : `&revision=${revision}`;
  const key = percent(bytesOfName(name));
  const json = hasPath(name)
    ? await readExactly<JsonObject>(session, `${pathOf(name)}?format=json${at}`)
    : (await readExactly<{ items: JsonObject[] }>(session, `kv?start=${key}&end=${key}%00&metadata=true${at}`))
        .items[0];
  if (json === undefined) throw new RaftError("key_not_found", "There is no such key.");
  return itemOf(entryOf(json), json["updated_by"] as string | undefined);
}

/** Browsers pass the source text of a number to the reviver. TypeScript's library does not declare that yet. */
const { parse, rawJSON } = JSON as unknown as {
  readonly parse: (text: string, revive: (key: string, value: unknown, of?: { source: string }) => unknown) => unknown;
  readonly rawJSON?: (text: string) => unknown;
};

/** `JSON.stringify` writes the integers of the metadata with the digits that they had. */
async function readExactly<Value>(session: Session, path: string): Promise<Value> {
  return parse(await (await session.admin.request(path)).text(), (_, value, of) => {
    const isRounded = Number.isInteger(value) && !Number.isSafeInteger(value);
    return isRounded && of !== undefined ? (rawJSON?.(of.source) ?? value) : value;
  }) as Value;
}

/** The first created keys of a folder, and the number of all. */
export async function readOldest(
  session: Session,
  prefix: string,
  limit: number,
): Promise<{ readonly items: readonly Item[]; readonly count: number }> {
  const { results } = await session.client.txn({ success: [{ get: { prefix, sort: "createRevision", limit } }] });
  const { entries = [], count = 0 } = results[0] ?? {};
  return { items: entries.map((entry) => itemOf(entry)), count };
}

export async function readHistory(
  session: Session,
  name: string,
  cursor: string | null,
): Promise<{ readonly changes: readonly Change[]; readonly cursor: string | null }> {
  const page = await session.client.history(bytesOfName(name), { limit: 50, cursor });
  const changes = page.revisions.map(({ type, entry, updatedBy }) => ({ ...itemOf(entry, updatedBy), type }));
  return { changes, cursor: page.cursor };
}

/** Stores a value if the key is as the user has seen it. Keeps its lease and its metadata. */
export async function saveItem(
  session: Session,
  name: string,
  value: Uint8Array | string,
  contentType: string,
  seen: Item | null,
): Promise<void> {
  if (seen !== null && seen.metadata !== null && hasPath(name)) {
    return await saveOver(session, seen, value, contentType);
  }
  const before =
    seen === null
      ? { ifAbsent: true }
      : {
          ifRevision: seen.modRevision,
          metadata: seen.metadata,
          ...(seen.lease !== null && { keepLease: true }),
        };
  await session.client.put(bytesOfName(name), value, { contentType, ...before });
}

/** Only the header has the metadata as it was stored: a parser changes spaces, and the digits of numbers. */
async function saveOver(session: Session, seen: Item, value: Uint8Array | string, contentType: string): Promise<void> {
  const path = pathOf(seen.name);
  const stored = await session.admin.request(path).catch((error: unknown) => {
    if (!(error instanceof RaftError && error.code === "key_not_found")) throw error;
    throw new RaftError("precondition_failed", "There is no such key.");
  });
  await stored.body?.cancel();
  const headers = {
    "content-type": contentType,
    "if-match": `"${seen.modRevision}"`,
    "x-raft-metadata": stored.headers.get("x-raft-metadata") ?? JSON.stringify(seen.metadata),
  };
  const body = typeof value === "string" ? encoder.encode(value) : new Uint8Array(value);
  await session.admin.request(`${path}?keep_lease=true`, { method: "PUT", headers, body });
}

export async function deleteItem(session: Session, name: string, modRevision: number): Promise<void> {
  await session.client.delete(bytesOfName(name), { ifRevision: modRevision });
}

/** Puts back a revision if the key is as the user has seen it. */
export async function revertItem(session: Session, name: string, revision: number, seen: Item | null): Promise<void> {
  await session.client.revert(
    bytesOfName(name),
    revision,
    seen === null ? { ifAbsent: true } : { ifRevision: seen.modRevision },
  );
}

/** Explains the failure of a write over the version that the user has seen. */
export async function overSeen(write: Promise<void>): Promise<void> {
  try {
    await write;
  } catch (error) {
    if (!(error instanceof RaftError && error.code === "precondition_failed")) throw error;
    throw new Error("This key has changed in the meantime. Cancel, and open it again.", { cause: error });
  }
}

/** Copies or moves a key to a free name. */
export async function copyItem(session: Session, from: string, to: string, moves: boolean): Promise<void> {
  await session.client[moves ? "move" : "copy"](bytesOfName(from), bytesOfName(to));
}

/**
 * Copies or moves all keys that begin with `from`.
 *
 * @param report called with the number of keys so far
 */
export async function copyFolder(
  session: Session,
  from: string,
  to: string,
  moves: boolean,
  report: (done: number) => void,
): Promise<void> {
  const onProgress = ({ keys }: CopyResult): void => report(keys);
  await session.client[moves ? "move" : "copy"]({ prefix: bytesOfName(from) }, bytesOfName(to), { onProgress });
}

/** @param replaces whether keys that exist now get their earlier values, too */
export function putFolderBack(
  session: Session,
  name: string,
  revision: number,
  replaces: boolean,
  report: (done: number) => void,
): Promise<CopyResult> {
  const prefix = bytesOfName(name);
  const onProgress = ({ keys }: CopyResult): void => report(keys);
  return session.client.copy({ prefix }, prefix, { revision, existing: replaces ? "replace" : "skip", onProgress });
}

export async function countFolder(session: Session, prefix: string): Promise<number> {
  const { results } = await session.client.txn({
    success: [{ get: { prefix: bytesOfName(prefix), countOnly: true } }],
  });
  return results[0]?.count ?? 0;
}

/** Returns the last revision that has the keys. Null if there were none. */
export async function deleteFolder(session: Session, prefix: string): Promise<number | null> {
  const { deleted, revision } = await session.client.deleteMany({ prefix: bytesOfName(prefix) });
  return deleted === 0 ? null : revision - 1;
}

/** Browsers resolve the paths of the keys `.` and `..`, even if they are encoded (URL Standard). */
export function hasPath(name: string): boolean {
  return name !== "." && name !== "..";
}

/** The path of a key below that of its group. Slashes are encoded, so that no client resolves them. */
function pathOf(name: string): string {
  return `kv/${percent(bytesOfName(name))}`;
}

function itemOf(entry: Entry, updatedBy: string | null = null): Item {
  return { ...entry, name: nameOf(entry.keyBytes), updatedAt: entry.updatedAt ?? null, updatedBy };
}
