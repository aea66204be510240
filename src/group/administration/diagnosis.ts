/** Measures the platform between the Worker and one node, or restarts that node. */

import { internalPath } from "../../node/protocol/calls.ts";
import type { DiagnosisAnswer, DiagnosisRequest } from "../../node/protocol/diagnosis.ts";
import { parseJson } from "../../support/json/json.ts";
import { median } from "../../support/median.ts";
import { Backoff, Deadline } from "../../support/time/time.ts";
import type { ClusterClient } from "../client/cluster-client.ts";
import { ApiError } from "../base/errors.ts";
import { type Target, within } from "../base/target.ts";

export interface NodeMeasures {
  /** The median of empty calls. */
  readonly roundTripMs: number;
  /** How much longer the median call takes if the node writes. */
  readonly commitMs: number;
  readonly largeCallMs: number;
  /**
   * How far the node's clock is ahead of the Worker's. This is the median of the samples, because even a correct clock
   * lags now and then.
   */
  readonly clockOffsetMs: number;
  readonly clockMarginMs: number;
  /** How many of `concurrentCalls` were open at the node together. */
  readonly callsAtOnce: number;
  /**
   * How many calls were open together when the node itself made them, in two of its events. Null unless the node
   * follows a leader.
   */
  readonly objectCallsAtOnce: number | null;
  /** Whether a timer of the node has fired during a chain of other timers. */
  readonly hasTimerFired: boolean;
  /** The result of `blockEndsLater` (`platform/observed.ts`) at the node. */
  readonly blockEndsLater: boolean;
  /** Whether an `UPDATE` that changes a rowid is counted as one row. Null if the node could not tell. */
  readonly movedRowCountsOnce: boolean | null;
}

type TimedAnswer = DiagnosisAnswer & { readonly sentMs: number; readonly receivedMs: number };

const samples = 3;
export const largeCallBytes = 500_000;
/** The number of calls that are sent at once. It exceeds the platform's documented limit of six open calls. */
const concurrentCalls = 8;
/** The platform may never respond to the call that has ended an instance. */
const restartCallMs = 2000;

export class NodeDiagnosis {
  private readonly cluster: ClusterClient;
  private readonly target: Target;
  private readonly node: string;
  private readonly deadline: Deadline;

  constructor(cluster: ClusterClient, target: Target, node: string) {
    this.cluster = cluster;
    this.target = target;
    this.node = node;
    this.deadline = new Deadline(target.timeoutMs);
  }

  /** Throws `node_unreachable` if a call fails. */
  async measure(): Promise<NodeMeasures> {
    // The first call may have to start the object.
    const { clockMarginMs } = await this.require({ step: "echo" });
    const [echoes, commits]: [TimedAnswer[], TimedAnswer[]] = [[], []];
    for (let sample = 0; sample < samples; sample += 1) {
      echoes.push(await this.require({ step: "echo" }));
      commits.push(await this.require({ step: "commit" }));
    }
    const large = await this.require({ step: "echo", padding: randomText(largeCallBytes) });
    const hanging = await Promise.all(Array.from({ length: concurrentCalls }, () => this.require({ step: "hold" })));
    const probed = await this.require({ step: "timers" });
    const { hasTimerFired = false, blockEndsLater = false, movedRowCountsOnce = null } = probed;
    const relayed = await Promise.all([this.ask({ step: "relay" }), this.ask({ step: "relay" })]);
    const objectCalls = Math.max(...relayed.map((answer) => answer?.openCalls ?? NaN));
    return {
      roundTripMs: medianMs(echoes),
      commitMs: Math.max(0, medianMs(commits) - medianMs(echoes)),
      largeCallMs: medianMs([large]),
      clockOffsetMs: median(echoes.map(offsetMsOf)),
      clockMarginMs,
      callsAtOnce: Math.max(...hanging.map(({ openCalls = 0 }) => openCalls)),
      objectCallsAtOnce: Number.isNaN(objectCalls) ? null : objectCalls,
      hasTimerFired,
      blockEndsLater,
      movedRowCountsOnce,
    };
  }

  /** Returns when a new instance has responded. */
  async restart(): Promise<void> {
    const { incarnation } = await this.require({ step: "echo" });
    for (const backoff = new Backoff(20, 500); this.deadline.remainingMs > 0; await backoff.wait(this.deadline)) {
      const answer = await this.ask({ step: "restart", incarnation }, restartCallMs);
      if (answer !== undefined && answer.incarnation !== incarnation) return;
    }
    const message = `${this.node} was asked to restart, but no new instance has responded in time.`;
    throw new ApiError("node_unreachable", message, { ambiguous: true });
  }

  private async require(request: DiagnosisRequest): Promise<TimedAnswer> {
    const answer = await this.ask(request);
    if (answer !== undefined) return answer;
    throw new ApiError("node_unreachable", `${this.node} did not respond in time.`);
  }

  private async ask(request: DiagnosisRequest, limitMs = Infinity): Promise<TimedAnswer | undefined> {
    const target = within(this.target, Math.min(limitMs, this.deadline.timeoutMs));
    const sentMs = Date.now();
    const result = await this.cluster.askNode(target, this.node, internalPath.diagnose, request);
    if (result.kind !== "answer") return undefined;
    return { ...(parseJson(result.body) as DiagnosisAnswer), sentMs, receivedMs: Date.now() };
  }
}

/** A right clock shows a time between the sending of the call and its response. */
function offsetMsOf({ clockMs, sentMs, receivedMs }: TimedAnswer): number {
  return clockMs < sentMs ? clockMs - sentMs : Math.max(0, clockMs - receivedMs);
}

function medianMs(answers: readonly TimedAnswer[]): number {
  return median(answers.map(({ sentMs, receivedMs }) => Math.max(0, receivedMs - sentMs)));
}

/** A pattern that is shorter than the window of gzip could be compressed on its way. */
function randomText(length: number): string {
  let pattern = "";
  while (pattern.length < 40_000) pattern += Math.floor(Math.random() * 2 ** 30).toString(36);
  return "".padEnd(length, pattern);
}
