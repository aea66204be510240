/** A client of the public API, which sends requests through an isolate of the Worker and records each one. */

import { decodeBookmark } from "../../../src/store/http/headers.ts";
import type { Connection } from "../../harness/workloads/caller.ts";
import { exchange, type Runtime } from "./exchange.ts";
import type { VirtualResponse } from "./http.ts";
import type { Isolate } from "./isolate.ts";
import type { RecordedRequest, Intent, Json, Reply } from "./record.ts";
import type { ClientSocket } from "./socket.ts";
import { Actor } from "./timeline.ts";

export interface Sent {
  readonly body?: string;
  readonly headers?: Readonly<Record<string, string>>;
}

const origin = "http://localhost";
const api = `${origin}/v1/`;

export class Client {
  readonly name: string;
  readonly actor: Actor;
  isolate: Isolate;
  private readonly runtime: Runtime;
  private readonly record: RecordedRequest[];

  constructor(name: string, isolate: Isolate, runtime: Runtime, record: RecordedRequest[]) {
    this.name = name;
    this.actor = new Actor(name);
    this.isolate = isolate;
    this.runtime = runtime;
    this.record = record;
  }

  /** Sends a request. Null if the connection was lost. */
  async ask(intent: Intent, method: string, path: string, sent: Sent = {}): Promise<Reply | null> {
    const { timeline } = this.runtime;
    const request = `${method} ${path}${sent.body === undefined ? "" : ` ${sent.body.slice(0, 80)}`}`;
    const { name: client } = this;
    const asked: RecordedRequest = {
      id: this.record.length + 1,
      client,
      request,
      intent,
      atMs: timeline.nowMs,
      reply: null,
      open: true,
    };
    this.record.push(asked);
    this.runtime.note(client, `asks #${asked.id} ${request}`);
    try {
      asked.reply = await readReply(await this.fetch(method, path, sent), timeline.nowMs);
    } catch {
      // The client does not know whether the request took effect.
    }
    asked.open = false;
    this.runtime.note(
      client,
      `is told #${asked.id} ${asked.reply?.status ?? "nothing"} ${asked.reply?.text.slice(0, 200) ?? ""}`,
    );
    return asked.reply;
  }

  /** Opens a WebSocket. Throws if the response is an error. */
  async openSocket(path: string): Promise<ClientSocket> {
    const { webSocket, status } = await this.fetch("GET", path, { headers: { upgrade: "websocket" } });
    if (webSocket === null) throw new Error(`no WebSocket: ${status}`);
    webSocket.actor = this.actor;
    return webSocket;
  }

  /** Returns the response as a stream, without a record. */
  fetch(method: string, path: string, { body: text = "", headers = {} }: Sent = {}): Promise<VirtualResponse> {
    return this.send(method, api + path, new TextEncoder().encode(text), headers);
  }

  /** Lets the shipped client send its requests the same way. They get no record. */
  connection(): Connection {
    const fetch = async (url: string, { method = "GET", headers, body, signal }: RequestInit): Promise<Response> => {
      // The shipped client can't use the simulated WebSocket, so its watches are streams.
      if ("upgrade" in Object(headers)) return new Response(null, { status: 426 });
      const bytes = body instanceof Uint8Array ? body : new TextEncoder().encode((body ?? "") as string);
      this.runtime.note(this.name, `sends ${method} ${url.slice(api.length)}`);
      const response = await this.send(method, url, bytes, headers as Record<string, string>, signal);
      if (response.bytes !== null) {
        this.runtime.note(this.name, `is told ${response.status} ${(await response.text()).slice(0, 200)}`);
        return response as unknown as Response;
      }
      // As with a real `fetch`, the signal also ends the body.
      return new Response(
        response.body?.pipeThrough(new TransformStream(), signal ? { signal } : {}),
        response as never,
      );
    };
    return { url: origin, fetch };
  }

  private send(
    method: string,
    url: string,
    body: Uint8Array,
    headers: Sent["headers"],
    signal: AbortSignal | null = null,
  ): Promise<VirtualResponse> {
    this.runtime.timeline.current = this.actor;
    const init = { method, body, headers: { "content-length": String(body.length), ...headers }, signal };
    return exchange(this.runtime, { from: this.name, callee: this.isolate, what: method, url, init });
  }
}

async function readReply(response: VirtualResponse, atMs: number): Promise<Reply> {
  const text = await response.text();
  const bookmark = decodeBookmark(response.headers.get("x-raft-bookmark") ?? "");
  return {
    atMs,
    status: response.status,
    text,
    body: parse(text),
    generation: bookmark?.generation ?? 0,
    term: Number(response.headers.get("x-raft-term")),
  };
}

function parse(text: string): Json {
  try {
    const body = JSON.parse(text) as { readonly error?: Json } & Json;
    return body.error ?? body;
  } catch {
    return {};
  }
}
