/** Streams a snapshot that etcd's clients save and `raftctl restore` reads. */

import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { sectorBytes } from "./snapshot-file.ts";
import { connectionLost, grpcCode, hasCode } from "./status.ts";
import type { JsonMessage } from "./transcode.ts";
import { type Caller, parseMessage, parseResult, type Upstream } from "./upstream.ts";

/** The size of etcd's messages. */
const blobBytes = 32 * 1024;

/** Clients refuse a snapshot unless it has whole sectors and a checksum. Empty lines fill the last sector. */
export async function* snapshotMessages(upstream: Upstream, caller: Caller): AsyncGenerator<JsonMessage, void> {
  const hash = createHash("sha256");
  let size = 0;
  for await (const part of await contentOf(upstream, caller)) {
    hash.update(part);
    size += part.length;
    for (let at = 0; at < part.length; at += blobBytes) {
      // The size of the whole snapshot is unknown until its end, and some clients stop when `remaining_bytes` is 0. So
      // each message states the bytes that are left of this part, including its own.
      yield { remaining_bytes: part.length - at, blob: part.toString("base64", at, at + blobBytes) };
    }
  }
  const padding = Buffer.alloc(sectorBytes - (size % sectorBytes), "\n");
  yield { remaining_bytes: padding.length, blob: padding.toString("base64") };
  yield { blob: hash.update(padding).digest("base64") };
}

/**
 * Returns the content of the snapshot. It prefers the store's export, which also has the lifetimes of leases and the
 * revision. The token of an etcd user opens only etcd's API, so after a refusal it falls back to that API's snapshot.
 */
async function contentOf(upstream: Upstream, caller: Caller): Promise<AsyncIterable<Buffer>> {
  try {
    return exportParts((await upstream.get("export", caller)).lines());
  } catch (error) {
    if (!hasCode(error, grpcCode.unauthenticated, grpcCode.permissionDenied)) throw error;
    return snapshotParts((await upstream.post("v3/maintenance/snapshot", {}, caller)).lines());
  }
}

async function* exportParts(lines: AsyncIterable<string>): AsyncGenerator<Buffer, void> {
  let [text, last] = ["", ""];
  for await (const line of lines) {
    last = line;
    text += `${line}\n`;
    if (text.length < blobBytes) continue;
    yield Buffer.from(text);
    text = "";
  }
  if (parseMessage(last)["end"] === undefined) throw connectionLost();
  yield Buffer.from(text);
}

async function* snapshotParts(lines: AsyncIterable<string>): AsyncGenerator<Buffer, void> {
  let isComplete = false;
  for await (const line of lines) {
    const { blob = "", remaining_bytes: remaining } = parseResult(line);
    yield Buffer.from(blob as string, "base64");
    isComplete = remaining === undefined;
  }
  if (!isComplete) throw connectionLost();
}
