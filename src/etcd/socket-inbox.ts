/** The requests that a client sends over a WebSocket. */

import { DocumentReader, maxDocumentBytes, parseJson } from "./request-body.ts";

/** The maximum number of frames that a client may send ahead of the responses. */
const maxWaiting = 1000;

const encoder = new TextEncoder();

/**
 * Queues frames until they are read. As with etcd, text and binary frames form one stream of JSON objects: a frame can
 * have several of them, or a part of one.
 */
export class SocketInbox {
  private readonly waiting: Uint8Array[] = [];
  private readonly documents = new DocumentReader(maxDocumentBytes);
  private ended = false;
  private wake: () => void = () => undefined;

  /** Returns false if the queue is full. */
  put(frame: string | ArrayBuffer): boolean {
    if (this.waiting.length >= maxWaiting) return false;
    this.waiting.push(typeof frame === "string" ? encoder.encode(frame) : new Uint8Array(frame));
    this.wake();
    return true;
  }

  end(): void {
    this.ended = true;
    this.wake();
  }

  async *requests(): AsyncGenerator {
    for (;;) {
      const frame = this.waiting.shift();
      if (frame !== undefined) for (const text of this.documents.take(frame)) yield parseJson(text);
      else if (this.ended) return;
      else await new Promise<void>((resolve) => (this.wake = resolve));
    }
  }
}
