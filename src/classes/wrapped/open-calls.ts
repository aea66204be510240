/**
 * Hands the late result or the streamed body of a call to its caller, which collects it from the node that runs the
 * call.
 *
 * Take this method of a user's class:
 *
 *     async nextMessage() {
 *       return await new Promise((resolve) => this.listeners.push(resolve));
 *     }
 *
 * Its command ends at the first wait, and returns a claim. When a message arrives, the result therefore needs a request
 * of its own. Two things can go wrong meanwhile. The caller can disappear, and its call would stay in the node's memory
 * for good. Or the node can be cut off and replaced, so that messages reach only the new leader, and the caller would
 * wait for good.
 *
 * So the node keeps each open call under its claim, and checks them all every few seconds. It drops a call whose caller
 * has stopped asking for it. It also checks that it still leads, and the open calls of an instance that ends fail as
 * interrupted.
 */

import { abortsRequests } from "../../support/platform/observed.ts";
import { callIdBytes, encodeResult, nameOfCall } from "../codec/call-codec.ts";
import { type Claim, interrupted, patienceHeader } from "../codec/claim.ts";
import type { BodySource } from "../codec/body.ts";
import { outsideRuns } from "../sandbox/late-code.ts";
import type { InstanceGates } from "./instance-gates.ts";

/**
 * How often the node checks its open calls, and that it still leads. An idle leader that is cut off would otherwise
 * never learn of its successor, and its callers would wait for good.
 */
const checkEveryMs = 5000;
/**
 * A caller counts as gone if its next request is late by this many checks. A result or a body that is ready is kept for
 * the same time.
 */
const unclaimedChecks = 6;
/** How far a response body is read ahead of its caller. */
const aheadBytes = 256 * 1024;

/** What a call has to know about its caller. */
export interface Handover {
  /** Called when the caller has left, if the platform would tell a plain object. */
  readonly left?: () => void;
  /** Called when the node has no more of the call in memory. */
  readonly removed?: () => void;
  /** Receives the references that the caller has passed as arguments (`LentReferences`). */
  readonly meet?: ((stubs: unknown) => void) | undefined;
  readonly respond?: (body: ReadableStream, request: Request) => Response;
}

interface OpenCall extends Handover {
  readonly gates: InstanceGates;
  /** Returns null if a caller has taken the body already. */
  readonly take: () => ReadableStream | null;
  readonly abandon?: () => void;
  /** Infinite while a caller reads its body. */
  checksLeft: number;
  /** Whether it has no result yet. Each request of its caller then renews `checksLeft`. */
  goesOn?: boolean;
}

export class OpenCalls {
  private readonly calls = new Map<string, OpenCall>();
  private timer: ReturnType<typeof setInterval> | null = null;

  /** @param result resolves when the encoded result may leave */
  offerResult(gates: InstanceGates, result: (claim: Claim) => Promise<Uint8Array>, handover?: Handover): Claim {
    const [claim, { cleanups }] = [newClaim(gates), gates.instance];
    const { promise, resolve } = Promise.withResolvers<Uint8Array>();
    const fail = (error: Error): void => end(encodeResult({ kind: "threw", error }, ""));
    const reset = (): void => void gates.interruption().then(fail);
    const end = (bytes: Uint8Array): void => {
      cleanups.delete(reset);
      // The result of an abandoned call has no use.
      if (!this.calls.has(nameOfCall(claim.id))) call.removed?.();
      [call.checksLeft, call.goesOn] = [unclaimedChecks, false];
      resolve(bytes);
    };
    // The headers leave at once, so that the call does not occupy one of its caller's six connections.
    const pull = async (controller: ReadableStreamDefaultController): Promise<void> => {
      const bytes = await promise;
      // Only short records share their buffer with others.
      controller.enqueue(bytes.length > aheadBytes ? bytes : bytes.slice());
      controller.close();
      this.remove(claim);
    };
    // A `fetch` ends with its connection, as in a plain object. The caller of a method connects again.
    const cancel = (): void => void (call.left !== undefined && this.drop(nameOfCall(claim.id)));
    const take = (): ReadableStream => new ReadableStream({ pull, cancel });
    // As in a plain object, the code goes on. Only the class keeps it in memory from here on.
    const abandon = (): void => fail(interrupted(new Error("Its caller has stopped asking for the result.")));
    const call: OpenCall = { ...handover, gates, take, abandon, checksLeft: unclaimedChecks, goesOn: true };
    cleanups.add(reset);
    // An error here has ended the instance.
    result(claim).then(end, () => undefined);
    return this.add(claim, call);
  }

  offerBody(gates: InstanceGates, source: BodySource, handover?: Handover): Claim {
    const claim = newClaim(gates);
    const body = new GatedBody(gates, source, () => void (call.checksLeft === Infinity && this.remove(claim)));
    const take = (): ReadableStream | null => {
      if (call.checksLeft === Infinity) return null;
      call.checksLeft = Infinity;
      if (body.hasEnded) this.remove(claim);
      return body.stream;
    };
    const call: OpenCall = { ...handover, gates, take, abandon: () => body.cancel(), checksLeft: unclaimedChecks };
    return this.add(claim, call);
  }

  meet(name: string, stubs: unknown): void {
    const meet = this.calls.get(name)?.meet;
    if (meet === undefined) throw new Error("Its node no longer has the call.");
    meet(stubs);
  }

  /** `HEAD` only asks whether the call is still open. */
  collect(name: string, request: Request): Response {
    const call = this.calls.get(name);
    if (call?.goesOn === true) {
      const patienceMs = Number(request.headers.get(patienceHeader));
      call.checksLeft = Math.ceil(patienceMs / checkEveryMs) + unclaimedChecks;
    }
    if (request.method === "HEAD") return new Response(null, { status: call === undefined ? 410 : 200 });
    const body = call?.take() ?? null;
    if (call === undefined || body === null) return new Response(null, { status: 410 });
    if (call.left !== undefined) request.signal.addEventListener("abort", call.left);
    return call.respond?.(body, request) ?? new Response(body);
  }

  private add(claim: Claim, call: OpenCall): Claim {
    this.calls.set(nameOfCall(claim.id), call);
    this.timer ??= outsideRuns(() => setInterval(() => this.check(), checkEveryMs));
    return claim;
  }

  private remove(claim: Claim | string): void {
    const name = typeof claim === "string" ? claim : nameOfCall(claim.id);
    this.calls.get(name)?.removed?.();
    this.calls.delete(name);
    if (this.calls.size > 0 || this.timer === null) return;
    clearInterval(this.timer);
    this.timer = null;
  }

  /** Ends a call whose caller has left. */
  private drop(name: string): void {
    const call = this.calls.get(name);
    this.remove(name);
    if (abortsRequests) call?.left?.();
    call?.abandon?.();
  }

  private check(): void {
    const allGates = new Set<InstanceGates>();
    for (const [name, call] of this.calls) {
      allGates.add(call.gates);
      call.checksLeft -= 1;
      if (call.checksLeft < 0) this.drop(name);
    }
    // The output gate asks for a proof of leadership, and drops the instance without one.
    for (const gates of allGates) gates.hold({ make: () => undefined, refuse: () => undefined });
  }
}

export function newClaim({ host }: InstanceGates): Claim {
  return { node: host.node, id: crypto.getRandomValues(new Uint8Array(callIdBytes)) };
}

/** Each chunk leaves after the writes before it, and so does the end. */
class GatedBody {
  readonly stream: ReadableStream;
  hasEnded = false;
  private readonly gates: InstanceGates;
  private readonly source: BodySource;
  private readonly onEnd: readonly (() => void)[];
  private controller: ReadableStreamDefaultController | undefined;
  private retainedBytes = 0;
  private resume = (): void => undefined;
  private readonly reset = (): void => this.end(() => this.controller?.error(interrupted(this.gates.failure?.cause)));

  constructor(gates: InstanceGates, source: BodySource, onEnd: () => void) {
    this.gates = gates;
    this.source = source;
    this.onEnd = [onEnd, gates.busy()];
    this.stream = new ReadableStream(
      { start: (given) => void (this.controller = given), pull: () => this.resume(), cancel: () => this.cancel() },
      new ByteLengthQueuingStrategy({ highWaterMark: aheadBytes }),
    );
    gates.instance.cleanups.add(this.reset);
    this.run().catch(this.reset);
  }

  cancel(): void {
    this.end(() => undefined);
  }

  private async run(): Promise<void> {
    const [pumped] = await Promise.allSettled([this.pump()]);
    await this.gates.committed();
    this.end(() => (pumped.status === "fulfilled" ? this.controller?.close() : this.controller?.error(pumped.reason)));
  }

  private async pump(): Promise<void> {
    while (!this.hasEnded && !this.gates.isOver) {
      if (this.retainedBytes >= (this.controller?.desiredSize ?? 0)) {
        await new Promise<void>((resolve) => void (this.resume = resolve));
        await this.gates.nextSegment();
        continue;
      }
      const chunk = await this.source.read();
      if (chunk === undefined) return;
      this.retainedBytes += chunk.length;
      this.gates.hold({ make: () => this.send(chunk), refuse: this.reset });
    }
  }

  private send(chunk: Uint8Array): void {
    this.retainedBytes -= chunk.length;
    if (!this.hasEnded && chunk.length > 0) this.controller?.enqueue(chunk);
  }

  private end(how: () => void): void {
    if (this.hasEnded) return;
    this.hasEnded = true;
    this.gates.instance.cleanups.delete(this.reset);
    how();
    // This can run code of the class, which must not meet a transaction of the node.
    this.gates.host.betweenSegments(this.source.cancel);
    for (const notify of this.onEnd) notify();
  }
}
