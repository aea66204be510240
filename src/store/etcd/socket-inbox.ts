/**
 * The requests that a client sends over a WebSocket.
 *
 * Frames arrive as events, whether or not the method is ready for the next request, and a Worker can't make the client
 * wait. So the frames are queued here, and the socket is closed if the queue overflows. The waiting frames count in the
 * isolate's memory budget.
 */

import { RequestMemory } from "../http/body/request-memory.ts";
import { isolate } from "../../support/memory/memory.ts";
import { DocumentReader, maxDocumentBytes } from "./request-body.ts";

/** The maximum number of frames that a client may send ahead of the responses. It may create all its watches at once. */
const maxWaiting = 20_000;
const maxWaitingBytes = 8 * 1024 * 1024;
/** The estimated memory that a waiting frame takes in addition to its bytes. */
const frameBytes = 200;
/** Waiting frames up to this size need no reservation from the memory budget. */
const freeBytes = 2048;

const encoder = new TextEncoder();

/**
 * Queues frames until they are read. As with etcd, text and binary frames form one stream of JSON objects: a frame can
 * have several of them, or a part of one.
 */
export class SocketInbox {
  private readonly waiting: Uint8Array[] = [];
  private readonly documents = new DocumentReader(maxDocumentBytes);
  private readonly share = isolate.memory().share("retained");
  private waitingBytes = 0;
  private ended = false;
  private wake: () => void = () => undefined;

  /** Returns false if the queue is full, or if the isolate has no memory for it. A frame that has arrived cannot wait. */
  put(frame: string | ArrayBuffer): boolean {
    if (this.ended || this.waiting.length >= maxWaiting) return false;
    const bytes = typeof frame === "string" ? encoder.encode(frame) : new Uint8Array(frame);
    const total = this.waitingBytes + bytes.length;
    const heapBytes = total + frameBytes * (this.waiting.length + 1);
    if (total > maxWaitingBytes || (heapBytes > freeBytes && !this.share.fits(heapBytes))) return false;
    this.waiting.push(bytes);
    this.count(total);
    this.wake();
    return true;
  }

  end(): void {
    this.ended = true;
    this.count(0);
    this.wake();
  }

  async *requests(): AsyncGenerator {
    const memory = new RequestMemory();
    try {
      for (;;) {
        const frame = this.waiting.shift();
        if (frame !== undefined) {
          this.count(Math.max(0, this.waitingBytes - frame.length));
          yield* this.documents.parse(frame, memory);
        } else if (this.ended) return;
        else await this.next(memory);
      }
    } finally {
      this.documents.kept.release();
      memory.releaseBody();
      this.end();
    }
  }

  /**
   * Waits for a frame. If a long document is incomplete, `memory` treats the wait for its remainder like the upload of
   * a request body.
   */
  private async next(memory: RequestMemory): Promise<void> {
    await memory.receive(
      new Promise<Uint8Array | undefined>((resolve) => (this.wake = () => resolve(this.waiting[0]))),
    );
  }

  private count(bytes: number): void {
    this.waitingBytes = bytes;
    this.share.holdBeyond(freeBytes, this.ended ? 0 : bytes + frameBytes * this.waiting.length);
  }
}
