/** A client that increments its own counter in batches, and records each wrong result. */

import { setTimeout as sleep } from "node:timers/promises";
import { clusterTimeoutMs } from "../chaos/client-api.ts";
import { send } from "../chaos/http.ts";

export class CountingClient {
  /** The expected value of the counter. */
  count = 0;
  readonly findings: string[] = [];
  readonly counter: string;
  private readonly lines: number;
  private readonly urls: () => readonly string[];
  private requests = 0;
  private stopped = false;
  private hushed = false;

  /** @param lines how many increments a batch has */
  constructor(counter: string, lines: number, urls: () => readonly string[]) {
    this.counter = counter;
    this.lines = lines;
    this.urls = urls;
  }

  async run(): Promise<void> {
    const session = JSON.parse(await this.repeat("sessions", {}, "{}")) as { readonly id: string };
    while (!this.stopped) {
      if (!this.hushed) await this.increment(session.id);
      await sleep(10);
    }
  }

  stop(): void {
    this.stopped = true;
  }

  /** Pauses or resumes the client. */
  hush(isQuiet: boolean): void {
    this.hushed = isQuiet;
  }

  /** Sends a batch again, with its key, until all its results are there, and then once more. */
  private async increment(session: string): Promise<void> {
    const headers = { "idempotency-key": `${this.count}`, "idempotency-session": session };
    const body = `{"increment":{"key":"${this.counter}"}}\n`.repeat(this.lines);
    const answers = [await this.repeat("batch", headers, body), await this.repeat("batch", headers, body)];
    const expected = Array.from({ length: this.lines }, (_, at) => this.count + at + 1).join(" ");
    for (const answer of answers) {
      const values = [...answer.matchAll(/"value":"(\d+)"/g)].map(([, value]) => Number(value));
      // A change of the leader can put the lines into another order.
      const told = values.toSorted((one, other) => one - other).join(" ");
      if (told !== expected) this.findings.push(`${this.counter} should count ${expected}, and counted ${told}`);
    }
    this.count += this.lines;
  }

  private async repeat(path: string, headers: Readonly<Record<string, string>>, body: string): Promise<string> {
    for (; ; await sleep(20)) {
      this.requests += 1;
      const urls = this.urls();
      const url = `${urls[this.requests % urls.length]}/v1/${path}?timeout=${clusterTimeoutMs}ms`;
      const outcome = await send("POST", url, headers, body);
      if (typeof outcome === "object" && outcome.status < 300 && !outcome.text.includes('"error"')) return outcome.text;
    }
  }
}
