/** Exports and imports over fake nodes, as a client would request them. */

import { onTestFinished } from "vitest";
import { TestClient } from "../http/client.ts";

export type Json = Readonly<Record<string, unknown>>;

export class BackupClient extends TestClient {
  /** @param query such as `?prefix=a/` */
  async export(query = "", group = "default"): Promise<string> {
    const response = await this.get(`/v1/groups/${group}/export${query}`);
    if (!response.ok) throw new Error(await response.text());
    return await response.text();
  }

  /** The last line of an export. */
  async end(query = "", group = "default"): Promise<Json> {
    const text = await this.export(`${query === "" ? "?" : `${query}&`}summary=true`, group);
    return JSON.parse(text.trimEnd().split("\n").at(-1) ?? "") as Json;
  }

  import(body: BodyInit, query = "", headers: Record<string, string> = {}, group = "copy"): Promise<Response> {
    return this.send("POST", `/v1/groups/${group}/import${query}`, { body, headers });
  }

  /** The answer to an import that must succeed. */
  async imported(body: BodyInit, query = "", headers: Record<string, string> = {}, group = "copy"): Promise<Json> {
    const response = await this.import(body, query, headers, group);
    if (!response.ok) throw new Error(await response.text());
    return await response.json<Json>();
  }

  /** The answer to a `POST` without a body, which may be an error. */
  async post(path: string, headers: Record<string, string> = {}): Promise<Json> {
    return await (await this.send("POST", path, { headers })).json<Json>();
  }

  /** The lines of an export that are keys. */
  async entries(group = "default", query = ""): Promise<Json[]> {
    return linesOf(await this.export(query, group)).slice(1, -1);
  }

  /** The keys of a group as `key=value`. */
  async pairs(group = "default"): Promise<string[]> {
    return (await this.entries(group)).map(({ key, value }) => `${String(key)}=${String(value)}`);
  }

  /** Runs the clock of a group until the test ends. A backup of revisions without changes waits for a progress message. */
  runClock(group: string): void {
    const timer = setInterval(() => this.nodes.group(group).tick(1000), 10);
    onTestFinished(() => clearInterval(timer));
  }

  /** Writes `count` keys with this prefix, a hundred in each transaction. */
  async fill(count: number, prefix = "k"): Promise<void> {
    const lines = Array.from({ length: count }, (_, at) => {
      return JSON.stringify({ key: `${prefix}${String(at).padStart(6, "0")}`, value: `value ${at}` });
    });
    await this.imported(lines.join("\n"), "", {}, "default");
  }
}

export function linesOf(text: string): Json[] {
  return text
    .trimEnd()
    .split("\n")
    .map((line) => JSON.parse(line) as Json);
}

/** A body that arrives in pieces of this many bytes. */
export function inPieces(text: string, size: number): ReadableStream<Uint8Array> {
  const bytes = new TextEncoder().encode(text);
  let at = 0;
  return new ReadableStream({
    pull(controller) {
      if (at >= bytes.length) controller.close();
      else controller.enqueue(bytes.subarray(at, (at += size)));
    },
  });
}
