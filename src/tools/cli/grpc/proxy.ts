/**
 * Serves etcd's gRPC API over HTTP/2, in front of a store.
 *
 * etcd's clients speak gRPC, and the store serves etcd's API only as JSON over HTTP and WebSockets. `raftctl
 * grpc-proxy` runs this server on the clients' machine to bridge the two.
 */

import { once, setMaxListeners } from "node:events";
import type { AddressInfo, Server as Acceptor, Socket } from "node:net";
import type { Duplex } from "node:stream";
import {
  Metadata,
  type sendUnaryData,
  Server,
  ServerCredentials,
  type ServerDuplexStream,
  type ServerUnaryCall,
  type StatusObject,
} from "@grpc/grpc-js";
import { CliError, exitCode, messageOf } from "../exit.ts";
import { CallQueue } from "./call-queue.ts";
import { createAcceptor } from "./connections.ts";
import { createProbeServer } from "./http-probes.ts";
import { HttpUpstream, type UpstreamOptions } from "./http-upstream.ts";
import { LeaderMonitor, type MonitorTiming } from "./leader-monitor.ts";
import { type Certificates, checkListener } from "./listener.ts";
import { type GrpcMethod, grpcMethods, isUnary } from "./methods.ts";
import { grpcCode, GrpcError, serverStopped } from "./status.ts";
import { type GrpcCall, Translator } from "./translator.ts";
import { Waiters } from "./waiters.ts";

export interface GrpcProxyOptions extends UpstreamOptions {
  /** An IP address and a port, such as `127.0.0.1:2379`. Port 0 selects a free one. */
  readonly listen: string;
  /**
   * The files for TLS. Any address other than loopback requires them, including a trusted authority for the
   * certificates of clients.
   */
  readonly certificates?: Certificates | undefined;
  /**
   * The addresses that a list of members reports as the `clientURLs` of every member. The default is the address that
   * the client has called.
   */
  readonly clientUrls?: readonly string[] | undefined;
  readonly leaderTiming?: MonitorTiming;
}

export interface GrpcProxy {
  /** The endpoint for clients, such as `http://127.0.0.1:2379`. */
  readonly url: string;
  /** Ends streams and waiting calls so that their clients resume elsewhere, and gives other calls five seconds to finish. */
  stop(): Promise<void>;
}

const drainMs = 5000;
const serverOptions = {
  // As in etcd: its limit of 1.5 MiB for a request, plus an allowance for gRPC. The store refuses a request between the
  // two sizes, with etcd's text.
  "grpc.max_receive_message_length": 2 * 1024 * 1024,
  // The watches and the waiting locks of a client that has vanished must end.
  "grpc.keepalive_time_ms": 60_000,
  "grpc.enable_channelz": 0,
};

/** Resolves when the proxy listens. Throws a `CliError` if the address or the certificates cannot be used. */
export async function startGrpcProxy(options: GrpcProxyOptions): Promise<GrpcProxy> {
  const proxy = new ProxyServer(options);
  await proxy.listen();
  return proxy;
}

type UnaryCall = ServerUnaryCall<Buffer, Buffer>;
type StreamCall = ServerDuplexStream<Buffer, Buffer>;

class ProxyServer implements GrpcProxy {
  url = "";
  private readonly options: GrpcProxyOptions;
  private readonly servers = new Set<Server>();
  private readonly stopping = new AbortController();
  private readonly upstream: HttpUpstream;
  private readonly leader: LeaderMonitor;
  private readonly waiters: Waiters;
  private readonly queue = new CallQueue();
  private readonly sockets = new Set<Socket>();
  private acceptor: Acceptor | undefined;

  constructor(options: GrpcProxyOptions) {
    const { signal } = this.stopping;
    // Each stream listens to this signal, so turn off Node's warning about too many listeners.
    setMaxListeners(0, signal);
    this.options = options;
    this.upstream = new HttpUpstream(options);
    this.leader = new LeaderMonitor(this.upstream, signal, options.leaderTiming);
    this.waiters = new Waiters(this.upstream, this.queue, signal);
  }

  async listen(): Promise<void> {
    const { listen, certificates } = this.options;
    const { host, port } = checkListener(listen, certificates);
    const probes = createProbeServer(this.upstream, this.leader);
    const acceptor = createAcceptor(certificates, {
      http1: (connection) => probes.emit("connection", connection),
      http2: (connection) => this.serveConnection(connection),
    });
    this.acceptor = acceptor.on("connection", (socket) => {
      this.sockets.add(socket.on("close", () => this.sockets.delete(socket)));
    });
    await once(acceptor.listen(port, host.replace(/[[\]]/g, "")), "listening").catch((error: unknown) => {
      const cause = /\bE[A-Z]{4,}\b/.exec(messageOf(error))?.[0] ?? messageOf(error);
      throw new CliError(`Cannot listen on ${listen}: ${cause}.`, exitCode.usage, "Name another address.");
    });
    acceptor.on("error", (error) => this.options.onProblem?.(`A connection has failed: ${messageOf(error)}`));
    const { port: bound } = acceptor.address() as AddressInfo;
    this.url = `${certificates === undefined ? "http" : "https"}://${host}:${bound}`;
  }

  async stop(): Promise<void> {
    await new Promise<void>((resolve) => {
      const timer = setTimeout(resolve, drainMs);
      this.acceptor?.close(() => resolve(clearTimeout(timer)));
      // `tryShutdown` asks the clients to disconnect. It does not wait for their connections, because the acceptor has
      // accepted them and only injected them into the gRPC servers. So the wait is for the acceptor's callback.
      for (const server of this.servers) server.tryShutdown(() => {});
      this.stopping.abort();
    });
    for (const server of this.servers) server.forceShutdown();
    for (const socket of this.sockets) socket.destroy();
    this.upstream.close();
  }

  /** The library does not say which injected connection a call belongs to, so each connection has its own server. */
  private serveConnection(connection: Duplex): void {
    if (this.stopping.signal.aborted) return void connection.destroy();
    const server = new Server(serverOptions);
    const translator = new Translator(this.upstream, this.leader, this.waiters, this.queue);
    for (const [path, method] of grpcMethods) this.register(server, translator, path, method);
    this.servers.add(server);
    connection.on("close", () => this.servers.delete(server));
    server.createConnectionInjector(ServerCredentials.createInsecure()).injectConnection(connection);
  }

  /**
   * Registers a method with raw bytes as its messages, so that the translator decodes them and reports malformed ones.
   * Each stream is registered as bidirectional, because on the wire a stream of responses is the same with one request
   * or many.
   */
  private register(server: Server, translator: Translator, path: string, method: GrpcMethod): void {
    const unchanged = (bytes: Buffer): Buffer => bytes;
    const unary = (call: UnaryCall, respond: sendUnaryData<Buffer>): void =>
      this.serveUnary(translator, method, call, respond);
    const stream = (call: StreamCall): void => this.serveStream(translator, method, call);
    if (isUnary(method)) server.register(path, unary, unchanged, unchanged, "unary");
    else server.register(path, stream, unchanged, unchanged, "bidi");
  }

  private serveUnary(
    translator: Translator,
    method: GrpcMethod,
    call: UnaryCall,
    respond: sendUnaryData<Buffer>,
  ): void {
    const ended = new AbortController();
    const abort = (): void => ended.abort();
    call.on("cancelled", abort);
    // A waiting call would keep the proxy from exiting, while no client can connect to renew its leases.
    if (method.kind === "waiting") this.stopping.signal.addEventListener("abort", abort);
    if (method.kind === "waiting" && this.stopping.signal.aborted) abort();
    translator
      .unary(this.callOf(method, call, ended.signal), call.request)
      // The library also reports the regular end of a call as a cancellation.
      .finally(() => {
        call.off("cancelled", abort);
        this.stopping.signal.removeEventListener("abort", abort);
      })
      .then(
        (bytes) => respond(null, bytes, trailersOf("")),
        (error: unknown) => respond(this.statusOf(error)),
      );
  }

  private serveStream(translator: Translator, method: GrpcMethod, call: StreamCall): void {
    const ended = new AbortController();
    const end = (error?: unknown): void => {
      if (ended.signal.aborted) return;
      ended.abort();
      // The library sends the status after the messages that were written.
      if (error === undefined) call.end(trailersOf(""));
      else call.emit("error", this.statusOf(error));
    };
    call.on("cancelled", () => ended.abort());
    const stop = (): void => end(serverStopped());
    if (this.stopping.signal.aborted) return stop();
    this.stopping.signal.addEventListener("abort", stop);
    ended.signal.addEventListener("abort", () => this.stopping.signal.removeEventListener("abort", stop));
    const requests = call.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>;
    const send = (bytes: Buffer): Promise<void> => write(call, bytes, ended.signal);
    translator.stream({ ...this.callOf(method, call, ended.signal), requests, send }).then(() => end(), end);
  }

  private callOf(method: GrpcMethod, call: UnaryCall | StreamCall, signal: AbortSignal): GrpcCall {
    const first = (name: string): string | undefined =>
      call.metadata
        .get(name)
        .find((text) => text !== "")
        ?.toString();
    return {
      method,
      signal,
      token: (first("token") ?? first("authorization"))?.replace(/^Bearer +/i, ""),
      requiresLeader: first("hasleader") === "true",
      clientUrls: this.options.clientUrls ?? [this.urlAt(call.getHost())],
    };
  }

  /** Some clients send an authority that is not an address. */
  private urlAt(authority: string): string {
    return /^(?:[\w.-]+|\[[\da-f:]+\]):\d+$/i.test(authority) ? this.url.replace(/\/\/.*/, `//${authority}`) : this.url;
  }

  private statusOf(error: unknown): StatusObject {
    if (error instanceof GrpcError) return wireStatus(error);
    if (this.stopping.signal.aborted) return this.statusOf(serverStopped());
    this.options.onProblem?.(`A call has failed in the proxy: ${messageOf(error)}`);
    return wireStatus(new GrpcError(grpcCode.unknown, "etcdserver: internal error"));
  }
}

function wireStatus({ code, message }: GrpcError): StatusObject {
  return { code, details: "", metadata: trailersOf(message) };
}

/**
 * Replaces the library's text of a status, because eetcd compares its bytes with those of etcd. The library would send "OK" for
 * a success and escape each space. This escapes only what gRPC and HTTP/2 forbid.
 */
function trailersOf(message: string): Metadata {
  const escape = (text: string): string => Buffer.from(text).toHex().replaceAll(/../g, "%$&").toUpperCase();
  const metadata = new Metadata();
  metadata.set("grpc-message", message.replace(/[^ -~]+|%|^ | $/g, escape));
  return metadata;
}

/**
 * Resolves when the connection has taken the message. Rejects when the call has ended, because the library then never calls back.
 * Messages must not be written ahead: they would share a frame of HTTP/2, and eetcd reads one message from each frame.
 */
function write(call: StreamCall, bytes: Buffer, ended: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    ended.throwIfAborted();
    const fail = (): void => reject(ended.reason as Error);
    ended.addEventListener("abort", fail);
    call.write(bytes, () => resolve(ended.removeEventListener("abort", fail)));
  });
}
