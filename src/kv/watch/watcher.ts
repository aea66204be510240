/** One watch: its request, its progress, and its connection. */

import type { Sink } from "../../state-machine.ts";
import type { WatchMessage, WatchRequest } from "../watch-model.ts";
import { keyRange, type KeyRange } from "../key-text.ts";
import { encodeEnd, encodeMessage } from "./messages.ts";
import type { HistoryPosition } from "./history-position.ts";

export type Progress =
  /** It has received everything that is published. */
  | { readonly kind: "live" }
  /**
   * It receives events from the history, from this position on. A deferred one was live until the node had too much to
   * send at once, and has not been continued since.
   */
  | { readonly kind: "behind"; readonly position: HistoryPosition; readonly isDeferred?: boolean }
  /** It starts at a future revision, after this many of its rows. */
  | { readonly kind: "waiting"; readonly revision: number; readonly rows: number }
  | { readonly kind: "ended" };

export class Watcher {
  readonly request: WatchRequest;
  readonly range: KeyRange;
  progress: Progress = { kind: "ended" };
  /** The time since which every check has found its reader full. Null if the last one did not. */
  fullSinceMs: number | null = null;
  /** The time since which every check has found that the node has not continued it, though its reader has capacity. */
  idleSinceMs: number | null = null;
  /** The time of the first check after the last message. */
  silentSinceMs: number | null = null;
  readonly sink: Sink;
  private readonly onPending: (more: number) => void;
  private seenPendingBytes = 0;

  /** @param onPending receives the change of the waiting bytes at every check */
  constructor(request: WatchRequest, sink: Sink, onPending: (more: number) => void) {
    // The bytes of the request belong to the caller.
    this.request = { ...request, key: request.key.slice(), rangeEnd: request.rangeEnd?.slice() ?? null };
    this.range = keyRange(request);
    this.sink = sink;
    this.onPending = onPending;
  }

  get pendingBytes(): number {
    const { pendingBytes } = this.sink;
    this.onPending(pendingBytes - this.seenPendingBytes);
    this.seenPendingBytes = pendingBytes;
    return pendingBytes;
  }

  send(message: WatchMessage): void {
    this.write(encodeMessage(message, this.request.format));
  }

  /** Writes an encoded message. */
  write(message: Uint8Array | string): void {
    this.sink.write(message);
    this.silentSinceMs = null;
    this.fullSinceMs = null;
    this.idleSinceMs = null;
  }

  /** Stops the watch. Write nothing after it. */
  leave(): void {
    this.progress = { kind: "ended" };
    this.onPending(-this.seenPendingBytes);
    this.seenPendingBytes = 0;
  }

  /** Sends the reason and ends the stream. */
  end(message: WatchMessage & { readonly type: "canceled" }): void {
    for (const encoded of encodeEnd(message, this.request.format)) this.write(encoded);
    this.sink.end();
  }
}
