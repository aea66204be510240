/**
 * Runs all steps of a check in a scratch group, and deletes that group even after a failure or Ctrl-C.
 *
 * No local test reaches Cloudflare's network, so `raftctl check` gathers evidence from a real deployment.
 */

import manifest from "../../../../package.json" with { type: "json" };
import { RaftError } from "../../../client/index.ts";
import { scratchGroupPrefix } from "../../../store/model/scratch-group.ts";
import * as assumptions from "./assumptions.ts";
import { checkBackup, checkTrigger } from "./backups.ts";
import { checkClosed } from "./closed.ts";
import { checkHealth } from "./health.ts";
import { assessDataCenters, assessNodes, checkLatency, nodeRows, type NodeSurvey, surveyNodes } from "./nodes.ts";
import { Rounds } from "./rounds.ts";
import { type CheckedDeployment, maxCleanupMs, Scratch } from "./scratch.ts";
import {
  type CheckReport,
  failed,
  failedWith,
  type Outcome,
  passed,
  seeLogs,
  type Verdict,
  type VerdictId,
  verdictTitles,
} from "./verdict.ts";

export interface CheckPlan {
  readonly group: string;
  /**
   * The length of a soak, which repeats the rounds of faults: new rounds begin until this time has passed. With 0, one
   * round runs.
   */
  readonly soakMs: number;
  /** Whether the deployment is on the Free plan, where it gets no advice to add a bucket. */
  readonly isFree?: boolean;
  /** How long the clients work before each fault. */
  readonly calmMs: number;
  /** Tokens and other secrets. The report is meant for sharing, so each is replaced by `[secret]` there. */
  readonly secrets: readonly string[];
  readonly signal: AbortSignal;
  readonly onProgress: (text: string) => void;
  readonly onVerdict: (verdict: Verdict) => void;
}

/**
 * The time limit for all steps together. A check without a soak must end within two minutes. That time also has to
 * cover the cleanup, and 5 s for starting the program and writing the report.
 */
const maxStepsMs = 115_000 - maxCleanupMs;
/** The further time that a soak gets, because it can begin its last round just before `soakMs` has passed. */
const lastRoundMs = 60_000;

export async function runCheck(deployment: CheckedDeployment, plan: CheckPlan): Promise<CheckReport> {
  const end = new AbortController();
  const timer = setTimeout(() => end.abort(), maxStepsMs + (plan.soakMs > 0 ? plan.soakMs + lastRoundMs : 0));
  try {
    const scratch = new Scratch(deployment, plan.group, plan.signal, end.signal);
    return await new CheckRun(scratch, plan).run();
  } finally {
    clearTimeout(timer);
  }
}

class CheckRun {
  private readonly scratch: Scratch;
  private readonly plan: CheckPlan;
  private readonly rounds: Rounds;
  private readonly verdicts: Verdict[] = [];
  private survey: NodeSurvey = { nodes: [], probes: [], errors: [] };
  private isOutOfTime = false;

  constructor(scratch: Scratch, plan: CheckPlan) {
    this.scratch = scratch;
    this.plan = plan;
    this.rounds = new Rounds(scratch, plan.calmMs);
  }

  async run(): Promise<CheckReport> {
    const { scratch, plan } = this;
    const [startedAt, startMs] = [new Date(Date.now()).toISOString(), performance.now()];
    try {
      if ((await this.step("group", () => this.create())) === "passed") await this.runSteps();
    } finally {
      plan.onProgress(verdictTitles.cleanup);
      this.add("cleanup", await scratch.delete());
    }
    for (const [id, detail] of assumptions.unmeasuredAssumptions) this.add(id, { status: "unmeasured", detail });
    const hasFailed = this.verdicts.some(({ status }) => status === "failed");
    return {
      url: this.redact(scratch.deployment.url),
      raftctl: manifest.version,
      group: scratch.group,
      started_at: startedAt,
      duration_ms: Math.round(performance.now() - startMs),
      requests: scratch.requests,
      result: hasFailed ? "failed" : plan.signal.aborted ? "interrupted" : "passed",
      checks: this.verdicts,
      nodes: nodeRows(this.survey),
      faults: this.rounds.faults,
    };
  }

  private async create(): Promise<Outcome> {
    const { scratch } = this;
    try {
      // The group has no backups yet. This call tests that the deployment and the token allow the cleanup, before
      // anything is created.
      await scratch.retry(() => scratch.deleteBackups(scratch.group, scratch.signal));
      await scratch.create();
      return passed(`${scratch.group} was created.`);
    } catch (error) {
      if (!(error instanceof RaftError) || error.code !== "forbidden") throw error;
      return failedWith(error, `Use API_TOKEN, or an admin token for all keys of the groups ${scratchGroupPrefix}*.`);
    }
  }

  private async runSteps(): Promise<void> {
    const { scratch } = this;
    await this.step("closed", () => checkClosed(scratch));
    await this.step("health", () => checkHealth(scratch));
    await this.step("latency", () => checkLatency(scratch));
    await this.step("nodes", async () => assessNodes((this.survey = await surveyNodes(scratch)), scratch.isLocal));
    if (this.survey.nodes.length > 0) {
      await this.step("data_centers", () => assessDataCenters(this.survey, scratch.isLocal));
      await this.step("clocks", () => assumptions.assessClocks(this.survey, scratch.isLocal));
      await this.step("timers", () => assumptions.assessTimers(this.survey));
      await this.step("runtime", () => assumptions.assessRuntime(this.survey));
      await this.step("calls", () => assumptions.assessCalls(this.survey));
    }
    await this.step("alarms", () => assumptions.checkAlarms(scratch));
    await this.step("disconnects", () => assumptions.checkDisconnects(scratch));
    await this.step("websockets", () => assumptions.checkSockets(scratch));
    await this.step("backup", () => checkBackup(scratch, this.plan.isFree !== true));
    await this.step("trigger", () => checkTrigger(scratch));
    if (!this.isOutOfTime && !this.plan.signal.aborted) await this.runRounds();
  }

  private async runRounds(): Promise<void> {
    const { rounds, plan } = this;
    const endMs = performance.now() + plan.soakMs;
    do await rounds.run((text) => plan.onProgress(`${verdictTitles.faults}: ${text}`), plan.signal);
    while (performance.now() < endMs && !rounds.hasFailed && !plan.signal.aborted);
    for (const [id, outcome] of Object.entries(rounds.outcomes)) this.add(id as VerdictId, outcome);
  }

  /**
   * Runs one step, and adds its verdict to the report. Returns undefined and adds nothing if the user has interrupted
   * the check, or if the time has run out in an earlier step.
   */
  private async step(id: VerdictId, check: () => Outcome | Promise<Outcome>): Promise<Outcome["status"] | undefined> {
    const { plan, scratch } = this;
    const isInterrupted = (): boolean => plan.signal.aborted;
    if (isInterrupted() || this.isOutOfTime) return undefined;
    plan.onProgress(verdictTitles[id]);
    let outcome: Outcome;
    try {
      outcome = await check();
    } catch (error) {
      this.isOutOfTime = scratch.signal.aborted;
      const late = failed("The time of the check ran out here, and the later steps did not run.", seeLogs);
      outcome = this.isOutOfTime ? late : failedWith(error);
    }
    if (isInterrupted()) return undefined;
    this.add(id, outcome);
    return outcome.status;
  }

  private add(id: VerdictId, { status, detail, advice, evidence }: Outcome): void {
    const verdict = {
      id,
      title: verdictTitles[id],
      status,
      detail: this.redact(detail).trim(),
      ...(advice !== undefined && { advice }),
      ...(evidence !== undefined && { evidence: evidence.map((line) => this.redact(line)) }),
    };
    this.verdicts.push(verdict);
    this.plan.onVerdict(verdict);
  }

  /** Removes the secrets from a text. The error of a proxy can quote the request, including its token. */
  private redact(text: string): string {
    const secrets = this.plan.secrets.filter((secret) => secret !== "");
    const spellings = secrets.flatMap((secret) => [secret, encodeURIComponent(secret)]);
    return spellings.reduce((rest, secret) => rest.replaceAll(secret, "[secret]"), text);
  }
}
