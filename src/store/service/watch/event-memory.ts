/** Estimates the memory that decoded events take in the Worker. */

import type { Item } from "../../model/model.ts";
import type { WatchEvent } from "../../model/watch-model.ts";

/** The heap of an event, and of its previous item, without their contents. Measured in Node 24. */
const heapBytes = { event: 480, previous: 350 } as const;

export function memoryOfEvents(events: readonly WatchEvent[]): number {
  let bytes = 0;
  for (const { item, previous } of events) {
    bytes += heapBytes.event + contentBytes(item);
    if (previous !== null) bytes += heapBytes.previous + contentBytes(previous);
  }
  return bytes;
}

function contentBytes({ key, valueBytes, contentType, metadata }: Item): number {
  return key.length + valueBytes + contentType.length + metadata.length;
}
