/**
 * Checks the assumptions about Cloudflare's network that no local run can confirm.
 *
 * The nodes rely on behaviour of the platform that only a real deployment shows, such as the accuracy of its clocks and
 * the number of calls that can be open at once.
 */

import { formatDuration } from "../../../support/format.ts";
import { type NodeSurvey, settledState, type TimedNode } from "./nodes.ts";
import type { Scratch } from "./scratch.ts";
import { failed, type Outcome, passed, skipped, type VerdictId, warned } from "./verdict.ts";

const platformChanged = "The platform differs from what this release assumes. Report it with the JSON.";
const notProbed = skipped("No node could be measured.");
/**
 * The number of heartbeats during which `checkAlarms` sends no request. Cloudflare limits a chain of requests, in which
 * each causes the next, to a depth of 16. If each heartbeat continued the chain of the previous heartbeat, 20 would
 * exceed that limit.
 */
const quietHeartbeats = 20;
const maxQuietMs = 12_000;
/** How long `checkDisconnects` waits for a client to appear in the queue of a lock, or to disappear from it. */
const maxNoticeMs = 5000;

export function assessClocks({ nodes, probes }: NodeSurvey, isLocal: boolean): Outcome {
  if (!isLocal && nodes.some(({ lease }) => lease !== undefined && lease !== null)) {
    const advice = 'Set RAFT_PROFILE = "world", or remove leaseReads from the profile in use.';
    return failed("Lease reads are on. They can return old values where clocks lag, as on Cloudflare.", advice);
  }
  const [worst] = probes.toSorted((one, other) => Math.abs(other.clock_offset_ms) - Math.abs(one.clock_offset_ms));
  if (worst === undefined) return notProbed;
  const [offsetMs, marginMs] = [Math.abs(worst.clock_offset_ms), worst.clock_margin_ms];
  const detail = `The largest difference from the Worker's clock was ${formatDuration(offsetMs)}. Leases allow for ${formatDuration(marginMs)}.`;
  if (offsetMs <= marginMs) return passed(detail);
  return failed(`${worst.node} has a wrong clock. ${detail}`, `Use fencing tokens with locks. ${platformChanged}`);
}

export function assessTimers({ probes }: NodeSurvey): Outcome {
  if (probes.length === 0) return notProbed;
  const stopped = probes.filter((one) => !one.timer_fired).map(({ node }) => node);
  if (stopped.length === 0) return passed("A timer fired while each node was working in steps.");
  return failed(`Work in steps stops the timers of ${stopped.join(", ")}.`, platformChanged);
}

/**
 * The library uses some undocumented behaviours of the runtime, which `docs/internals/architecture.md` lists. These are the
 * messages for a probe that finds one of them changed. Each says what the change costs.
 */
const runtimeChanges = {
  next_event: "Long work and asynchronous methods now wait for a commit at each step.",
  worker_context: "The API gets no ExecutionContext, so each call to a node travels alone.",
  callers_apart: "The requests of an isolate now take turns in their search for a lost leader.",
  moved_row: "An UPDATE that changes a rowid now counts as several rows, so overwriting the history saves none.",
};

export function assessRuntime({ probes }: NodeSurvey): Outcome {
  const found = (holds: boolean): string[] =>
    Object.entries(runtimeChanges).flatMap(([name, cost]) =>
      probes.some(({ runtime }) => runtime[name] === holds) ? [cost] : [],
    );
  const [changed, confirmed] = [found(false), found(true)];
  if (changed.length > 0) {
    return warned(`${changed.join(" ")} That costs speed or money, but no write.`, platformChanged);
  }
  if (confirmed.length === 0) return notProbed;
  return passed(
    `${confirmed.length} of ${Object.keys(runtimeChanges).length} undocumented behaviours could be probed, and hold.`,
  );
}

export function assessCalls({ probes }: NodeSurvey): Outcome {
  if (probes.length === 0) return notProbed;
  const calls = Math.max(...probes.map((one) => one.calls_at_once));
  const ofObjects = probes.flatMap((one) => one.object_calls_at_once ?? []);
  const ofObject = ofObjects.length === 0 ? null : Math.max(...ofObjects);
  const shared = ofObject === null ? "" : `, and ${ofObject} of 8 from two events of one object`;
  const detail = `${calls} of 8 calls of one request ran at once${shared}. The nodes rely on 6.`;
  if (calls < 6) return failed(detail, platformChanged);
  // If an object had fewer than six calls open, the node's own calls may have taken a slot during the probe. So that is
  // only a warning.
  if (ofObject === null || ofObject >= 6) return passed(detail);
  return warned(
    detail,
    "Slow calls of a wrapped class could delay heartbeats. If a second check agrees, report it with the JSON.",
  );
}

/**
 * Checks that a leader keeps its followers while no client sends a request. Its heartbeats then come from alarms, and
 * the nodes assume that each alarm begins a new chain of requests. If an alarm continued the chain of the request that
 * has set it, the chain would reach Cloudflare's limit of depth, and the leader would lose its followers.
 */
export async function checkAlarms(scratch: Scratch): Promise<Outcome> {
  const first = await observeQuiet(scratch);
  // A single election may have another cause, so the step fails only if a second observation fails too.
  return first.status === "failed" ? await observeQuiet(scratch) : first;
}

async function observeQuiet(scratch: Scratch): Promise<Outcome> {
  const before = await settledState(scratch);
  const timing = (before.nodes as readonly TimedNode[]).find(({ id }) => id === before.leader)?.timing;
  if (before.nodes.length === 1) return skipped("A single node sends no heartbeats.");
  if (timing === undefined) return skipped("The leader does not report its profile.");
  const quietMs = quietHeartbeats * timing.heartbeat_ms;
  if (quietMs > maxQuietMs) return skipped(`${quietHeartbeats} heartbeats would take ${formatDuration(quietMs)}.`);
  await scratch.wait(quietMs);
  const after = await scratch.admin.status({ signal: scratch.signal });
  if (after.nodes.some(({ quiescent }) => quiescent === true)) return skipped("The group became idle too soon.");
  const followers = after.nodes.filter(({ id, reachable }) => reachable && id !== before.leader);
  const maxSilenceMs = Math.max(timing.election_min_ms, quietMs / 2);
  if (after.term === before.term && followers.every((node) => (node.last_contact_ms ?? Infinity) < maxSilenceMs)) {
    return passed(`The leader kept its followers for ${quietHeartbeats} heartbeats without a request.`);
  }
  const advice = "Alarms are late, or their calls fail. Raise electionMinMs in RAFT_TIMINGS, and repeat the check.";
  return failed(`The leader lost its followers within ${formatDuration(quietMs)} without requests.`, advice);
}

/** A client waits for a lock and leaves. The Worker has to notice that, and to remove it from the queue. */
export async function checkDisconnects(scratch: Scratch): Promise<Outcome> {
  const [client, { signal }] = [scratch.client(), scratch];
  const holder = await client.lock("leaving", { ttlMs: 60_000, signal });
  if (!holder.held) throw new Error("A new lock already has a holder.");
  const prefix = holder.key.slice(0, holder.key.lastIndexOf("/") + 1);
  const untilQueued = async (count: number): Promise<boolean> => {
    for (const endMs = performance.now() + maxNoticeMs; performance.now() < endMs; await scratch.wait(100)) {
      if ((await client.list({ prefix, keysOnly: true, signal })).entries.length === count) return true;
    }
    return false;
  };
  const leave = new AbortController();
  const options = { ttlMs: 60_000, waitMs: 30_000, signal: leave.signal };
  const waiting = client.lock("leaving", options).catch(() => undefined);
  const isQueued = await untilQueued(2).finally(() => leave.abort());
  await waiting;
  if (!isQueued) throw new Error("A client that waits for a lock does not appear in its queue.");
  if (await untilQueued(1)) return passed("A client that left was removed from the queue of a lock.");
  const advice = "Add enable_request_signal to compatibility_flags, and let any proxy pass disconnects on.";
  return warned(`A client that left was still waiting for a lock ${formatDuration(maxNoticeMs)} later.`, advice);
}

export async function checkSockets({ deployment, group, signal }: Scratch): Promise<Outcome> {
  if (deployment.opensSocket === undefined) {
    return skipped("raftctl opens WebSockets only without a service token.");
  }
  if (await deployment.opensSocket(group, signal)) return passed("A watch opened over a WebSocket.");
  const advice = "Allow WebSockets in the zone, in Cloudflare Access and in any proxy.";
  return warned("No WebSocket opens. Watches then use streams, which keep a node awake and billed.", advice);
}

/** The assumptions that no check can measure, with the reason. */
export const unmeasuredAssumptions: readonly (readonly [VerdictId, string])[] = [
  ["output_gate", "No caller can cut the power of a disk. A restart shows only that writes outlast their instance."],
  ["wait_until", "Work that the platform ends 30 s after a response can't report that it has ended."],
  ["memory", "Reaching 128 MB would reset an isolate that your own groups may share."],
  ["platform_limits", "Only a cron trigger can reach its 15 minutes. One small backup stays far below R2's rates."],
  ["quotas", "Their errors appear only when the whole account has reached its limit."],
  ["access", "The rules for its cookie need a signed-in browser, and a fetch within a zone needs a second Worker."],
  [
    "updates",
    "raftctl can cause neither a deploy nor a runtime update. Deploy during a run with `--minutes` to test one.",
  ],
  ["regions", "Only Cloudflare can make a region slow or faulty. `raftctl dev --network` emulates it."],
  ["throughput", "The check keeps its load and cost low, so clocks do not lag as under load. Use `raftctl bench`."],
];
