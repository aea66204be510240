/**
 * Reaches the store over HTTP and WebSockets.
 *
 * An error of the store is passed on as a `GrpcError`. A failed connection becomes one too, with a text that etcd's
 * clients know. It matters which text: a client may repeat a write that was never sent, but not one whose connection
 * was lost after sending.
 */

import { type Agent, type ClientRequest, type IncomingMessage, request as httpRequest } from "node:http";
import { request as httpsRequest } from "node:https";
import { Readable } from "node:stream";
import type { SecureContextOptions } from "node:tls";
import { WebSocket } from "ws";
import manifest from "../../../../package.json" with { type: "json" };
import { linesOf } from "../lines.ts";
import { type HttpProxy, proxyFor } from "../network/proxy.ts";
import { agentFor } from "../network/tunnel.ts";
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
  readonly tls?: SecureContextOptions | undefined;
  /** Receives the actual cause of a failure when the client gets only one of etcd's standard error messages. */
  readonly onProblem?: ((message: string) => void) | undefined;
}

/**
 * An idle connection is closed after this time. workerd closes it after 5 seconds, and a write that is sent at that
 * moment would fail with an unknown outcome.
 */
const idleMs = 4000;
const handshakeTimeoutMs = 15_000;
/** A message may have any size, and a socket that the store has closed ends at once. */
const socketOptions = { perMessageDeflate: false, maxPayload: 0, closeTimeout: 0 };

/**
 * Uses `node:http` instead of `fetch`, which stops waiting for a lock after five minutes, and does not report whether a
 * failed request was sent.
 */
export class HttpUpstream implements Upstream {
  private readonly options: UpstreamOptions;
  private readonly base: string;
  private readonly isSecure: boolean;
  private readonly agent: Agent;
  private readonly proxy: HttpProxy | undefined;

  constructor(options: UpstreamOptions) {
    const { url, group = "default" } = options;
    this.options = options;
    this.base = `${url.replace(/\/$/, "")}/v1/groups/${encodeURIComponent(group)}`;
    this.isSecure = url.startsWith("https:");
    this.agent = agentFor(new URL(url), { keepAlive: true, timeout: idleMs }, options.tls);
    this.proxy = proxyFor(new URL(url));
  }

  get(path: string, caller: Caller): Promise<UpstreamBody> {
    return this.responseTo(this.open("GET", path, caller, {}).end(), caller);
  }

  post(path: string, json: JsonMessage, caller: Caller): Promise<UpstreamBody> {
    const request = this.open("POST", path, caller, { "content-type": "application/json" });
    return this.responseTo(request.end(JSON.stringify(json)), caller);
  }

  connect(path: string, caller: Caller): Promise<UpstreamSocket> {
    let timer: NodeJS.Timeout | undefined;
    return new Promise<UpstreamSocket>((resolve, reject) => {
      const refuse = (): void => reject(this.problem("opens no WebSocket", notConnected()));
      const finishRequest = (request: ClientRequest): void => {
        timer = setTimeout(() => request.destroy(new Error("it did not respond in time")), handshakeTimeoutMs);
        this.responseTo(request.end(), caller).then(refuse, reject);
      };
      const socket = new WebSocket(`${this.base}/${path}`, {
        ...this.optionsOf(caller, {}),
        ...socketOptions,
        finishRequest,
      });
      // Until the upgrade, `responseTo` reports each failure.
      socket.on("error", () => {}).on("unexpected-response", () => {});
      socket.on("upgrade", ({ socket: connection }) => {
        socket
          .on("error", refuse)
          .on("open", () => resolve(new StoreSocket(socket.off("error", refuse), connection, caller.signal)));
      });
    }).finally(() => clearTimeout(timer));
  }

  close(): void {
    this.agent.destroy();
  }

  private open(method: string, path: string, caller: Caller, own: Readonly<Record<string, string>>): ClientRequest {
    return (this.isSecure ? httpsRequest : httpRequest)(`${this.base}/${path}`, {
      method,
      ...this.optionsOf(caller, own),
    });
  }

  private optionsOf(caller: Caller, own: Readonly<Record<string, string>>) {
    const token = caller.token ?? this.options.token ?? "";
    // The Browser Integrity Check of a zone refuses requests without a user agent.
    const headers = {
      "user-agent": `raftctl/${manifest.version}`,
      ...this.options.headers,
      ...own,
      ...(token !== "" && { authorization: `Bearer ${token}` }),
    };
    return { headers, agent: this.agent, signal: caller.signal };
  }

  private async responseTo(request: ClientRequest, caller: Caller): Promise<UpstreamBody> {
    let isConnected = false;
    request.on("socket", (socket) => {
      // Through an HTTP proxy, a request gets its socket only after the tunnel is open, so there is no event to wait
      // for.
      if (request.reusedSocket || this.proxy !== undefined) isConnected = true;
      else socket.once(this.isSecure ? "secureConnect" : "connect", () => (isConnected = true));
    });
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      request.on("response", resolve).on("error", (error: NodeJS.ErrnoException) => {
        const status = isConnected ? connectionLost() : notConnected();
        const cause = this.proxy === undefined ? (error.code ?? error.message) : `${this.proxy.name}: ${error.message}`;
        reject(caller.signal.aborted ? status : this.problem(`cannot be reached: ${cause}`, status));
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
