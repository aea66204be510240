/** A fuzz target for an HTTP API, in front of a group that must keep serving. */

import type * as fc from "fast-check";
import type { FuzzSession, FuzzTarget, Outcome } from "./fuzz-target.ts";
import { type Example, requestOf, type Sketch, sketches } from "./http-request.ts";
import { LiveGroup } from "./live-group.ts";

/** The properties of one API and its errors. */
export interface HttpApi {
  readonly name: string;
  readonly weight: number;
  readonly examples: readonly Example[];
  /** Names that replace `*` in the paths of examples. */
  readonly names: readonly string[];
  /** Added to requests without a timeout; null if the API has no such parameter. */
  readonly timeout: string | null;
  /** Throws if this API does not have such a response. */
  checkAnswer(answer: Answer): Outcome;
}

export interface Answer {
  readonly request: Request;
  readonly status: number;
  readonly headers: Headers;
  /** Only the first chunk of a stream. */
  readonly body: string;
  /** True if the request changed the state. */
  readonly hasEffect: boolean;
}

/** The client disconnects after this time. Only requests that wait on purpose take longer. */
const patienceMs = 300;
/** The most CPU time that a request may take. */
const maxCpuMs = 3000;
/** The group must prove that it serves after this many inputs. */
const checkEvery = 250;

export function httpTarget(api: HttpApi): FuzzTarget {
  return {
    name: api.name,
    weight: api.weight,
    inputsPerSession: 2000,
    open: async () => {
      const session = new HttpSession(api);
      await session.check();
      return session;
    },
  };
}

class HttpSession implements FuzzSession<Sketch> {
  readonly inputs: fc.Arbitrary<Sketch>;
  private readonly api: HttpApi;
  private readonly group = new LiveGroup();
  private taken = 0;

  constructor(api: HttpApi) {
    this.api = api;
    this.inputs = sketches(api.examples, api.names);
  }

  async take(sketch: Sketch): Promise<Outcome> {
    const request = requestOf(sketch, this.api.timeout);
    if (request === null) return "unsent";
    this.taken += 1;
    const outcome = this.api.checkAnswer(await this.group.run(this.taken, () => this.ask(request)));
    if (this.taken % checkEvery === 0) await this.check();
    return outcome;
  }

  async check(): Promise<void> {
    await this.group.assertServing();
  }

  close(): void {
    this.group.close();
  }

  private async ask(request: Request): Promise<Answer> {
    const cpu = process.cpuUsage();
    const leaving = new AbortController();
    const timer = setTimeout(() => leaving.abort(), patienceMs);
    try {
      const asked = new Request(request, { signal: leaving.signal });
      const { status, headers, body } = await this.answered(asked, leaving.signal);
      const { user, system } = process.cpuUsage(cpu);
      const cpuMs = (user + system) / 1000;
      if (cpuMs > maxCpuMs) throw new Error(`the response took ${Math.round(cpuMs)} ms of CPU time`);
      const hasEffect = this.group.hasEffect(this.taken);
      return { request, status, headers, body, hasEffect };
    } finally {
      clearTimeout(timer);
      leaving.abort();
    }
  }

  /** Returns status 0 if the client disconnected before the response. */
  private async answered(request: Request, left: AbortSignal): Promise<Pick<Answer, "status" | "headers" | "body">> {
    const gone = new Promise<null>((resolve) => left.addEventListener("abort", () => resolve(null)));
    const response = await Promise.race([this.group.fetch(request), gone]);
    if (response === null) return { status: 0, headers: new Headers(), body: "" };
    const { status, headers } = response;
    return { status, headers, body: await Promise.race([firstOf(response), gone.then(() => "")]) };
  }
}

/** Reads the whole body, or the first chunk of a stream. */
async function firstOf(response: Response): Promise<string> {
  const type = response.headers.get("content-type") ?? "";
  const isStream = type.startsWith("text/event-stream") || response.headers.get("content-encoding") === "identity";
  if (!isStream || response.body === null) return await response.text();
  const reader = (response.body as ReadableStream<Uint8Array>).getReader();
  const first = await reader.read();
  await reader.cancel();
  return first.value === undefined ? "" : new TextDecoder().decode(first.value);
}
