/** Replays a trace of the model with the real core, and compares both after each step. */

import { Candidate } from "../../../src/raft/candidate.ts";
import { members, simpleConfiguration } from "../../../src/raft/configuration.ts";
import type { Entry } from "../../../src/raft/entry.ts";
import type { AppendEntries, Message } from "../../../src/raft/message.ts";
import { TestNode } from "../../raft/test-node.ts";
import type { ModelAppend, ModelEvent, ModelMessage, ModelNode, ModelState } from "./trace.ts";
import { changeOf, entryInWords, inWords, modelEntryInWords, wordsOf } from "./wording.ts";

/** As in the model, a group is idle at the first heartbeat after a request, and there is no quorum check in between. */
const options = { heartbeatMs: 10, electionMinMs: 100, electionMaxMs: 100_000, idleAfterMs: 5 };

/** The core differs from the model. */
class DivergenceError extends Error {
  override readonly name = "DivergenceError";
}

/** Returns the step at which the core diverges from the trace, and the difference; null if there is none. */
export function divergenceOf(states: readonly ModelState[]): string | null {
  try {
    new Replay(states[0]?.nodes.keys() ?? []).run(states);
    return null;
  } catch (error) {
    return error instanceof DivergenceError ? error.message : String(error);
  }
}

class Replay {
  private readonly nodes = new Map<string, TestNode>();
  /** The text of each message that the core has sent. */
  private readonly sent = new Map<string, Message>();
  /** The text of each message that the model has sent. */
  private readonly modelSent = new Set<string>();
  /** All entries that leaders have created. */
  private readonly entries = new Map<string, Entry>();
  private readonly served = new Map<string, number>();
  private requests = 0;

  constructor(ids: Iterable<string>) {
    for (const id of ids) {
      const node = new TestNode({ id, configuration: simpleConfiguration(["n1", "n2", "n3"]), options });
      node.send = (message) => this.take(node, message);
      this.nodes.set(id, node);
    }
  }

  /** Replays a whole trace. Throws a `DivergenceError` that names the step. */
  run(states: readonly ModelState[]): void {
    for (const [step, state] of states.entries()) {
      try {
        for (const message of state.network) this.modelSent.add(wordsOf(message));
        this.perform(state.event);
        this.compare(state);
      } catch (error) {
        const happened = JSON.stringify(state.event);
        const reason = error instanceof Error ? error.message : String(error);
        throw new DivergenceError(`step ${step}, ${happened}: ${reason}`, { cause: error });
      }
    }
  }

  private perform(event: ModelEvent): void {
    switch (event.tag) {
      case "Start":
      case "SendAppend":
        // The core decides when a leader sends. The replay creates an append when it is delivered.
        return;
      case "Deliver": {
        const node = this.node(event.value.value.to);
        // The core may return to a pre-vote that it has ignored. The model covers that by delivering it again.
        node.raft.voteHandler["ignored"].clear();
        // For one election timeout it also drops the messages of a former leader, and repeats an interrupted pre-vote. The
        // model covers both, because it may lose any message and campaign at any time.
        node.raft.voteHandler["campaigns"].clear();
        node.raft.elections["preVotedAtMs"] = Number.NEGATIVE_INFINITY;
        // The model counts neither the retries after split votes, nor how often a voter was asked again.
        node.raft.elections["retries"] = 0;
        if (node.raft.current instanceof Candidate) node.raft.current["repetitions"].clear();
        node.receive(this.find(event.value));
        return;
      }
      case "Campaign":
        return this.turn(event.value, ({ raft, nowMs }) => raft.campaign(nowMs));
      case "Propose":
        return void this.node(event.value.node).propose(String(event.value.command));
      case "ProposeChange": {
        const { node, change } = event.value;
        return this.turn(node, ({ raft, nowMs }) => raft.proposeChange(changeOf(change), nowMs));
      }
      case "Beat":
        return void this.node(event.value).expire();
      case "CheckQuorum": {
        const node = this.node(event.value);
        node.nowMs = node.leadership["quorumCheckAtMs"];
        return void node.tick();
      }
      case "ForgetContact":
        return void this.node(event.value).pass(options.electionMinMs);
      case "AskRead":
        return void this.node(event.value.node).readIndex(event.value.context);
      case "Restart":
        return this.node(event.value).restart();
    }
  }

  private turn(id: string, input: (node: TestNode) => void): void {
    const node = this.node(id);
    node.turn(() => input(node));
  }

  private node(id: string): TestNode {
    const node = this.nodes.get(id);
    if (node === undefined) throw new Error(`there is no ${id}`);
    return node;
  }

  /** Returns the core's own message, or creates the append that the model's leader has sent. */
  private find(message: ModelMessage): Message {
    if (message.tag === "Append") return this.appendOf(message.value);
    const found = this.sent.get(wordsOf(message));
    if (found === undefined) throw new Error("the core has never sent that");
    // The model does not number requests. A repeated number would look like a restart, and the request would be ignored as if lost.
    if (found.type === "voteReply") return { ...found, requestId: 0 };
    return found.type === "requestVote" ? { ...found, requestId: (this.requests += 1) } : found;
  }

  private appendOf({ from, to, term, prevIndex, prevTerm, entries, commit, round }: ModelAppend): AppendEntries {
    const own = entries.map((entry, position) => {
      const made = this.entries.get(`${prevIndex + 1 + position} of ${entry.term}`);
      if (made === undefined) throw new Error(`no leader of the core has made entry ${prevIndex + 1 + position}`);
      return made;
    });
    const envelope = { type: "appendEntries", from, to, term } as const;
    return { ...envelope, prevLogIndex: prevIndex, prevLogTerm: prevTerm, entries: own, commitIndex: commit, round };
  }

  /** Checks a message of the core: the model has sent it, too, or it is a true part of a leader's log. */
  private take(node: TestNode, message: Message): void {
    if (message.type === "appendEntries") checkAppend(node, message);
    for (const { words, message: said } of inWords(message)) {
      if (!this.modelSent.has(words)) throw new Error(`the core sends what the model does not: ${words}`);
      this.sent.set(words, said);
    }
  }

  private compare(state: ModelState): void {
    for (const [id, expected] of state.nodes) {
      const node = this.node(id);
      for (const entry of node.disk.log) this.entries.set(`${entry.index} of ${entry.term}`, entry);
      const wanted = wantedOf(expected);
      for (const [name, found] of Object.entries(portray(node, expected))) {
        const [core, model] = [JSON.stringify(found), JSON.stringify(wanted[name])];
        if (core !== model) throw new Error(`${name} of ${id} is ${core}, and in the model ${model}`);
      }
      checkRefusal(node, expected);
    }
    const reads = [...this.nodes.values()].flatMap((node) => node.reads.splice(0));
    for (const { context, index } of reads) this.served.set(`${context}`, index);
    const wanted = state.served.map(({ context, index }) => `${context} at ${index}`).toSorted();
    const found = [...this.served].map(([context, index]) => `${context} at ${index}`).toSorted();
    const told = `reads answered: ${found.join()}; in the model: ${wanted.join()}`;
    if (found.join() !== wanted.join()) throw new Error(told);
  }
}

/** The model's leader may send any part of its log, so the core's append must be one. */
function checkAppend({ raft }: TestNode, { prevLogIndex, prevLogTerm, entries, commitIndex }: AppendEntries): void {
  const { log } = raft;
  const isTrue =
    log.term(prevLogIndex) === prevLogTerm &&
    commitIndex <= log.commitIndex &&
    entries.every(({ index, term }, position) => index === prevLogIndex + 1 + position && log.term(index) === term);
  if (!isTrue) throw new Error(`an append after ${prevLogIndex} that is not part of its leader's log`);
}

/**
 * The model never proposes a change while another is pending, or an entry after the change that removes the leader's
 * vote.
 * The core receives such proposals, must refuse them, and must not change.
 */
function checkRefusal({ raft, nowMs }: TestNode, { role, pendingChange, applied, departing }: ModelNode): void {
  if (role.tag !== "Leader") return;
  const change = changeOf({ tag: "AddLearner", value: "n9" });
  if (pendingChange > applied && raft.proposeChange(change, nowMs).accepted) {
    throw new Error(`${raft.id} accepts a change, and in the model waits for the pending one`);
  }
  if (departing && raft.propose(new Uint8Array(1), nowMs).accepted) {
    throw new Error(`${raft.id} accepts a command, and in the model is about to lose its vote`);
  }
}

type Portrait = Readonly<Record<string, unknown>>;

/** The compared fields of a node of the core. */
function portray({ raft, disk, nowMs }: TestNode, { matched }: ModelNode): Portrait {
  const { leadership, log, configuration } = raft;
  const peers = members(configuration).filter((id) => id !== raft.id);
  const progress = (value: (id: string) => number | undefined): Record<string, number> =>
    Object.fromEntries([...matched.keys()].toSorted().map((id) => [id, value(id) ?? 0]));
  return {
    term: raft.term,
    vote: raft.vote ?? "",
    role: raft.role,
    leader: raft.leader ?? "",
    resting: raft.quiescent,
    sticky: raft.role === "follower" && raft["current"].refusesVote("", nowMs),
    commit: log.commitIndex,
    applied: log.appliedIndex,
    log: disk.log.map(entryInWords),
    round: leadership?.["reads"].round ?? 0,
    matched: progress((id) => leadership?.peers.get(id)?.matchIndex),
    acked: progress((id) => leadership?.peers.get(id)?.ackedRound),
    active: leadership === null ? [] : peers.filter((id) => leadership.peers.get(id)?.recentlyActive === true),
  };
}

/** The same fields of the model's node. */
function wantedOf(node: ModelNode): Portrait {
  const role = `${node.role.tag.charAt(0).toLowerCase()}${node.role.tag.slice(1)}`;
  const sorted = (values: ReadonlyMap<string, number>): Record<string, number> =>
    Object.fromEntries([...values].toSorted(([one], [other]) => (one < other ? -1 : 1)));
  return {
    term: node.term,
    vote: node.vote,
    role,
    leader: node.leader,
    resting: node.resting,
    sticky: node.sticky,
    commit: node.commit,
    applied: node.applied,
    log: node.log.map(modelEntryInWords),
    round: node.round,
    matched: sorted(node.matched),
    acked: sorted(node.acked),
    active: node.active.toSorted(),
  };
}
