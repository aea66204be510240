/**
 * Accounts for the memory of one request in the Worker, from its body to the end of its response.
 *
 * All requests and nodes of an isolate share its 128 MB, and a few dozen large uploads or slow downloads could fill
 * that. So they take their memory from one budget (`memory/memory.ts`, docs/internals/memory.md), in two forms:
 *
 * - A slot counts a request among the open ones. It is granted or refused at once.
 * - A share reserves bytes from the pool of one use, such as `bodies` or `responses`. A request may wait for it.
 *
 * `RequestMemory` owns the slot and the shares of one request: for its body, for the "answer" that a node has returned,
 * and for the response that is built from it. `withMemory` releases them all once the client has read the response. A
 * client that sends or reads too slowly is cut off if other requests are waiting for its memory.
 */

import { type Access, enterAs } from "../../service/access/access.ts";
import { ApiError } from "../../../group/base/errors.ts";
import { failureMessages } from "../../../group/routing/refusals.ts";
import { chunkReader } from "../../../group/routing/transport/chunk-reader.ts";
import {
  type AnswerHolder,
  answerCopies,
  isolate,
  requestBytes,
  requestBytesFor,
  type Share,
} from "../../../support/memory/memory.ts";
import type { MemoryUse } from "../../../support/memory/memory-pools.ts";
import type { Slot } from "../../../support/memory/slots.ts";

/** A body is in memory this many times: as bytes, as text, parsed, and as a command. */
export const bodyCopies = 4;

/**
 * The minimum rate of an upload or a download, 64 kB/s. While other requests wait for memory, a client is cut off when
 * it is more than `maxLagMs` behind that rate.
 */
export const minBytesPerMs = 64;
export const maxLagMs = 4000;

/** A body whose copies take no more than this needs no share, because it adds little to the slot of its request. */
export const freeBodyBytes = 4096;

/**
 * A request that needs more memory than a request for one key is admitted only if this many bytes remain for other
 * slots. Otherwise many large requests could shut out the reads and writes of single keys.
 */
const leftForLightBytes = 200 * requestBytes;

const memories = new WeakMap<Request, RequestMemory>();

export function memoryOf(request: Request): RequestMemory {
  return memories.getOrInsertComputed(request, () => new RequestMemory());
}

/** Call it with the response to each request. Returns the response to send. */
export function withMemory(request: Request, response: Response): Response {
  return memories.get(request)?.respond(response, request.method === "HEAD") ?? response;
}

export function outOfMemory(): ApiError {
  return new ApiError("overloaded", failureMessages.overloaded);
}

export class RequestMemory implements AnswerHolder {
  /** How long the request may wait for memory. */
  waitMs = 10_000;
  /** The caller's rights, which take memory too. Set it before `enter`, which adds their size to the slot. */
  caller: Access | undefined;
  /**
   * The pool that `reserve` takes from. Set it before the first call of `reserve`. With `exports` and `surveys` (the
   * health reports of all groups), the memory is for the response, so it stays reserved until the response ends.
   */
  use: Extract<MemoryUse, "bodies" | "imports" | "waiters" | "exports" | "surveys"> = "bodies";
  private body: Share | null = null;
  private shortBody: Share | null = null;
  private bodyBytes = 0;
  private bufferBytes = 0;
  /** The share for the last answer of a node, if that answer was large. */
  private answer: Share | null = null;
  private source: Share | null = null;
  private value: Share | null = null;
  private phase: "serving" | "sending" | "ended" = "serving";
  /** How far the client is behind `minBytesPerMs`, not counting the current `wait`. */
  private lagMs = 0;
  /** Set while the Worker waits for the client to send or read a chunk. `giveUp` fails the upload or the download. */
  private wait: { readonly sinceMs: number; readonly giveUp: () => void } | null = null;
  /** When the client last asked for more of the response. */
  private askedAtMs = 0;
  /** How long the response has had nothing to send since the last answer of a node, not counting the current pause. */
  private idleMs = 0;
  private slot: Slot | null = null;
  private bufferSlot: Slot | null = null;
  private outlastsResponse = false;

  /**
   * Takes a slot that counts this request among the open ones until its response. A later call without `workBytes`
   * keeps that slot. Throws `overloaded` if too many requests are open.
   *
   * @param workBytes the memory that the request takes beyond that of a request for one key
   */
  enter(url = "", workBytes = 0): void {
    if (this.slot !== null && workBytes === 0) return;
    this.slot?.release();
    const bytes = requestBytesFor(url) + workBytes;
    const { requests } = isolate.memory();
    const mayEnter = workBytes === 0 || requests.wouldAdmit(bytes + leftForLightBytes);
    this.slot = mayEnter ? enterAs(this.caller, requests, bytes, () => this.checkUpload()) : null;
    if (this.slot !== null) return;
    const advice = workBytes > leftForLightBytes ? ", or send smaller parts" : "";
    throw new ApiError("overloaded", `Too many requests are open in this Worker. Try again later${advice}.`);
  }

  leaveRequests(): void {
    this.slot?.release();
  }

  /**
   * Runs `read` with a slot for the buffers that it needs before it can call `reserve`. Throws `overloaded` if too many
   * requests are open.
   */
  async whileArriving<Value>(bufferBytes: number, read: () => Promise<Value>): Promise<Value> {
    if (bodyCopies * bufferBytes <= freeBodyBytes) return await read();
    this.bufferSlot = isolate.memory().requests.enter(bufferBytes, undefined, () => this.checkUpload());
    if (this.bufferSlot === null) throw outOfMemory();
    return await read().finally(() => this.bufferSlot?.release());
  }

  /** Takes memory for the body, in place of the former amount. Throws `overloaded` if none becomes free in time. */
  async reserve(bytes: number): Promise<void> {
    this.shortBody?.release();
    this.bodyBytes = bytes;
    this.body ??= this.kept(isolate.memory().share(this.use));
    if (!(await this.body.take(bytes + this.bufferBytes, this.waitMs))) throw outOfMemory();
  }

  /** The same for a short body. */
  async reserveShort(bytes: number): Promise<void> {
    if (this.use !== "bodies") return await this.reserve(bytes);
    this.releaseBody();
    this.shortBody = this.kept(isolate.memory().share("shortBodies"));
    if (!(await this.shortBody.take(bytes, this.waitMs))) throw outOfMemory();
  }

  /**
   * Reserves memory for a buffer in addition to the body. After a call with 0, the next `reserve` releases that memory.
   */
  async reserveBuffer(bytes: number): Promise<void> {
    this.bufferBytes = bytes;
    if (bytes > 0) await this.reserve(this.bodyBytes);
  }

  get holdsBody(): boolean {
    return (this.body?.bytes ?? 0) > 0;
  }

  releaseBody(): void {
    this.body?.release();
    this.shortBody?.release();
    [this.body, this.shortBody] = [null, null];
    this.bodyBytes = 0;
  }

  /**
   * Keeps the slot and the body's memory reserved until `work` settles. That may be after the response has begun, and
   * even after the client has left.
   */
  keepUntil(work: Promise<unknown>): void {
    const shares = [this.slot, this.body, this.shortBody];
    [this.body, this.shortBody] = [null, null];
    this.outlastsResponse = true;
    const release = (): void => {
      for (const part of shares) part?.release();
    };
    void work.then(release, release);
  }

  /**
   * Waits for the next part of the body. Throws `overloaded` if the client is too slow while others wait for its
   * memory.
   */
  async receive<Chunk extends Uint8Array | ArrayBuffer | undefined>(chunk: Promise<Chunk>): Promise<Chunk> {
    if ((this.body ?? this.slot ?? this.bufferSlot) === null) return await chunk;
    const received = await new Promise<Chunk>((resolve, reject) => {
      const message = "The body is arriving too slowly, and other requests are waiting for its memory.";
      this.wait = { sinceMs: Date.now(), giveUp: () => reject(new ApiError("overloaded", message)) };
      chunk.then(resolve, reject);
    });
    this.moved(received?.byteLength ?? 0);
    return received;
  }

  holdAnswer(share: Share | undefined): void {
    this.answer?.release();
    this.answer = null;
    if (share === undefined) return;
    if (this.phase === "ended") return share.release();
    this.answer = this.kept(share);
    [this.askedAtMs, this.idleMs] = [Date.now(), 0];
    if (this.phase === "sending") dropCopies(share);
  }

  /** Takes over the share of what the response is built from, until its end. */
  holdSource(share: Share): void {
    this.source = this.kept(share);
  }

  valueShare(): Share {
    return (this.value ??= this.kept(isolate.memory().share("values")));
  }

  /**
   * Reserves more memory, for the objects that are built from the last answer. Returns false if none becomes free in
   * time. The bytes are counted in either case.
   */
  async growAnswer(bytes: number): Promise<boolean> {
    const share = (this.answer ??= this.kept(isolate.memory().share("responses")));
    const total = share.bytes + bytes;
    const isTaken = await share.take(total, this.waitMs);
    if (share === this.answer) share.hold(total);
    else share.release();
    return isTaken;
  }

  /** A response that was built from a large answer counts until its client has read it. */
  respond(response: Response, isHead: boolean): Response {
    if (!this.outlastsResponse) this.leaveRequests();
    this.value?.release();
    const isForResponse = this.use === "exports" || this.use === "surveys";
    if (!isForResponse || !response.ok) this.releaseBody();
    if ((this.answer ?? this.body ?? this.source) === null || response.body === null || isHead) {
      this.end();
      return response;
    }
    this.phase = "sending";
    this.askedAtMs = Date.now();
    if (this.answer !== null) dropCopies(this.answer);
    return new Response(this.sent(response.body as ReadableStream<Uint8Array>, response.headers), response);
  }

  private sent(body: ReadableStream<Uint8Array>, headers: Headers): ReadableStream<Uint8Array> {
    const reader = chunkReader(body);
    const cancel = (): void => {
      this.end();
      reader.cancel().catch(() => undefined);
    };
    let sentBytes = 0;
    const pull = async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
      this.moved(sentBytes);
      this.askedAtMs = Date.now();
      const chunk = await reader.read().catch((error: unknown) => {
        this.end();
        throw error;
      });
      if (this.phase === "ended") return;
      this.idleMs += Date.now() - this.askedAtMs;
      if (chunk === undefined) {
        this.end();
        return controller.close();
      }
      const giveUp = (): void => {
        cancel();
        controller.error(outOfMemory());
      };
      this.wait = { sinceMs: Date.now(), giveUp };
      sentBytes = chunk.length;
      controller.enqueue(chunk.slice());
    };
    const length = headers.get("content-length");
    // The platform sends the length of a stream only if it finds it here.
    return new ReadableStream({ pull, cancel, ...(length !== null && { expectedLength: Number(length) }) });
  }

  end(): void {
    if (!this.outlastsResponse) this.leaveRequests();
    this.value?.release();
    this.source?.release();
    this.phase = "ended";
    this.wait = null;
    this.releaseBody();
    this.holdAnswer(undefined);
  }

  private moved(bytes: number): void {
    const waitedMs = this.wait === null ? 0 : Date.now() - this.wait.sinceMs;
    this.lagMs = Math.min(maxLagMs, Math.max(0, this.lagMs + waitedMs - bytes / minBytesPerMs));
    this.wait = null;
  }

  private checkUpload(): void {
    if (this.phase === "serving" && isolate.memory().requests.isCrowded) this.giveUpIfSlow();
  }

  private giveUpIfSlow(): void {
    const { wait } = this;
    if (wait !== null && this.lagMs + Date.now() - wait.sinceMs > maxLagMs) wait.giveUp();
  }

  /** Renews a share until it is released. A slow client is broken off while others want that memory. */
  private kept(share: Share): Share {
    share.keep(() => {
      if (this.wait === null) {
        // A stream that has long been waiting for events has already sent the last answer, whose share can be released.
        const isSent = this.phase === "sending" && this.idleMs + Date.now() - this.askedAtMs > maxLagMs;
        if (isSent) this.holdAnswer(undefined);
      } else if (share.isWanted) this.giveUpIfSlow();
    });
    return share;
  }
}

/**
 * Shrinks the share of an answer once the response is built. It was reserved for several copies, and only one is left.
 */
function dropCopies(share: Share): void {
  share.hold(Math.ceil(share.bytes / answerCopies));
}
