/** A client that sends one request at a time, finds the leader, retries, and sometimes gives up. */

import type { CallOutcome, ReadBounds } from "../../../src/node/protocol/calls.ts";
import type { NodeId } from "../../../src/raft/entry.ts";
import { proposeOne } from "../../node/propose-one.ts";
import { demand, type Rule } from "../../../src/tools/lab/checks/violation.ts";
import { type History, isWriteKind, type Operation, type OperationKind } from "./history.ts";
import type { Instance } from "./instance.ts";
import type { Setup } from "./setup.ts";
import type { SimulatedNode } from "./simulated-node.ts";

/** The number of attempts before a client gives up, unless it is persistent. */
const maxAttempts = 6;
/** How many election timeouts a persistent client waits for one response. */
const maxPatience = 8;
/** Clocks show whole milliseconds. */
const clockGrainMs = 2;
/** How often a session read asks for an index that no client has seen, and how far ahead that index may be. */
const aheadRate = 0.2;
const mostAhead = 3;

/** Delivers a response to the client. */
export type Answer = (heard: () => void) => void;

export abstract class Caller {
  readonly id: string;
  /** The number of completed operations. */
  completed = 0;
  protected readonly setup: Setup;
  protected readonly history: History;
  private readonly nodes: readonly SimulatedNode[];
  private leader: NodeId | null = null;
  /** The newest index in any response to this client. */
  private seenIndex = 0;
  /** The nodes that did not answer the last request, or refused it. */
  private suspect: NodeId | null = null;
  private asked: NodeId | null = null;
  /** The position of the node that was tried last in turn. */
  private lastTried = 0;
  private current: Operation | null = null;
  private operations = 0;
  private idle = false;
  private persistent = false;

  constructor(id: string, setup: Setup, nodes: readonly SimulatedNode[], history: History) {
    this.id = id;
    this.setup = setup;
    this.nodes = nodes;
    this.history = history;
  }

  start(): void {
    this.idle = false;
    this.thinkThen(() => this.beginAny());
  }

  /** Never gives up from now on. */
  persist(): void {
    this.persistent = true;
  }

  /** Starts no new operation. */
  stop(): void {
    this.idle = true;
  }

  get isWaiting(): boolean {
    return this.current !== null;
  }

  /** Starts a random operation. A persistent client must get a response to what is safe to repeat. */
  protected abstract beginByChance(mustBeIdempotent: boolean): void;

  /** Creates the request of an attempt, to be run on the instance that it reaches. */
  protected abstract requestFor(operation: Operation, answer: Answer): (instance: Instance) => void;

  /** Called when an operation has ended. */
  protected ended(_operation: Operation): void {}

  protected ask(kind: OperationKind, key: string, idempotent: boolean): Operation {
    const operation = this.open(kind, key, idempotent);
    this.attempt(operation);
    return operation;
  }

  /** The number of the next operation. */
  protected get nextNumber(): number {
    return this.operations + 1;
  }

  /** Starts an operation. Its first attempt follows. */
  protected open(kind: OperationKind, key: string, idempotent: boolean): Operation {
    this.operations += 1;
    const { nowMs } = this.setup.world;
    const { id: client, operations: number } = this;
    this.current = this.history.begin({ client, number, kind, key, invokedAtMs: nowMs, idempotent });
    return this.current;
  }

  private beginAny(): void {
    if (!this.idle && this.current === null) this.beginByChance(this.persistent);
  }

  protected attempt(operation: Operation): void {
    operation.attempts += 1;
    const attempt = operation.attempts;
    const { world, network } = this.setup;
    const node = this.chooseNode();
    const isCurrent = (): boolean => this.current === operation && operation.attempts === attempt;
    const answer: Answer = (heard) => {
      network.travel(
        node.id,
        this.id,
        () => {
          if (!isCurrent()) return;
          this.suspect = null;
          heard();
        },
        () => {},
      );
    };
    const request = this.requestFor(operation, answer);
    // As the Worker does: asks a node to start an election if an idle group has no known leader. Only a voter does so.
    const { suspect } = this;
    const arrive = (instance: Instance): void => {
      if (suspect !== null) instance.enter((driver) => driver.wakeGroup(suspect, instance.nowMs));
      request(instance);
    };
    this.suspect = node.id;
    this.asked = node.id;
    network.travel(
      this.id,
      node.id,
      () => node.deliver(arrive, () => {}),
      () => {},
    );
    world.after(this.patienceMs(operation), () => {
      if (isCurrent()) this.failed(operation, isWriteKind(operation.kind), null);
    });
  }

  /**
   * The timeout of one attempt. A persistent client waits longer each time. Otherwise its retries would overload a
   * group that
   * is only slow.
   */
  private patienceMs({ attempts }: Operation): number {
    const { clients, options } = this.setup.settings;
    if (!this.persistent) return clients.patienceMs;
    const minMs = Math.min(clients.patienceMs, options.electionMaxMs);
    return Math.min(minMs * 2 ** attempts, maxPatience * options.electionMaxMs);
  }

  private drawBounds({ kind }: Operation): ReadBounds {
    const { random, settings } = this.setup;
    if (kind === "session read") return { minIndex: this.seenIndex + this.drawAhead() };
    if (kind !== "bounded read") return {};
    return { maxStalenessMs: Math.round(random.clients.between(0, 2 * settings.options.electionMaxMs)) };
  }

  /** Some reads wait for a future index. A persistent client does not ask for one, since it may never be reached. */
  private drawAhead(): number {
    const { clients } = this.setup.random;
    return !this.persistent && clients.chance(aheadRate) ? 1 + clients.below(mostAhead) : 0;
  }

  /** The minimum index that a read must see if it arrives now. */
  private floorOf({ kind }: Operation, { minIndex = 0, maxStalenessMs = 0 }: ReadBounds): number {
    const { checks, settings, world } = this.setup;
    if (kind === "read") return checks.committedLog.lastIndex;
    // A node measures an age with its own clock, so the bound means nothing if clocks are set.
    if (kind !== "bounded read" || settings.faults.weights["clock jump"] > 0) return minIndex;
    const oldestMs = maxStalenessMs * (1 + 2 * settings.clocks.driftRate) + clockGrainMs;
    return this.history.committedBy(world.nowMs - oldestMs);
  }

  /** The request of a write. Both stores observe it at the node; `done` handles the response. */
  protected propose(
    operation: Operation,
    bytes: Uint8Array,
    answer: Answer,
    told: { done(index: number, result: Uint8Array): () => void; denied(code: string): void },
  ): (instance: Instance) => void {
    const patienceMs = this.patienceMs(operation);
    const answered = (outcome: CallOutcome, leader: NodeId | null): void => {
      this.history.look(this.setup.world.nowMs, this.setup.checks.committedLog.lastIndex);
      if (outcome.done) {
        answer(told.done(outcome.index, outcome.result));
        return;
      }
      if (!outcome.ambiguous) told.denied(outcome.code);
      answer(() => this.refused(operation, outcome.ambiguous, leader));
    };
    return (instance) =>
      instance.ask((driver) => proposeOne(driver, bytes, instance.nowMs + patienceMs, instance.nowMs), answered);
  }

  /** The request of a read. It must return committed state that satisfies its bounds. */
  protected query(
    operation: Operation,
    bytes: Uint8Array,
    answer: Answer,
    read: (index: number, result: Uint8Array) => () => void,
  ): (instance: Instance) => void {
    const { checks, world } = this.setup;
    const consistency = operation.kind === "read" ? "linearizable" : "stale";
    const bounds = this.drawBounds(operation);
    this.note(() => `asks for a ${operation.kind} of ${operation.key} ${JSON.stringify(bounds)}`);
    return (instance) => {
      const floorIndex = this.floorOf(operation, bounds);
      const answered = (outcome: CallOutcome, leader: NodeId | null): void => {
        if (!outcome.done) {
          answer(() => this.refused(operation, false, leader));
          return;
        }
        this.checkAge(operation, outcome.index, floorIndex);
        answer(read(outcome.index, outcome.result));
      };
      this.history.look(world.nowMs, checks.committedLog.lastIndex);
      const expiresAtMs = instance.nowMs + this.patienceMs(operation);
      instance.ask((driver) => driver.reads.query(bytes, consistency, expiresAtMs, instance.nowMs, bounds), answered);
    };
  }

  /** A read must return committed state, at least as new as the last commit when the read arrived. */
  private checkAge({ kind }: Operation, index: number, floorIndex: number): void {
    const { committedLog } = this.setup.checks;
    const rule = ruleOf(kind);
    demand(
      index <= committedLog.lastIndex,
      rule,
      () => `${this.id} reads at ${index}; ${committedLog.lastIndex} is committed`,
    );
    demand(index >= floorIndex, rule, () => `${this.id} reads at ${index}; it must see ${floorIndex}`);
  }

  /** Checks the response against the state at its index. */
  protected complete(operation: Operation): void {
    const { kind, floorIndex } = operation;
    const index = operation.index ?? 0;
    demand(
      kind !== "read" || index >= floorIndex,
      "linearizable reads",
      () => `${this.id} reads at ${index} after ${floorIndex} was heard of`,
    );
    this.seenIndex = Math.max(this.seenIndex, index);
    if (kind === "read" || isWriteKind(kind)) this.history.heardIndex = Math.max(this.history.heardIndex, index);
    this.completed += 1;
    this.end(operation, "done");
  }

  /** The node refused the request. The client follows the refusal's leader, if it names one. */
  private refused(operation: Operation, ambiguous: boolean, leader: NodeId | null): void {
    this.suspect = this.asked;
    this.failed(operation, ambiguous, leader);
  }

  /** An attempt failed, or the client's timeout has passed. */
  protected failed(operation: Operation, ambiguous: boolean, leader: NodeId | null): void {
    this.leader = leader;
    const mayRepeat = operation.idempotent || !ambiguous;
    if (mayRepeat && (this.persistent || operation.attempts < maxAttempts)) {
      const attempt = operation.attempts;
      this.thinkThen(() => {
        if (this.current === operation && operation.attempts === attempt) this.attempt(operation);
      });
    } else {
      this.end(operation, ambiguous || operation.attempts > 1 ? "unknown" : "refused");
    }
  }

  private end(operation: Operation, state: Operation["state"]): void {
    operation.state = state;
    operation.completedAtMs = this.setup.world.nowMs;
    this.note(() => `${operation.kind} ${operation.number} is ${state}, index ${operation.index}`);
    this.current = null;
    this.ended(operation);
    this.thinkThen(() => this.beginAny());
  }

  private chooseNode(): SimulatedNode {
    const { random, settings } = this.setup;
    const leader = this.nodes.find(({ id }) => id === this.leader);
    if (leader !== undefined && !random.clients.chance(settings.clients.strayRate)) return leader;
    if (!this.persistent) return random.clients.pick(this.nodes);
    // In turn: a random choice might pick failed nodes forever.
    this.lastTried = (this.lastTried + 1) % this.nodes.length;
    return this.nodes[this.lastTried] ?? random.clients.pick(this.nodes);
  }

  private thinkThen(act: () => void): void {
    const { world, random, settings } = this.setup;
    world.after(random.clients.exponential(settings.clients.thinkMs), () => this.actIfAwake(act));
  }

  private actIfAwake(act: () => void): void {
    const { world, rhythm } = this.setup;
    const atMs = rhythm?.awake(world.nowMs) ?? world.nowMs;
    if (atMs === world.nowMs) act();
    else world.at(atMs, () => this.thinkThen(act));
  }

  protected note(what: () => string): void {
    const { world } = this.setup;
    if (world.trace !== null) world.note(this.id, what());
  }
}

export function ruleOf(kind: OperationKind): Rule {
  return kind === "read" ? "linearizable reads" : "stale reads";
}
