/** Sends commands over one WebSocket, without waiting for the answers to earlier ones. */

import { endedError, errorOf, type RaftError } from "./errors.ts";
import { type CallOptions, lineError, type Server, withDoubt } from "./http.ts";
import { type JsonObject, jsonText } from "./json.ts";
import { ended, Limit, pause } from "./limit.ts";
import { openSocket, type Socket } from "./socket.ts";

/** The server accepts 1,000 commands without an answer, in 8 MiB. */
const maxUnanswered = 900;
const maxUnansweredChars = 2 * 1024 * 1024;
const maxMessageChars = 256 * 1024;
const retryMs = 200;

interface Command {
  readonly text: string;
  readonly writes: boolean;
  /** Whether an earlier connection has sent it. */
  wasSent: boolean;
  /** Whether the caller has its error already. An answer may still come. */
  isGivenUp: boolean;
  resolve(answer: JsonObject): void;
  reject(error: RaftError): void;
}

export class Pipeline {
  private readonly server: Server;
  private readonly openSession: () => Promise<string>;
  /** Commands without an answer, in their order. The first `sent` of them are on their way. */
  private waiting: Command[] = [];
  private sent = 0;
  private sentChars = 0;
  private id = 0;
  private session: string | undefined;
  private opening: Promise<Socket | undefined> | undefined;
  private socket: Socket | undefined;

  /** @param openSession makes repeated commands take effect once */
  constructor(server: Server, openSession: () => Promise<string>) {
    this.server = server;
    this.openSession = openSession;
  }

  /** Returns the answer to an operation. Undefined if there is no WebSocket now: nothing was sent then. */
  async run(operation: JsonObject, writes: boolean, options: CallOptions): Promise<JsonObject | undefined> {
    const limit = new Limit(options.signal, options.timeoutMs ?? this.server.timeoutMs);
    try {
      if ((await Promise.race([this.connected(), ended(limit.signal)])) === undefined) return undefined;
      return await new Promise<JsonObject>((resolve, reject) => {
        if (limit.isOver) throw endedError(options.signal, false);
        this.id += 1;
        const text = jsonText({ id: this.id, ...operation });
        const command = { text, writes, wasSent: false, isGivenUp: false, resolve, reject };
        limit.signal.addEventListener("abort", () => this.giveUp(command, options.signal));
        this.waiting.push(command);
        // Calls of the same moment share a message.
        queueMicrotask(() => this.flush());
      });
    } finally {
      limit.release();
    }
  }

  close(): void {
    this.socket?.close();
  }

  private connected(): Promise<Socket | undefined> {
    this.opening ??= this.open();
    return this.opening;
  }

  private async open(): Promise<Socket | undefined> {
    const end = new AbortController();
    const socket = await this.dial(end.signal).catch(() => undefined);
    this.socket = socket;
    if (socket === undefined) {
      // The next command tries again.
      this.opening = undefined;
      return undefined;
    }
    for (const command of this.waiting.slice(0, this.sent)) command.wasSent = true;
    this.forgetSent();
    this.waiting = this.waiting.filter(({ isGivenUp }) => !isGivenUp);
    void this.read(socket);
    this.flush();
    return socket;
  }

  private async dial(signal: AbortSignal): Promise<Socket | undefined> {
    this.session ??= await this.openSession();
    return await openSocket(this.server, { path: "/stream", query: { session: this.session } }, signal);
  }

  private flush(): void {
    const { socket } = this;
    if (socket === undefined || socket.ended !== undefined) return;
    while (this.sent < Math.min(this.waiting.length, maxUnanswered) && this.sentChars < maxUnansweredChars) {
      const lines: string[] = [];
      let chars = 0;
      for (const command of this.waiting.slice(this.sent, maxUnanswered)) {
        if (lines.length > 0 && chars + command.text.length > maxMessageChars) break;
        chars += command.text.length;
        lines.push(command.text);
      }
      this.sent += lines.length;
      this.sentChars += chars;
      socket.send(lines.join("\n"));
    }
  }

  private async read(socket: Socket): Promise<void> {
    for (let text = await socket.next(); text !== undefined; text = await socket.next()) {
      // After the end of its session, the rest of a connection means nothing.
      if (!text.split("\n").every((line) => this.take(JSON.parse(line) as JsonObject))) break;
      this.flush();
    }
    this.opening = undefined;
    this.socket = undefined;
    // The session makes it safe to send the rest again.
    while (this.waiting.some(({ isGivenUp }) => !isGivenUp) && (await this.connected()) === undefined) {
      await pause(retryMs * (0.5 + Math.random()), undefined);
    }
  }

  /** Returns false if the session has ended. */
  private take(answer: JsonObject): boolean {
    const error = answer["error"] as JsonObject | undefined;
    if (error?.["code"] === "session_expired") {
      this.renewSession(errorOf(error));
      return false;
    }
    const command = this.waiting.shift();
    if (command === undefined) return true;
    this.sent -= 1;
    this.sentChars -= command.text.length;
    if (error === undefined) command.resolve(answer);
    else command.reject(lineError(error, command.writes && command.wasSent));
    return true;
  }

  /** What this connection sent after the end of the session had no effect. Writes of earlier ones may have had one. */
  private renewSession(error: RaftError): void {
    const isDoubtful = ({ writes, wasSent }: Command): boolean => writes && wasSent;
    for (const command of this.waiting.filter(isDoubtful)) command.reject(withDoubt(error, true));
    this.waiting = this.waiting.filter((command) => !isDoubtful(command));
    this.forgetSent();
    this.session = undefined;
    this.socket?.close();
  }

  private forgetSent(): void {
    this.sent = 0;
    this.sentChars = 0;
  }

  /** A command that was not sent must not be sent later. */
  private giveUp(command: Command, signal: AbortSignal | undefined): void {
    const place = this.waiting.indexOf(command);
    const isSent = place < this.sent;
    if (!isSent) this.waiting.splice(place, 1);
    command.isGivenUp = true;
    command.reject(endedError(signal, command.writes && (isSent || command.wasSent)));
  }
}
