/** What Cloudflare's network limits for an object, or for one request to the Worker: its calls, their depth, and its time. */

import { limits, platformError } from "../../../src/tools/emulator/network/rules.ts";

export class Invocation {
  /** From then on, its timers and the responses to its calls are dropped. */
  endsAtMs = Number.POSITIVE_INFINITY;
  /** Called if the platform cancels it, which closes its calls, streams and WebSockets. Missing if that never happens. */
  readonly onEnd?: Set<() => void>;
  /** The oldest first. The newest one stays after its response, until another one comes. */
  private requests: { readonly depth: number; isAnswered: boolean }[] = [];
  private calls = 0;
  private readonly queue = new Set<() => void>();

  /** Returns a function to call at the response. */
  received(depth: number): () => void {
    const request = { depth, isAnswered: false };
    this.requests = [...this.requests.filter(({ isAnswered }) => !isAnswered), request];
    return () => {
      request.isAnswered = true;
      if (this.requests.at(-1) !== request) this.requests = this.requests.filter((other) => other !== request);
    };
  }

  /** Only a request that can be canceled needs to be held. */
  waitUntil(_work: Promise<unknown>): void {}

  /** Makes a call as soon as the platform allows it. `make` gets the call's depth. */
  call<Result>(make: (depth: number) => Promise<Result>, signal?: AbortSignal | null): Promise<Result> {
    const depth = (this.requests.at(-1)?.depth ?? 0) + 1;
    if (depth > limits.depth.value) return Promise.reject(platformError("depth"));
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted();
      const start = (): void => {
        this.queue.delete(start);
        this.calls += 1;
        make(depth).finally(this.ended).then(resolve, reject);
      };
      if (this.calls < limits.callsAtOnce.value) return start();
      this.queue.add(start);
      signal?.addEventListener("abort", () => {
        if (this.queue.delete(start)) reject(signal.reason as Error);
      });
    });
  }

  private readonly ended = (): void => {
    this.calls -= 1;
    const [next] = this.queue;
    next?.();
  };
}
