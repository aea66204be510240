/**
 * Runs the class of a plain object that can move, and ends its calls and connections when it does.
 *
 * A move copies the object's data for the last time, and then refuses its writes. Work that is still under way at that
 * moment would fail halfway. So `Mover` passes all events through this class, which tracks open calls, streamed bodies,
 * background work and WebSockets. The move first waits for them (`drain`), and fails those that remain (`interrupt`).
 */

import { Deadline, pause } from "../../support/time/time.ts";
import { showsLengths } from "../../support/platform/observed.ts";
import { type BodySource, compressibleStream, sourceOf, streamOf, untilEnd } from "../codec/body.ts";
import { beginResponse, isEncoded } from "../codec/http.ts";
import { interrupted } from "../codec/claim.ts";
import { type Closing, reconnect, relay, unlessClosed, vanished } from "../codec/lifeline.ts";
import { watchingFetches } from "../sandbox/global-fetch.ts";

/** The time for clients to confirm a close. The class still gets the messages that they have sent before. */
const closingMs = 1000;
const pollMs = 20;
/** How far a response body is read ahead of its caller. A short body then ends even if the caller never reads it. */
const aheadBytes = 256 * 1024;

export class PlainInstance {
  /** Resolves when the `blockConcurrencyWhile` of the constructor has ended. */
  readonly ready: Promise<unknown>;
  /** The time of the alarm whose handler is running. */
  ringingMs: number | null = null;
  private readonly ctx: DurableObjectState;
  private readonly object: object;
  /** One function for each event, stream or piece of background work that has not ended. Calling it fails that work. */
  private readonly open = new Set<(error: Error) => void>();
  /**
   * The platform does not list sockets from `accept()`, so we relay them in order to close them. These are our ends
   * towards their clients.
   */
  private readonly relayed = new Set<WebSocket>();
  /**
   * How many sockets the class has accepted for hibernation and not yet returned in a response. Those need no relay.
   */
  private unsent = 0;

  /** Counts work that an interruption can't fail. Returns the function that ends it. */
  private readonly begin = (): (() => void) => {
    const mark = (): void => undefined;
    this.open.add(mark);
    return () => void this.open.delete(mark);
  };

  constructor(ctx: DurableObjectState, construct: () => object) {
    this.ctx = ctx;
    const [accept, waitUntil] = [ctx.acceptWebSocket.bind(ctx), ctx.waitUntil.bind(ctx)];
    ctx.acceptWebSocket = (...args) => {
      accept(...args);
      this.unsent += 1;
    };
    ctx.waitUntil = (work) => waitUntil(this.run(() => work));
    const block = ctx.blockConcurrencyWhile.bind(ctx);
    const blocks: Promise<unknown>[] = [];
    ctx.blockConcurrencyWhile = (callback) => {
      const result = block(callback);
      blocks.push(result);
      return result;
    };
    try {
      this.object = watchingFetches(this.begin, construct);
    } finally {
      ctx.blockConcurrencyWhile = block;
    }
    this.ready = Promise.all(blocks);
  }

  get isBusy(): boolean {
    return this.open.size > 0;
  }

  /** Calls a method or a handler, or reads a getter. A missing handler does nothing. */
  call(name: string | symbol, args: readonly unknown[]): Promise<unknown> {
    return this.run(async () => {
      await this.ready;
      const member: unknown = Reflect.get(this.object, name);
      return typeof member === "function" ? (Reflect.apply(member, this.object, args) as unknown) : member;
    });
  }

  async fetch(request: Request): Promise<Response> {
    if (!("fetch" in this.object)) throw new TypeError("This class has no fetch() handler.");
    const { unsent } = this;
    const response = (await this.call("fetch", [request])) as Response;
    if (response.webSocket) return this.withClosableSocket(response, response.webSocket);
    // A class can accept a socket and then refuse the request.
    if (!this.isBusy) this.unsent = Math.min(unsent, this.unsent);
    if (response.body === null) return response;
    if (showsLengths) return this.watched(response, sourceOf(response.body));
    // This runtime does not expose the length of a stream. So a body that is complete at once is returned as bytes,
    // which preserves its length.
    const late = pause(pollMs).then(() => null);
    const { head, rest } = await this.run(() => beginResponse(response, late));
    return rest === undefined ? new Response(head.body, response) : this.watched(response, rest);
  }

  async alarm(info?: AlarmInvocationInfo): Promise<void> {
    this.ringingMs = Date.now();
    await this.call("alarm", [info]).finally(() => (this.ringingMs = null));
  }

  /** Returns whether all open work has ended within this time. */
  drain(withinMs: number): Promise<boolean> {
    return until(() => !this.isBusy, withinMs);
  }

  /** Asks all clients to connect again. */
  async closeSockets(): Promise<void> {
    const sockets = (): readonly WebSocket[] => [...this.ctx.getWebSockets(), ...this.relayed];
    for (const socket of sockets()) unlessClosed(() => socket.close(...reconnect));
    await until(() => sockets().length === 0, closingMs);
  }

  /** Fails all open work. Its code goes on, but the storage refuses its writes. */
  interrupt(): void {
    for (const fail of this.open) fail(interrupted(new Error("The object has moved.")));
    this.open.clear();
  }

  private run<Result>(work: () => Promise<Result>): Promise<Result> {
    const { promise, resolve, reject } = Promise.withResolvers<Result>();
    this.open.add(reject);
    Promise.resolve(watchingFetches(this.begin, work)).then(resolve, reject);
    return promise.finally(() => this.open.delete(reject));
  }

  /** The platform lists only sockets that hibernate. Any other one keeps the object awake anyway, so it can pass through a pair. */
  private withClosableSocket(response: Response, toClass: WebSocket): Response {
    if (this.unsent > 0) {
      this.unsent -= 1;
      return response;
    }
    const { 0: webSocket, 1: toClient } = new WebSocketPair();
    const close = (closing: Closing): void => {
      this.relayed.delete(toClient);
      for (const one of [toClient, toClass]) unlessClosed(() => one.close(...closing));
    };
    relay(toClient, toClass, vanished, close);
    relay(toClass, toClient, reconnect, close);
    for (const one of [toClient, toClass]) one.accept();
    this.relayed.add(toClient);
    return new Response(null, { status: 101, headers: response.headers, webSocket });
  }

  /** The class can still be producing any body, whatever its type, and can store something at its end. */
  private watched(response: Response, source: BodySource): Response {
    let interruption: Error | undefined;
    const fail = (error: Error): void => {
      interruption = error;
      source.cancel(error);
    };
    const read = (): Promise<Uint8Array | undefined> =>
      source.read().then((chunk) => (interruption === undefined ? chunk : Promise.reject(interruption)));
    this.open.add(fail);
    const watched = untilEnd({ ...source, read }, () => this.open.delete(fail));
    return new Response((isEncoded(response) ? compressibleStream : streamOf)(watched, aheadBytes), response);
  }
}

async function until(isDone: () => boolean, withinMs: number): Promise<boolean> {
  const deadline = new Deadline(withinMs);
  while (!isDone() && deadline.remainingMs > 0) await pause(pollMs);
  return isDone();
}
