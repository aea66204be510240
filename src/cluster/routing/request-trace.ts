/** Records the attempts of one request, and where its time goes. */

import type { MemberSpecification } from "../../protocol/calls.ts";
import type { RequestLine } from "../../protocol/monitor.ts";
import type { Unserved } from "./transport/node-call.ts";

/** A request looks for a node, waits for that node's response, or pauses before it tries again. */
type Phase = "search" | "node" | "pause";

interface TracedAttempt {
  readonly node: MemberSpecification;
  readonly ms: number;
  outcome: string;
}

/** The most attempts in a trace. If a request makes more, the trace keeps the first attempts and the last one. */
const maxAttempts = 8;

export class RequestTrace {
  readonly startMs = Date.now();
  private readonly spentMs = { search: 0, node: 0, pause: 0 };
  private readonly attempts: TracedAttempt[] = [];
  private count = 0;
  private phase: Phase = "search";
  private sinceMs = this.startMs;
  /** The last reason that a node has given. It explains a slow request that has succeeded in the end. */
  reason: string | undefined;

  get ms(): number {
    return Date.now() - this.startMs;
  }

  /** Returns how long the previous phase has taken. */
  enter(phase: Phase): number {
    const ms = Date.now() - this.sinceMs;
    this.spentMs[this.phase] += ms;
    this.sinceMs += ms;
    this.phase = phase;
    return ms;
  }

  /** Ends the phase `node`. */
  attempted(node: MemberSpecification, failure?: Unserved): void {
    const attempt = { node, ms: this.enter("pause"), outcome: failure === undefined ? "ok" : outcomeOf(failure) };
    this.attempts[Math.min(this.count, maxAttempts - 1)] = attempt;
    this.count += 1;
  }

  /** Corrects the last attempt of a batch, whose response has turned out to refuse a command. */
  refused(code: string, reason: string | undefined): void {
    this.reason = reason ?? this.reason;
    const last = this.attempts.at(-1);
    if (last !== undefined) last.outcome = code;
  }

  fields(): Pick<RequestLine, "ms" | "search_ms" | "node_ms" | "pause_ms" | "attempts" | "trace"> {
    this.enter(this.phase);
    const { search, node, pause } = this.spentMs;
    return {
      ms: Math.round(this.ms),
      search_ms: Math.round(search),
      node_ms: Math.round(node),
      pause_ms: Math.round(pause),
      attempts: this.count,
      trace: this.attempts.map((one) => `${withRegion(one.node)} ${one.outcome} ${Math.round(one.ms)} ms`).join(", "),
    };
  }
}

function outcomeOf(failure: Unserved): string {
  if (failure.kind === "refusal") return failure.refusal.code;
  if (failure.kind === "overloaded") return "overloaded";
  return failure.platform?.limit ?? (failure.reason === "timeout" ? "no_response" : failure.reason);
}

export function withRegion({ id, locationHint }: MemberSpecification): string {
  return typeof locationHint === "string" ? `${id} (${locationHint})` : id;
}
