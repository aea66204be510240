/**
 * Files in an R2 bucket, each with a pointer in the store. See docs/build/recipes.md.
 *
 * Each upload creates a new object, which never changes. The pointer is written only when the object is complete, so a reader
 * gets the old file or the new one. If two uploads of one name overlap, the last pointer to commit wins.
 */

import type { PutOptions, RaftClient } from "durable-raft/client";

interface Pointer {
  /** The key of the object in the bucket. */
  id: string;
  size: number;
}

export interface Files {
  /** To refuse a name that is taken, pass `ifAbsent`. After an error, upload the file again. */
  putFile: (
    bucket: R2Bucket,
    name: string,
    body: ReadableStream | string | null,
    options?: PutOptions,
  ) => Promise<void>;
  /** `asked` has the headers of the request, which may ask for a range. */
  serveFile: (bucket: R2Bucket, name: string, asked: Headers) => Promise<Response>;
  /** Deletes the objects that are no longer needed. Call it once a day. */
  sweepFiles: (bucket: R2Bucket) => Promise<void>;
}

export const dayMs = 86_400_000;
/** `keepDays` of RAFT_BACKUP_PLAN, and a margin. */
const keepMs = (30 + 0.5) * dayMs;

export function filesOf(raft: RaftClient): Files {
  /** R2 needs to know the length of a stream, as it does for a request with a Content-Length. */
  async function putFile(
    bucket: R2Bucket,
    name: string,
    body: ReadableStream | string | null,
    options: PutOptions = {},
  ) {
    const id = `files/${crypto.randomUUID()}`;
    const { size } = await bucket.put(id, body, { customMetadata: { name } });
    await raft.putJson(`files/${name}`, { id, size }, options);
  }

  async function serveFile(bucket: R2Bucket, name: string, asked: Headers): Promise<Response> {
    const file = await raft.getJson<Pointer>(`files/${name}`);
    if (file === null) return new Response("Not found", { status: 404 });
    const etag = `"${file.id}"`;
    // If the file was replaced during a download, the client must start again.
    const range = (asked.get("If-Range") ?? etag) === etag ? rangeIn(asked, file.size) : undefined;
    const object = await bucket.get(file.id, range && { range });
    if (object === null) throw new Error(`The bucket has no object ${file.id}.`);
    const headers = new Headers({ "Content-Type": "application/octet-stream", "Accept-Ranges": "bytes", ETag: etag });
    if (range) headers.set("Content-Range", `bytes ${range.offset}-${range.offset + range.length - 1}/${file.size}`);
    return new Response(object.body, { status: range ? 206 : 200, headers });
  }

  /**
   * When the sweep first finds an object without a pointer, it notes the time in a key below `retired/`. It deletes the object
   * after `keepMs`, when no backup points to it any more. It can be interrupted or repeated at any point. It holds the ids of
   * all files in memory, and makes a call for each object that it notes or deletes.
   */
  async function sweepFiles(bucket: R2Bucket): Promise<void> {
    const startMs = Date.now();
    const named = new Set<string>();
    for await (const entry of raft.list({ prefix: "files/" })) named.add(entry.json<Pointer>().id);
    const notes = new Map<string, number>();
    for await (const entry of raft.list({ prefix: "retired/files/" })) notes.set(entry.key, entry.json<number>());

    let page = await bucket.list({ prefix: "files/" });
    for (;;) {
      for (const { key: id, uploaded } of page.objects) {
        // The pointer of a new object may still be on its way.
        if (named.has(id) || uploaded.getTime() > startMs - 3_600_000) continue;
        const retiredMs = notes.get(`retired/${id}`);
        if (retiredMs === undefined) await raft.putJson(`retired/${id}`, Date.now());
        else if (startMs - retiredMs >= keepMs) await bucket.delete(id);
        else notes.delete(`retired/${id}`);
      }
      if (!page.truncated) break;
      page = await bucket.list({ prefix: "files/", cursor: page.cursor });
    }
    // The objects of the remaining notes are deleted, or have a pointer again.
    for (const key of notes.keys()) await raft.delete(key);
  }

  return { putFile, serveFile, sweepFiles };
}

/** Reads `bytes=100-199` and `bytes=100-`. Any other range gets the whole file, which HTTP allows. */
function rangeIn(headers: Headers, size: number) {
  const [, first, last = ""] = /^bytes=(\d+)-(\d*)$/.exec(headers.get("Range") ?? "") ?? [];
  const offset = Number(first);
  const length = Math.min(last === "" ? size : Number(last) + 1, size) - offset;
  return length > 0 ? { offset, length } : undefined;
}
