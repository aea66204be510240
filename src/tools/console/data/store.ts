/**
 * Reads and writes keys of the group through the public API.
 *
 * A key can be any bytes, so it is passed as a `name`, its text form for addresses (`names.ts`). The store has no
 * folders. A folder is a prefix, usually one that ends with `/`.
 */

import { percent } from "../../../client/base/bytes.ts";
import { type Entry, RaftError } from "../../../client/index.ts";
import { entryOf, type JsonObject } from "../../../client/base/json.ts";
import type { Session } from "../session.ts";
import { bytesOfName, nameOf } from "./names.ts";
import { reservedPrefix } from "./reserved.ts";

export interface Item extends Omit<Entry, "updatedAt"> {
  readonly name: string;
  readonly updatedAt: Date | null;
  readonly updatedBy: string | null;
}

export interface Change extends Item {
  readonly type: "put" | "delete";
}

export interface FolderPage {
  readonly folders: readonly string[];
  readonly items: readonly Item[];
  readonly cursor: string | null;
  readonly revision: number;
}

const pageItems = 200;

export interface Listing {
  readonly prefix: string;
  /** The revision to list. 0 or missing for the present. */
  readonly revision?: number;
  readonly reverse?: boolean;
}

/** Reads the first pages of a folder, all at one revision. */
export async function listFolder(session: Session, listing: Listing, pages = 1): Promise<FolderPage> {
  let listed = await listPage(session, listing, null);
  for (let page = 1; page < pages && listed.cursor !== null; page += 1) {
    listed = await listMore(session, listing, listed);
  }
  return listed;
}

/** Adds the next page, at the revision of those before it. */
export async function listMore(session: Session, listing: Listing, before: FolderPage): Promise<FolderPage> {
  const { revision = 0 } = listing;
  const next = await listPage(session, { ...listing, revision: revision || before.revision }, before.cursor);
  const [folders, items] = [
    [...before.folders, ...next.folders],
    [...before.items, ...next.items],
  ];
  return { folders, items, cursor: next.cursor, revision: before.revision };
}

async function listPage(
  session: Session,
  { prefix, revision = 0, reverse = false }: Listing,
  cursor: string | null,
): Promise<FolderPage> {
  const page = await session.client.list({
    prefix: bytesOfName(prefix),
    // The store's own keys below `_raft/` are listed without folders, because each name there would be a folder with
    // one key.
    ...(!prefix.startsWith(reservedPrefix) && { delimiter: "/" }),
    keysOnly: true,
    limit: pageItems,
    cursor,
    reverse,
    ...session.reads,
    ...(revision !== 0 && { revision }),
  });
  const items = page.entries.map((entry) => itemOf(entry));
  return { folders: page.commonPrefixBytes.map(nameOf), items, cursor: page.cursor, revision: page.revision };
}

export interface ReadItem extends Item {
  /** The store's revision at the read. */
  readonly storeRevision: number;
}

/** The client's `get` returns neither the author nor the exact digits of the metadata. */
export async function readItem(session: Session, name: string, revision = 0, firstBytes?: number): Promise<ReadItem> {
  const cut = firstBytes === undefined ? "" : `&first_bytes=${firstBytes}`;
  const at =
    (revision === 0 ? "" : `&revision=${revision}`) +
    (session.reads.consistency === "stale" ? "&consistency=stale" : "");
  const key = percent(bytesOfName(name));
  const path = hasPath(name) ? `${pathOf(name)}?format=json${cut}` : `kv?start=${key}&end=${key}%00&metadata=true`;
  const body = await readExactly<JsonObject & { revision: number; items?: JsonObject[] }>(session, path + at);
  const json = body.items === undefined ? body : body.items[0];
  if (json === undefined) throw new RaftError("key_not_found", "There is no such key.");
  return { ...itemOf(entryOf(json), json["updated_by"] as string | undefined), storeRevision: body.revision };
}

/**
 * How many bytes of a value are read for its preview in a list. That is enough for the whole value of a sliding rate
 * limit, whose uses the preview adds up.
 */
const beginningBytes = 2560;
const maxBatchKeys = 100;
const maxLargeReads = 4;

/** Starts to read the values of some of the items: small ones in one call, or else the beginnings of a few large ones. */
export function readBeginnings(
  session: Session,
  items: readonly Item[],
  revision: number,
): { readonly chosen: readonly Item[]; readonly read: Promise<readonly Item[]> } {
  const small = items.filter(({ valueBytes }) => valueBytes <= beginningBytes).slice(0, maxBatchKeys);
  if (small.length > 0) {
    const keys = small.map(({ keyBytes }) => keyBytes);
    const entries = session.client.getMany(keys, revision === 0 ? session.reads : { revision });
    return {
      chosen: small,
      read: entries.then((all) => all.flatMap((entry) => (entry === null ? [] : itemOf(entry)))),
    };
  }
  const chosen = items.slice(0, maxLargeReads);
  const reads = chosen.map(({ name }) => readItem(session, name, revision, beginningBytes).catch(() => []));
  return { chosen, read: Promise.all(reads).then((all) => all.flat()) };
}

/**
 * Reads JSON from the API without rounding its large integers, so that `JSON.stringify` writes the metadata with the
 * digits that it had.
 */
async function readExactly<Value>(session: Session, path: string): Promise<Value> {
  return parseExactly(await (await session.admin.request(path)).text()) as Value;
}

export function parseExactly(text: string): unknown {
  return JSON.parse(text, (_, value: unknown, { source }) => {
    const isRounded = Number.isInteger(value) && !Number.isSafeInteger(value);
    return isRounded && source !== undefined ? JSON.rawJSON(source) : value;
  });
}

export async function readHistory(
  session: Session,
  name: string,
  cursor: string | null,
): Promise<{ readonly changes: readonly Change[]; readonly cursor: string | null }> {
  const page = await session.client.history(bytesOfName(name), { limit: 50, cursor, ...session.reads });
  const changes = page.revisions.map(({ type, entry, updatedBy }) => ({ ...itemOf(entry, updatedBy), type }));
  return { changes, cursor: page.cursor };
}

/** As many as one transaction can delete. */
export const maxSelected = 128;

/** Deletes all of the keys if each is as the user has seen it, and otherwise none. */
export async function deleteItems(session: Session, items: readonly Item[]): Promise<void> {
  const { succeeded } = await session.client.txn({
    if: items.map(({ keyBytes: key, modRevision: to }) => ({ key, target: "modRevision", to })),
    success: items.map(({ keyBytes: key }) => ({ delete: { key } })),
  });
  if (!succeeded) {
    throw new Error(
      "One of these keys has changed in the meantime, so none was deleted. Cancel, choose “Select none”, and select them again.",
    );
  }
}

export async function countFolder(session: Session, prefix: string, revision = 0): Promise<number> {
  const { results } = await session.client.txn({
    success: [
      {
        get: {
          ...(prefix === "" ? { all: true } : { prefix: bytesOfName(prefix) }),
          countOnly: true,
          ...(revision !== 0 && { revision }),
        },
      },
    ],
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
export function pathOf(name: string): string {
  return `kv/${percent(bytesOfName(name))}`;
}

export function itemOf(entry: Entry, updatedBy: string | null = null): Item {
  return { ...entry, name: nameOf(entry.keyBytes), updatedAt: entry.updatedAt ?? null, updatedBy };
}
