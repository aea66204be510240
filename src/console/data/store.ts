/** Reads and writes keys of the group through the public API. */

import { type CopyResult, type Json, RaftError } from "../../client/index.ts";
import type { Session } from "../session.ts";
import { bytesOfName, nameOf } from "./names.ts";

/** A stored key as the page uses it. */
export interface Item {
  readonly name: string;
  readonly value: Uint8Array | null;
  readonly valueBytes: number;
  readonly contentType: string;
  readonly metadata: unknown;
  readonly lease: string | null;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly updatedAt: string | null;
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

interface ItemJson {
  readonly type?: "put" | "delete";
  readonly key: string;
  readonly key_encoding?: string;
  readonly value?: string;
  readonly encoding?: string;
  readonly value_bytes?: number;
  readonly content_type?: string;
  readonly metadata?: unknown;
  readonly lease?: string;
  readonly create_revision?: number;
  readonly mod_revision: number;
  readonly version?: number;
  readonly updated_at?: string;
  readonly updated_by?: string;
}

interface PageJson {
  readonly items: readonly ItemJson[];
  readonly common_prefixes?: readonly { readonly prefix: string; readonly prefix_encoding?: string }[];
  readonly cursor: string | null;
  readonly revision: number;
}

interface TxnJson {
  readonly results: readonly { readonly get?: { readonly items: readonly ItemJson[]; readonly count: number } }[];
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
  const query = [
    `prefix=${percent(bytesOfName(prefix))}`,
    `delimiter=%2F&keys_only=true&limit=${pageItems}`,
    ...(cursor === null ? [] : [`cursor=${encodeURIComponent(cursor)}`]),
    ...(revision === 0 ? [] : [`revision=${revision}`]),
  ];
  const page = await session.json<PageJson>(`kv?${query.join("&")}`);
  const folders = (page.common_prefixes ?? []).map((one) => nameOf(decode(one.prefix, one.prefix_encoding)));
  return { folders, items: page.items.map(itemOf), cursor: page.cursor, revision: page.revision };
}

export async function readItem(session: Session, name: string, revision = 0): Promise<Item> {
  const at = revision === 0 ? "" : `&revision=${revision}`;
  if (hasPath(name)) return itemOf(await readExactly<ItemJson>(session, `${pathOf(name)}?format=json${at}`));
  const key = percent(bytesOfName(name));
  const { items } = await readExactly<PageJson>(session, `kv?start=${key}&end=${key}%00&metadata=true${at}`);
  if (items[0] === undefined) throw new RaftError("key_not_found", "There is no such key.");
  return itemOf(items[0]);
}

/** Browsers pass the source text of a number to the reviver. TypeScript's library does not declare that yet. */
const { parse, rawJSON } = JSON as unknown as {
  readonly parse: (text: string, revive: (key: string, value: unknown, of?: { source: string }) => unknown) => unknown;
  readonly rawJSON?: (text: string) => unknown;
};

/** `JSON.stringify` writes the integers of the metadata with the digits that they had. */
async function readExactly<Value>(session: Session, path: string): Promise<Value> {
  return parse(await (await session.call(path)).text(), (_, value, of) => {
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
  const get = { prefix, sort: "create_revision", limit };
  // oxlint-disable-next-line unicorn/no-thenable -- the field of a transaction
  const { results } = await session.post<TxnJson>("txn", { then: [{ get }] });
  const found = results[0]?.get;
  return { items: (found?.items ?? []).map(itemOf), count: found?.count ?? 0 };
}

export async function readHistory(
  session: Session,
  name: string,
  cursor: string | null,
): Promise<{ readonly changes: readonly Change[]; readonly cursor: string | null }> {
  const next = cursor === null ? "" : `&cursor=${encodeURIComponent(cursor)}`;
  const page = await session.json<PageJson>(`${pathOf(name)}?history=true&limit=50${next}`);
  return { changes: page.items.map((item) => ({ ...itemOf(item), type: item.type ?? "put" })), cursor: page.cursor };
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
          metadata: seen.metadata as Json,
          ...(seen.lease !== null && { keepLease: true }),
        };
  await session.client.put(bytesOfName(name), value, { contentType, ...before });
}

/** Only the header has the metadata as it was stored: a parser changes spaces, and the digits of numbers. */
async function saveOver(session: Session, seen: Item, value: Uint8Array | string, contentType: string): Promise<void> {
  const path = pathOf(seen.name);
  const stored = await session.call(path).catch((error: unknown) => {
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
  await session.call(`${path}?keep_lease=true`, { method: "PUT", headers, body });
}

export async function deleteItem(session: Session, name: string, modRevision: number): Promise<void> {
  await session.client.delete(bytesOfName(name), { ifRevision: modRevision });
}

export async function revertItem(session: Session, name: string, revision: number): Promise<void> {
  await session.client.revert(bytesOfName(name), revision);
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

function percent(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => {
    const character = String.fromCharCode(byte);
    return /[A-Za-z0-9_~-]/.test(character) ? character : `%${byte.toString(16).padStart(2, "0")}`;
  }).join("");
}

function itemOf(json: ItemJson): Item {
  return {
    name: nameOf(decode(json.key, json.key_encoding)),
    value: json.value === undefined ? null : decode(json.value, json.encoding),
    valueBytes: json.value_bytes ?? 0,
    contentType: json.content_type ?? "",
    metadata: json.metadata ?? null,
    lease: json.lease ?? null,
    createRevision: json.create_revision ?? 0,
    modRevision: json.mod_revision,
    version: json.version ?? 0,
    updatedAt: json.updated_at ?? null,
    updatedBy: json.updated_by ?? null,
  };
}

function decode(text: string, encoding: string | undefined): Uint8Array {
  if (encoding !== "base64") return encoder.encode(text);
  return Uint8Array.from(atob(text), (character) => character.charCodeAt(0));
}
