/**
 * Reports the failed and the slow requests of an isolate, in its log and to the monitor.
 *
 * An outage can fail thousands of requests a second, so all are counted, but only a few are logged. The counts and the
 * latest lines go to the monitor, which collects them from all isolates.
 */

import type { MemberSpecification } from "../../node/protocol/calls.ts";
import {
  addTrouble,
  maxRecentLines,
  type MonitorCall,
  type RequestLine,
  sendAfterMs,
  type Troubles,
} from "../../node/protocol/monitor.ts";
import type { RegistryCall } from "../../node/protocol/registry.ts";
import { pause } from "../../support/time/time.ts";
import { logAccess } from "../base/log.ts";
import { ApiError, type ErrorCode } from "../base/errors.ts";
import type { Target } from "../base/target.ts";
import type { Unserved } from "./transport/node-call.ts";

/** A request that takes this long is slow. A write from the far side of the world takes half as long. */
const slowMs = 1000;
/** In each period an isolate logs one line for each group and code, and at most `maxLines` in all. */
const periodMs = 10_000;
const maxLines = 20;
const maxSeries = 200;
const resendAfterMs = 60_000;

/**
 * The codes that count as a failure of the group. Other errors are a decision about the request, and their messages can
 * contain its keys or values.
 */
const failures: ReadonlySet<ErrorCode> = new Set(["no_leader", "timeout", "unavailable", "overloaded", "store_full"]);

export function isFailure(error: unknown): error is ApiError {
  return error instanceof ApiError && failures.has(error.code);
}

/** Returns undefined if the monitor does not respond. */
export type AskMonitor = (env: Target["env"], call: MonitorCall | RegistryCall) => Promise<unknown>;

export class RequestLog {
  private readonly askMonitor: AskMonitor | undefined;
  private readonly silentIn: (target: Target, sinceMs: number) => readonly MemberSpecification[];
  private readonly logged = new Set<string>();
  private periodEndsMs = 0;
  private omitted = 0;
  private collected: Troubles = { counts: {}, lines: [] };
  /**
   * The counts and lines whose receipt the monitor has not confirmed. The monitor may be in the region that has failed,
   * so they are kept, and a later request sends them again.
   */
  private unconfirmed: (Troubles & { readonly id: string }) | undefined;
  private hasNews = false;
  private nextSendMs = 0;

  constructor(silentIn: RequestLog["silentIn"], askMonitor?: AskMonitor) {
    this.askMonitor = askMonitor;
    this.silentIn = silentIn;
  }

  /** Called at the end of every request. */
  ended(target: Target, call: RequestLine["call"], trace: RequestTrace, error?: unknown): void {
    const failure = isFailure(error) ? error : undefined;
    if (failure !== undefined || trace.ms >= slowMs) this.record(target, call, trace, failure);
    const isDue = (this.hasNews || this.unconfirmed !== undefined) && Date.now() >= this.nextSendMs;
    if (isDue && target.isMonitored === true) target.keepAlive?.(this.send(target.env));
  }

  private record(target: Target, call: RequestLine["call"], trace: RequestTrace, failure?: ApiError): void {
    const { group } = target;
    const series = `${failure?.code ?? "slow"} ${group}`;
    addTrouble(this.collected.counts, series, 1, maxSeries);
    this.hasNews = true;
    if (!this.mayLog(series)) {
      this.omitted += 1;
      return;
    }
    const line: RequestLine = {
      event: failure === undefined ? "request_slow" : "request_failed",
      group,
      call,
      code: failure?.code ?? null,
      reason: failure?.message ?? trace.reason ?? null,
      ...trace.fields(),
      silent: this.silentIn(target, trace.startMs).map(withRegion).join(", "),
      omitted: this.omitted,
    };
    this.omitted = 0;
    logAccess({ ...line });
    const { lines } = this.collected;
    if (lines.push({ time: new Date(Date.now()).toISOString(), ...line }) > maxRecentLines) lines.shift();
  }

  private mayLog(series: string): boolean {
    if (Date.now() >= this.periodEndsMs) {
      this.logged.clear();
      this.periodEndsMs = Date.now() + periodMs;
    }
    if (this.logged.has(series) || this.logged.size >= maxLines) return false;
    this.logged.add(series);
    return true;
  }

  private async send(env: Target["env"]): Promise<void> {
    // This time stays in force if the call fails, or if the platform ends the request that was to make it.
    this.nextSendMs = Date.now() + resendAfterMs;
    await pause(sendAfterMs);
    if (this.unconfirmed === undefined) {
      this.unconfirmed = { id: crypto.randomUUID(), ...this.collected };
      this.collected = { counts: {}, lines: [] };
      this.hasNews = false;
    }
    if ((await this.askMonitor?.(env, { kind: "trouble", ...this.unconfirmed })) === undefined) return;
    this.unconfirmed = undefined;
    this.nextSendMs = 0;
  }
}

/** A request looks for a node, waits for that node's response, or pauses before it tries again. */
type Phase = "search" | "node" | "pause";

interface TracedAttempt {
  readonly node: MemberSpecification;
  readonly ms: number;
  outcome: string;
}

/** The most attempts in a trace. If a request makes more, the trace keeps the first attempts and the last one. */
const maxAttempts = 8;

/** Records the attempts of one request, and where its time goes. */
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
    const { spentMs } = this;
    return {
      ms: Math.round(this.ms),
      search_ms: Math.round(spentMs.search),
      node_ms: Math.round(spentMs.node),
      pause_ms: Math.round(spentMs.pause),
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

function withRegion({ id, locationHint }: MemberSpecification): string {
  return typeof locationHint === "string" ? `${id} (${locationHint})` : id;
}
