/** Encodes the messages of a watch in the requested format. */

import { itemJson, keyJson, shownBytes } from "../../model/item-json.ts";
import type { WatchEvent, WatchMessage, WatchRequest } from "../../model/watch-model.ts";
import { encodeWatchMessage } from "../../model/watch-codec.ts";

export function encodeMessage(message: WatchMessage, format: WatchRequest["format"]): Uint8Array | string {
  return format === "binary" ? encodeWatchMessage(message) : JSON.stringify(messageJson(message));
}

/** An escape has six characters, and one character beyond Latin-1 makes all of a text take two bytes each. */
const maxTextBytesPerByte = 12;

/** Returns how many of the first events fit into a text that takes this much memory. One always does. */
export function countFitting(events: readonly WatchEvent[], maxTextBytes: number): number {
  const bytes = events.reduce((sum, { item, previous }) => sum + shownBytes(item) + shownBytes(previous), 0);
  if (bytes * maxTextBytesPerByte <= maxTextBytes) return events.length;
  let [length, width] = [0, 1];
  for (const [at, event] of events.entries()) {
    const text = JSON.stringify(eventJson(event));
    length += text.length;
    if (/[\u0100-\uffff]/.test(text)) width = 2;
    if (at > 0 && length * width > maxTextBytes) return at;
  }
  return events.length;
}

/** Encodes the last message of a watch. In JSON its type is the reason, which is how the events of a stream are named. */
export function encodeEnd(
  message: WatchMessage & { readonly type: "canceled" },
  format: WatchRequest["format"],
): Uint8Array | string {
  if (format === "binary") return encodeMessage(message, format);
  const { reason, revision, compactRevision, resumeRevision } = message;
  return JSON.stringify({ type: reason, revision, compact_revision: compactRevision, resume_revision: resumeRevision });
}

/** The JSON of WebSockets and server-sent events. */
export function messageJson(message: WatchMessage): unknown {
  const { type, revision } = message;
  switch (type) {
    case "created":
      return { type, revision, storages: message.storages };
    case "progress":
      return { type, revision };
    case "events": {
      const events = message.events.map(eventJson);
      return message.fragment ? { type, revision, fragment: true, events } : { type, revision, events };
    }
    case "canceled": {
      const { reason, compactRevision, resumeRevision } = message;
      return { type, revision, reason, compact_revision: compactRevision, resume_revision: resumeRevision };
    }
  }
}

export function eventJson({ type, item, previous }: WatchEvent): unknown {
  const fields = type === "put" ? itemJson(item) : { ...keyJson(item.key), mod_revision: item.modRevision };
  return previous === null ? { type, ...fields } : { type, ...fields, previous: itemJson(previous) };
}
