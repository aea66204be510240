/** Fast replacements of `Headers`, `Request` and `Response`, with the parts that the product uses. */

import { concatenate } from "../../../src/support/bytes/records.ts";
import type { ClientSocket } from "./socket.ts";

type HeadersSource = VirtualHeaders | Readonly<Record<string, string>> | Iterable<readonly [string, string]>;

export class VirtualHeaders {
  private readonly values = new Map<string, string>();

  constructor(source: HeadersSource = {}) {
    const entries = Symbol.iterator in source ? source : Object.entries(source);
    for (const [name, value] of entries) this.append(name, value);
  }

  get(name: string): string | null {
    return this.values.get(name.toLowerCase()) ?? null;
  }

  has(name: string): boolean {
    return this.values.has(name.toLowerCase());
  }

  set(name: string, value: string): void {
    this.values.set(name.toLowerCase(), value);
  }

  append(name: string, value: string): void {
    const before = this.get(name);
    this.set(name, before === null ? value : `${before}, ${value}`);
  }

  delete(name: string): void {
    this.values.delete(name.toLowerCase());
  }

  entries(): MapIterator<[string, string]> {
    return this.values.entries();
  }

  [Symbol.iterator](): MapIterator<[string, string]> {
    return this.entries();
  }
}

type Content = string | Uint8Array | ArrayBuffer | ReadableStream<Uint8Array> | null;

const encoder = new TextEncoder();
const decoder = new TextDecoder();

class Message {
  readonly headers: VirtualHeaders;
  /** Null if the body is a stream. */
  readonly bytes: Uint8Array | null;
  private stream: ReadableStream<Uint8Array> | null;

  constructor(content: Content, headers: HeadersSource | undefined) {
    this.headers =
      headers instanceof VirtualHeaders ? new VirtualHeaders(headers.entries()) : new VirtualHeaders(headers);
    this.stream = content instanceof ReadableStream ? content : null;
    this.bytes = content instanceof ReadableStream ? null : bytesOf(content);
  }

  get body(): ReadableStream<Uint8Array> | null {
    const { bytes } = this;
    if (bytes !== null && bytes.length > 0) this.stream ??= streamOf(bytes);
    return this.stream;
  }

  /** The product releases no reader. */
  get bodyUsed(): boolean {
    return this.stream?.locked === true;
  }

  async bytesRead(): Promise<Uint8Array> {
    if (this.bytes !== null) return this.bytes;
    const chunks: Uint8Array[] = [];
    for await (const chunk of this.stream ?? []) chunks.push(chunk.slice());
    return concatenate(chunks);
  }

  async arrayBuffer(): Promise<ArrayBuffer> {
    return new Uint8Array(await this.bytesRead()).buffer;
  }

  async text(): Promise<string> {
    return decoder.decode(await this.bytesRead());
  }

  async json(): Promise<unknown> {
    return JSON.parse(await this.text());
  }
}

interface RequestOptions {
  readonly method?: string;
  readonly headers?: HeadersSource;
  readonly body?: Content;
  readonly signal?: AbortSignal | null;
}

export class VirtualRequest extends Message {
  readonly url: string;
  readonly method: string;
  readonly signal: AbortSignal;

  constructor(input: string | VirtualRequest, options: RequestOptions = {}) {
    const copied = typeof input === "string" ? undefined : input;
    const { method = copied?.method ?? "GET", headers = copied?.headers, signal = copied?.signal } = options;
    super(options.body ?? copied?.bytes ?? copied?.body ?? null, headers);
    this.url = typeof input === "string" ? input : input.url;
    this.method = method;
    this.signal = signal ?? new AbortController().signal;
  }
}

interface ResponseOptions {
  readonly status?: number;
  readonly headers?: HeadersSource;
  readonly webSocket?: ClientSocket | null;
}

export class VirtualResponse extends Message {
  readonly status: number;
  readonly webSocket: ClientSocket | null;
  /** The request to a Worker that lasts as long as this stream. */
  sender: { onSent(): void; onCancel(): void } | null = null;

  constructor(content: Content = null, { status = 200, headers, webSocket = null }: ResponseOptions = {}) {
    super(content, headers);
    this.status = status;
    this.webSocket = webSocket;
  }

  static json(value: unknown, options: ResponseOptions = {}): VirtualResponse {
    const response = new VirtualResponse(JSON.stringify(value), options);
    if (!response.headers.has("content-type")) response.headers.set("content-type", "application/json");
    return response;
  }

  get ok(): boolean {
    return this.status >= 200 && this.status < 300;
  }
}

const nothing = new Uint8Array(0);

function bytesOf(content: Exclude<Content, ReadableStream>): Uint8Array {
  if (content === null) return nothing;
  if (typeof content === "string") return encoder.encode(content);
  return content instanceof Uint8Array ? content : new Uint8Array(content);
}

function streamOf(bytes: Uint8Array): ReadableStream<Uint8Array> {
  return new ReadableStream({
    start(controller) {
      controller.enqueue(bytes);
      controller.close();
    },
  });
}
