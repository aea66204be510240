/** One watch: its request, its progress, and its connection. */

import type { Sink } from "../../../node/contract/streams.ts";
import type { WatchMessage, WatchRequest } from "../../model/watch-model.ts";
import { keyRange, type KeyRange } from "../../model/key-text.ts";
import { encodeEnd, encodeMessage } from "./messages.ts";
import type { HistoryPosition } from "./history-position.ts";

export type WatcherState =
  /** The watch has received every published event. */
  | { readonly kind: "live" }
  /**
   * The watch receives events from the history, from this position on. `isDeferred` means that the node, and not a slow
   * reader, has caused this: the node had too much to send at once, and has not resumed the watch since.
   */
  | { readonly kind: "behind"; readonly position: HistoryPosition; readonly isDeferred?: boolean }
  /** The watch starts at a future revision, and skips that revision's first `rows` rows. */
  | { readonly kind: "waiting"; readonly revision: number; readonly rows: number }
  | { readonly kind: "ended" };

export class Watcher {
  readonly request: WatchRequest;
  readonly range: KeyRange;
  progress: WatcherState = { kind: "ended" };
  /**
   * `WatchHub` periodically checks a watch that is behind. This is the time since which every check has found the
   * connection full, or the watch deferred. Null if the last check did not.
   */
  fullSinceMs: number | null = null;
  /** The time since which the watch has been waiting for the node to resume it, although its reader has capacity. */
  idleSinceMs: number | null = null;
  /** The time of the first check after the last message. */
  silentSinceMs: number | null = null;
  readonly sink: Sink;
  private readonly onPending: (more: number) => void;
  private seenPendingBytes = 0;

  /**
   * @param onPending is called at each read of `pendingBytes`, with the change in the bytes that wait in the connection
   */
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
    this.write(encodeEnd(message, this.request.format));
    this.sink.end();
  }
}
