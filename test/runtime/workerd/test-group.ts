/** A group of real nodes in workerd, with the calls of the Worker and of other nodes. */

import { env } from "cloudflare:workers";
import { runDurableObjectAlarm, runInDurableObject } from "cloudflare:test";
import type { Env } from "../../../src/support/settings/env.ts";
import { deployedProtocol, profiles, type Timing } from "../../../src/support/settings/timing.ts";
import type { Node } from "../../../src/node/node.ts";
import type { ReplicatedObject } from "../../../src/machines/replicated-object.ts";
import {
  type Consistency,
  internalHeader,
  internalOrigin,
  internalPath,
  type NodeStatus,
  objectName,
  type Refusal,
  refusalStatus,
} from "../../../src/node/protocol/calls.ts";
import { decodeAnswer, encodeQuery } from "../../../src/store/model/query-codec.ts";
import { encodeCommand } from "../../../src/store/model/command-codec.ts";
import { fingerprintBytes, type OperationResult } from "../../../src/store/model/model.ts";
import { conditional, oneKey, putOperation, rangeOperation } from "../../../src/store/model/operations.ts";
import { decodeResult } from "../../../src/store/model/result-codec.ts";
import { faults } from "./faults.ts";

const { RAFT_NODE } = env as unknown as Env;

export interface Answer {
  readonly status: number;
  readonly headers: Headers;
  readonly body: Uint8Array;
}

/** The result of a call. */
export type Ended<Result> = { readonly done: Result; readonly index: number } | { readonly refused: Refusal };

/** Long timeouts, so that a busy machine causes no unintended elections. `TestGroup.leader` does not wait for them. */
export const calm: Timing = { heartbeatMs: 50, electionMinMs: 3000, electionMaxMs: 3500 };
/** Keeps a leader even if the process stands still for seconds. */
export const steady: Timing = { heartbeatMs: 50, electionMinMs: 10_000, electionMaxMs: 12_000 };
/** A group that stays active until `TestGroup.idle`, and elects a leader after each restart. */
export const awake: Timing = { ...calm, idleAfterMs: 600_000, keepLeader: false };
/** A busy machine deposes leaders with these timeouts. So they suit only a node that never leads, or a test that holds whichever node leads. */
export const brisk: Timing = {
  heartbeatMs: 50,
  electionMinMs: 150,
  electionMaxMs: 300,
  electionLimitMs: 3000,
  keepLeader: false,
};

/** The limit for what hangs, not for what is slow on a busy machine. */
const patienceMs = 60_000;

/** One node after another is asked for an election, with time in between, so that their votes do not split. */
const looksPerRequest = 8;

let groups = 0;

export class TestGroup {
  readonly name: string;
  readonly ids: readonly string[] = ["n1", "n2", "n3"];

  constructor(timing = calm) {
    groups += 1;
    this.name = `group-${groups}`;
    for (const id of this.ids) this.time(id, timing);
  }

  /** Changes a node's timings from its next start on. It runs the deployed protocol, unless they turn a part of it off. */
  time(id: string, timing: Timing): void {
    const test = { ...deployedProtocol, idleAfterMs: profiles.world.idleAfterMs, ...timing };
    faults.configure(this.object(id), { RAFT_PROFILE: "test", RAFT_TIMINGS: { test } });
  }

  /** The name of a node's object. */
  object(id: string): string {
    return objectName(this.name, id);
  }

  stub(id: string): DurableObjectStub {
    return RAFT_NODE.getByName(this.object(id));
  }

  async call(id: string, path: string, body: Uint8Array | null, headers: Record<string, string> = {}): Promise<Answer> {
    const response = await this.stub(id).fetch(internalOrigin + path, {
      method: "POST",
      headers: { [internalHeader.group]: this.name, [internalHeader.node]: id, ...headers },
      body,
    });
    return { status: response.status, headers: response.headers, body: new Uint8Array(await response.arrayBuffer()) };
  }

  async status(id: string): Promise<NodeStatus> {
    return json(await this.call(id, internalPath.status, null)) as NodeStatus;
  }

  async statuses(ids = this.ids): Promise<readonly NodeStatus[]> {
    return await Promise.all(ids.map((id) => this.status(id)));
  }

  /** The sum of a node's metric over all lines with these labels; 0 if there is none. */
  async metric(id: string, name: string, ...labels: readonly string[]): Promise<number> {
    const { body } = await this.call(id, internalPath.metrics, null);
    return text(body)
      .split("\n")
      .filter((line) => line.startsWith(`${name}{`) && labels.every((label) => line.includes(label)))
      .reduce((sum, line) => sum + Number(line.slice(line.lastIndexOf(" ") + 1)), 0);
  }

  async propose(id: string, command: Uint8Array, timeoutMs = patienceMs): Promise<Ended<Uint8Array>> {
    const headers = { [internalHeader.timeoutMs]: String(timeoutMs) };
    return ended(await this.call(id, internalPath.propose, command, headers));
  }

  async put(id: string, key: string, value: string, timeoutMs = patienceMs): Promise<Ended<OperationResult>> {
    const outcome = await this.propose(id, putCommand(key, value), timeoutMs);
    if ("refused" in outcome) return outcome;
    const result = decodeResult(outcome.done);
    if (result?.status !== "txn") throw new Error(`a put returned ${result?.status}`);
    return { done: result.txn.results[0]!, index: outcome.index };
  }

  /** The value of a key on a node; null if it has none. */
  async get(
    id: string,
    key: string,
    consistency: Consistency = "linearizable",
    timeoutMs = patienceMs,
  ): Promise<Ended<string | null>> {
    const headers = {
      [internalHeader.consistency]: consistency,
      [internalHeader.timeoutMs]: String(timeoutMs),
    };
    const query = encodeQuery(rangeOperation(oneKey(bytes(key))));
    const outcome = ended(await this.call(id, internalPath.query, query, headers));
    if ("refused" in outcome) return outcome;
    const answer = decodeAnswer(outcome.done)!;
    const [item] = answer.status === "range" ? answer.range.items : [];
    return { done: item === undefined ? null : text(item.value!), index: outcome.index };
  }

  /** Waits until the given nodes agree on a leader among them that has committed an entry of its term. */
  async leader(ids = this.ids): Promise<NodeStatus> {
    let looks = 0;
    return await eventually(`a leader of ${this.name}`, async () => {
      const statuses = await this.statuses(ids);
      const leader = statuses.find(({ role }) => role === "leader");
      const agreed = statuses.every(({ leader: named, term }) => named === leader?.id && term === leader?.term);
      if (!agreed && looks % looksPerRequest === 0) {
        await this.requestElection(statuses[(looks / looksPerRequest) % ids.length]!, leader);
      }
      looks += 1;
      return leader !== undefined && agreed && leader.log.commitIndex === leader.log.lastIndex ? leader : null;
    });
  }

  /** As the Worker does, because a quiescent group does not notice that its leader is gone. */
  private async requestElection({ id, leader: named }: NodeStatus, found: NodeStatus | undefined): Promise<void> {
    const suspect = named === null || named === found?.id ? "" : named;
    await this.call(id, internalPath.status, null, { [internalHeader.suspect]: suspect });
  }

  /** Runs code in the object of a node that has started. */
  async inNode<Result>(id: string, act: (node: Node) => Result): Promise<Result> {
    return await runInDurableObject(this.stub(id), (object) => act((object as ReplicatedObject)["running"]!.node));
  }

  /** Whether a node is in memory. The question starts its object, but not the node. */
  async isRunning(id: string): Promise<boolean> {
    return await runInDurableObject(this.stub(id), (object) => (object as ReplicatedObject)["running"] !== null);
  }

  /** Lets a node start a pre-vote, as the end of its election timeout does. */
  async timeOut(id: string): Promise<void> {
    await this.status(id);
    await this.inNode(id, (node) => {
      const [{ raft }, nowMs] = [node.driver, node.nowMs()];
      node.driver.turn(nowMs, () => (raft.role === "follower" ? raft.leaderFailed(nowMs) : raft.campaign(nowMs)));
    });
  }

  /**
   * Lets the idle time of the group end, and waits until these nodes are quiescent.
   *
   * @param away whether the time also ends for which the leader waits for a silent member
   */
  async idle(ids = this.ids, { away = false } = {}): Promise<void> {
    await eventually("quiescence", async () => {
      const statuses = await this.statuses(ids);
      if (statuses.every(({ quiescent }) => quiescent)) return true;
      for (const { id } of statuses.filter(({ role }) => role === "leader")) {
        await this.inNode(id, ({ driver: { raft } }) => {
          const quiescence = raft.leadership?.["quiescence"] ?? {};
          Object.assign(
            quiescence,
            { activeAtMs: Number.NEGATIVE_INFINITY },
            away && { silentAfterMs: raft.timing.heartbeatMs * 2 },
          );
        });
      }
      return null;
    });
  }

  /**
   * Waits until no node has an alarm but that for the expiry of its log. One that was set before the quiescence fires without
   * effect, so it need not be due.
   */
  async withoutAlarms(): Promise<void> {
    await eventually("all alarms to be gone", async () => {
      const fired = this.ids.map(
        async (id) => (await this.hasNearAlarm(id)) && (await runDurableObjectAlarm(this.stub(id))),
      );
      return (await Promise.all(fired)).includes(true) ? null : true;
    });
  }

  async hasNearAlarm(id: string): Promise<boolean> {
    return ((await this.alarm(id)) ?? Infinity) < Date.now() + 30 * 86_400_000;
  }

  /** Waits until all nodes have applied the leader's whole log, and returns the leader. */
  async converged(): Promise<NodeStatus> {
    const leader = await this.leader();
    await eventually("the same state on all nodes", async () => {
      const { lastIndex } = (await this.status(leader.id)).log;
      return (await this.statuses()).every(({ log }) => log.appliedIndex === lastIndex) ? true : null;
    });
    return leader;
  }

  /** Cuts a node off from the others. */
  isolate(id: string): void {
    for (const peer of this.ids) if (peer !== id) faults.cut(this.object(id), this.object(peer));
  }

  /** The nodes other than the leader. */
  followers(leader: NodeStatus): string[] {
    return this.ids.filter((id) => id !== leader.id);
  }

  /** The protocol's state on a node's disk. */
  async stored(id: string): Promise<StoredState> {
    return await runInDurableObject(this.stub(id), (_, { storage }) => {
      const state = storage.sql.exec<Omit<StoredState, "last_index">>("SELECT * FROM raft_state").one();
      const log = storage.sql.exec<{ last: number | null }>("SELECT max(last_index) AS last FROM raft_log").one();
      return { ...state, last_index: log.last ?? 0 };
    });
  }

  /** The time of a node's alarm; null if none is set. */
  async alarm(id: string): Promise<number | null> {
    return await runInDurableObject(this.stub(id), async (_, { storage }) => await storage.getAlarm());
  }

  /** Aborts a node's object, which loses its memory and all writes that are not yet durable. */
  async abort(id: string): Promise<void> {
    try {
      await runInDurableObject(this.stub(id), (_, state) => state.abort("aborted by the test"));
    } catch {
      // The object ended before it could respond.
    }
  }
}

/** Creates a group with the timing `steady`. A request starts its election. */
export async function steadyGroup(): Promise<TestGroup> {
  const group = new TestGroup(steady);
  await group.get("n1", "key");
  return group;
}

/** A node's row of `raft_state`, and the last index of its log. */
export type StoredState = {
  readonly group_id: string;
  readonly storage_id: string;
  readonly incarnation: number;
  readonly term: number;
  readonly vote: string | null;
  readonly applied_index: number;
  readonly last_index: number;
};

export function putCommand(key: string, value: string, idempotencyKey: string | null = null): Uint8Array {
  const body = conditional(putOperation({ key: bytes(key), value: bytes(value) }), [], bytes(key));
  const fingerprint = new Uint8Array(fingerprintBytes);
  const idempotency = idempotencyKey === null ? null : { key: idempotencyKey, fingerprint, session: "" };
  return encodeCommand({ body, idempotency });
}

/** A look can meet the end of an instance that the test has caused, as when a follower applies a command later. */
function unlessReset(error: unknown): null {
  if (Reflect.get(Object(error) as object, "durableObjectReset") === true) return null;
  throw error;
}

/** Polls until there is a result. */
export async function eventually<Found>(what: string, look: () => Promise<Found | null>): Promise<Found> {
  const giveUpMs = Date.now() + patienceMs;
  while (Date.now() < giveUpMs) {
    const found = await look().catch(unlessReset);
    if (found !== null) return found;
    await scheduler.wait(25);
  }
  throw new Error(`timed out waiting for ${what}`);
}

export function json({ body }: Answer): unknown {
  return JSON.parse(text(body));
}

/** The refusal in a response. */
export function refusalOf(answer: Answer): Refusal | null {
  return answer.status === refusalStatus ? (json(answer) as Refusal) : null;
}

export function bytes(from: string): Uint8Array {
  return new TextEncoder().encode(from);
}

export function text(from: Uint8Array): string {
  return new TextDecoder().decode(from);
}

function ended(answer: Answer): Ended<Uint8Array> {
  const refused = refusalOf(answer);
  if (refused !== null) return { refused };
  if (answer.status !== 200) throw new Error(`HTTP ${answer.status}: ${text(answer.body)}`);
  return { done: answer.body, index: Number(answer.headers.get(internalHeader.index)) };
}
