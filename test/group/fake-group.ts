/**
 * A group without Raft, for tests of all that runs in the Worker.
 *
 * Its nodes have the real store and real streams, and speak the internal protocol. They apply each command at once, and fail
 * as a test demands.
 */

import { decodeParts } from "../../src/support/bytes/parts.ts";
import { KeyValueMachine } from "../../src/store/machine/machine.ts";
import { RequestRates } from "../../src/node/calls/client-requests.ts";
import { LateAttempts } from "../../src/node/calls/late-attempts.ts";
import { Pacer, type PacerClock } from "../../src/node/streams/pacer.ts";
import { SocketDrain } from "../../src/node/streams/socket-drain.ts";
import { StreamConnection } from "../../src/node/streams/stream-connection.ts";
import { Subscriptions } from "../../src/node/turn/subscriptions.ts";
import { encodeOutcomes, linesHeader } from "../../src/node/protocol/batch.ts";
import {
  type CallOutcome,
  decodeAttempt,
  internalHeader,
  internalPath,
  largeAnswerBytes,
  type MemberStatus,
  type NodeStatus,
  type Refusal,
  type RefusalCode,
  refusalStatus,
} from "../../src/node/protocol/calls.ts";
import { memberRecord } from "../../src/node/protocol/membership.ts";
import { encodeVoterAnswer } from "../../src/node/protocol/quorum-read.ts";
import { packageVersion } from "../../src/node/protocol/version.ts";
import { withoutCredit } from "../node/streams/without-credit.ts";
import { NodeSql } from "../harness/node-sql.ts";
import { content } from "../harness/store-content.ts";
import { type Call, type Fault, faults, positionHeaders, refusalText } from "./faults.ts";

interface FakeNode {
  readonly sql: NodeSql;
  readonly machine: KeyValueMachine;
  readonly subscriptions: Subscriptions;
  readonly rates: RequestRates;
}

const clock: PacerClock = {
  nowMs: () => performance.now(),
  schedule: (work, afterMs) => void setTimeout(work, afterMs),
};

export class FakeGroup {
  /** The records of restores, among others. */
  private readonly marks = {};
  /** Not shared between tests: one that ends with fake timers leaves its pacer waiting for good. */
  private readonly drain = new SocketDrain(clock, new Pacer(clock));
  readonly name: string;
  readonly ids: readonly string[];
  term = 1;
  index = 1;
  /** The number of recoveries before this group. */
  generation = 0;
  groupId = "f00d";
  /** Cluster time. */
  timeMs = 1_700_000_000_000;
  leader: string | null = "n1";
  /** Nodes that do not apply further commands. */
  readonly lagging = new Set<string>();
  /** By node id. */
  readonly faults = new Map<string, Fault>();
  /** How many of the next commands in batches are refused, because the store is full. */
  refusals = 0;
  /** The number of commands whose responses are still to be lost after they took effect. */
  losses = 0;
  /** The rules of the entries. Undefined for the newest ones. */
  rules: number | undefined;
  /** The entry at which the nodes report to have failed. */
  failed: NodeStatus["failed"];
  /** The members that the nodes report. */
  members: readonly MemberStatus[] = [];
  private readonly nodes = new Map<string, FakeNode>();
  /** The results of single commands, by the id of their request. */
  private readonly results = new Map<string, Uint8Array>();
  private attempts = { term: 0, late: new LateAttempts() };

  constructor(name: string, ids: readonly string[]) {
    this.name = name;
    this.ids = ids;
    for (const id of ids) {
      const sql = new NodeSql();
      const machine = new KeyValueMachine(sql);
      this.nodes.set(id, { sql, machine, subscriptions: new Subscriptions(machine), rates: new RequestRates() });
    }
  }

  /** Begins the next term. */
  elect(leader: string | null): void {
    this.leader = leader;
    this.term += 1;
  }

  /** Gives all nodes the same fault. */
  fail(fault: Fault): void {
    for (const id of this.ids) this.faults.set(id, fault);
  }

  /** Evicts a node with its connections. If it was the leader, another node leads. */
  crash(id: string): void {
    this.faults.set(id, faults.throwing);
    this.node(id).subscriptions.breakOff();
    if (id === this.leader) this.elect(this.ids.find((other) => !this.faults.has(other)) ?? id);
  }

  restart(id: string): void {
    this.faults.delete(id);
  }

  /** Advances cluster time and runs the due timers. */
  advance(durationMs: number): void {
    this.timeMs += durationMs;
    const { machine } = this.node(this.leader ?? this.ids[0]!);
    for (let dueMs = machine.nextTimerMs(); dueMs !== null && dueMs <= this.timeMs; dueMs = machine.nextTimerMs()) {
      this.apply(machine.timerCommand());
    }
  }

  /** Advances time without a write. */
  tick(durationMs: number): void {
    this.timeMs += durationMs;
    for (const { subscriptions } of this.nodes.values()) subscriptions.tick(this.timeMs);
  }

  /** All that the store holds. */
  content(): string {
    return [...content(this.node(this.ids[0]!).sql)].join("\n");
  }

  /** The revision of the store. */
  get revision(): number {
    return this.meta("revision");
  }

  get compactRevision(): number {
    return this.meta("compact_revision");
  }

  /** The number of open streams. */
  get streams(): number {
    return [...this.nodes.values()].reduce((sum, { subscriptions }) => sum + subscriptions.count, 0);
  }

  handle(call: Call): Response | Promise<Response> {
    const proceed = (): Response => this.answerWithinRate(call);
    return this.faults.get(call.node)?.(call, proceed) ?? proceed();
  }

  respond(id: string, body: BodyInit): Response {
    const response = new Response(body, { headers: positionHeaders(id, this) });
    const bytes = body instanceof Uint8Array ? body.length : 0;
    if (bytes >= largeAnswerBytes) response.headers.set(internalHeader.answerBytes, String(bytes));
    return response;
  }

  refuse(id: string, code: RefusalCode, ambiguous = false): Response {
    const headers = positionHeaders(id, this);
    return new Response(refusalText(code, ambiguous), { status: refusalStatus, headers });
  }

  private node(id: string): FakeNode {
    const node = this.nodes.get(id);
    if (node === undefined) throw new Error(`no node ${id}`);
    return node;
  }

  private meta(column: string): number {
    const [row] = this.node(this.ids[0]!).sql.exec(`SELECT ${column} FROM kv_meta`).toArray();
    return Number(row?.[column]);
  }

  private apply(command: Uint8Array): Uint8Array {
    this.index += 1;
    const { index, term, timeMs, rules } = this;
    const committed = { index, term, timeMs, command, ...(rules !== undefined && { rules }) };
    const results = this.ids.flatMap((id) => {
      if (this.lagging.has(id)) return [];
      const { machine, subscriptions } = this.node(id);
      const result = machine.apply([committed]);
      subscriptions.published(machine);
      return result;
    });
    return results[0]!;
  }

  private answerWithinRate(call: Call): Response {
    if (call.node === memberRecord.node) return this.respond(call.node, "[]");
    const { rates } = this.node(call.node);
    const rate = call.headers.get(internalHeader.rate);
    if (rate !== null && !rates.take(rate, Date.now())) return this.refuse(call.node, "quota_exceeded");
    const response = this.answer(call);
    if (rate !== null && response.status === refusalStatus) rates.giveBack(rate);
    return response;
  }

  private answer(call: Call): Response {
    const { node, path, headers } = call;
    if (headers.get(internalHeader.group) !== this.name || headers.get(internalHeader.node) !== node) {
      return this.refuse(node, "bad_request");
    }
    const isStale = headers.get(internalHeader.consistency) === "stale";
    switch (path) {
      case internalPath.status:
        return this.respond(node, JSON.stringify(this.statusOf(node)));
      case internalPath.metrics:
        return this.respond(node, metricsOf(call));
      case internalPath.subscribe:
        return this.subscribe(call);
      case internalPath.query:
        return this.query(call, isStale);
      case internalPath.quorumRead:
        return this.queryAsVoter(call);
    }
    if (node !== this.leader) return this.refuse(node, "not_leader");
    switch (path) {
      case internalPath.confirm:
        return this.respond(node, "");
      case internalPath.propose:
      case internalPath.proposeAgain:
      case internalPath.proposeAll:
        return this.propose(call);
      case internalPath.members:
        Object.assign(this.marks, (JSON.parse(new TextDecoder().decode(call.body)) as { marks?: object }).marks);
        return this.respond(node, JSON.stringify(this.statusOf(node)));
      case internalPath.transfer:
        return this.respond(node, JSON.stringify(this.statusOf(node)));
      default:
        return this.refuse(node, "bad_request");
    }
  }

  private query({ node, headers, body }: Call, isStale: boolean): Response {
    const minIndex = Number(headers.get(internalHeader.minIndex));
    if (minIndex > this.index - Number(this.lagging.has(node))) {
      // The leader knows that an index does not exist yet. Another node waits for it in vain.
      return this.refuse(node, !isStale && minIndex > this.index ? "future_index" : "timeout");
    }
    if (!isStale && node !== this.leader) return this.refuse(node, "not_leader");
    return this.respond(node, this.node(node).machine.query(body) as Uint8Array<ArrayBuffer>);
  }

  /** A voter refuses if it has entries that it has not applied, or if the answer is large. */
  private queryAsVoter({ node, body }: Call): Response {
    if (this.lagging.has(node)) return this.refuse(node, "not_leader");
    const voters =
      this.members.length === 0 ? this.ids : this.members.filter(({ role }) => role === "voter").map(({ id }) => id);
    const result = this.node(node).machine.query(body);
    const answer = encodeVoterAnswer({ groupId: this.groupId, lastIndex: this.index, voters, result });
    if (answer.length >= largeAnswerBytes) return this.refuse(node, "not_leader");
    return this.respond(node, answer as Uint8Array<ArrayBuffer>);
  }

  private propose(call: Call): Response {
    const { node, path, headers, body } = call;
    const refusal = this.refusalOf(headers);
    if (refusal !== null) {
      return Response.json(refusal, { status: refusalStatus, headers: positionHeaders(node, this) });
    }
    const result =
      path === internalPath.proposeAll ? this.applyAll(body, headers.has(linesHeader)) : this.applyOne(call);
    if (this.losses === 0) return this.respond(node, result as Uint8Array<ArrayBuffer>);
    this.losses -= 1;
    return faults.throwing();
  }

  /** Only `proposeAgain` looks for an earlier attempt, as on a real leader. */
  private applyOne({ path, headers, body }: Call): Uint8Array {
    const request = decodeAttempt(headers.get(internalHeader.attempt))?.request;
    if (request === undefined) return this.apply(body);
    const result = (path === internalPath.proposeAgain ? this.results.get(request) : undefined) ?? this.apply(body);
    this.results.set(request, result);
    return result;
  }

  /** Returns why a leader refuses an attempt, as a real one does. */
  private refusalOf(headers: Headers): Refusal | null {
    const attempt = decodeAttempt(headers.get(internalHeader.attempt));
    if (attempt === null) return null;
    if (attempt.term !== this.term) return { code: "superseded", message: "another term", ambiguous: false };
    if (this.attempts.term !== this.term) this.attempts = { term: this.term, late: new LateAttempts() };
    const refusal = this.attempts.late.take(attempt, { lastIndex: this.index, appliedIndex: this.index });
    // A leader commits an empty entry if the last attempt has left none.
    if (refusal?.code === "timeout") this.index += 1;
    return refusal;
  }

  private applyAll(body: Uint8Array, areLines: boolean): Uint8Array {
    const full: CallOutcome = { done: false, code: "store_full", message: "A node says so.", ambiguous: false };
    let isStopped = false;
    const outcomes = decodeParts(body).map((command): CallOutcome => {
      if (isStopped) return full;
      if (this.refusals === 0) return { done: true, result: this.apply(command), index: this.index };
      this.refusals -= 1;
      isStopped = areLines;
      return full;
    });
    return encodeOutcomes(outcomes);
  }

  private subscribe({ node, body, signal }: Call): Response {
    const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>();
    let leave: (() => void) | null = null;
    const connection = new StreamConnection(writable.getWriter(), this.timeMs, {
      drain: this.drain,
      unread: withoutCredit(),
      onGone: () => leave?.(),
    });
    leave = this.node(node).subscriptions.open(body, connection);
    signal.addEventListener("abort", () => leave?.());
    return this.respond(node, readable);
  }

  private statusOf(id: string): NodeStatus {
    const appliedIndex = this.index - Number(this.lagging.has(id));
    const isLeader = id === this.leader;
    const status: NodeStatus = {
      id,
      group: this.name,
      kind: "store",
      role: isLeader ? "leader" : "follower",
      term: this.term,
      leader: this.leader,
      log: { firstIndex: 1, lastIndex: this.index, lastTerm: this.term, commitIndex: appliedIndex, appliedIndex },
      lastContactMs: isLeader ? null : 12,
      quiescent: false,
      timing: { heartbeatMs: 50, electionMinMs: 150, electionMaxMs: 300 },
      members: this.members,
      joint: false,
      standing: "member",
      standingReason: null,
      groupId: this.groupId,
      generation: 0,
      storageId: `storage of ${id}`,
      storedRules: 0,
      settings: Object.keys(this.marks).length > 0 ? { marks: this.marks } : {},
      store: { bytes: 4096, limit: 10_000_000_000, isFull: false, fullInMs: null },
      version: packageVersion,
      usage: { firstMs: 0, sinceMs: 0, requests: 0, rows: 0, awakeMs: 0, reads: 0, writes: 0 },
      ...(this.failed !== undefined && { failed: this.failed }),
    };
    if (!isLeader) return status;
    const progress = {
      matchIndex: this.index,
      state: "replicate",
      lagEntries: 0,
      lastContactMs: 34,
      roundTripMs: 2,
      medianRoundTripMs: 1,
    } as const;
    return {
      ...status,
      peers: this.ids.filter((peer) => peer !== id).map((peer) => ({ id: peer, ...progress })),
    };
  }
}

function metricsOf({ group, node }: Call): string {
  const labels = `group="${group}",node="${node}"`;
  return [
    "# HELP durable_raft_term The node's term.",
    "# TYPE durable_raft_term gauge",
    `durable_raft_term{${labels}} 1`,
    "# HELP durable_raft_commit_seconds Latency of commits.",
    "# TYPE durable_raft_commit_seconds histogram",
    `durable_raft_commit_seconds_bucket{${labels},le="+Inf"} 2`,
    `durable_raft_commit_seconds_sum{${labels}} 0.5`,
    `durable_raft_commit_seconds_count{${labels}} 2`,
    "",
  ].join("\n");
}
