/** Reads the members of an etcd cluster and their state. */

import { RaftError } from "../../../client/index.ts";
import type { ClusterStatus, Member, NodeStatus } from "../store.ts";
import type { EtcdGateway } from "./gateway.ts";
import type { Header } from "./messages.ts";

interface MemberResponse {
  readonly ID: string;
  readonly name?: string;
  readonly peerURLs?: readonly string[];
  readonly clientURLs?: readonly string[];
  readonly isLearner?: boolean;
}

interface StatusResponse {
  readonly header?: Header;
  readonly version?: string;
  readonly dbSize?: string;
  readonly leader?: string;
  readonly raftTerm?: string;
  readonly raftIndex?: string;
  readonly raftAppliedIndex?: string;
  readonly errors?: readonly string[];
}

export async function readMembers(gateway: EtcdGateway): Promise<readonly Member[]> {
  const members = await listMembers(gateway);
  return members.map(({ ID, name = "", isLearner = false, clientURLs = [] }) => ({
    id: name || ID,
    role: isLearner ? "learner" : "voter",
    detail: clientURLs.join(" "),
  }));
}

/** etcd returns the state of the node that was called, and only the names of the others. */
export async function readStatus(gateway: EtcdGateway): Promise<ClusterStatus> {
  const [members, state] = await Promise.all([
    listMembers(gateway),
    gateway.call<StatusResponse>("maintenance/status", {}),
  ]);
  const nodes = members.map(({ ID, name = "" }): NodeStatus => {
    const isCalled = ID === state.header?.member_id;
    const number = (text = "0"): number | null => (isCalled ? Number(text) : null);
    return {
      id: name || ID,
      state: ID === state.leader ? "leader" : "follower",
      term: number(state.raftTerm),
      appliedIndex: number(state.raftAppliedIndex),
      lag: isCalled ? Number(state.raftIndex ?? 0) - Number(state.raftAppliedIndex ?? 0) : null,
      contactMs: null,
      storedBytes: number(state.dbSize),
      limitBytes: null,
      problem: isCalled ? (state.errors ?? []).join(" ") : "",
    };
  });
  const leader = nodes.find(({ state: role }) => role === "leader")?.id ?? null;
  return { leader, isIdle: false, nodes, response: { members, status: state } };
}

export async function transferLeadership(gateway: EtcdGateway, to?: string): Promise<void> {
  const members = await listMembers(gateway);
  const target = members.find(({ ID, name }) => ID === to || name === to);
  if (target === undefined) throw new RaftError("unknown_node", "Name the member that should become the leader.");
  await gateway.call("maintenance/transfer-leadership", { targetID: target.ID }, true);
}

async function listMembers(gateway: EtcdGateway): Promise<readonly MemberResponse[]> {
  const reply = await gateway.call<{ readonly members?: readonly MemberResponse[] }>("cluster/member/list", {});
  return reply.members ?? [];
}
