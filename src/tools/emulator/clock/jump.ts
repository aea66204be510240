/**
 * Moves the time of a Worker and of all its groups forward, and waits for the timers that become due.
 *
 * Changing `Date.now()` is not enough, because leases and alarms run by each Raft group's own cluster time. So each
 * node also gets a "floor", to which it raises its cluster time. A group has "settled" when its leader has no timer
 * left before that floor, and no work under way. Only then does the jump return, so that the test can check the effects
 * at once.
 */

import { objectName } from "../../../node/protocol/calls.ts";
import { nodeClocks, reportAddress, type TimeReport, wakeAddress } from "./node-time.ts";
import type { KnownNode } from "./state.ts";
import { clockState } from "./wall-clock.ts";

interface Group {
  readonly name: string;
  readonly binding: string;
  readonly namespace: DurableObjectNamespace;
  readonly nodes: readonly KnownNode[];
}

/** The namespaces of the Worker's Raft nodes, by the names of their bindings. */
type Namespaces = ReadonlyMap<string, DurableObjectNamespace>;

/** Long enough for several elections with the timing of a deployment. */
const timeoutMs = 20_000;
const pollMs = 2;

/**
 * Moves the time forward by `byMs`. Returns the time until the next timer of a replicated object, or null if there is
 * none.
 */
export async function jump(namespaces: Namespaces, byMs: number): Promise<number | null> {
  if (byMs > 0) {
    for (const [{ nodes }, { timeMs }] of await settleAll(namespaces)) {
      for (const node of nodes) node.floorMs = timeMs + byMs;
    }
    clockState.aheadMs += byMs;
    // Raft's own timeouts do not notice the jump, so leaders stay, and a stopped node is not replaced.
    for (const own of nodeClocks.values()) own.ignoreJump(byMs);
    await settleAll(namespaces);
  }
  // An alarm handler may have set the alarm of another object after that object had reported. So all groups are asked
  // once more.
  const waits = [...(await settleAll(namespaces))].flatMap(([group, { timerMs, timeMs }]) =>
    isStore(group) || timerMs === null ? [] : [Math.max(1, Math.ceil(timerMs - timeMs))],
  );
  return waits.length === 0 ? null : Math.min(...waits);
}

function isStore({ binding }: Group): boolean {
  return binding === "RAFT_NODE";
}

/**
 * Waits until all groups have settled, and returns the reports of their leaders. The store's groups come first, so that
 * the alarm of a replicated object finds the store's keys already expired.
 */
async function settleAll(namespaces: Namespaces): Promise<ReadonlyMap<Group, TimeReport>> {
  const reports = new Map<Group, TimeReport>();
  for (const [binding, namespace] of namespaces) {
    const known = Object.entries(clockState.nodes).flatMap(([id, one]) =>
      namespace.idFromName(objectName(one.group, one.node)).toString() === id ? [one] : [],
    );
    const settled = [...Map.groupBy(known, ({ group }) => group)].map(async ([name, nodes]) => {
      const group = { name, binding, namespace, nodes };
      const report = await settle(group);
      if (report !== null) reports.set(group, report);
    });
    await Promise.all(settled);
  }
  return reports;
}

/** Returns the leader's report once the timers up to the last jump have run. Returns null for a deleted group. */
async function settle(group: Group): Promise<TimeReport | null> {
  const endMs = Date.now() + timeoutMs;
  const floorMs = Math.max(...group.nodes.map((node) => node.floorMs));
  for (let address = reportAddress, polls = 1; ; polls += 1) {
    const answers = await Promise.all(group.nodes.map((node) => ask(group, node, address)));
    const reports = answers.filter((answer) => answer !== null && answer !== "unreachable");
    if (reports.length === 0 && answers.includes(null)) return null;
    const leader = reports.find(({ leads, term }) => leads && reports.every((other) => other.term <= term));
    if (
      leader?.isWorking === false &&
      (leader.timerMs ?? Infinity) > floorMs + (isStore(group) ? leader.marginMs : 0)
    ) {
      return leader;
    }
    if (Date.now() >= endMs) {
      const cause =
        leader === undefined ? "has no leader. Call heal() first" : "is still running an alarm, an effect or writes";
      throw new Error(
        `Time can't advance: after ${timeoutMs / 1000} s, the group ${group.name} of ${group.binding} ${cause}.`,
      );
    }
    address = leader === undefined ? wakeAddress : reportAddress;
    await scheduler.wait(pollMs * polls);
  }
}

async function ask(
  { namespace }: Group,
  { group, node }: KnownNode,
  address: string,
): Promise<TimeReport | null | "unreachable"> {
  const response = await namespace
    .getByName(objectName(group, node))
    .fetch(address)
    .catch(() => null);
  return response?.ok === true ? await response.json<TimeReport | null>() : "unreachable";
}
