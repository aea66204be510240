/**
 * Opens a WebSocket wherever the client runs, and reads its messages one after the other.
 *
 * Workers open a WebSocket with `fetch`, other runtimes with a constructor, and some can't send a token with it or have
 * none at all. In those cases `openSocket` returns undefined, and the caller falls back to HTTP. A `Socket` buffers the
 * messages until they are read, and its `Pinger` acknowledges only those that have been.
 */

import { addressOf, type ApiRequest, headersOf, type Server } from "./http.ts";
import { replacePool, silentMs, socketOptions } from "./connections.ts";
import { Limit } from "../base/limit.ts";
import { Pinger } from "../../support/pinger.ts";

/** The part of a WebSocket that all runtimes have. */
interface PlainSocket {
  send(text: string): void;
  close(code?: number, reason?: string): void;
  /** Starts the delivery of messages in Cloudflare's runtime. */
  accept?(): void;
  addEventListener(type: "open" | "close" | "error", listener: () => void): void;
  addEventListener(type: "message", listener: (event: { readonly data: unknown }) => void): void;
}

const openMs = 15_000;
/** A slow connection sends this many characters in a millisecond. A ping waits behind them. */
const slowChars = 16;

/**
 * Returns undefined if this runtime has no WebSocket that can carry the token, or if the server refuses it. A plain
 * request then reports the cause.
 */
export async function openSocket(
  server: Server,
  { path, query }: Pick<ApiRequest, "path" | "query">,
  signal: AbortSignal,
  withinMs = openMs,
): Promise<Socket | undefined> {
  const address = addressOf(server, path, query);
  if (!hasSockets(server) || signal.aborted) return undefined;
  const opening = new Limit(signal, Math.min(openMs, withinMs));
  try {
    const open = isWorker() ? upgraded : dialed;
    return await open(server, address, opening.signal, (socket) => new Socket(socket, signal));
  } catch {
    return undefined;
  } finally {
    opening.release();
  }
}

/** Outside Workers, a WebSocket is not opened with `fetch`, so it would bypass a `fetch` that the caller has given. */
export function hasSockets({ hasOwnFetch }: Server): boolean {
  return isWorker() || !hasOwnFetch;
}

/** Cloudflare's runtime opens a WebSocket with `fetch`, also over a service binding. */
function isWorker(): boolean {
  return "WebSocketPair" in globalThis;
}

async function upgraded(
  server: Server,
  address: string,
  signal: AbortSignal,
  read: (socket: PlainSocket) => Socket,
): Promise<Socket | undefined> {
  const headers = headersOf(server, { headers: { upgrade: "websocket" } });
  const response = await server.fetch(address, { headers, signal });
  const { webSocket } = response as { readonly webSocket?: PlainSocket | null };
  if (!webSocket) await response.body?.cancel();
  return webSocket ? read(webSocket) : undefined;
}

type SocketClass = new (url: string, options?: object) => PlainSocket;

/**
 * Opens a WebSocket with the runtime's constructor. In a browser, this throws if there is a token: browsers accept no
 * headers, and take the second argument for the name of a protocol.
 */
async function dialed(
  server: Server,
  address: string,
  signal: AbortSignal,
  read: (socket: PlainSocket) => Socket,
): Promise<Socket | undefined> {
  const { WebSocket: Opened } = globalThis as unknown as { readonly WebSocket: SocketClass };
  const url = address.replace(/^http/i, "ws");
  const options = server.token()
    ? { headers: headersOf(server, {}), ...socketOptions(address) }
    : socketOptions(address);
  const socket = options === undefined ? new Opened(url) : new Opened(url, options);
  return await new Promise((resolve, reject) => {
    // `read` adds its listeners within this event, because in Deno the first message can arrive before the code that
    // awaits this promise runs.
    socket.addEventListener("open", () => resolve(read(socket)));
    socket.addEventListener("error", reject);
    signal.addEventListener("abort", () => {
      socket.close();
      reject(signal.reason as Error);
    });
  });
}

export class Socket {
  hasEnded = false;
  readonly #socket: PlainSocket;
  readonly #signal: AbortSignal;
  readonly #pinger: Pinger;
  /**
   * The unread messages. A `pong` waits here behind the messages before it, so that the `Pinger` does not acknowledge
   * unread messages.
   */
  readonly #arrived: string[] = [];
  #wake: () => void = () => {};
  /** Runs from a request until the next message. */
  #silence: ReturnType<typeof setTimeout> | undefined;
  /** The characters of the requests since the last message. */
  #askedChars = 0;

  constructor(socket: PlainSocket, signal: AbortSignal) {
    this.#socket = socket;
    this.#signal = signal;
    socket.addEventListener("message", ({ data }) => this.#take(String(data)));
    socket.addEventListener("close", () => this.#end());
    socket.addEventListener("error", () => this.#end());
    signal.addEventListener("abort", this.close);
    socket.accept?.();
    this.#pinger = new Pinger((text) => this.send(text), this.close);
  }

  /** Waits for the next message. Undefined after the last. */
  async next(): Promise<string | undefined> {
    while (this.#arrived.length === 0 && !this.hasEnded) {
      await new Promise<void>((resolve) => (this.#wake = resolve));
    }
    const text = this.#arrived.shift();
    if (text !== undefined) this.#pinger.read(text);
    this.#passPongs();
    return text;
  }

  /** Sends text that gets a reply. If neither that nor a pong arrives, the connection is silent and is closed. */
  request(text: string, { url }: Server): void {
    this.send(text);
    this.#askedChars += text.length;
    // No NAT lies between Workers.
    if (isWorker()) return;
    const giveUp = (): void => {
      replacePool(url);
      this.close();
    };
    this.#silence ??= setTimeout(() => {
      this.send("ping");
      this.#silence = setTimeout(giveUp, silentMs * 0.8 + this.#askedChars / slowChars);
    }, silentMs * 0.2);
  }

  #stopSilence(): void {
    if (this.#silence !== undefined) clearTimeout(this.#silence);
    this.#silence = undefined;
    this.#askedChars = 0;
  }

  send(text: string): void {
    try {
      this.#socket.send(text);
    } catch {
      // Cloudflare's runtime throws once the connection has ended. An event reports that.
    }
  }

  readonly close = (): void => {
    if (this.hasEnded) return;
    this.#end();
    this.#socket.close(1000);
  };

  #take(text: string): void {
    this.#stopSilence();
    this.#pinger.arrived(text);
    this.#arrived.push(text);
    this.#passPongs();
    this.#wake();
  }

  #passPongs(): void {
    while (this.#arrived[0] === "pong") this.#pinger.read(this.#arrived.shift() as string);
  }

  #end(): void {
    this.hasEnded = true;
    this.#stopSilence();
    this.#pinger.stop();
    this.#signal.removeEventListener("abort", this.close);
    this.#wake();
  }
}
