/**
 * Checks where the nodes run, and how long they take.
 *
 * `surveyNodes` asks the Worker once to measure each node, and the result for one node is a probe.
 */

import type { GroupState, NodeState } from "../../../client/index.ts";
import { median } from "../../../support/median.ts";
import { messageOf } from "../exit.ts";
import { formatDuration, plural } from "../../../support/format.ts";
import type { Scratch } from "./scratch.ts";
import { failed, type NodeRow, type Outcome, passed, seeLogs, skipped, warned } from "./verdict.ts";

/** The response of `POST /cluster/members/{id}/probe`. */
export interface NodeProbe {
  readonly node: string;
  readonly round_trip_ms: number;
  readonly commit_ms: number;
  readonly large_call_ms: number;
  readonly clock_offset_ms: number;
  readonly clock_margin_ms: number;
  readonly calls_at_once: number;
  /** How many calls from two events of one object ran at once. */
  readonly object_calls_at_once: number | null;
  readonly timer_fired: boolean;
  /** Whether each undocumented behaviour of the runtime still holds. */
  readonly runtime: Readonly<Record<string, boolean | null>>;
}

/** The state of a node, with fields that `GET /cluster` returns but the client's type omits. */
export interface TimedNode extends NodeState {
  readonly timing?: { readonly heartbeat_ms: number; readonly election_min_ms: number };
  /** Null if lease reads are off. */
  readonly lease?: object | null;
}

export interface NodeSurvey {
  readonly nodes: readonly TimedNode[];
  readonly probes: readonly NodeProbe[];
  /** Why probes are missing. */
  readonly errors: readonly unknown[];
}

const samples = 9;
const maxSamplingMs = 6000;
const slowWriteMs = 1000;
const unusableWriteMs = 2500;
const moveNodes = "Put a majority of the voters into regions near each other and near the writers (RAFT_MEMBERS).";

export async function surveyNodes(scratch: Scratch): Promise<NodeSurvey> {
  const { nodes } = await settledState(scratch);
  const probing = nodes.filter(({ reachable }) => reachable).map(({ id }) => scratch.callNode<NodeProbe>(id, "probe"));
  const results = await Promise.allSettled(probing);
  return {
    nodes,
    probes: results.flatMap((result) => (result.status === "fulfilled" ? [result.value] : [])),
    errors: results.flatMap((result): unknown[] => (result.status === "rejected" ? [result.reason] : [])),
  };
}

/**
 * Returns the status of the group once it has a leader and all nodes respond. It reads the status up to three times,
 * because a single late response makes a node look unreachable. The third status is returned whatever it shows.
 */
export async function settledState(scratch: Scratch): Promise<GroupState> {
  const { admin, signal } = scratch;
  for (let attempt = 1; ; attempt += 1) {
    const state = await scratch.retry(() => admin.ready({ signal }).then(() => admin.status({ signal })));
    if (attempt === 3 || (state.leader !== null && state.nodes.every(({ reachable }) => reachable))) return state;
  }
}

export function nodeRows({ nodes, probes }: NodeSurvey): NodeRow[] {
  return nodes.map((node) => {
    const probe = probes.find((one) => one.node === node.id);
    return {
      id: node.id,
      role: node.reachable ? (node.role === "leader" ? "leader" : node.member) : "unreachable",
      region: node.location_hint,
      data_center: node.data_center ?? null,
      // The leader reports 0 until it has enough samples.
      from_leader_ms: node.round_trip_ms === 0 ? null : (node.round_trip_ms ?? null),
      from_worker_ms: probe?.round_trip_ms ?? null,
      commit_ms: probe?.commit_ms ?? null,
      large_call_ms: probe?.large_call_ms ?? null,
      clock_offset_ms: probe?.clock_offset_ms ?? null,
    };
  });
}

export function assessNodes({ nodes, probes, errors }: NodeSurvey, isLocal: boolean): Outcome {
  const sick = nodes.flatMap(({ id, reachable, reason, problem, paused }) => {
    const cause = reachable ? (problem ?? paused?.reason) : (reason ?? "unreachable");
    return cause === undefined ? [] : [`${id}: ${cause}`];
  });
  if (sick.length > 0) {
    const advice = `Look for an incident in its region at cloudflarestatus.com. ${seeLogs}`;
    return failed(`${sick.length} of ${plural(nodes.length, "node")} can't serve.`, advice, sick);
  }
  if (errors.length > 0) {
    return failed(`${plural(errors.length, "node")} could not be measured.`, seeLogs, errors.map(messageOf));
  }
  const [tripMs, commitMs] = [probes.map((one) => one.round_trip_ms), probes.map((one) => one.commit_ms)];
  const detail = `${plural(nodes.length, "node")}: ${rangeOf(tripMs)} from the Worker, and ${rangeOf(commitMs)} for a commit.`;
  if (isLocal) return passed(detail);
  if (nodes.filter(({ member }) => member === "voter").length < 3) {
    return warned(`${detail} The group tolerates no failure.`, "List at least three voters in RAFT_MEMBERS.");
  }
  const electionMs = nodes.find(({ role }) => role === "leader")?.timing?.election_min_ms ?? Infinity;
  const far = nodes.find((node) => (node.round_trip_ms ?? 0) >= electionMs);
  if (far === undefined) return passed(detail);
  const advice = `Raise electionMinMs in RAFT_TIMINGS, or move ${far.id} nearer.`;
  return warned(`${detail} The leader's calls to ${far.id} can take longer than the election timeout.`, advice);
}

export function assessDataCenters({ nodes }: NodeSurvey, isLocal: boolean): Outcome {
  if (isLocal) return skipped("All nodes run on this machine.");
  const voters = nodes.filter(({ member, reachable }) => member === "voter" && reachable);
  const centers = voters.flatMap(({ data_center: center }) => center ?? []);
  if (centers.length < voters.length) {
    const advice = 'Set RAFT_TRACE_URL = "https://www.cloudflare.com/cdn-cgi/trace" in wrangler.toml, and deploy.';
    return warned("The nodes do not report where they run.", advice);
  }
  const detail = `${voters.map(({ id, data_center: center }) => `${id} in ${center ?? ""}`).join(", ")}.`;
  const all = nodes.filter(({ member }) => member === "voter").length;
  const crowded = centers.find((center) => 2 * centers.filter((other) => other === center).length >= all);
  if (crowded === undefined || all < 3) return passed(detail);
  const risk = `${detail} The loss of ${crowded} would stop the group.`;
  const advice = "Give each voter in RAFT_MEMBERS a locationHint of its own.";
  return new Set(centers).size === 1 ? failed(risk, advice) : warned(risk, advice);
}

export async function checkLatency(scratch: Scratch): Promise<Outcome> {
  const [client, { signal }] = [scratch.client(), scratch];
  const [writes, reads]: [number[], number[]] = [[], []];
  const endMs = performance.now() + maxSamplingMs;
  while (writes.length < samples && performance.now() < endMs) {
    writes.push(await timeOf(() => client.put("latency", "x", { signal })));
    reads.push(await timeOf(() => client.get("latency", { signal })));
  }
  const describe = (times: number[]): string =>
    `${formatDuration(median(times))} (at most ${formatDuration(Math.max(...times))})`;
  const detail = `From here a write takes ${describe(writes)}, and a read ${describe(reads)}.`;
  if (median(writes) > unusableWriteMs) return failed(detail, moveNodes);
  return median(writes) > slowWriteMs ? warned(detail, moveNodes) : passed(detail);
}

async function timeOf(call: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await call();
  return performance.now() - startMs;
}

function rangeOf(times: readonly number[]): string {
  const [min, max] = [Math.round(Math.min(...times)), Math.round(Math.max(...times))];
  return min === max ? `${min} ms` : `${min} to ${max} ms`;
}
