/**
 * Pipelines commands in order over one WebSocket.
 *
 * A client with the option `stream` passes its calls to a `Pipeline`. It sends each as a line of JSON without waiting
 * for earlier results, and the server responds in the same order. The lines belong to a session, which makes their ids
 * idempotency keys, so the unanswered ones can safely be sent again after a reconnection.
 *
 * Some calls can't be a line, such as a copy or a write with its own idempotency key. They wait in the same queue, and
 * are sent as HTTP requests when they reach its front. If no WebSocket can be opened, all calls are sent that way, and
 * each write waits for the response to the call before.
 */

import { endedError, errorOf, isAccessLost, isUnserved, RaftError } from "../base/errors.ts";
import { type CallOptions, decoded, jsonWith, lineError, request, type Server, withAmbiguity } from "./http.ts";
import { type JsonObject, jsonText } from "../base/json.ts";
import { Limit, pause, timeoutOf } from "../base/limit.ts";
import { hasSockets, openSocket, type Socket } from "./socket.ts";

/** The most commands and characters in flight. The server accepts 1,000 pending commands, in 8 MiB. */
const maxPending = 900;
const maxPendingChars = 2 * 1024 * 1024;
const maxMessageChars = 256 * 1024;
/**
 * A longer command is sent as an HTTP request. If the server finds a request too large, it returns an error, whereas
 * such a line would make it close the WebSocket.
 */
const maxLineChars = 4 * 1024 * 1024;
const retryMs = 200;
/**
 * If no WebSocket has ever opened although this many requests have succeeded, a proxy is blocking WebSockets, and the
 * client stops trying.
 */
const maxRefusals = 3;

/** The two transports of a call: a line of the stream, or a request. */
export interface Transports<Result> {
  readonly writes: boolean;
  /**
   * The call as a line. If this is null or missing, only a request can carry the call. With null, no other call is in
   * flight during that request. Consecutive calls in which the field is missing are sent concurrently.
   */
  readonly line?: { readonly operation: JsonObject; decode(reply: JsonObject): Result } | null | undefined;
  request(options: CallOptions): Promise<Result>;
}

interface Command {
  /** Empty if only a request can carry it. */
  readonly text: string;
  readonly line: Transports<unknown>["line"];
  readonly writes: boolean;
  /** Whether an earlier connection has sent it. */
  wasSent: boolean;
  /** Whether the caller already has its error. A reply may still arrive. */
  isGivenUp: boolean;
  resolve(reply: JsonObject): void;
  reject(error: unknown): void;
  /** Sends it as a request. Returns whether the server responded. */
  request(): Promise<boolean>;
}

/** All calls pass one queue, so a request never overtakes a command of the WebSocket, nor the reverse. */
export class Pipeline {
  readonly #server: Server;
  readonly #openSession: () => Promise<string>;
  /** Pending commands, in order. The first `sent` of them are in flight. */
  #waiting: Command[] = [];
  #sent = 0;
  #sentChars = 0;
  #id = 0;
  #session: string | undefined;
  #socket: Socket | undefined;
  /** Whether the queue waits for a connection or for requests. */
  #isBusy = false;
  #isClosing = false;
  /**
   * The number of commands that the server has answered as requests, because no WebSocket could be opened. Null once a
   * WebSocket has opened.
   */
  #refusals: number | null = 0;

  /** @param openSession makes repeated commands take effect once */
  constructor(server: Server, openSession: () => Promise<string>) {
    this.#server = server;
    this.#openSession = openSession;
  }

  /** False where there are no WebSockets: each call is a request then. */
  get isStreaming(): boolean {
    return hasSockets(this.#server) && (this.#refusals ?? 0) < maxRefusals;
  }

  /** It keeps the options, so they must be a copy. */
  async run<Result>(transports: Transports<Result>, options: CallOptions): Promise<Result> {
    const { writes, line } = transports;
    const timeoutMs = timeoutOf(options, this.#server.timeoutMs);
    const endMs = Date.now() + timeoutMs;
    const limit = new Limit(options.signal, timeoutMs);
    try {
      return await new Promise<Result>((resolve, reject) => {
        if (limit.isOver) throw endedError(options.signal, false);
        this.#id += 1;
        const text = line && this.isStreaming ? jsonText({ id: this.#id, ...line.operation }) : "";
        const command: Command = {
          text: text.length > maxLineChars ? "" : text,
          line,
          writes,
          wasSent: false,
          isGivenUp: false,
          resolve: (reply) => resolve(decoded(writes, () => line?.decode(reply) as Result)),
          reject,
          request: async () => {
            // The request has the time that is left, and reports its end itself.
            limit.release();
            const result = transports.request({ ...options, timeoutMs: endMs - Date.now() });
            resolve(result);
            return await result.then(() => true, isResponse);
          },
        };
        limit.signal.addEventListener("abort", () => this.#giveUp(command, options.signal));
        this.#waiting.push(command);
        this.#isClosing = false;
        // Calls of the same moment share a message.
        queueMicrotask(() => this.#proceed());
      });
    } finally {
      limit.release();
    }
  }

  /** Ends the WebSocket as soon as no call waits. */
  close(): void {
    this.#isClosing = true;
    this.#proceed();
  }

  #proceed(): void {
    if (this.#isBusy) return;
    if (this.#socket === undefined) this.#waiting = this.#waiting.filter(({ isGivenUp }) => !isGivenUp);
    const [first] = this.#waiting;
    if (this.#isClosing && this.#waiting.every(({ isGivenUp }) => isGivenUp)) this.#socket?.close();
    if (first === undefined) return;
    if (first.text === "" || !this.isStreaming) this.#during(this.#request(this.#countConcurrent(first)));
    else if (this.#socket === undefined) this.#during(this.#connect());
    else this.#flush(this.#socket);
  }

  #during(work: Promise<unknown>): void {
    this.#isBusy = true;
    void work.finally(() => {
      this.#isBusy = false;
      this.#proceed();
    });
  }

  /** The number of calls from the front of the queue whose order does not matter. */
  #countConcurrent(first: Command): number {
    const mayJoin = ({ line, writes }: Command): boolean =>
      first.line === undefined ? line === undefined : !this.isStreaming && !first.writes && !writes;
    const count = this.#waiting.findIndex((command) => !mayJoin(command));
    return count < 0 ? Infinity : Math.max(1, count);
  }

  /** Sends the first commands as concurrent requests. */
  async #request(count: number): Promise<boolean> {
    const commands = this.#waiting.splice(0, count);
    return (await Promise.all(commands.map((command) => command.request()))).includes(true);
  }

  /** Without a WebSocket the first command is sent as a request, which also reports the cause to its caller. */
  async #connect(): Promise<void> {
    this.#socket = await this.#dial().catch(() => undefined);
    if (this.#socket !== undefined) {
      this.#refusals = null;
      this.#waiting = this.#waiting.filter(({ isGivenUp }) => !isGivenUp);
      void this.#read(this.#socket);
      return;
    }
    // Only a stream of the session can repeat a write safely.
    if (this.#waiting.some(isAmbiguous)) await this.#awaitAccess();
    else if ((await this.#request(1)) && this.#refusals !== null) this.#refusals += 1;
  }

  /**
   * Pauses before the next attempt to connect. A refused WebSocket does not report its cause, so a plain request first
   * checks whether the token is still valid. If it is not, waiting would not help, and the writes in doubt fail.
   */
  async #awaitAccess(): Promise<void> {
    const wanted = { method: "GET", path: "/stream", writes: false, repeatable: false } as const;
    try {
      await request({ ...this.#server, attempts: 1 }, wanted, {});
    } catch (error) {
      if (isAccessLost(error)) return this.#renewSession(error);
    }
    await pause(retryMs * (0.5 + Math.random()), undefined);
  }

  async #dial(): Promise<Socket | undefined> {
    this.#session ??= await this.#openSession();
    const wanted = { path: "/stream", query: { session: encodeURIComponent(this.#session) } };
    return await openSocket(this.#server, wanted, new AbortController().signal);
  }

  #flush(socket: Socket): void {
    while (!socket.hasEnded && this.#sentChars < maxPendingChars) {
      const lines: string[] = [];
      let chars = 0;
      for (const { text } of this.#waiting.slice(this.#sent, maxPending)) {
        if (text === "" || (lines.length > 0 && chars + text.length > maxMessageChars)) break;
        chars += text.length;
        lines.push(text);
      }
      if (lines.length === 0) return;
      this.#sent += lines.length;
      this.#sentChars += chars;
      socket.request(lines.join("\n"), this.#server);
    }
  }

  async #read(socket: Socket): Promise<void> {
    for (let text = await socket.next(); text !== undefined; text = await socket.next()) {
      if (!text.split("\n").every((line) => this.#take(line))) break;
      this.#proceed();
    }
    socket.close();
    this.#socket = undefined;
    // The session makes it safe to send the rest again.
    for (const command of this.#waiting.slice(0, this.#sent)) command.wasSent = true;
    this.#resetSent();
    this.#proceed();
  }

  /** Returns false if the rest of the connection must be ignored. */
  #take(line: string): boolean {
    const command = this.#sent > 0 ? this.#waiting[0] : undefined;
    if (command === undefined) return true;
    let isOurs = true;
    try {
      const reply = decoded(command.writes, () => jsonWith(line));
      const error = reply["error"] as JsonObject | undefined;
      if (error?.["code"] === "session_expired") {
        this.#renewSession(errorOf(error));
        return false;
      }
      if (error === undefined) command.resolve(reply);
      else command.reject(decoded(command.writes, () => lineError(error, isAmbiguous(command))));
    } catch (error) {
      command.reject(error);
      isOurs = false;
    }
    this.#waiting.shift();
    this.#sent -= 1;
    this.#sentChars -= command.text.length;
    return isOurs;
  }

  /**
   * Commands that this connection sent after the session expired had no effect. Writes of earlier connections may have had
   * one.
   */
  #renewSession(error: RaftError): void {
    for (const command of this.#waiting.filter(isAmbiguous)) command.reject(withAmbiguity(error, true));
    this.#waiting = this.#waiting.filter((command) => !isAmbiguous(command));
    this.#resetSent();
    this.#session = undefined;
  }

  #resetSent(): void {
    this.#sent = 0;
    this.#sentChars = 0;
  }

  /** A command that was not sent must not be sent later. */
  #giveUp(command: Command, signal: AbortSignal | undefined): void {
    const index = this.#waiting.indexOf(command);
    if (index < 0) return;
    const isSent = index < this.#sent;
    if (!isSent) this.#waiting.splice(index, 1);
    command.isGivenUp = true;
    command.reject(endedError(signal, command.writes && (isSent || command.wasSent)));
    queueMicrotask(() => this.#proceed());
  }
}

function isAmbiguous({ writes, wasSent }: Command): boolean {
  return writes && wasSent;
}

function isResponse(error: unknown): boolean {
  return error instanceof RaftError && !isUnserved(error) && error.code !== "aborted";
}
