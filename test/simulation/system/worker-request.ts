/** The life of a request to a Worker, which the platform ends at any await when its caller has left. */

import { limits } from "../../../src/tools/emulator/network/rules.ts";
import { Invocation } from "./invocation.ts";
import type { Timeline } from "./timeline.ts";

export class WorkerRequest extends Invocation {
  override readonly onEnd = new Set<() => void>();
  readonly context = {
    [Symbol.toStringTag]: "ExecutionContext",
    waitUntil: (work: Promise<unknown>) => this.waitUntil(work),
    passThroughOnException: () => {},
  } as unknown as ExecutionContext;
  /** Aborted if the caller leaves or ends, as the signal of a request is with `enable_request_signal`. */
  readonly disconnection = new AbortController();
  private readonly timeline: Timeline;
  /** The owner of its six calls. A request over a binding shares those of its caller. */
  private readonly slots: Invocation;
  private holds = 0;
  private isReleased = false;

  constructor(timeline: Timeline, caller?: WorkerRequest) {
    super();
    this.timeline = timeline;
    this.slots = caller?.slots ?? new Invocation();
    caller?.onEnd.add(() => this.disconnect());
  }

  get hasEnded(): boolean {
    return this.timeline.nowMs >= this.endsAtMs;
  }

  override received(depth: number): () => void {
    return this.slots.received(depth);
  }

  override waitUntil(work: Promise<unknown>): void {
    const { timeline } = this;
    const endIfIdle = (): void => {
      if (this.isReleased && this.holds === 0) this.end();
    };
    const settled = (): void => {
      this.holds -= 1;
      timeline.afterEvent(endIfIdle);
    };
    this.holds += 1;
    work.then(settled, settled);
  }

  disconnect(): void {
    if (!this.isReleased) this.timeline.request.run(this, () => this.disconnection.abort());
    this.release();
  }

  /** Call it when the response is sent or the caller has left. From then on, only `waitUntil` keeps the request alive. */
  release(): void {
    if (this.isReleased) return;
    this.isReleased = true;
    if (this.holds === 0) this.end();
    else this.timeline.after(limits.workAfterResponseMs.value, this.timeline.self, () => this.end());
  }

  /** If the request ends first, the call frees its slot and never settles. */
  override call<Result>(make: (depth: number) => Promise<Result>, signal?: AbortSignal | null): Promise<Result> {
    const { timeline } = this;
    const start = (depth: number): Promise<Result> =>
      new Promise((resolve, reject) => {
        const drop = (): void => reject(new Error("The request has ended."));
        if (this.hasEnded) return drop();
        this.onEnd.add(drop);
        timeline.request.run(this, make, depth).then(resolve, reject);
      });
    return new Promise((resolve, reject) => {
      this.slots.call(start, signal).then(timeline.forRequest(resolve), timeline.forRequest(reject));
    });
  }

  private end(): void {
    if (this.hasEnded) return;
    this.endsAtMs = this.timeline.nowMs;
    for (const ended of this.onEnd) ended();
    this.onEnd.clear();
  }
}
