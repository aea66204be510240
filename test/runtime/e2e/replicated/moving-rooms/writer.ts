/** Clients that send each message once, and note which ones the room has acknowledged. */

import { setTimeout as sleep } from "node:timers/promises";

/** The pauses grow, so that a slow machine does not get more messages than a fast one. */
const [firstPauseMs, maxPauseMs] = [50, 2000];
const patienceMs = 120_000;

/** A socket has neither acknowledged a message nor closed, as if it had stayed at an object that has moved. */
class Ignored extends Error {}

export class Writer {
  readonly sent: string[] = [];
  readonly acknowledged: string[] = [];
  private socket: WebSocket | undefined;
  private readonly way: "post" | "socket";
  private readonly url: () => string;

  constructor(way: "post" | "socket", url: () => string) {
    this.way = way;
    this.url = url;
  }

  /** Writes until a message is acknowledged that it has sent after the end of `work`. Its socket stays open. */
  async writeThrough(work: Promise<unknown>): Promise<void> {
    let endedMs: number | undefined;
    const ended = Promise.allSettled([work]).then(() => (endedMs = Date.now()));
    await sleep(0);
    for (let pauseMs = firstPauseMs; ; pauseMs = Math.min(2 * pauseMs, maxPauseMs)) {
      const [text, isLast] = [`${this.way} ${this.sent.length} to ${this.url()}`, endedMs !== undefined];
      this.sent.push(text);
      try {
        await (this.way === "post" ? this.post(text) : this.send(text));
        this.acknowledged.push(text);
        if (isLast) return;
      } catch (error) {
        if (error instanceof Ignored || Date.now() > (endedMs ?? Infinity) + patienceMs) throw error;
      }
      await (isLast ? sleep(pauseMs) : Promise.race([sleep(pauseMs), ended]));
    }
  }

  private async post(body: string): Promise<void> {
    const answer = await (await fetch(this.url(), { method: "POST", body })).text();
    if (answer !== "stored") throw new Error(answer.slice(0, 300));
  }

  private send(text: string): Promise<void> {
    const open = this.socket?.readyState === WebSocket.OPEN ? this.socket : undefined;
    const socket = (this.socket = open ?? new WebSocket(this.url().replace("http", "ws")));
    const listening = new AbortController();
    const options = { signal: listening.signal };
    return new Promise<void>((resolve, reject) => {
      socket.addEventListener("message", ({ data }) => data === text && resolve(), options);
      socket.addEventListener("close", ({ code, reason }) => reject(new Error(`closed: ${code} ${reason}`)), options);
      socket.addEventListener("open", () => socket.send(text), options);
      sleep(patienceMs, null, options).then(() => reject(new Ignored(`No answer to "${text}".`)), reject);
      open?.send(text);
    }).finally(() => listening.abort());
  }
}
