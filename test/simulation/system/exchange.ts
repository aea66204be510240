/** One call over the simulated network: the request, the response, and the errors when either side ends. */

import { VirtualRequest, type VirtualResponse } from "./http.ts";
import type { Network } from "./network.ts";
import { sendStream } from "./stream.ts";
import type { Actor, Timeline } from "./timeline.ts";

/** An instance that serves requests. */
export interface Server {
  readonly actor: Actor;
  /** Called when the instance ends, which breaks the requests that it serves. */
  readonly onEnd: Set<() => void>;
  /** Has the methods that an RPC can call. */
  readonly object?: object;
  /** @param depth the number of requests in its chain */
  serve(request: VirtualRequest, depth: number): Promise<VirtualResponse>;
}

/** An address. The instance behind it may change until a request arrives. */
export interface Callee {
  readonly name: string;
  /** Returns the current instance. Throws a `PlatformError` if there is none. */
  receive(): Server;
}

/** An error that the platform throws to a caller. */
export class PlatformError extends Error {
  readonly remote = true;
  readonly retryable = true;
}

export function connectionLost(): PlatformError {
  return new PlatformError("Network connection lost.");
}

/** The time, the network and the trace of a run. */
export interface Runtime {
  readonly timeline: Timeline;
  readonly network: Network;
  note(actor: string, what: string): void;
}

export interface Call {
  readonly from: string;
  readonly callee: Callee;
  /** A short name of the request, for rules and traces. */
  readonly what: string;
  readonly url: string;
  readonly init: ConstructorParameters<typeof VirtualRequest>[1] & object;
  /** When the caller gets an error for a message that the network loses in silence. Default: never. */
  readonly breaksAfterMs?: number;
}

/** Makes a call for the current actor. */
export function exchange(runtime: Runtime, call: Call): Promise<VirtualResponse> {
  const { current, request } = runtime.timeline;
  const invocation = current.network?.invocation ?? request.getStore();
  if (invocation === undefined) return send(runtime, call, current, 1);
  return invocation.call((depth) => send(runtime, call, current, depth), call.init.signal);
}

/** Makes a call that needs none of its caller's connections. */
export function send(
  runtime: Runtime,
  { from, callee, what, url, init, breaksAfterMs }: Call,
  caller: Actor,
  depth: number,
): Promise<VirtualResponse> {
  const { timeline, network } = runtime;
  const to = callee.name;
  const { signal, ...sent } = init;
  const gone = new AbortController();
  const { promise, ...settle } = Promise.withResolvers<VirtualResponse>();
  const [resolve, reject] = [timeline.forRequest(settle.resolve), timeline.forRequest(settle.reject)];
  const invocation = timeline.request.getStore();
  const onCancel = (close: () => void): void => {
    if (invocation?.onEnd === undefined) return;
    if (timeline.nowMs >= invocation.endsAtMs) close();
    else invocation.onEnd.add(close);
  };
  const hangUp = (): void => {
    const delivery = network.deliveryOf({ from, to, what: "abort", way: "request" });
    if (delivery.kind === "arrives") timeline.after(delivery.afterMs, timeline.self, () => gone.abort());
  };
  const fail = (error: Error, afterMs = network.latencyOf(to, from)): void => {
    timeline.after(afterMs, caller, () => reject(error));
  };
  const lose = (noticedAfterMs: number | null): void => {
    const afterMs = noticedAfterMs ?? breaksAfterMs;
    if (afterMs !== undefined) fail(connectionLost(), afterMs);
  };
  const answer = (server: Server, response: VirtualResponse): void => {
    const delivery = network.deliveryOf({ from: to, to: from, what, way: "answer" });
    runtime.note(
      to,
      `answers ${what} of ${from}: ${response.status}${delivery.kind === "lost" ? ", which gets lost" : ""}`,
    );
    response.webSocket?.connect(runtime, { isolate: from, object: to });
    if (delivery.kind === "lost") {
      response.webSocket?.breakOff();
      return lose(delivery.noticedAfterMs);
    }
    invocation?.onEnd?.delete(hangUp);
    onCancel(() => response.webSocket?.close());
    const arriving =
      response.bytes === null
        ? sendStream(runtime, { from: to, to: from, caller, server, response, onCancel })
        : response;
    const isLost = network.hold(to);
    timeline.after(delivery.afterMs, caller, () => (isLost() ? reject(connectionLost()) : resolve(arriving)));
  };
  const arrive = (): void => {
    const server = received(callee);
    if (server instanceof PlatformError) return fail(server);
    timeline.current = server.actor;
    runtime.note(to, `takes ${what} of ${from}`);
    const lost = (): void => fail(connectionLost());
    server.onEnd.add(lost);
    const request = new VirtualRequest(url, { ...sent, signal: gone.signal });
    void server.serve(request, depth).then(
      (response) => {
        if (server.onEnd.delete(lost)) answer(server, response);
      },
      (error: unknown) => {
        if (server.onEnd.delete(lost)) fail(new PlatformError(error instanceof Error ? error.message : String(error)));
      },
    );
  };
  signal?.addEventListener("abort", () => {
    reject(signal.reason as Error);
    hangUp();
  });
  onCancel(hangUp);
  const bytes = init.body instanceof Uint8Array ? init.body.length : 0;
  const delivery = network.deliveryOf({ from, to, what, way: "request", bytes });
  if (delivery.kind === "arrives") {
    const isLost = network.hold(from);
    timeline.after(delivery.afterMs, timeline.self, () => isLost() || arrive());
    const { givenUpAfterMs = null } = delivery;
    if (givenUpAfterMs !== null) fail(connectionLost(), givenUpAfterMs);
  } else {
    runtime.note(from, `sends ${what} to ${to}, which gets lost`);
    lose(delivery.noticedAfterMs);
  }
  return promise;
}

function received(callee: Callee): Server | PlatformError {
  try {
    return callee.receive();
  } catch (error) {
    if (error instanceof PlatformError) return error;
    throw error;
  }
}
