/**
 * Delays the messages of one call: its request, its response, and what follows in a stream or a WebSocket.
 *
 * A message leaves when its sender's writes count as durable, and then takes the time for the distance between the two
 * regions and for its size. A "sick" region adds a random delay, and a "hanging" one lets nothing through until the
 * fault ends.
 */

import { realTime, sleepUntil } from "./real-time.ts";
import { drawOneWayMs, roundTripMs, sickness, transferMs } from "./rules.ts";
import { type Site, world } from "./world.ts";

/** How much of a body may be under way. Beyond it, the sender has to wait. */
const windowBytes = 1024 * 1024;
/** How often a delayed message checks whether its region still hangs. */
const hangCheckMs = 200;

/** One direction of a call. Its messages arrive in order. */
export class Route {
  private readonly from: Site;
  private readonly to: Site;
  private readonly exposed: readonly Site[];
  private readonly latencyMs: number;
  private sentBytes = 0;
  private lastArrivalMs = 0;

  /** @param exposed the ends of the call that are affected by the faults of their regions */
  constructor(from: Site, to: Site, exposed: readonly Site[]) {
    this.from = from;
    this.to = to;
    this.exposed = exposed;
    this.latencyMs = drawOneWayMs(from.region, to.region, 0, Math.random);
  }

  /** Sends a message now, behind the sender's output gate. Returns the real time of its arrival. */
  send(bytes: number): number {
    const routeMs = roundTripMs(this.from.region, this.to.region);
    const sizeMs = transferMs(this.sentBytes + bytes, routeMs) - transferMs(this.sentBytes, routeMs);
    const sickMs = world.suffers("sick", ...this.exposed) ? Math.random() * sickness.addedMs.value : 0;
    const leavesMs = Math.max(realTime.nowMs(), this.from.durableAtMs);
    this.sentBytes += bytes;
    this.lastArrivalMs = Math.max(this.lastArrivalMs, leavesMs + this.latencyMs + sickMs) + sizeMs;
    return this.lastArrivalMs;
  }

  /** Waits for the arrival of a message of an open connection. A hanging region delays it, but does not lose it. */
  async arrival(arrivalMs: number, signal?: RequestInit["signal"]): Promise<void> {
    await sleepUntil(arrivalMs);
    while (world.suffers("hanging", ...this.exposed)) {
      signal?.throwIfAborted();
      await sleepUntil(realTime.nowMs() + hangCheckMs);
    }
    signal?.throwIfAborted();
  }
}

/** The same response, with a body or a socket whose messages take their time. The signal of the call ends the body. */
export function delayContent(response: Response, back: Route, forth: Route, signal: RequestInit["signal"]): Response {
  const { status, headers, webSocket, body } = response;
  if (webSocket) return new Response(null, { status, headers, webSocket: delaySocket(webSocket, back, forth) });
  return body === null ? response : new Response(delayBody(body as ReadableStream<Uint8Array>, back, signal), response);
}

interface SentChunk {
  /** Undefined at the end of the body. */
  readonly chunk: Uint8Array | undefined;
  readonly arrivalMs: number;
}

function delayBody(body: ReadableStream<Uint8Array>, route: Route, signal: RequestInit["signal"]): ReadableStream {
  const source = body.getReader();
  const sent = new ReadableStream<SentChunk>(
    {
      pull: async (controller) => {
        const { value: chunk } = await source.read();
        controller.enqueue({ chunk, arrivalMs: route.send(chunk?.length ?? 0) });
        if (chunk === undefined) controller.close();
      },
      cancel: (reason) => source.cancel(reason),
    },
    // workerd never delivers an item of size 0 that is alone in its queue (2026-12).
    { highWaterMark: windowBytes, size: ({ chunk }) => chunk?.length ?? 1 },
  ).getReader();
  return new ReadableStream({
    type: "bytes",
    pull: async (controller) => {
      const { value } = await sent.read();
      if (value === undefined) return;
      await route.arrival(value.arrivalMs, signal);
      if (value.chunk !== undefined) return controller.enqueue(value.chunk);
      controller.close();
      controller.byobRequest?.respond(0);
    },
    cancel: (reason) => sent.cancel(reason),
  });
}

function delaySocket(far: WebSocket, back: Route, forth: Route): WebSocket {
  const { 0: returned, 1: near } = new WebSocketPair();
  relay(far, near, back);
  relay(near, far, forth);
  return returned;
}

/** These codes only report how a socket has ended, and cannot be sent. */
const unsendableCodes: ReadonlySet<number> = new Set([1005, 1006]);

const maxHeapLength = 16 * 1024;
const decoder = new TextDecoder("utf-8", { fatal: false, ignoreBOM: true });

function relay(from: WebSocket, to: WebSocket, route: Route): void {
  // The delayed messages use the same heap as the emulated Worker. To save memory, they wait in one queue instead of
  // each having its own promises.
  const queue: { readonly arrivalMs: number; readonly deliver: () => void }[] = [];
  const drain = async (): Promise<void> => {
    for (let [next] = queue; next !== undefined; [next] = queue) {
      await route
        .arrival(next.arrivalMs)
        .then(next.deliver)
        // The other side has closed meanwhile.
        .catch(() => undefined);
      queue.shift();
    }
  };
  const pass = (bytes: number, deliver: () => void): void => {
    if (queue.push({ arrivalMs: route.send(bytes), deliver }) === 1) void drain();
  };
  from.binaryType = "arraybuffer";
  from.addEventListener("message", ({ data }: { data: string | ArrayBuffer }) => {
    const length = typeof data === "string" ? data.length : data.byteLength;
    // On a real network, a message in transit takes no space in the Worker's heap. So a long text waits as bytes, which
    // are outside the heap.
    const kept = typeof data === "string" && length > maxHeapLength ? new TextEncoder().encode(data) : data;
    pass(length, () => to.send(kept instanceof Uint8Array ? decoder.decode(kept) : kept));
  });
  from.addEventListener("close", ({ code, reason }) => {
    pass(0, () => to.close(unsendableCodes.has(code) ? 1001 : code, reason));
  });
  from.addEventListener("error", () => pass(0, () => to.close(1011)));
  from.accept();
}
