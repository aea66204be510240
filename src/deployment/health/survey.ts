/**
 * Finds the health of all groups, and takes that of an idle group of the store from the monitor.
 *
 * A deployment can have thousands of idle groups, and to ask all their nodes each time would be slow and expensive. So
 * the monitor keeps the last report on each group. The nodes of an idle group promise to notify the monitor when they
 * wake.
 *
 * The report on such a group is stored with a stamp: the number of those notices, the revision of the group's entry in
 * the directory, and the deployed version. A survey skips a group if its stamp is unchanged and its report is recent
 * enough, unless the caller wants a fresh one.
 */

import { type Env, isIdentifier, systemGroup } from "../../support/settings/env.ts";
import { listQuery } from "../../store/model/operations.ts";
import { internalPath } from "../../node/protocol/calls.ts";
import { parseJson } from "../../support/json/json.ts";
import { maxIdleAgeMs } from "../../node/protocol/monitor.ts";
import { versionOf } from "../../node/protocol/version.ts";
import { plural } from "../../support/format.ts";
import { Deadline } from "../../support/time/time.ts";
import type { ClusterClient } from "../../group/client/cluster-client.ts";
import { ApiError, returning } from "../../group/base/errors.ts";
import { directoryKey } from "../../store/service/known-groups.ts";
import { type GroupReport, maxStatusMs } from "../../group/administration/node-status.ts";
import { StoreClient } from "../../store/service/store.ts";
import { defaultGroup, type Target } from "../../group/base/target.ts";
import { deploymentTarget, systemTarget } from "../../store/service/store-target.ts";
import type { BackupNote } from "../../store/backup/archive/outcomes.ts";
import { backupStateOf, type GroupIdentity, identityOf, planFindings } from "./backup-age.ts";
import { costOf, type GroupUsage, usageOf } from "./cost.ts";
import { emptyStartFindings } from "./empty-start.ts";
import { aged, type Finding, finding, type Health, healthOf, withFindings } from "./findings.ts";
import { groupStateOf } from "./group-state.ts";
import { askMonitor } from "../../group/base/monitor.ts";
import { settingFindings } from "./setting-warnings.ts";
import { findUnheardPeers } from "./unheard-peers.ts";
import { type RegistrySurvey, surveyRegistries } from "./registered-groups.ts";
import { askGroups, type NodeSummary, reportAfterStart, summaryOf, type SurveyedGroup } from "./survey-steps.ts";
import { classFindings } from "./class-findings.ts";

/** What the nodes of a group have said. The monitor keeps it. */
interface SurveyedState extends GroupIdentity {
  readonly format: number;
  readonly atMs: number;
  readonly quiescent: boolean;
  readonly leader: string | null;
  readonly health: Health;
  readonly nodes: readonly NodeSummary[];
  readonly usage: GroupUsage;
  /**
   * The report is current while the group has this stamp. Missing unless all nodes were idle, and have promised to
   * notify the monitor when they wake.
   */
  readonly stamp?: string;
}

interface Notes extends BackupNote {
  readonly group: string;
  readonly wakes?: number;
  readonly report?: SurveyedState | undefined;
}

export interface Survey extends Pick<RegistrySurvey, "classes" | "hasGaps"> {
  readonly hasStore: boolean;
  /** All groups of the store, and some of each class. */
  readonly groups: readonly SurveyedGroup[];
  /** The problems of the deployment as a whole. Those of a single group are in its `health`. */
  readonly findings: readonly Finding[];
}

export interface SurveyOptions {
  /** No further group is asked after this time. */
  readonly timeoutMs: number;
  /** Asks idle groups, too, and counts each group that it does not ask as unchecked. */
  readonly isFresh?: boolean;
  /** Runs when the number of groups is known. */
  readonly counted?: (groups: number) => Promise<void>;
  /** Runs for each group whose nodes are asked, unless it is idle. */
  readonly visit?: (target: Target) => Promise<void>;
}

/** A report of another format is ignored, so its group is asked again. */
const format = 1;
/**
 * A survey can run out of time before it has asked each group that is due. Such a group counts as unchecked if its
 * report is older than this.
 */
const maxWaitMs = 15 * 60_000;
/**
 * The maximum age of reports while some group has an unreachable node. Idle groups have then probably lost their nodes
 * in the same region, and a node that is down sends no notice.
 */
const maxOutageAgeMs = 5 * 60_000;
/** Limits the memory of a survey. */
const maxGroups = 5000;
const pageGroups = 1000;

export async function surveyGroups(cluster: ClusterClient, env: Env, options: SurveyOptions): Promise<Survey> {
  const deadline = new Deadline(options.timeoutMs);
  const askNodes = async (): Promise<Survey> => {
    // One after the other, because each needs all six calls of the request.
    const registered = await surveyRegistries(env, options.timeoutMs / 2, options.isFresh);
    if (!registered.hasStore) {
      await options.counted?.(registered.groups.length);
      return { ...registered, findings: [...registered.findings, ...settingFindings(env)] };
    }
    const counted = async (count: number): Promise<void> => await options.counted?.(count + registered.groups.length);
    const { groups, findings } = await surveyStore(cluster, env, deadline, { ...options, counted });
    return {
      ...registered,
      groups: [...groups, ...registered.groups],
      findings: [...registered.findings, ...findings],
    };
  };
  const [survey, ofBackups] = await Promise.all([askNodes(), classFindings(env)]);
  return { ...survey, findings: [...survey.findings, ...ofBackups] };
}

async function surveyStore(
  cluster: ClusterClient,
  env: Env,
  deadline: Deadline,
  options: SurveyOptions,
): Promise<Pick<Survey, "groups" | "findings">> {
  const [stored, listed] = await Promise.all([readNotes(env), listGroups(cluster, env).catch(returning())]);
  const notes = new Map(stored?.map((one) => [one.group, one]));
  // Without the directory, the groups of the last survey remain.
  const remembered = [...notes.values()].filter(({ report }) => report !== undefined).map(({ group }) => group);
  const revisions = listed instanceof ApiError ? new Map(remembered.map((group) => [group, -1])) : listed;
  const names = new Set([systemGroup, defaultGroup, ...revisions.keys()]);
  await options.counted?.(Math.max(names.size, notes.size));
  const stampOf = (group: string): string =>
    `${notes.get(group)?.wakes ?? 0} ${revisions.get(group) ?? 0} ${versionOf(env.RAFT_VERSION)}`;
  const nowMs = Date.now();
  const ageMs = (group: string): number => nowMs - (notes.get(group)?.report?.atMs ?? 0);
  const dueAfter = (maxAgeMs: number): string[] =>
    [...names]
      .filter((group) => notes.get(group)?.report?.stamp !== stampOf(group) || ageMs(group) >= maxAgeMs)
      .toSorted((one, other) => ageMs(other) - ageMs(one));
  const askAll = (groups: readonly string[]): Promise<ReadonlyMap<string, SurveyedState | undefined>> =>
    askGroups(deadline, groups, (group) =>
      ask(cluster, deploymentTarget(env, group), stored === undefined ? null : stampOf(group), options),
    );
  const wasOutage = [...names].some((group) => missesNode(notes.get(group)?.report));
  const first = dueAfter(options.isFresh === true ? -Infinity : wasOutage ? maxOutageAgeMs : maxIdleAgeMs);
  const known = await askAll(first);
  const more = [...known.values()].some(missesNode) ? dueAfter(maxOutageAgeMs) : [];
  const due = [...new Set([...first, ...more])];
  const asked = new Map([...known, ...(deadline.remainingMs > 0 ? await askAll(due.slice(first.length)) : [])]);
  const isComplete = !(listed instanceof ApiError) && listed.size < maxGroups;
  // The other notes are those of the alerts about the deployment, its objects and its state machines.
  const deleted = isComplete ? [...notes.keys()].filter((group) => !names.has(group) && isIdentifier(group)) : [];
  const written = [...asked].flatMap(([group, report]) => (report === undefined ? [] : [{ group, report }]));
  if (stored !== undefined && written.length + deleted.length > 0) {
    await askMonitor(env, { kind: "write", notes: written, deleted });
  }
  const skipped = new Set(due.filter((group) => !asked.has(group)));
  const groups = [...names].toSorted().flatMap((group) => {
    const report = asked.has(group) ? asked.get(group) : notes.get(group)?.report;
    if (report === undefined) return [];
    return [surveyed(env, group, report, stored && (notes.get(group) ?? {}), skipped.has(group))];
  });
  const isOverdue = (group: string): boolean => options.isFresh === true || ageMs(group) > maxWaitMs;
  const unchecked = [...skipped].filter(isOverdue).length;
  return {
    groups,
    findings: [
      ...gapsOf(stored !== undefined, listed, unchecked),
      ...settingFindings(env),
      ...(isComplete ? planFindings(env, [...names]) : []),
    ],
  };
}

function missesNode(report: SurveyedState | undefined): boolean {
  return report?.nodes.some(({ reachable }) => !reachable) ?? false;
}

/** Undefined if the monitor does not respond. */
async function readNotes(env: Env): Promise<readonly Notes[] | undefined> {
  // The rest is room for the notes of deleted groups.
  const stored = await askMonitor<readonly Notes[]>(env, { kind: "list", limit: maxGroups + pageGroups });
  return stored?.map((notes) => (notes.report?.format === format ? notes : { ...notes, report: undefined }));
}

/** The groups of the directory, each with the revision of its entry. A stale read does not wake the system group. */
async function listGroups(cluster: ClusterClient, env: Env): Promise<ReadonlyMap<string, number>> {
  const store = new StoreClient(cluster, systemTarget(env, 2 * maxStatusMs));
  const prefix = directoryKey("present", "");
  const groups = new Map<string, number>();
  for (let after: Uint8Array | null = null, isFirst = true; isFirst || after !== null; isFirst = false) {
    const query = listQuery({ prefix, after, limit: pageGroups, keysOnly: true });
    const { items, next } = await store.query("list", query, { consistency: "stale" });
    for (const { key, modRevision } of items) {
      const group = new TextDecoder().decode(key.subarray(prefix.length));
      if (isIdentifier(group)) groups.set(group, modRevision);
    }
    after = groups.size < maxGroups ? next : null;
  }
  return groups;
}

/** @param stamp null if the monitor can't keep the report */
async function ask(
  cluster: ClusterClient,
  target: Target,
  stamp: string | null,
  { visit }: SurveyOptions,
): Promise<SurveyedState> {
  const { report, unheard } = await findUnheardPeers(cluster, target, await reportAfterStart(cluster, target));
  const state = groupStateOf(report);
  const { quiescent, leader } = state;
  if (!quiescent && report.statuses.length > 0) await visit?.(target);
  const closed = await emptyStartFindings(cluster, target, report);
  // A group can open without waking, if it has only waited for another one.
  const isKept = stamp !== null && quiescent && closed.length === 0 && (await promiseNotices(cluster, target, report));
  const nodes = state.nodes.map(summaryOf);
  const facts = {
    quiescent,
    leader,
    health: healthOf(state, closed, target.members, unheard, {
      name: target.group,
      kind: report.newest?.status.kind ?? "store",
    }),
    nodes,
    usage: usageOf(report.statuses),
  };
  return { format, atMs: Date.now(), ...identityOf(report), ...facts, ...(isKept && { stamp }) };
}

/** Whether all nodes will notify the monitor when they wake. A node that is missing or differs may change without that. */
async function promiseNotices(cluster: ClusterClient, target: Target, report: GroupReport): Promise<boolean> {
  const { nodes, statuses } = report;
  const isSettled = statuses.every(({ paused, version }) => paused === undefined && version === statuses[0]?.version);
  if (statuses.length < nodes.length || !isSettled) return false;
  const brief = { ...target, timeoutMs: maxStatusMs };
  const results = await Promise.all(
    statuses.map(({ id, log }) => cluster.askNode(brief, id, internalPath.promiseNotice, log.lastIndex)),
  );
  return results.every((result) => result.kind === "answer" && parseJson(result.body) === true);
}

function surveyed(
  env: Env,
  group: string,
  report: SurveyedState,
  note: BackupNote | undefined,
  isSkipped: boolean,
): SurveyedGroup {
  const { quiescent, leader, nodes, atMs, usage } = report;
  const { backup, findings } = backupStateOf(env, group, report, note);
  const nowMs = Date.now();
  const health = withFindings(isSkipped ? aged(report.health, nowMs - atMs, group) : report.health, findings);
  return {
    group,
    ageMs: Math.max(0, nowMs - atMs),
    quiescent,
    leader,
    health,
    nodes,
    backup,
    cost: costOf(usage, nowMs),
  };
}

/** What the survey itself could not find out. */
function gapsOf(hasMonitor: boolean, listed: ReadonlyMap<string, number> | ApiError, late: number): Finding[] {
  const found: Finding[] = [];
  if (!hasMonitor) {
    const text = "The monitor does not respond, so idle groups are asked, and the ages of backups are unknown.";
    found.push(finding("monitor_down", [], text, "Clients do not depend on it. Wait for its region to return."));
  }
  const unchecked = (text: string, advice: string): unknown =>
    found.push(finding("groups_unchecked", [], text, advice));
  if (listed instanceof ApiError) {
    unchecked("The directory of groups can't be read, so groups may be missing.", `See the group ${systemGroup}.`);
  } else if (listed.size >= maxGroups) {
    unchecked(`Only the first ${plural(maxGroups, "group")} are checked.`, "Ask the others for their own `/cluster`.");
  } else if (late > 0) {
    const remedy = hasMonitor ? "The next request continues." : "Ask them for their own `/cluster`.";
    unchecked(
      `The time ended before the check of ${plural(late, "group")}.`,
      `${remedy} A longer \`timeout\` checks more.`,
    );
  }
  return found;
}
