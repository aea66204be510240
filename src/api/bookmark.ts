/** Bookmarks: how much a client has seen of a group, opaque to clients so that their content may change. */

import { decodeBase64Url, encodeBase64Url } from "../bytes/base64.ts";
import { ByteReader, MalformedError } from "../bytes/reader.ts";
import { ByteWriter } from "../bytes/writer.ts";
import { ApiError } from "../cluster/errors.ts";
import type { Position } from "../cluster/routing/position.ts";

export const bookmarkHeader = "x-raft-bookmark";
const version = 1;

export interface Bookmark {
  /** The number of recoveries by force so far. Indexes of different generations can't be compared. */
  readonly generation: number;
  readonly index: number;
}

export function encodeBookmark({ generation, index }: Bookmark): string {
  return encodeBase64Url(new ByteWriter(17).u8(version).u32(generation).u53(index).finish());
}

/** Undefined if the text is not a bookmark. */
export function decodeBookmark(text: string): Bookmark | undefined {
  const bytes = decodeBase64Url(text);
  if (bytes === undefined) return undefined;
  try {
    const reader = new ByteReader(bytes);
    if (reader.u8() !== version) return undefined;
    const bookmark = { generation: reader.u32(), index: reader.u53() };
    reader.end();
    return bookmark;
  } catch (error) {
    if (error instanceof MalformedError) return undefined;
    throw error;
  }
}

/** A response's bookmark is never older than the request's, so clients can keep only the latest one. */
export function keepBookmark(request: Request, response: Response): void {
  const text = request.headers.get(bookmarkHeader);
  const sent = text === null ? undefined : decodeBookmark(text);
  if (sent === undefined) return;
  const { headers } = response;
  const given = decodeBookmark(headers.get(bookmarkHeader) ?? "");
  if (given === undefined || isBehind(given, sent)) headers.set(bookmarkHeader, encodeBookmark(sent));
}

function isBehind(one: Bookmark, other: Bookmark): boolean {
  return one.generation < other.generation || (one.generation === other.generation && one.index < other.index);
}

/** Undefined if the request has none. */
export function bookmarkOf(headers: Headers): Bookmark | undefined {
  const text = headers.get(bookmarkHeader);
  if (text === null || text === "") return undefined;
  const bookmark = decodeBookmark(text);
  if (bookmark !== undefined) return bookmark;
  throw new ApiError("invalid_header", "X-Raft-Bookmark must come from an earlier response of this group.");
}

/** Refuses a bookmark from before a recovery by force, which may have lost the data that the client saw. */
export function checkGeneration(bookmark: Bookmark, position: Position | undefined): void {
  if (position === undefined || position.generation <= bookmark.generation) return;
  throw new ApiError(
    "bookmark_lost",
    "This group was recovered by force after the bookmark was issued, so data seen then may be lost. Retry without it.",
    { position },
  );
}
