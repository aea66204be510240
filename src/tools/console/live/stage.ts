/**
 * Calls the routes that show messages and inject faults, which only a local cluster has.
 *
 * A cluster of `raftctl dev` or `npm start` runs its nodes inside the wrappers of `src/tools/emulator`. Their routes below
 * `/_durable-raft/` are called the stage here. They report the recent Raft messages and the end of each node's log, and
 * can stop, cut off or slow down a node. The console offers its live view only if they respond.
 */

import type { Session } from "../session.ts";

export type Fault = "stopped" | "cut" | "slow";

export interface SeenMessage {
  readonly number: number;
  readonly from: string;
  readonly to: string;
  readonly kind: "heartbeat" | "entries" | "reply" | "vote" | "granted" | "refused" | "snapshot" | "other";
  readonly entries: number;
  readonly lost: boolean;
}

export interface SeenLog {
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly commitIndex: number;
  /** The terms of the latest entries, ending with that of `lastIndex`. */
  readonly terms: readonly number[];
}

export type RegionFault = "sick" | "hanging";

export interface NetworkFaults {
  readonly regions: Readonly<Record<string, RegionFault>>;
}

export interface StageState {
  readonly last: number;
  readonly messages: readonly SeenMessage[];
  readonly faults: Readonly<Record<string, Fault>>;
  /** A node is missing until it has run while the page was open, or has been stopped. */
  readonly logs: Readonly<Record<string, SeenLog>>;
  readonly plainObjectStopped: boolean;
  /** Present with `--network`. */
  readonly network?: NetworkFaults;
}

const loopback = /^(?:localhost|127(?:\.\d+){3}|\[::1\])$/;

export async function hasStage(session: Session): Promise<boolean> {
  if (!loopback.test(location.hostname)) return false;
  return await readStage(session, Number.MAX_SAFE_INTEGER).then(
    ({ faults }) => typeof faults === "object",
    () => false,
  );
}

export async function readStage(session: Session, after: number): Promise<StageState> {
  const response = await session.admin.request(`/_durable-raft/messages/${session.group}`, { query: { after } });
  return (await response.json()) as StageState;
}

export async function setFault(session: Session, node: string, fault: Fault | null): Promise<void> {
  await session.admin.request(`/_durable-raft/nodes/${session.group}/${node}`, {
    method: "POST",
    body: JSON.stringify({ fault }),
  });
}

export async function togglePlainObject(session: Session): Promise<void> {
  await session.admin.request("/_durable-raft/plain", { method: "POST" });
}

export async function setNetworkFaults(session: Session, faults: NetworkFaults): Promise<void> {
  await session.admin.request("/_durable-raft/network", { method: "PUT", body: JSON.stringify(faults) });
}
