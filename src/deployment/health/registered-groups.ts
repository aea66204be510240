/**
 * Finds the health of replicated objects and state machines, from the registries of their classes.
 *
 * A check reads each registry, and asks the nodes of a few groups that have a fault there. So its calls do not grow
 * with the number of groups, and it calls no group that is well. docs/internals/health.md has the design.
 */

import type { Env } from "../../support/settings/env.ts";
import type { GroupKind } from "../../node/protocol/calls.ts";
import {
  type CheckResult,
  type Fault,
  isWarningCode,
  type RegisteredGroup,
  type RegistrySummary,
  maxReportedTextLength,
  startSteps,
} from "../../node/protocol/registry.ts";
import { formatDuration, plural } from "../../support/format.ts";
import { Deadline } from "../../support/time/time.ts";
import { groupTarget } from "../../group/base/target.ts";
import { askMonitor, callMonitor } from "../../group/base/monitor.ts";
import { ClusterClient } from "../../group/client/cluster-client.ts";
import { chosenBinding, type ReplicatedBinding, replicatedBindings } from "../lookup/bindings.ts";
import {
  aged,
  type Finding,
  finding,
  type FindingCode,
  findingCodes,
  halfRestored,
  type Health,
  type HealthLevel,
  healthOf,
  startFailed,
  withFindings,
} from "./findings.ts";
import { unstartedFindings } from "./empty-start.ts";
import { workFindings, workJson } from "./failing-work.ts";
import { findNames } from "./object-names.ts";
import { groupStateOf, isHalfRestored } from "./group-state.ts";
import { askGroups, type NodeSummary, reportAfterStart, summaryOf, type SurveyedGroup } from "./survey-steps.ts";
import { findUnheardPeers } from "./unheard-peers.ts";

export interface SurveyedClass extends Pick<RegistrySummary, "work"> {
  readonly binding: string;
  readonly kind: GroupKind;
  readonly groups: number;
  /** The number of groups with a fault, by the code of its finding. */
  readonly faults: Readonly<Record<string, number>>;
}

export interface RegistrySurvey {
  readonly classes: readonly SurveyedClass[];
  /** Up to `maxNamed` of each class, those with a fault first. */
  readonly groups: readonly SurveyedGroup[];
  readonly findings: readonly Finding[];
  /** Whether a binding may have groups that this survey has not seen. */
  readonly hasGaps: boolean;
}

/** What a check has found at the nodes of a group with a fault. */
interface Seen extends Pick<SurveyedGroup, "quiescent" | "leader" | "health"> {
  readonly atMs: number;
  readonly nodes: readonly NodeSummary[];
}

const maxNamed = 50;
/** The most groups of a class whose nodes one check asks. */
const maxAsked = { usual: 8, fresh: 100 } as const;

export async function surveyRegistries(
  env: Env,
  timeoutMs: number,
  isFresh = false,
): Promise<RegistrySurvey & { readonly hasStore: boolean }> {
  const deadline = new Deadline(timeoutMs);
  const { known, unsure, hasStore } = await replicatedBindings(env);
  const all: RegistrySurvey[] = [];
  for (const binding of known) all.push(await surveyClass(binding, deadline, maxAsked[isFresh ? "fresh" : "usual"]));
  return {
    hasStore,
    classes: all.flatMap(({ classes }) => classes),
    groups: all.flatMap(({ groups }) => groups),
    findings: [...all.flatMap(({ findings }) => findings), ...(unsure.length > 0 ? [unsureOf(unsure)] : [])],
    hasGaps: unsure.length > 0 || all.some(({ hasGaps }) => hasGaps),
  };
}

async function surveyClass(binding: ReplicatedBinding, deadline: Deadline, due: number): Promise<RegistrySurvey> {
  const first = await readSummary(binding, due);
  if ("code" in first) return { classes: [], groups: [], findings: [first], hasGaps: true };
  const suspects = new Map(first.due.flatMap(({ group, fault }) => (fault ? [[group, fault] as const] : [])));
  const cluster = new ClusterClient();
  const asked = await askGroups(deadline, deadline.remainingMs > 0 ? [...suspects.keys()] : [], (group) =>
    check(cluster, binding, first.kind, group, suspects.get(group) as Fault),
  );
  const results = [...asked].map(([group, outcome = "deleted" as const]): CheckResult => {
    return { group, reports: suspects.get(group)?.reports ?? 0, outcome };
  });
  const call = { kind: "summary", named: maxNamed, due: 0, results } as const;
  const { kind, groups, faults, work, named } =
    (results.length > 0 ? await askMonitor<RegistrySummary>(binding.env, call) : undefined) ?? first;
  const listed = named.map((one) => surveyed(binding, one));
  return {
    classes: [{ binding: binding.name, kind, groups, faults, ...(work && { work }) }],
    groups: listed,
    findings: unnamedFaults(binding, faults, listed),
    hasGaps: false,
  };
}

/** Returns a finding if the registry can't be read. */
async function readSummary({ name, env }: ReplicatedBinding, due: number): Promise<RegistrySummary | Finding> {
  const read = (): Promise<RegistrySummary | undefined> => callMonitor(env, { kind: "summary", named: maxNamed, due });
  try {
    // A deploy can end the first call.
    const summary = await read().catch((error: unknown) => (isOfCode(error) ? read() : undefined));
    if (summary !== undefined) return summary;
  } catch (error) {
    // The registry is an object of the class, so it fails like all others.
    const text = `No object of ${name} starts: ${String(error).slice(0, maxReportedTextLength)}`;
    if (isOfCode(error)) return finding("start_failed", [], text, "Deploy code whose constructor does not throw.");
  }
  const text = `The registry of ${name} does not respond, so the health of its groups is unknown.`;
  const advice = "Clients do not depend on it. Wait for the end of the deploy, or for the first member's region.";
  return finding("monitor_down", [], text, advice);
}

/** Whether the code of an object has thrown the error, and not the platform. */
function isOfCode(error: unknown): boolean {
  const { remote, retryable, overloaded } = Object(error) as Readonly<Record<string, unknown>>;
  return remote === true && retryable !== true && overloaded !== true;
}

function unsureOf(names: readonly string[]): Finding {
  const text = `It is unknown which of the bindings ${names.join(", ")} are replicated, so their groups are not checked.`;
  const advice = `List the replicated ones in the variable RAFT_CLASSES, such as ["${names[0]}"].`;
  return finding("groups_unchecked", [], text, advice);
}

/** Asks the nodes for their statuses, which does not wake an idle group. Throws `group_deleted`. */
async function check(
  cluster: ClusterClient,
  binding: ReplicatedBinding,
  kind: GroupKind,
  group: string,
  fault: Fault,
): Promise<CheckResult["outcome"]> {
  const target = groupTarget(binding.env, group);
  const { report, unheard } = await findUnheardPeers(cluster, target, await reportAfterStart(cluster, target));
  const state = groupStateOf(report);
  // A node that has left memory has forgotten why its class does not start.
  const step = report.newest === undefined ? -1 : (report.newest.status.startup?.step ?? startSteps.running);
  const remembered = fault.text !== undefined && step <= (fault.step ?? -1) ? [startFailed([], fault.text)] : [];
  const closed = isHalfRestored(report) ? [halfRestored] : await unstartedFindings(binding.env, group, report);
  const found = healthOf(state, closed, target.members, unheard, {
    name: nameOf(binding, group),
    kind,
  });
  const isKnown = found.findings.some(({ code }) => code === "start_failed");
  const health = isKnown || remembered.length === 0 ? found : withFindings({ ...found, available: false }, remembered);
  // Each idle group lacks a node while a region is down, and would not report its return.
  const isWarning = (code: string): boolean => (code === "node_down" ? fault.code === code : isWarningCode(code));
  const cause = health.findings.find(
    ({ code, level }) =>
      level === "critical" || isWarning(code) || (code === "store_nearly_full" && fault.code.startsWith("store_")),
  );
  const work = report.newest === undefined ? fault.work : report.newest.status.failingWork;
  if (cause === undefined && work === undefined) return "well";
  const { quiescent, leader } = state;
  const seen: Seen = { atMs: Date.now(), quiescent, leader, health, nodes: state.nodes.map(summaryOf) };
  return { code: cause?.code ?? "work_failing", seen, work };
}

/** A state machine that is bound as `RAFT_NODE` has the names of the store's groups. */
function nameOf({ name }: ReplicatedBinding, group: string): string {
  return name === "RAFT_NODE" ? group : `${name}/${group}`;
}

function surveyed(binding: ReplicatedBinding, { group, fault }: RegisteredGroup): SurveyedGroup {
  const name = nameOf(binding, group);
  const { atMs, ...seen } = (fault?.seen as Seen | undefined) ?? unseen(name, fault);
  const ageMs = atMs === null ? null : Math.max(0, Date.now() - atMs);
  const found = withFindings(seen.health, workFindings(fault?.work, name));
  const health = fault ? aged(found, Date.now() - confirmedMsOf(fault), name) : found;
  return { group: name, binding: binding.name, ageMs, backup: null, cost: null, ...seen, health };
}

function confirmedMsOf({ confirmedMs, sinceMs, seen }: Fault): number {
  return Math.max(confirmedMs ?? sinceMs, (seen as Seen | undefined)?.atMs ?? 0);
}

const suspicions: Readonly<Partial<Record<string, string>>> = {
  no_majority: "A call has found no majority.",
  start_failed: "A call has failed because the state machine does not start.",
  store_full: "The storage is full.",
  data_disputed: "The data of the nodes differs, and no majority agrees.",
  awaits_restore: "The group refuses calls until it is restored.",
  node_paused: "A node has stopped at an entry.",
  node_down: "A voter does not respond to the leader.",
  node_lags: "A node has no space for a snapshot, so it can't catch up.",
  one_voter: "The group is down to one voter, so it tolerates no failure.",
  two_voters: "Two voters tolerate no failure: both are needed.",
};

/** The health of a group whose nodes were not asked. */
function unseen(name: string, fault: Fault | undefined): Omit<Seen, "atMs"> & { readonly atMs: null } {
  const well: Health = { level: "ok", available: true, summary: "No call has failed.", findings: [] };
  const state = { atMs: null, quiescent: null, leader: null, nodes: [] };
  if (fault === undefined || fault.code === "work_failing") return { ...state, health: well };
  const since = `It was first reported ${formatDuration(Math.max(0, Date.now() - fault.sinceMs))} ago.`;
  const advice = `${since} \`raftctl --group ${name} status\` asks its nodes.`;
  const found =
    fault.text === undefined
      ? finding(codeOf(fault.code), [], suspicions[fault.code] ?? "A call has failed.", advice)
      : startFailed([], fault.text);
  const available = found.level !== "critical" || found.code === "store_full";
  return { ...state, health: withFindings({ ...well, available }, [found]) };
}

/** A later release may have stored a code that this one does not know. */
function codeOf(code: string): FindingCode {
  return findingCodes.find((known) => known === code) ?? "calls_failed";
}

function unnamedFaults(
  { name }: ReplicatedBinding,
  faults: RegistrySummary["faults"],
  named: readonly SurveyedGroup[],
): Finding[] {
  return Object.entries(faults).flatMap(([code, count]) => {
    const listed = named.filter(({ health }) => health.findings.some((one) => one.code === codeOf(code))).length;
    if (count <= listed) return [];
    const text = `${name} has ${plural(count, "group")} with the finding ${code}, and this report names ${listed}.`;
    return [finding(codeOf(code), [], text, "`raftctl status --all` lists them all.")];
  });
}

export interface ListedGroup {
  readonly group: string;
  readonly name: string | null;
  readonly level: HealthLevel;
  readonly available: boolean;
  /** The code of its first finding. */
  readonly code: string | null;
  readonly work: object | null;
}

interface Choice {
  /** The `next` of the previous page. */
  readonly after?: string | undefined;
  readonly limit: number;
  readonly binding?: string | undefined;
  readonly onlyFaults: boolean;
  readonly onlyWork: boolean;
  readonly isFresh: boolean;
  readonly withNames: boolean;
}

/**
 * Returns a page of the groups of all registries. `missing` has the bindings that it may lack.
 *
 * @param deadline ends the calls to groups, which only `isFresh` and `withNames` make
 */
export async function listRegistered(
  env: Env,
  { after = "", limit, binding: chosen, onlyFaults, onlyWork, isFresh, withNames }: Choice,
  deadline: Deadline,
): Promise<{
  readonly groups: readonly ListedGroup[];
  readonly next: string | null;
  readonly missing: readonly string[];
  readonly has_store: boolean;
}> {
  const [lastBinding = "", lastGroup = ""] = after.split("/");
  const rows: { readonly binding: ReplicatedBinding; readonly one: RegisteredGroup }[] = [];
  const { known, unsure, hasStore } = await (chosen === undefined
    ? replicatedBindings(env)
    : chosenBinding(env, chosen));
  const missing = [...unsure];
  for (const binding of known) {
    if (binding.name < lastBinding || rows.length > limit) continue;
    if (isFresh) await surveyClass(binding, deadline, maxAsked.fresh);
    const page = { after: binding.name === lastBinding ? lastGroup : "", limit: limit + 1 - rows.length };
    const call = { kind: "groups", ...page, onlyFaults: onlyFaults || onlyWork, onlyWork } as const;
    const found = await askMonitor<readonly RegisteredGroup[]>(binding.env, call);
    const named = found && withNames ? await findNames(binding, found, deadline) : found;
    if (named === undefined) missing.push(binding.name);
    else rows.push(...named.map((one) => ({ binding, one })));
  }
  const groups = rows.slice(0, limit).map(({ binding, one }): ListedGroup => {
    const { group, health } = surveyed(binding, one);
    const { level, available, findings } = health;
    return {
      group,
      name: one.name ?? null,
      level,
      available,
      code: findings[0]?.code ?? null,
      work: workJson(one.fault?.work),
    };
  });
  const last = rows.length > limit ? rows[limit - 1] : undefined;
  return {
    groups,
    next: last === undefined ? null : `${last.binding.name}/${last.one.group}`,
    missing,
    has_store: hasStore,
  };
}
