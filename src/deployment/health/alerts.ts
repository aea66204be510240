/**
 * Posts the changes of a deployment's health to a webhook.
 *
 * The monitor keeps the findings that were last posted. If a survey differs from them, it is repeated a few seconds
 * later, so that a brief election raises no alert.
 */

import { type Env, hasStore } from "../../support/settings/env.ts";
import { readTiming } from "../../support/settings/timing.ts";
import { maxSurveyBytes, type Share, withShare } from "../../support/memory/memory.ts";
import { Backoff, pause, withTimeout } from "../../support/time/time.ts";
import { logAccess } from "../../group/base/log.ts";
import { ClusterClient } from "../../group/client/cluster-client.ts";
import { type Finding, type HealthLevel, worstLevel } from "./findings.ts";
import { askMonitor } from "../../group/base/monitor.ts";
import { type Survey, surveyGroups } from "./survey.ts";
import { replicatedBindings } from "../lookup/bindings.ts";

interface Change {
  /** Empty for the deployment itself. */
  readonly group: string;
  readonly level: HealthLevel;
  readonly findings: readonly Finding[];
}

interface Announced {
  readonly group: string;
  readonly announced: string;
}

const surveyMs = 60_000;
/** The report of a group with nine nodes, as text and parsed. */
const reportBytes = 5 * 1024;
const postMs = 10_000;
const maxPosts = 4;
const maxRetryAfterMs = 60_000;
const maxConfirmMs = 10_000;
/** Discord's limit for a message. */
const maxTextLength = 2000;

/**
 * Posts changes of health to `RAFT_ALERT_WEBHOOK`. If the post fails, it throws an `Error` without the URL, and the
 * next call posts the changes again, as far as they last.
 */
export async function announceHealth(env: Env): Promise<void> {
  const url = webhookOf(env);
  if (url === undefined) return;
  const cluster = new ClusterClient();
  const keeper = await keeperOf(env);
  const first = new Set((await findChanges(cluster, env, keeper)).map(({ group }) => group));
  if (first.size === 0) return;
  // An election or a deploy is over by then.
  await pause(Math.min(maxConfirmMs, 2 * readTiming(env).electionMaxMs));
  const changes = (await findChanges(cluster, env, keeper)).filter(({ group }) => first.has(group));
  if (changes.length === 0) return;
  await post(url, changes);
  const notes = changes.map(({ group, findings }) => ({ group, announced: keyOf(findings) }));
  // The monitor has no other notes on objects, which would otherwise pile up.
  const deleted = notes.flatMap(({ group, announced }) => (announced === "" && group.includes("/") ? group : []));
  if (keeper !== undefined) await askMonitor(keeper, { kind: "write", notes, deleted });
}

/**
 * Returns the environment whose monitor keeps the posted findings. A Worker without `RAFT_NODE` uses that of its first
 * replicated class.
 */
async function keeperOf(env: Env): Promise<Env | undefined> {
  return hasStore(env) ? env : (await replicatedBindings(env)).known[0]?.env;
}

async function findChanges(cluster: ClusterClient, env: Env, keeper: Env | undefined): Promise<readonly Change[]> {
  const survey = async (share: Share): Promise<readonly Change[]> => {
    share.hold(maxSurveyBytes);
    const counted = async (groups: number): Promise<void> => share.hold(Math.min(maxSurveyBytes, groups * reportBytes));
    const found = await surveyGroups(cluster, env, { timeoutMs: surveyMs, counted });
    const told = keeper && (await askMonitor<readonly Announced[]>(keeper, { kind: "announced" }));
    return changesIn(found, new Map(told?.map(({ group, announced }) => [group, announced])));
  };
  // Requests for health or metrics can use up the memory for surveys. They must not silence the alerts, so this survey
  // runs even if it is refused a share.
  return await withShare("surveys", { bytes: maxSurveyBytes, waitMs: surveyMs, refused: survey }, survey);
}

function webhookOf({ RAFT_ALERT_WEBHOOK: given }: Env): URL | undefined {
  if (given === undefined) return undefined;
  const url = URL.parse(given);
  if (url !== null && /^https?:$/.test(url.protocol) && url.username + url.password === "") return url;
  throw failure("RAFT_ALERT_WEBHOOK must be a URL of HTTPS or HTTP, without a user or password");
}

/**
 * Identifies a set of findings by their codes and nodes. Their texts are left out, because the figures in them change
 * all the time.
 */
function keyOf(findings: readonly Finding[]): string {
  return findings
    .map(({ code, nodes }) => [code, ...nodes.toSorted()].join(" "))
    .toSorted()
    .join();
}

/**
 * Returns the groups whose findings differ from those that were last posted. If the monitor could not say which those
 * were, each finding counts as new. That a posted finding has become old is no news.
 */
function changesIn(survey: Survey, announced: ReadonlyMap<string, string>): readonly Change[] {
  const { groups, findings, hasGaps } = survey;
  const all = new Map(groups.map(({ group, health }) => [group, health.findings]));
  // A survey names only some of the objects and state machines that are well.
  const hasEnded = (group: string): boolean =>
    !hasGaps && group !== "" && !all.has(group) && (group.includes("/") || !survey.hasStore);
  const ended = [...announced.keys()].filter(hasEnded);
  return [["", findings] as const, ...all, ...ended.map((group) => [group, []] as const)]
    .map(([group, own]) => ({ group, findings: own }))
    .filter((one) => keyOf(one.findings) !== (announced.get(one.group) ?? ""))
    .filter(
      (one) => (announced.get(one.group) ?? "") === "" || one.findings.every(({ code }) => code !== "unconfirmed"),
    )
    .map((one) => ({ ...one, level: worstLevel(one.findings) }));
}

async function post(url: URL, changes: readonly Change[]): Promise<void> {
  const text = textOf(changes);
  const listed = changes.map((change) => ({ ...change, group: change.group === "" ? null : change.group }));
  // Slack and others show `text`, and Discord shows `content`.
  const body = JSON.stringify({ text, content: text, time: new Date().toISOString(), changes: listed });
  const headers = { "content-type": "application/json" };
  // A redirect would turn the post into a GET. The message of an error may contain the URL.
  const init = { method: "POST", headers, body, redirect: "manual" } as const;
  const backoff = new Backoff(2000, 8000);
  for (let posts = 1; ; posts += 1) {
    const response = await withTimeout(postMs, (signal) => fetch(url, { ...init, signal })).catch(() => null);
    await response?.body?.cancel().catch(() => undefined);
    if (response?.ok === true) return;
    const isTemporary = response === null || response.status >= 500 || [408, 429].includes(response.status);
    if (!isTemporary || posts === maxPosts) {
      throw failure(`the webhook ${response ? `has answered with the status ${response.status}` : "does not respond"}`);
    }
    const askedMs = 1000 * Number(response?.headers.get("retry-after")) || 0;
    await pause(Math.max(backoff.nextMs(), Math.min(askedMs, maxRetryAfterMs)));
  }
}

function textOf(changes: readonly Change[]): string {
  const lines = (["critical", "warning", "ok"] as const)
    .flatMap((level) => changes.filter((change) => change.level === level))
    .flatMap(({ group, findings }) => {
      const subject = group === "" ? "deployment" : `group ${group}`;
      if (findings.length === 0) return [`OK, ${subject}: It is healthy again.`];
      return findings.map(({ level, text, advice }) => `${level.toUpperCase()}, ${subject}: ${text} ${advice}`);
    });
  const text = `durable-raft\n${lines.join("\n")}`;
  const more = "… GET /v1/deployment/health has the rest.";
  return text.length <= maxTextLength ? text : text.slice(0, maxTextLength - more.length) + more;
}

function failure(reason: string): Error {
  logAccess({ event: "webhook_failed", reason });
  return new Error(reason);
}
