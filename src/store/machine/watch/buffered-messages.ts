/**
 * Keeps messages about changes that are not stored yet, within the memory of the isolate.
 *
 * Watches normally read new changes from the history after they are stored. A compaction in the same turn could delete
 * those rows first. So `WatchHub` then encodes the messages before the compaction, and buffers them here until it may
 * send them.
 */

import { isolate, smallBytes } from "../../../support/memory/memory.ts";
import type { Watcher } from "./watcher.ts";

/** A character can take this many bytes. */
const charBytes = 2;

export class BufferedMessages {
  private readonly maxLength: number;
  private readonly share = isolate.memory().share("heldEvents");
  private messages: { readonly watcher: Watcher; readonly message: Uint8Array | string }[] = [];
  private length = 0;

  constructor(maxLength: number) {
    this.maxLength = maxLength;
  }

  fits(messageLength: number): boolean {
    const length = this.length + messageLength;
    return length <= this.maxLength && (length <= smallBytes || this.share.fits(charBytes * length));
  }

  add(watcher: Watcher, message: Uint8Array | string): void {
    this.messages.push({ watcher, message });
    this.length += message.length;
    if (this.length > smallBytes) this.share.hold(charBytes * this.length);
  }

  send(): void {
    const { messages } = this;
    if (messages.length === 0) return;
    [this.messages, this.length] = [[], 0];
    this.share.release();
    for (const { watcher, message } of messages) if (watcher.progress.kind !== "ended") watcher.write(message);
  }
}
