/** A stand-in for one namespace of Cloudflare's REST API, written from the API's documentation. */

import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { Buffer } from "../tools/cli/grpc/node-buffer.ts";

export interface Pair {
  readonly value: string | Uint8Array;
  readonly metadata?: unknown;
  readonly expiration?: number | undefined;
}

type BulkPair = Pair & {
  readonly key: string;
  readonly value: string;
  readonly base64?: boolean;
  readonly expiration_ttl?: number;
};

const root = "/accounts/account/storage/kv/namespaces/namespace/";
const ok = (result: unknown, page?: object): Response =>
  Response.json({ success: true, errors: [], result, result_info: page });
export const refusal = (status: number, message: string, code?: number): Response =>
  Response.json({ success: false, errors: [{ code, message }], result: null }, { status });
export const inSeconds = (seconds: number): number => Math.floor(Date.now() / 1000) + seconds;

export class CloudflareKv {
  readonly pairs = new Map<string, Pair>();
  /** While it is set, values come from here. Lists stay current. */
  cache: ReadonlyMap<string, Pair> | undefined;
  readonly requests: string[] = [];
  /** The documentation says only that a bulk read does not support binary values. */
  binary: "replaced" | "null" | "refused" = "replaced";
  intercept: ((path: string) => Response | undefined) | undefined;
  private readonly server = createServer((request, response) => {
    void text(request).then(async (body) => {
      const isAllowed = request.headers.authorization === "Bearer secret";
      const reply = isAllowed
        ? this.answer(request.method ?? "", new URL(request.url ?? "", "http://localhost"), body)
        : refusal(403, "Authentication error");
      return response
        .writeHead(reply.status, Object.fromEntries(reply.headers))
        .end(Buffer.from(await reply.arrayBuffer()));
    });
  });

  /** Returns the variables for raftctl. */
  async start(): Promise<Record<string, string>> {
    await new Promise<void>((resolve) => void this.server.listen(0, "127.0.0.1", resolve));
    const url = `http://127.0.0.1:${(this.server.address() as AddressInfo).port}`;
    return { CLOUDFLARE_API_BASE_URL: url, CLOUDFLARE_ACCOUNT_ID: "account", CLOUDFLARE_API_TOKEN: "secret" };
  }

  stop(): void {
    this.server.close().closeAllConnections();
  }

  private answer(method: string, { pathname, searchParams }: URL, body: string): Response {
    if (!pathname.startsWith(root)) return refusal(404, "namespace not found");
    const path = `${method} ${pathname.slice(root.length)}`;
    this.requests.push(path);
    const intercepted = this.intercept?.(path);
    if (intercepted !== undefined) return intercepted;
    if (path === "GET keys") return this.list(Number(searchParams.get("limit")), searchParams.get("cursor"));
    if (path === "POST bulk/get") return this.getMany((JSON.parse(body) as { keys: string[] }).keys);
    if (path === "PUT bulk") return this.putMany(JSON.parse(body) as BulkPair[]);
    if (path === "POST bulk/delete") {
      for (const name of JSON.parse(body) as string[]) this.pairs.delete(name);
      return ok({ unsuccessful_keys: [] });
    }
    const [, part, name = ""] = /^GET (values|metadata)\/([^/]+)$/.exec(path) ?? [];
    const pair = this.get(decodeURIComponent(name));
    if (pair === undefined) return refusal(404, "key not found");
    if (part === "metadata") return ok(pair.metadata);
    return new Response(Buffer.from(pair.value), {
      headers: pair.expiration === undefined ? {} : { expiration: `${pair.expiration}` },
    });
  }

  private get(name: string, pairs = this.cache ?? this.pairs): Pair | undefined {
    const pair = pairs.get(name);
    return (pair?.expiration ?? Infinity) > inSeconds(0) ? pair : undefined;
  }

  /** Expired keys take up room, so a page can be empty. */
  private list(limit: number, cursor: string | null): Response {
    if (limit < 10 || limit > 1000) return refusal(400, "invalid limit");
    const from = Number(cursor?.split("+")[1] ?? 0);
    const names = [...this.pairs.keys()].sort().slice(from, from + limit);
    const keys = names
      .filter((name) => this.get(name, this.pairs))
      .map((name) => ({ name, ...this.pairs.get(name), value: undefined }));
    return ok(keys, { count: keys.length, cursor: from + limit < this.pairs.size ? `at+${from + limit}` : "" });
  }

  private getMany(names: readonly string[]): Response {
    if (names.length > 100 || names.some((name) => Buffer.byteLength(name) > 512)) return refusal(400, "invalid keys");
    if (names.reduce((sum, name) => sum + (this.get(name)?.value.length ?? 0), 0) > 25e6) {
      return refusal(413, "too large");
    }
    if (this.binary === "refused" && names.some((name) => typeof this.get(name)?.value === "object")) {
      return refusal(400, "not text");
    }
    const values = names.map((name) => {
      const pair = this.get(name);
      if (pair === undefined || (this.binary === "null" && typeof pair.value === "object")) {
        return [name, null] as const;
      }
      return [name, { metadata: null, ...pair, value: new TextDecoder().decode(Buffer.from(pair.value)) }] as const;
    });
    return ok({ values: Object.fromEntries(values) });
  }

  private putMany(pairs: readonly BulkPair[]): Response {
    for (const { key, value, base64, metadata, expiration, expiration_ttl: ttl } of pairs) {
      if ((ttl ?? (expiration ?? Infinity) - inSeconds(0)) < 60) return refusal(400, "invalid expiration");
      this.pairs.set(key, {
        value: base64 === true ? Buffer.from(value, "base64") : value,
        metadata,
        expiration: ttl === undefined ? expiration : inSeconds(ttl),
      });
    }
    return ok({ unsuccessful_keys: [] });
  }
}
