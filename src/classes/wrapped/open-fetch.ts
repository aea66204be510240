/**
 * Connects a running `fetch` of a wrapped class with the request by which its caller collects the response.
 *
 * The class's `fetch` gets a request that was rebuilt from a command, so nothing would abort `request.signal` when the
 * client leaves. But if the response is late or streamed, the caller has a second, real request open at this node to
 * collect it (`OpenCalls`). So each call has an `OpenFetch`, which aborts the class's signal when that request ends
 * early.
 */

import { type BodySource, compressibleStream, sourceOf, untilEnd } from "../codec/body.ts";
import { encodingHeader } from "../codec/claim.ts";
import { isEncoded } from "../codec/http.ts";
import { type MethodRun, runAs } from "../sandbox/late-code.ts";
import type { InstanceGates } from "./instance-gates.ts";
import type { Handover } from "./open-calls.ts";

export class OpenFetch {
  /** Whether the node has dropped the call, so that no caller will collect a body. */
  isDropped = false;
  private readonly gates: InstanceGates;
  private readonly run: MethodRun;
  private readonly client = new AbortController();
  /** What the caller still waits for. */
  private awaited: "head" | "body" | null = "head";

  constructor(gates: InstanceGates, run: MethodRun) {
    this.gates = gates;
    this.run = run;
  }

  /** The signal of the request that the class gets. */
  get signal(): AbortSignal {
    return this.client.signal;
  }

  /** Tells `OpenCalls` to abort the signal if the caller leaves while the class has not returned its response yet. */
  get head(): Handover {
    return { left: () => this.left("head") };
  }

  /** Call it when the class has returned or thrown, and when its body has ended. */
  responded(): void {
    this.awaited = null;
  }

  /** Returns how to read and to deliver the rest of a body. */
  body(response: Response, rest: BodySource): readonly [BodySource, Handover] {
    this.awaited = "body";
    // A caller that leaves cancels the body, and the signal of its request follows.
    const { read, cancel } = untilEnd(rest, (isCanceled) => void (isCanceled || this.responded()));
    const respond = (body: ReadableStream, { headers }: Request): Response =>
      isEncoded(response) && headers.has(encodingHeader) ? encoded(body, rest.length, response) : new Response(body);
    return [
      { read, cancel: () => runAs(this.run, cancel) },
      { left: () => this.left("body"), respond },
    ];
  }

  /** The listeners of the signal are code of the class, so they run in a segment and in the context of their call. */
  private left(part: "head" | "body"): void {
    if (this.awaited !== part) return;
    const abort = (): void => this.client.abort(new DOMException("The client has disconnected", "AbortError"));
    runAs(this.run, () => void this.gates.nextSegment().then(abort));
  }
}

/**
 * Returns a response that the platform encodes between the node and the caller, as it would for a plain object. The
 * option `encodeBody` of the class's response can't be read, but a response that is constructed from it inherits the
 * option.
 */
function encoded(body: ReadableStream, length: BodySource["length"], original: Response): Response {
  const response = new Response(compressibleStream({ ...sourceOf(body), length }), original);
  const others = [...response.headers.keys()].filter((name) => name !== "content-encoding");
  for (const name of others) response.headers.delete(name);
  response.headers.set(encodingHeader, "1");
  return response;
}
