/**
 * Serves calls of etcd's gRPC API with the store's JSON gateway, without knowing the transport of either.
 *
 * A unary call normally becomes one request, and a stream of watches or of lease renewals becomes a WebSocket. Where
 * clients rely on behaviour of etcd that the gateway lacks, such as health checks, it is added here.
 */

import type { Buffer } from "node:buffer";
import { setTimeout as sleep } from "node:timers/promises";
import type { CallQueue } from "./call-queue.ts";
import type { LeaderMonitor } from "./leader-monitor.ts";
import type { GrpcMethod } from "./methods.ts";
import { snapshotMessages } from "./snapshot.ts";
import {
  connectionLost,
  grpcCode,
  GrpcError,
  hasCode,
  malformedRequest,
  noCredentialsText,
  noLeader,
} from "./status.ts";
import { decodeMessage, encodeMessage, type JsonMessage } from "./transcode.ts";
import { type Caller, parseMessage, parseResult, type Upstream } from "./upstream.ts";
import type { Waiters } from "./waiters.ts";
import { type StreamStarts, WatchStarts } from "./watch-starts.ts";

export interface GrpcCall extends Caller {
  readonly method: GrpcMethod;
  /**
   * Whether the call has the metadata `hasleader`, with which the client asks for an error if the server is cut off
   * from the leader.
   */
  readonly requiresLeader: boolean;
  /** The addresses at which the client reaches proxies. */
  readonly clientUrls: readonly string[];
}

export interface GrpcStream extends GrpcCall {
  readonly requests: AsyncIterable<Uint8Array>;
  /** Resolves when the connection accepts the next message. */
  send(bytes: Buffer): Promise<void>;
}

interface ExchangeState {
  /** The number of requests minus that of responses. */
  unanswered: number;
  hasAllRequests: boolean;
  /** The reason why the requests have ended early. */
  failure?: Error;
}

/** The pause before a failed watch stream ends. etcd's Go client opens the stream again without a pause of its own. */
const resumePauseMs = 200;

/** Serves one connection, and has no state beside its calls in progress. Its methods throw a `GrpcError` for the client. */
export class Translator {
  private readonly upstream: Upstream;
  private readonly leader: LeaderMonitor;
  private readonly waiters: Waiters;
  private readonly queue: CallQueue;
  private readonly watchStarts = new WatchStarts();
  /**
   * The identity of this connection's Lock and Campaign calls in the `CallQueue`, which serves its clients in rotation.
   * They count as a client of their own, so that an Unlock does not wait behind all of them.
   */
  private readonly waitingClient = {};

  constructor(upstream: Upstream, leader: LeaderMonitor, waiters: Waiters, queue: CallQueue) {
    this.upstream = upstream;
    this.leader = leader;
    this.waiters = waiters;
    this.queue = queue;
  }

  async unary(call: GrpcCall, bytes: Uint8Array): Promise<Buffer> {
    const { request, response } = call.method;
    const json = decodeMessage(request, bytes);
    if (call.requiresLeader) await this.leader.require(call);
    return encodeMessage(response, await this.answer(call, json));
  }

  /** Resolves at the regular end of the stream. The transport then aborts the call's signal, which ends all work for it. */
  async stream(call: GrpcStream): Promise<void> {
    const starts = call.method.kind === "watch" ? this.watchStarts.track() : undefined;
    try {
      if (!call.requiresLeader) return await this.relay(call, starts);
      await this.leader.require(call);
      await Promise.race([this.relay(call, starts), this.failWithoutLeader(call)]);
    } finally {
      starts?.ended();
    }
  }

  private async answer(call: GrpcCall, request: JsonMessage): Promise<JsonMessage> {
    const { kind, path } = call.method;
    if (kind === "healthCheck") return await this.checkHealth(call, request);
    await this.watchStarts.untilStarted();
    if (path === "maintenance/status") return await this.status(call);
    if (kind !== "waiting") return await this.queue.run(this, call.signal, () => this.forward(call, request));
    return await this.waiters.wait(this.waitingClient, call, request, (signal) =>
      this.forward({ ...call, signal }, request),
    );
  }

  private async forward(call: GrpcCall, request: JsonMessage): Promise<JsonMessage> {
    const body = await this.upstream.post(`v3/${call.method.path}`, request, call);
    const response = parseMessage(await body.text());
    // Clients continue with the addresses of the members, and the store's own address does not serve gRPC.
    const { member = [], members = [] } = response;
    for (const one of [member, members].flat() as JsonMessage[]) one["clientURLs"] = call.clientUrls;
    return response;
  }

  /**
   * Serves the call Status. etcd 3.5 serves it without credentials, but the store does not. eetcd, a client for Erlang,
   * calls it first, and authenticates only if the response names a leader. So a caller without credentials gets the
   * public version number and a placeholder for the leader. Neither reveals anything about the group or its state.
   */
  private async status(call: GrpcCall): Promise<JsonMessage> {
    try {
      return await this.forward(call, {});
    } catch (error) {
      if (!(error instanceof GrpcError && error.message === noCredentialsText)) throw error;
      const { etcdserver: version } = parseMessage(await (await this.upstream.get("version", call)).text());
      return { header: {}, version, leader: "1" };
    }
  }

  private async failWithoutLeader(call: GrpcCall): Promise<void> {
    for await (const hasLeader of this.leader.changes(call)) if (!hasLeader) throw noLeader();
  }

  private async relay(call: GrpcStream, starts: StreamStarts | undefined): Promise<void> {
    const { kind, response } = call.method;
    try {
      for await (const json of this.responses(call, starts)) await call.send(encodeMessage(response, json));
    } catch (error) {
      if (kind !== "watch" || !hasCode(error, grpcCode.unavailable, grpcCode.resourceExhausted)) throw error;
      // In etcd, a watch outlasts an election and an overload. Its Go client would give the watch up after the store's
      // errors for these, so it gets the error of a lost connection, after which it resumes.
      await sleep(resumePauseMs, undefined, { signal: call.signal });
      throw connectionLost();
    }
  }

  private async *responses(call: GrpcStream, starts: StreamStarts | undefined): AsyncGenerator<JsonMessage, void> {
    const { kind, path } = call.method;
    if (kind === "watch" || kind === "keepAlive") return yield* this.exchange(call, starts);
    const request = await firstRequest(call);
    if (kind === "snapshot") return yield* snapshotMessages(this.upstream, call);
    if (kind === "healthWatch") return yield* this.watchHealth(call, request);
    for await (const line of (await this.upstream.post(`v3/${path}`, request, call)).lines()) yield parseResult(line);
    throw connectionLost();
  }

  /**
   * Passes requests and responses on, and neither waits for the other. After the client's last request a watch continues,
   * and a stream of renewals ends with the last response.
   */
  private async *exchange(call: GrpcStream, starts: StreamStarts | undefined): AsyncGenerator<JsonMessage, void> {
    const { kind, path, request } = call.method;
    const ended = new AbortController();
    call.signal.throwIfAborted();
    call.signal.addEventListener("abort", () => ended.abort(), { once: true });
    const socket = await this.upstream.connect(`v3/${path}`, { token: call.token, signal: ended.signal });
    starts?.connected();
    const state: ExchangeState = {
      unanswered: 0,
      hasAllRequests: false,
    };
    const isComplete = (): boolean => kind === "keepAlive" && state.hasAllRequests && state.unanswered === 0;
    const passRequests = async (): Promise<void> => {
      for await (const bytes of call.requests) {
        state.unanswered += 1;
        const json = decodeMessage(request, bytes);
        starts?.requested(json);
        await socket.send(JSON.stringify(json));
      }
      state.hasAllRequests = true;
      if (isComplete()) ended.abort();
    };
    passRequests().catch((error: unknown) => {
      state.failure = error as Error;
      ended.abort();
    });
    for await (const text of socket.texts) {
      const json = parseResult(text);
      starts?.responded(json);
      yield json;
      state.unanswered -= 1;
      if (isComplete()) return;
    }
    if (!isComplete()) throw state.failure ?? connectionLost();
  }

  /** As in etcd, only the server as a whole has a state. Its name is empty. */
  private async checkHealth(call: GrpcCall, { service = "" }: JsonMessage): Promise<JsonMessage> {
    if (service !== "") throw new GrpcError(grpcCode.notFound, "unknown service");
    return healthOf(await this.leader.hasLeader(call));
  }

  private async *watchHealth(call: GrpcCall, { service = "" }: JsonMessage): AsyncGenerator<JsonMessage, void> {
    if (service !== "") yield { status: "SERVICE_UNKNOWN" };
    else for await (const hasLeader of this.leader.changes(call)) yield healthOf(hasLeader);
  }
}

function healthOf(hasLeader: boolean): JsonMessage {
  return { status: hasLeader ? "SERVING" : "NOT_SERVING" };
}

async function firstRequest({ method, requests }: GrpcStream): Promise<JsonMessage> {
  for await (const bytes of requests) return decodeMessage(method.request, bytes);
  throw malformedRequest("the call has no request");
}
