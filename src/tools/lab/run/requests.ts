/**
 * Follows the writes and reads of a run as their clients see them.
 *
 * The state machine is a single value, which each write replaces. If the visitor has broken a rule of Raft, this is
 * where a lost write or an outdated read is detected.
 */

import type { Entry, NodeId } from "../../../raft/entry.ts";
import type { ScenarioGroup } from "../engine/scenario-group.ts";
import { commandText } from "../engine/wording.ts";

/** The names of the clients. They can't collide with the names of nodes, which have at most three characters. */
export const clients = ["client", "client 2"] as const;

export interface ClientRequest {
  readonly client: string;
  readonly name: string;
  /** The node that has the request. */
  readonly node: NodeId;
  /** `lost` is a write that was committed, and that the newest leader lacks. `stale` is a read that misses such a write. */
  state: "waiting" | "done" | "refused" | "failed" | "lost" | "stale";
  text: string;
  /** The reply of that node, in a word; null if it has sent none. */
  answer: string | null;
}

interface Write extends ClientRequest {
  readonly data: string;
  readonly index: number;
  /** The term of the node that first committed it; null before that. */
  commitTerm: number | null;
}

interface Read extends ClientRequest {
  readonly context: number;
  /** The node's role, term and leader at the start. If one changes, the core drops the read. */
  readonly roleText: string;
  /** The index of the last write that was committed before the read began. */
  readonly newestIndex: number;
}

export class Requests {
  readonly all: ClientRequest[] = [];
  private readonly writes: Write[] = [];
  private reads: Read[] = [];

  /**
   * Returns the client that sends the next request to this node. That is the first one, unless it still waits for a
   * response from another node.
   */
  clientAt(node: NodeId): string {
    const last = this.all.findLast(({ client }) => client === clients[0]);
    // A client is not told that its write can no longer be committed.
    const isWaiting = last?.state === "waiting" || (last?.answer === null && last.name.startsWith("Write"));
    return clients[isWaiting && last.node !== node ? 1 : 0];
  }

  write(node: NodeId, data: string, index: number): void {
    const text = "is not committed, so its client has no answer";
    const write: Write = {
      client: this.clientAt(node),
      name: `Write ${data}`,
      node,
      state: "waiting",
      text,
      answer: null,
      data,
      index,
      commitTerm: null,
    };
    this.writes.push(write);
    this.all.push(write);
  }

  /** The data for the visitor's next write, such as `w3`. No accepted write has it yet. */
  get nextName(): string {
    return `w${this.writes.filter(({ data }) => data.startsWith("w")).length + 1}`;
  }

  refuse(node: NodeId, name: string): void {
    this.all.push({
      client: this.clientAt(node),
      name,
      node,
      state: "refused",
      text: `is refused by ${node}`,
      answer: "no",
    });
  }

  read(group: ScenarioGroup, node: NodeId, context: number): void {
    const committed = this.writes.filter(({ commitTerm }) => commitTerm !== null);
    const newestIndex = Math.max(0, ...committed.map(({ index }) => index));
    const read: Read = {
      client: this.clientAt(node),
      name: `Read at ${node}`,
      node,
      state: "waiting",
      text: "has no answer",
      answer: null,
      context,
      roleText: describeRole(group, node),
      newestIndex,
    };
    this.reads.push(read);
    this.all.push(read);
  }

  /** Compares the requests with the group after an event of one node. */
  update(group: ScenarioGroup, id: NodeId): void {
    const { disk, raft, reads } = group.player(id);
    for (const write of this.writes) {
      const applied = disk.applied[write.index - 1];
      if (write.commitTerm !== null || applied === undefined) continue;
      if (holds(applied, write)) {
        write.commitTerm = raft.term;
        if (id === write.node) write.answer = "ok";
        set(write, "done", `committed at index ${write.index}`);
      } else {
        set(write, "failed", "can no longer be committed, and its client was never told that it was");
      }
    }
    for (const read of this.reads) {
      if (read.node !== id) continue;
      if (reads.some(({ context }) => context === read.context)) {
        read.answer = valueOf(disk.applied) ?? "nothing";
        if (disk.applied.length >= read.newestIndex) set(read, "done", `returns ${read.answer}`);
        else set(read, "stale", `returns ${read.answer}, although a later write was already committed`);
      } else if (describeRole(group, id) !== read.roleText) {
        set(read, "failed", "is dropped without an answer, so its client has to try again");
      }
    }
    this.reads = this.reads.filter(({ answer }) => answer === null);
  }

  /** Marks the committed writes that no leader of the newest term has. */
  findLosses(group: ScenarioGroup): void {
    const leaders = group.ids.map((id) => group.player(id)).filter(({ down, raft }) => !down && raft.role === "leader");
    const term = Math.max(0, ...leaders.map(({ raft }) => raft.term));
    const newest = leaders.filter(({ raft }) => raft.term === term);
    const logs = newest.map(({ disk }) => disk.wholeLog);
    for (const write of this.writes) {
      if (write.state !== "done" || (write.commitTerm ?? 0) > term) continue;
      if (logs.some((log) => holds(log[write.index - 1], write))) continue;
      set(write, "lost", `lost: it was committed, but ${newest[0]?.id ?? ""} has led without it`);
    }
  }
}

export function valueOf(applied: readonly Entry[]): string | null {
  const last = applied.findLast((entry) => commandText(entry) !== "");
  return last === undefined ? null : commandText(last);
}

function describeRole(group: ScenarioGroup, id: NodeId): string {
  const { role, term, leader } = group.raft(id);
  return `${role} ${term} ${leader}`;
}

function holds(entry: Entry | undefined, { data }: Write): boolean {
  return entry !== undefined && commandText(entry) === data;
}

function set(request: ClientRequest, state: ClientRequest["state"], text: string): void {
  request.state = state;
  request.text = text;
}
