/** A class whose `fetch` reports the request that it gets, and responds as the request says. */

import { DurableObject } from "cloudflare:workers";
import { pause } from "../../../../../src/support/time/time.ts";
import type { BodyPlan, Reading, ResponsePlan } from "./plans.ts";

export interface Env {
  readonly BUCKET: R2Bucket;
}

/** Longer than the move of an empty object, and shorter than it waits. */
export const slowMs = 1500;
const encoder = new TextEncoder();

export function bodyOf({ kind, length }: BodyPlan): BodyInit | null {
  const text = "0123456789abcde".repeat(Math.ceil(length / 15)).slice(0, length);
  const parts = [text.slice(0, length >> 1), "", text.slice(length >> 1)];
  if (kind === "none") return null;
  if (kind === "text") return text;
  if (kind === "bytes") return encoder.encode(text);
  if (kind === "blob") return new Blob([text], { type: "text/csv" });
  if (kind === "fixed") return new Blob([text]).stream().pipeThrough(new FixedLengthStream(length));
  const chunkOf = (part: string): unknown => {
    if (kind === "strings") return part;
    if (kind === "views") return new DataView(encoder.encode(`--${part}`).buffer, 2);
    return kind === "buffers" ? encoder.encode(part).buffer : encoder.encode(part);
  };
  return new ReadableStream({
    async pull(controller) {
      if (kind === "slow") await pause(3);
      const part = parts.shift();
      if (part === undefined) controller.close();
      else controller.enqueue(chunkOf(part) as Uint8Array);
    },
  });
}

/** Each of these reads the body, and a test of its own or one of `readings` calls it. */
const methods = new Set(["constructor", "text", "arrayBuffer", "bytes", "blob", "clone", "json", "formData"]);

/** Returns each member that the runtime's prototypes have. A method that no test calls, or an unknown kind of value, throws. */
export function membersOf(message: Request | Response): Record<string, unknown> {
  const members: Record<string, unknown> = {};
  for (
    let owner = Object.getPrototypeOf(message) as object;
    owner !== Object.prototype;
    owner = Object.getPrototypeOf(owner) as object
  ) {
    // `fetcher` is the deprecated way to send a request on. Only the platform can create one.
    for (const name of Object.getOwnPropertyNames(owner).filter((one) => !methods.has(one) && one !== "fetcher")) {
      const value: unknown = Reflect.get(message, name);
      if (value instanceof Headers) members[name] = [...value];
      else if (value instanceof AbortSignal) members[name] = { aborted: value.aborted };
      else if (value instanceof ReadableStream) members[name] = { locked: value.locked };
      else if (name === "cf" || Object(value) !== value) members[name] = value === undefined ? "undefined" : value;
      else throw new Error(`No test compares the member ${name}.`);
    }
  }
  return members;
}

/** Returns the members before and after reading, and a digest of the body. */
export async function examine(message: Request | Response, reading: Reading, { BUCKET }: Env): Promise<unknown> {
  const before = membersOf(message);
  const copy = reading.endsWith("clone") ? message.clone() : undefined;
  const ofCopy = copy && membersOf(copy);
  const bytes = await read(copy ?? message, reading, BUCKET);
  const content =
    typeof bytes === "string"
      ? bytes
      : [bytes.length, [...new Uint8Array(await crypto.subtle.digest("MD5", bytes))].join()];
  const rest = copy && (await message.bytes()).length;
  return { before, ofCopy, content, rest, bodyUsed: message.bodyUsed };
}

async function read(message: Request | Response, reading: Reading, bucket: R2Bucket): Promise<Uint8Array | string> {
  const body = message.body as ReadableStream<Uint8Array> | null;
  if (reading === "text") return encoder.encode(await message.text());
  if (reading === "arrayBuffer") return new Uint8Array(await message.arrayBuffer());
  if (reading === "blob") return await message.blob().then(({ type, size }) => `${size} bytes of ${type}`);
  if (reading === "bytes" || reading === "clone" || body === null) return await message.bytes();
  if (reading.startsWith("r2")) return await bucket.put("body", body).then((stored) => stored?.etag ?? "", String);
  const chunks: Uint8Array[] = [];
  if (reading === "reader") for await (const chunk of body) chunks.push(chunk);
  else {
    const reader = body.getReader({ mode: "byob" });
    const next = (): Promise<ReadableStreamReadResult<Uint8Array>> => reader.read(new Uint8Array(50_000));
    for (let one = await next(); !one.done; one = await next()) chunks.push(one.value);
  }
  return chunks.every((chunk) => chunk instanceof Uint8Array) ? await new Blob(chunks).bytes() : "other chunks";
}

export class PlainSite extends DurableObject<Env> {
  private readonly seen: unknown[] = [];
  private readonly waiting: (() => void)[] = [];

  /** Waits for so many observations, and returns all. */
  async take(count: number): Promise<unknown[]> {
    while (this.seen.length < count) await new Promise<void>((resolve) => this.waiting.push(resolve));
    return this.seen.splice(0);
  }

  async large(lengths: readonly number[], { waits = false, writes = false } = {}): Promise<Uint8Array[]> {
    if (waits) await pause(1);
    if (writes) this.ctx.storage.kv.put("large", lengths);
    return lengths.map((length) => new Uint8Array(length).fill(7));
  }

  notify(): void {
    void fetch("https://service.test/slow").then(() => this.ctx.storage.kv.put("done", true));
  }

  isDone(): unknown {
    return this.ctx.storage.kv.get("done");
  }

  /** Changes its arguments after each call, before a wrapped class may send it. */
  async ask(): Promise<unknown> {
    const [url, body, headers] = [new URL("https://service.test/b"), new URLSearchParams("a=1"), { "x-a": "1" }];
    const calls = [
      fetch("https://service.test/a"),
      fetch(url, { method: "POST", body, headers }),
      fetch(new Request("https://service.test/c", { method: "PUT", body: "c" }), undefined),
    ];
    [url.pathname, headers["x-a"]] = ["/changed", "2"];
    body.set("a", "2");
    return await Promise.all(calls.map(async (call) => await (await call).json()));
  }

  override async fetch(request: Request): Promise<Response> {
    const { pathname } = new URL(request.url);
    if (request.headers.has("x-status")) return new Response(null, { status: Number(request.headers.get("x-status")) });
    if (pathname === "/json") return Response.json(await request.json());
    if (pathname === "/form") return new Response(await request.formData());
    if (pathname === "/answer") return this.answer();
    if (pathname === "/error") return Response.error();
    if (pathname.startsWith("/open")) return await this.stayOpen(request, pathname);
    const plan = JSON.parse(request.headers.get("x-plan") ?? "") as ResponsePlan;
    this.note(await examine(request, plan.reading, this.env));
    if (plan.waits) await pause(1);
    if (plan.redirect !== null && pathname !== "/next") {
      const [status, isForeign] = plan.redirect;
      return new Response("moved", { status, headers: { location: isForeign ? "https://other.test/next" : "next" } });
    }
    return await responseOf(plan);
  }

  /** Stores something after the end of a slow body. */
  private answer(): Response {
    const { readable, writable } = new TransformStream();
    const writer = writable.getWriter();
    void (async () => {
      await writer.write(encoder.encode("slow "));
      await pause(slowMs);
      await writer.write(encoder.encode("answer"));
      await writer.close();
      this.ctx.storage.kv.put("done", true);
    })();
    return new Response(readable, { headers: { "content-type": "text/plain" } });
  }

  private note(observation: unknown): void {
    this.seen.push(observation);
    for (const wake of this.waiting.splice(0)) wake();
  }

  private async stayOpen({ signal }: Request, pathname: string): Promise<Response> {
    signal.addEventListener("abort", () => {
      this.ctx.storage.kv.put("left", pathname);
      this.note([String(signal.reason), this.ctx.storage.kv.get("left")]);
    });
    this.note("begun");
    if (pathname === "/open/head") await new Promise((resolve) => signal.addEventListener("abort", resolve));
    if (pathname === "/open/complete") return new Response(bodyOf({ kind: "slow", length: 10 }));
    return new Response(new ReadableStream({ start: (controller) => controller.enqueue(encoder.encode("first")) }));
  }
}

async function responseOf({ status, statusText, body: plan, encoding }: ResponsePlan): Promise<Response> {
  const headers = new Headers([
    ["set-cookie", "a=1"],
    ["set-cookie", "b=2"],
    ["x-name", "Zoë"],
  ]);
  if (encoding !== "none") headers.set("content-encoding", encoding.split(" ")[0] ?? "");
  const init = { status, ...(statusText !== undefined && { statusText }), headers, cf: { note: 1 } };
  const body = status === 204 ? null : bodyOf(plan);
  if (encoding !== "gzip by the class" || body === null) return new Response(body, init);
  const zipped = new Blob([bodyOf({ ...plan, kind: "text" }) as string])
    .stream()
    .pipeThrough(new CompressionStream("gzip"));
  return new Response(plan.kind === "bytes" ? await new Response(zipped).bytes() : zipped, {
    ...init,
    encodeBody: "manual",
  });
}
