/**
 * Derives from the state of a group what is wrong with it, and what its operator should do.
 *
 * The findings follow from the statuses of the group's nodes, without any call.
 */

import { isLaterFormat, laterFormat, laterFormatAdvice } from "../../support/bytes/later-format.ts";
import { almostFullAt, type GroupKind, type MemberSpecification } from "../../node/protocol/calls.ts";
import { confirmedForMs, maxReportedTextLength } from "../../node/protocol/registry.ts";
import { estimateRoundTripMs, locationOf } from "../../support/platform/distances.ts";
import { commandFor } from "../../group/base/group-name.ts";
import { recoveryOf } from "../../node/protocol/group-id.ts";
import { formatBytes, formatDuration, plural } from "../../support/format.ts";
import { withPeriod } from "../../group/base/errors.ts";
import type { GroupState, NodeState } from "./group-state.ts";

/** The more urgent ones first. */
const levels = {
  later_format: "critical",
  start_failed: "critical",
  no_majority: "critical",
  no_leader: "critical",
  platform_limit: "critical",
  storage_lost: "critical",
  data_disputed: "critical",
  data_differs: "critical",
  node_paused: "critical",
  store_full: "critical",
  awaits_restore: "critical",
  maintenance: "warning",
  restore_unfinished: "warning",
  work_failing: "warning",
  calls_failed: "warning",
  unconfirmed: "warning",
  node_down: "warning",
  node_cut_off: "warning",
  node_slow: "warning",
  node_lags: "warning",
  store_nearly_full: "warning",
  store_filling: "warning",
  backup_failed: "warning",
  backup_old: "warning",
  backup_unmatched: "warning",
  members_changing: "warning",
  one_voter: "warning",
  two_voters: "warning",
  region_shared: "warning",
  node_displaced: "warning",
  versions_differ: "warning",
  misconfigured: "warning",
  monitor_down: "warning",
  groups_unchecked: "warning",
} as const;

export type FindingCode = keyof typeof levels;
export const findingCodes = Object.keys(levels) as readonly FindingCode[];

export const healthLevels = ["ok", "warning", "critical"] as const;
export type HealthLevel = (typeof healthLevels)[number];

export interface Finding {
  readonly code: FindingCode;
  readonly level: HealthLevel;
  readonly text: string;
  readonly advice: string;
  /** The nodes that it is about. */
  readonly nodes: readonly string[];
  /** Present if the replacement of these nodes would repair it, and is possible now. */
  readonly replaceable?: true;
}

export interface Health {
  readonly level: HealthLevel;
  /** Whether the group can write and confirm reads, if need be after it has woken. */
  readonly available: boolean;
  /** The text of the first finding, or else how many failures the group tolerates. */
  readonly summary: string;
  readonly findings: readonly Finding[];
}

type Plan = readonly Pick<MemberSpecification, "locationHint" | "role">[];

/** The group that advice is about: its name for `--group`, and its kind if that is known. */
export interface Subject {
  readonly name: string;
  readonly kind: GroupKind | null;
}

const spaceAdvice: Readonly<Record<GroupKind | "unknown", string>> = {
  store: "Delete keys, compact the history, or spread the data over more groups.",
  object: "Free space with a method of the class that deletes data.",
  machine: "Free space with a command that you propose with `{ frees: true }`.",
  unknown: "Delete data.",
};

/** A node that is more than this many entries behind gets `node_lags`. */
const muchLag = 1000;
/** A store that uses more than this share of its limit is nearly full. */
const scarceShare = 0.8;
/** A follower whose round trip to the leader takes this long can be slow. */
const slowMs = 300;
/**
 * Between the farthest regions a healthy round trip reaches `slowMs`. So a slow follower must also take this many times
 * as long as the estimate for its distance.
 */
const slowFactor = 2;
/** A store that uses less than a quarter of its limit gets `store_filling` only if it will be full within this time. */
const nearMs = 24 * 3_600_000;

export function finding(code: FindingCode, nodes: readonly { id: string }[], text: string, advice: string): Finding {
  return { code, level: levels[code], text, advice, nodes: nodes.map(({ id }) => id) };
}

/** @param reason the exception of a migration, a constructor or `createStateMachine` */
export function startFailed(nodes: readonly { id: string }[], reason: string): Finding {
  const text = `The group's code does not start: ${reason.slice(0, maxReportedTextLength).replace(/\.?$/, ".")}`;
  const advice = "Its data is unchanged, so do not recover the group. Deploy corrected code, or roll back.";
  return finding("start_failed", nodes, text, advice);
}

export function worstLevel(all: readonly { readonly level: HealthLevel }[]): HealthLevel {
  return healthLevels.findLast((level) => all.some((one) => one.level === level)) ?? "ok";
}

/**
 * Derives the health of a group from the state of its nodes.
 *
 * @param more findings that do not come from the nodes
 * @param plan the members with which the deployment begins a group
 * @param unheard the peers from which the leader does not hear (`findUnheardPeers`)
 */
export function healthOf(
  state: GroupState,
  more: readonly Finding[] = [],
  plan: Plan = [],
  unheard: readonly string[] = [],
  { name, kind }: Subject = { name: "default", kind: "store" },
): Health {
  const { nodes } = state;
  const voters = votersIn(state);
  const findings = [
    ...availabilityIn(state, unheard, name),
    ...contactIn(state, unheard, name),
    ...nodes.flatMap((node) => faultsOf(node, name)),
    ...storageIn(nodes, spaceAdvice[kind ?? "unknown"]),
  ];
  const summary =
    nodes.length === 1 ? "1 node responds." : `All ${nodes.length} nodes respond. ${spare(voters.length, 0)}`;
  const isStuck = nodes.some(({ id, failed }) => id === state.leader && failed?.stuck === true);
  // The store and objects serve on in a dispute.
  const isDisputed = kind === "machine" && findings.some(({ code }) => code === "data_disputed");
  const available = isAvailable(state, unheard) && !isStuck && !isDisputed && !more.includes(halfRestored);
  const health = { level: "ok", available, summary, findings: [] } as const;
  return withFindings(health, [...findings, ...setupIn(state, plan, name), ...regionsIn(state, plan, name), ...more]);
}

export const halfRestored = finding(
  "awaits_restore",
  [],
  "A restore is under way or was interrupted, so calls and backups fail.",
  "If it was interrupted, restore the object again.",
);

export function withFindings(health: Health, more: readonly Finding[]): Health {
  const rank = ({ code }: Finding): number => findingCodes.indexOf(code);
  // Each node of a dispute reports it.
  const distinct = new Map([...health.findings, ...more].map((one) => [one.text, one]));
  const findings = [...distinct.values()].toSorted((one, other) => rank(one) - rank(other));
  return { ...health, level: worstLevel(findings), summary: findings[0]?.text ?? health.summary, findings };
}

/** Says the age of findings that may have been cured since. The critical ones among them are then warnings. */
export function aged(health: Health, ageMs: number, group: string): Health {
  if (ageMs <= confirmedForMs || health.level === "ok") return health;
  const findings = health.findings.map((one): Finding => {
    const text = `${one.text} That was ${formatDuration(ageMs)} ago, and is unconfirmed since.`;
    const advice = `${commandFor(group, "status")} asks its nodes, and \`raftctl status --all\` those of all such groups.`;
    return one.level === "critical" ? finding("unconfirmed", [], text, advice) : { ...one, text };
  });
  return withFindings({ ...health, available: true, findings: [] }, findings);
}

/** The number of voters that can fail while the group stays available. */
function toleranceOf(voters: number): number {
  return Math.max(0, Math.ceil(voters / 2) - 1);
}

const votersIn = ({ nodes }: GroupState): NodeState[] => nodes.filter(({ member }) => member === "voter");
/**
 * Whether a node has lost its storage. A node that wrangler.toml lists then begins anew, and is fenced: it neither
 * votes nor stores entries. A node that was added later stays empty.
 */
const isLost = ({ standing, reason }: NodeState): boolean => standing === "fenced" || reason === "empty";
const isSilent = (node: NodeState): boolean => !node.reachable && !isLost(node);
const isFenced = (node: NodeState): boolean => isLost(node) || node.standing === "superseded";
const isCandidate = ({ role }: NodeState): boolean => role === "preCandidate" || role === "candidate";
const isOut = (node: NodeState): boolean => !node.reachable || isFenced(node) || node.paused !== undefined;

/**
 * Whether the caller of this check reaches a majority, and the leader does too. These need not be the same voters, so
 * those that each of them misses are counted separately.
 */
function hasMajority(state: GroupState, unheard: readonly string[] = []): boolean {
  const voters = votersIn(state);
  const missing = [voters.filter(isOut), voters.filter(({ id }) => unheard.includes(id))];
  return missing.every(({ length }) => length <= toleranceOf(voters.length));
}

/** A node that is cut off from an idle majority stays awake. */
function isIdle(state: GroupState): boolean {
  const voters = votersIn(state);
  return state.quiescent || 2 * voters.filter(({ quiescent }) => quiescent).length > voters.length;
}

function isAvailable(state: GroupState, unheard: readonly string[]): boolean {
  return hasMajority(state, unheard) && (state.leader !== null || isIdle(state)) && notStarting(state).length === 0;
}

/** The nodes whose code keeps the group from serving. Only the leader runs a class, but each node starts a state machine. */
function notStarting(state: GroupState): NodeState[] {
  const failed = state.nodes.filter((node) => node.start_failure !== undefined);
  return failed.filter(({ id, reachable }) => (reachable ? id === state.leader : !hasMajority(state)));
}

const platformLimits = new Set(["spending_limit", "quota"]);

function availabilityIn(state: GroupState, unheard: readonly string[], group: string): Finding[] {
  const { nodes } = state;
  // The usual advice, a recovery or a replacement, would lose data.
  const behind = nodes.filter(({ reason, paused }) => reason === "later_format" || isLaterFormat(paused?.reason));
  if (behind.length > 0) {
    return [finding("later_format", behind, `${laterFormat(`The data of ${namesOf(behind)}`)}.`, laterFormatAdvice)];
  }
  const broken = notStarting(state);
  if (broken[0]?.start_failure !== undefined) return [startFailed(broken, broken[0].start_failure)];
  const voters = votersIn(state);
  const [silent, out] = [nodes.filter(isSilent), voters.filter(isOut)];
  const fenced = nodes.filter(isFenced);
  const replaceable = isAvailable(state, unheard) && ({ replaceable: true } as const);
  const found: Finding[] = [];
  if (!hasMajority(state)) {
    const fault = out.every(isSilent) ? doNot(out, "respond") : doNot(out, "take part");
    const advice = `The group resumes automatically as soon as a majority is back. If the majority is permanently lost, ${commandFor(group, "recover")} restarts the group from a survivor, which can lose the latest writes.`;
    found.push(finding("no_majority", out, `${fault}, so there is no majority. Writes wait.`, advice));
  } else if (!hasMajority(state, unheard)) {
    const missing = voters.filter(({ id }) => unheard.includes(id));
    const text = `${doNot(missing, `respond to ${state.leader}`)}, so it has no majority. Writes wait.`;
    const advice =
      "Clients reach a majority of the nodes, so do not recover the group. It resumes as soon as a majority can reach each other: see `peer` in the logs.";
    found.push(finding("no_majority", missing, text, advice));
  } else if (!isAvailable(state, unheard)) {
    const advice =
      "An election takes seconds. If this lasts, the nodes can't reach each other: see `peer` in the logs.";
    found.push(
      finding("no_leader", [], "The group has no leader at the moment. Writes wait for the election.", advice),
    );
  }
  if (silent.length > 0 && hasMajority(state, unheard)) {
    const text = `${doNot(silent, "respond")}. ${spare(voters.length, out.length)}`;
    const advice = `A node that returns catches up automatically. ${commandFor(group, "members replace ID")} replaces one that is permanently lost.`;
    found.push({ ...finding("node_down", silent, text, advice), ...replaceable });
  }
  const refused = silent.filter(({ reason = "" }) => platformLimits.has(reason));
  if (refused.length > 0) {
    const text = `Cloudflare refuses calls to ${namesOf(refused)}, because the account has reached a limit.`;
    const advice = "Raise the spending limit, or change to Workers Paid. Do not recover the group: no data is lost.";
    return [finding("platform_limit", refused, text, advice)];
  }
  if (fenced.length > 0) {
    const remedy = hasMajority(state)
      ? `${commandFor(group, "members replace ID")} replaces it.`
      : "It does not return by itself.";
    const advice = `Such a node neither votes nor stores entries. ${remedy}`;
    const text = `The storage of ${namesOf(fenced)} was lost${fenced.every(isLost) ? "" : ", or a recovery has excluded it"}.`;
    found.push({ ...finding("storage_lost", fenced, text, advice), ...replaceable });
  }
  return found;
}

/** A write waits for the fastest followers that form a majority with the leader. */
function contactIn(state: GroupState, unheard: readonly string[], group: string): Finding[] {
  // The finding `no_majority` names these nodes already.
  if (hasMajority(state) && !hasMajority(state, unheard)) return [];
  const { leader } = state;
  const voters = votersIn(state);
  const candidates = voters.filter((node) => !isOut(node) && isCandidate(node));
  if (candidates.length > 0 && isIdle(state)) {
    // Idle nodes send nothing, so their status does not show whether they can reach each other.
    const text = `${doNot(candidates, "reach the idle nodes")}, so the group may be unable to elect a leader.`;
    const advice = `${commandFor(group, "endpoint health")} wakes the group and tests it. If that fails, see \`peer\` in the logs.`;
    return [finding("node_cut_off", candidates, text, advice)];
  }
  if (leader === null || state.quiescent) return [];
  const working = voters.filter((node) => !isOut(node) && node.id !== leader);
  const out = voters.filter(isOut).length;
  const apart = working.filter(
    (node) => node.leader !== undefined && node.leader !== leader && node.quiescent !== true,
  );
  const leading = voters.find(({ id }) => id === leader);
  const slow = working.filter((node) => isSlow(node, leading));
  const found: Finding[] = [];
  const cutOff = state.nodes.filter((node) => apart.includes(node) || (unheard.includes(node.id) && !isOut(node)));
  if (cutOff.length > 0) {
    const fault = cutOff.length > apart.length ? `respond to ${leader}` : `hear from ${leader}`;
    const failed = out + working.filter((node) => cutOff.includes(node)).length;
    const text = `${doNot(cutOff, fault)}. ${spare(voters.length, failed)}`;
    const advice = "The nodes can't reach each other, though clients can. Replication catches up as soon as they can.";
    found.push(finding("node_cut_off", cutOff, text, advice));
  }
  if (slow.length > 0) {
    const text = `${namesOf(slow)} ${slow.length === 1 ? "takes" : "take"} long to respond to ${leader}`;
    const [effect, advice] =
      slow.length + out <= toleranceOf(voters.length)
        ? [`. Writes do not wait for ${slow.length === 1 ? "it" : "them"}.`, "If this lasts, use a nearer region."]
        : [
            ", so writes are slow.",
            `If this lasts, make another node the leader with ${commandFor(group, "transfer")}.`,
          ];
    found.push(finding("node_slow", slow, text + effect, advice));
  }
  return found;
}

/** On a healthy route one reply in 100 is several times as late as the others, so the median decides if the leader reports it. */
function isSlow(node: NodeState, leader: NodeState | undefined): boolean {
  const [from, to] = [leader, node].map((one) => locationOf(one?.location_hint ?? undefined));
  const expectedMs = from === undefined || to === undefined ? 0 : estimateRoundTripMs(from, to);
  return (node.median_round_trip_ms ?? node.round_trip_ms ?? 0) >= Math.max(slowMs, slowFactor * expectedMs);
}

function faultsOf(node: NodeState, group: string): Finding[] {
  const { id, lag = 0, paused, divergence, problem } = node;
  const found: Finding[] = [];
  if (divergence?.state === "rebuilding") {
    const advice =
      "It serves nothing and does not vote until the leader has sent it a copy, which happens automatically.";
    found.push(finding("data_differs", [node], `The data of ${id} differs from the majority's.`, advice));
  }
  if (divergence?.state === "rebuilt" && divergence.recurring === true) {
    const advice =
      "Each time, it gets a copy from the leader. Check that the group's code has the same outcome on every node.";
    found.push(
      finding("data_differs", [node], `The data of ${id} differs from the majority's again and again.`, advice),
    );
  }
  if (divergence?.state === "disputed") {
    const nodes = divergence.nodes.map((other) => ({ id: other }));
    const advice = `Nothing is replaced automatically. Bring back any missing voter, or decide which node is right: ${commandFor(group, "settle ID")} gives its data to the others.`;
    found.push(
      finding("data_disputed", nodes, `The data of ${namesOf(nodes)} differs, and no majority agrees.`, advice),
    );
  }
  if (paused !== undefined && !isLaterFormat(paused.reason)) {
    const text = `${id} has paused at entry ${paused.entry}: ${withPeriod(paused.reason)}`;
    const advice = `It tries again in ${formatDuration(paused.remaining_ms)}. If only this node fails, replace it. If all do, deploy a fix, or skip the entry with ${commandFor(group, `skip ${paused.entry}`)}.`;
    found.push(finding("node_paused", [node], text, advice));
  }
  if (node.failed?.stuck === true && paused === undefined) {
    const { entry, reason } = node.failed;
    const advice = `Bring back any missing node. Otherwise deploy a fix, or skip the entry with ${commandFor(group, `skip ${entry}`)}.`;
    found.push(finding("node_paused", [node], `${id} has stopped at entry ${entry}: ${withPeriod(reason)}`, advice));
  }
  if (node.home_region !== undefined) {
    const text = `${id} is in ${node.location_hint} instead of ${node.home_region} since a repair, so requests may be slower.`;
    const advice = `It moves back after a day, if ${node.home_region} is well. To choose its region yourself, use ${commandFor(group, `members replace ${id} --region REGION`)}.`;
    found.push(finding("node_displaced", [node], text, advice));
  }
  const staysOut = problem !== undefined && (divergence?.state ?? "rebuilt") === "rebuilt";
  if ((lag > muchLag || staysOut) && !isOut(node)) {
    const advice = problem === undefined ? "It catches up automatically." : `It can't catch up yet: ${problem}.`;
    found.push(finding("node_lags", [node], `${id} is ${plural(lag, "entry", "entries")} behind.`, advice));
  }
  return found;
}

function storageIn(nodes: readonly NodeState[], advice: string): Finding[] {
  const stores = nodes.flatMap(({ id, store }) => (store === undefined ? [] : [{ id, ...store }]));
  const full = stores.filter((store) => store.full || store.bytes > store.limit * almostFullAt);
  if (full.length > 0) {
    const text = `The storage of ${namesOf(full)} is full, so writes that enlarge it are refused, or soon will be.`;
    return [finding("store_full", full, text, `${advice} Writes are then accepted again within seconds.`)];
  }
  // A node with little free capacity refuses large writes before it is full.
  const scarce = stores.filter(({ bytes, limit }) => bytes > limit * scarceShare);
  if (scarce.length > 0) {
    const text = `The storage of ${namesOf(scarce)} is nearly full, so large writes may be refused.`;
    return [finding("store_nearly_full", scarce, text, advice)];
  }
  const [first] = stores
    .flatMap(({ full_in_ms: fullInMs, ...store }) => (fullInMs === null ? [] : [{ ...store, fullInMs }]))
    .toSorted((one, other) => one.fullInMs - other.fullInMs);
  if (first === undefined || (first.bytes < first.limit / 4 && first.fullInMs > nearMs)) return [];
  const size = `${formatBytes(first.bytes)} of ${formatBytes(first.limit)}`;
  const text = `At the current rate, ${first.id} will be full in ${formatDuration(first.fullInMs)} (${size}).`;
  // All nodes fill together, and it is chance which one is first.
  return [finding("store_filling", [], text, advice)];
}

function setupIn(state: GroupState, plan: Plan, group: string): Finding[] {
  const found: Finding[] = [];
  if (state.joint) {
    const advice = `It ends by itself once a majority of both the old and the new voters responds. If either majority is permanently lost, ${commandFor(group, "recover")} restarts the group.`;
    found.push(finding("members_changing", [], "A change of members is under way.", advice));
  }
  if (votersIn(state).length === 1 && recoveryOf(state.group_id) !== null) {
    const text = "The group has had one voter since its recovery, so it tolerates no failure.";
    found.push(finding("one_voter", [], text, `${commandFor(group, "recover --add REGIONS")} adds voters.`));
  } else if (votersIn(state).length === 1 && plan.filter(({ role }) => role === "voter").length > 1) {
    const text = "The group is down to one voter, so it tolerates no failure.";
    found.push(finding("one_voter", [], text, `${commandFor(group, "members add ID --region REGION")} adds a voter.`));
  }
  if (votersIn(state).length === 2) {
    found.push(finding("two_voters", [], "Two voters tolerate no failure: both are needed.", "Add a third one."));
  }
  const reachable = state.nodes.filter((node) => node.reachable);
  if (new Set(reachable.map(({ version }) => version)).size > 1) {
    const versions = reachable.map(({ id, version }) => `${id} runs ${version}`);
    const advice = "This is normal during a deploy. If it lasts, complete the gradual deployment.";
    found.push(finding("versions_differ", [], `${listed(versions)}.`, advice));
  }
  return found;
}

/** A plan may share regions on purpose, as it must in a jurisdiction. */
function regionsIn(state: GroupState, plan: Plan, group: string): Finding[] {
  const voters = votersIn(state);
  const planned = plan.flatMap(({ role, locationHint = "" }) => (role === "voter" ? [locationHint] : []));
  // The region of a voter without a hint is unknown, so it counts as one of its own.
  const regionOf = ({ id, location_hint: hint }: NodeState): string => hint ?? `/${id}`;
  const fatal = fatalRegions(voters.map(regionOf));
  const expected = Math.min(fatalRegions(planned).length, toleranceOf(voters.length) + 1);
  // During a change, the status lists the old and the new voters together.
  if (state.joint || voters.length === 0 || fatal.length >= expected) return [];
  const sharing = voters.filter((node) => regionOf(node) === fatal[0]);
  const loss = fatal.length === 1 ? "that region" : plural(fatal.length, "region");
  const text = `${namesOf(sharing)} are in ${fatal[0]}, so the loss of ${loss} can stop the group.`;
  const advice = `${commandFor(group, "members replace ID --region REGION")} moves a voter to another region.`;
  return [finding("region_shared", sharing, text, advice)];
}

/** The fewest regions whose loss leaves no majority, the largest first. `regions` has the region of each voter. */
function fatalRegions(regions: readonly string[]): string[] {
  const votersOf = (...lost: string[]): number => regions.filter((region) => lost.includes(region)).length;
  const largestFirst = [...new Set(regions)].toSorted((one, other) => votersOf(other) - votersOf(one));
  return largestFirst.filter((_, at) => votersOf(...largestFirst.slice(0, at)) <= toleranceOf(regions.length));
}

function spare(voters: number, failed: number): string {
  const left = toleranceOf(voters) - failed;
  if (left <= 0) return "The group cannot tolerate another failure.";
  return `${left === 1 ? "One" : left} ${failed > 0 ? "more " : ""}can fail without affecting clients.`;
}

function doNot(nodes: readonly NodeState[], verb: string): string {
  return `${namesOf(nodes)} ${nodes.length === 1 ? "does" : "do"} not ${verb}`;
}

function namesOf(nodes: readonly { readonly id: string }[]): string {
  return listed(nodes.map(({ id }) => id));
}

function listed(words: readonly string[]): string {
  return new Intl.ListFormat("en").format(words);
}
