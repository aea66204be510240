/** Reaches the store over HTTP and WebSockets. */

import { randomBytes } from "node:crypto";
import { Agent as HttpAgent, type ClientRequest, type IncomingMessage, request as httpRequest } from "node:http";
import { Agent as HttpsAgent, request as httpsRequest } from "node:https";
import { Readable } from "node:stream";
import { linesOf } from "../lines.ts";
import { connectionLost, grpcCode, GrpcError, notConnected } from "./status.ts";
import type { JsonMessage } from "./transcode.ts";
import { type Caller, parseEtcdError, type Upstream, type UpstreamBody, type UpstreamSocket } from "./upstream.ts";
import { StoreSocket } from "./web-socket.ts";

export interface UpstreamOptions {
  /** The address of the deployment. */
  readonly url: string;
  readonly group?: string | undefined;
  /** Sent for clients that have no token of their own. */
  readonly token?: string | undefined;
  /** Sent with each request, such as a service token of Cloudflare Access. */
  readonly headers?: Readonly<Record<string, string>> | undefined;
  /** Called with the cause of a failure for which clients get only one of etcd's texts. */
  readonly onProblem?: ((sentence: string) => void) | undefined;
}

/** workerd closes a connection that is idle for 5 seconds. A write that meets this moment would be in doubt. */
const idleMs = 4000;
const handshakeTimeoutMs = 15_000;

/** Uses `node:http`, because `fetch` gives up a lock after five minutes and cannot tell whether a request was sent. */
export class HttpUpstream implements Upstream {
  private readonly options: UpstreamOptions;
  private readonly base: string;
  private readonly isSecure: boolean;
  private readonly agent: HttpAgent;

  constructor(options: UpstreamOptions) {
    const { url, group = "default" } = options;
    this.options = options;
    this.base = `${url.replace(/\/$/, "")}/v1/groups/${encodeURIComponent(group)}`;
    this.isSecure = url.startsWith("https:");
    this.agent = new (this.isSecure ? HttpsAgent : HttpAgent)({ keepAlive: true, timeout: idleMs });
  }

  get(path: string, caller: Caller): Promise<UpstreamBody> {
    return this.responseTo(this.open("GET", path, caller, {}).end(), caller);
  }

  post(path: string, json: JsonMessage, caller: Caller): Promise<UpstreamBody> {
    const request = this.open("POST", path, caller, { "content-type": "application/json" });
    return this.responseTo(request.end(JSON.stringify(json)), caller);
  }

  connect(path: string, caller: Caller): Promise<UpstreamSocket> {
    const request = this.open("GET", path, caller, {
      connection: "Upgrade",
      upgrade: "websocket",
      "sec-websocket-version": "13",
      "sec-websocket-key": randomBytes(16).toString("base64"),
    });
    const timer = setTimeout(() => request.destroy(new Error("it did not respond in time")), handshakeTimeoutMs);
    return new Promise<UpstreamSocket>((resolve, reject) => {
      request.on("upgrade", (_, connection, head) => resolve(new StoreSocket(connection, head, caller.signal)));
      this.responseTo(request.end(), caller).then(
        () => reject(this.problem("opens no WebSocket", notConnected())),
        reject,
      );
    }).finally(() => clearTimeout(timer));
  }

  close(): void {
    this.agent.destroy();
  }

  private open(method: string, path: string, caller: Caller, own: Readonly<Record<string, string>>): ClientRequest {
    const token = caller.token ?? this.options.token ?? "";
    const headers = { ...this.options.headers, ...own, ...(token !== "" && { authorization: `Bearer ${token}` }) };
    const options = { method, headers, agent: this.agent, signal: caller.signal };
    return (this.isSecure ? httpsRequest : httpRequest)(`${this.base}/${path}`, options);
  }

  private async responseTo(request: ClientRequest, caller: Caller): Promise<UpstreamBody> {
    let isConnected = false;
    request.on("socket", (socket) => {
      if (request.reusedSocket) isConnected = true;
      else socket.once(this.isSecure ? "secureConnect" : "connect", () => (isConnected = true));
    });
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      request.on("response", resolve).on("error", (error: NodeJS.ErrnoException) => {
        const status = isConnected ? connectionLost() : notConnected();
        reject(
          caller.signal.aborted ? status : this.problem(`cannot be reached: ${error.code ?? error.message}`, status),
        );
      });
    });
    const isPage = response.headers["content-type"]?.startsWith("text/html") === true;
    if (response.statusCode === 200 && !isPage) return { text: () => textOf(response), lines: () => lines(response) };
    throw parseEtcdError(await textOf(response)) ?? this.foreignError(request, response);
  }

  /** For a response that is not from etcd's API. A proxy in front of the store can fail after it has passed a write on. */
  private foreignError({ path }: ClientRequest, { statusCode = 0 }: IncomingMessage): GrpcError {
    const isDenied = statusCode === 401 || statusCode === 403;
    const denied = new GrpcError(grpcCode.permissionDenied, "etcdserver: permission denied");
    // The routes of the HTTP API have errors of their own.
    if (isDenied && !path.includes("/v3/")) return denied;
    return this.problem(
      `responded with status ${statusCode}, and not as etcd's API does`,
      isDenied ? denied : connectionLost(),
    );
  }

  private problem(predicate: string, error: GrpcError): GrpcError {
    this.options.onProblem?.(`${this.options.url} ${predicate}.`);
    return error;
  }
}

function textOf(response: IncomingMessage): Promise<string> {
  return new Promise<Buffer[]>((resolve, reject) => {
    const chunks: Buffer[] = [];
    response.on("data", (chunk: Buffer) => chunks.push(chunk));
    response.on("end", () => resolve(chunks)).on("error", () => reject(connectionLost()));
  }).then((chunks) => Buffer.concat(chunks).toString());
}

async function* lines(response: IncomingMessage): AsyncGenerator<string, void> {
  // Without a strategy, the stream would count chunks against a limit that is meant for bytes.
  const body = Readable.toWeb(response, { strategy: { highWaterMark: 1 } });
  try {
    // The types of Node, the web and Workers each declare a ReadableStream of their own.
    yield* linesOf(new Response(body as never));
  } catch {
    throw connectionLost();
  }
}
