/** Sends the body of a response as a stream over the simulated network. */

import type { Runtime, Server } from "./exchange.ts";
import { VirtualResponse } from "./http.ts";
import type { Actor } from "./timeline.ts";

interface Streamed {
  readonly from: string;
  readonly to: string;
  readonly caller: Actor;
  readonly server: Server;
  readonly response: VirtualResponse;
  /** Registers work for the moment at which the platform cancels the request that reads. */
  readonly onCancel: (close: () => void) => void;
}

/** Returns the response at the reader. */
export function sendStream(
  runtime: Runtime,
  { from, to, caller, server, response, onCancel }: Streamed,
): VirtualResponse {
  const { timeline, network } = runtime;
  const reader = (response.body as ReadableStream<Uint8Array>).getReader();
  let arrivesAtMs = 0;
  let over = false;
  let isCanceled = false;
  /** A silent partition loses a chunk and all later ones. */
  let stalled = false;
  /** Lets the object become idle. */
  let release = (): void => {};
  let breakOff = (): void => {};
  const deliver = (run: () => void): void => {
    stalled ||= network.isCut(from, to);
    if (stalled) return;
    arrivesAtMs = Math.max(arrivesAtMs, timeline.nowMs + network.latencyOf(from, to));
    const isLost = network.hold(from);
    timeline.at(arrivesAtMs, caller, () => {
      if (!isCanceled) (isLost() ? breakOff : run)();
    });
  };
  const cancel = (): void => {
    isCanceled = true;
    if (over) return;
    over = true;
    release();
    const delivery = network.deliveryOf({ from: to, to: from, what: "cancel", way: "request" });
    if (delivery.kind !== "arrives") return;
    timeline.after(delivery.afterMs, server.actor, () => {
      response.sender?.onCancel();
      void reader.cancel();
    });
  };
  const body = new ReadableStream<Uint8Array>(
    {
      start(controller) {
        const finish = (how: () => void): void => {
          if (over) return;
          over = true;
          server.onEnd.delete(broken);
          network.streams.delete(broken);
          response.sender?.onSent();
          deliver(how);
        };
        breakOff = () => {
          isCanceled = true;
          controller.error(new Error("Network connection lost."));
        };
        const broken = (): void => finish(breakOff);
        const pump = async (): Promise<void> => {
          for (;;) {
            const { done, value } = await reader.read();
            if (over) return;
            if (done) return finish(() => controller.close());
            deliver(() => controller.enqueue(value));
          }
        };
        server.onEnd.add(broken);
        release = () => void server.onEnd.delete(broken);
        network.streams.set(broken, { from, to });
        pump().catch(broken);
      },
      cancel,
    },
    { highWaterMark: Number.POSITIVE_INFINITY },
  );
  onCancel(cancel);
  return new VirtualResponse(body, { status: response.status, headers: response.headers });
}
