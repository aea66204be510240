/**
 * Puts a class of nodes on the network: its clock, its commits and its calls.
 *
 * The node's requests, alarms and WebSocket events run in an `ObjectContext`, which gives the node a lagging clock, and
 * counts how deep its chain of requests is. The context also watches the node's writes. A real commit takes time,
 * during which the output gate lets no message leave, so a write delays the node's next messages.
 */

import { type Env, readMembers } from "../../../support/settings/env.ts";
import { withPeerBinding } from "../../../node/base/peer-binding.ts";
import type { NodeClass } from "../emulation.ts";
import { depthHeader, namespaceOnNetwork } from "./calls.ts";
import { CallSlots, type Context, contexts } from "./context.ts";
import { ObjectClock } from "./object-clock.ts";
import { realTime } from "./real-time.ts";
import { drawCommitMs, limits, platformError } from "./rules.ts";
import { type Site, world } from "./world.ts";

export function nodeOnNetwork(Node: NodeClass): NodeClass {
  return class extends Node {
    // A field with TypeScript's `private` could collide with one of the base class.
    readonly #context: ObjectContext;

    constructor(given: DurableObjectState, env: Env, ctx = given) {
      const context = new ObjectContext(ctx, env);
      const { RAFT_NODE: nodes } = withPeerBinding(ctx.id, env);
      super(given, { ...env, RAFT_NODE: namespaceOnNetwork(nodes, () => context) }, ctx);
      this.#context = context;
    }

    override fetch(request: Request): Promise<Response> {
      return this.#context.serve(Number(request.headers.get(depthHeader) ?? 1), () => super.fetch(request));
    }

    override alarm(info?: AlarmInvocationInfo): Promise<void> {
      return this.#context.serve(limits.depthOfAlarm.value, () => super.alarm(info));
    }

    override webSocketMessage(socket: WebSocket, message: string | ArrayBuffer): Promise<void> {
      return this.#context.serve(1, () => super.webSocketMessage(socket, message));
    }

    override webSocketClose(socket: WebSocket): void {
      contexts.run(this.#context, () => super.webSocketClose(socket));
    }

    override webSocketError(socket: WebSocket): void {
      contexts.run(this.#context, () => super.webSocketError(socket));
    }
  };
}

/**
 * The real `Math.random`. While a replicated method runs, the library replaces it with that method's own generator. The
 * emulated time of the method's commit must not be drawn from that generator.
 */
const { random } = Math;

/** One instance of an object. It keeps no timer of its own, so workerd evicts an idle object as the network does. */
class ObjectContext implements Context {
  readonly object: string;
  readonly site: Site;
  readonly slots = new CallSlots();
  private readonly clock = new ObjectClock(realTime, random, {
    lagged: (lagMs) => world.recordMax("max_clock_lag_ms", lagMs),
    delayed: (chain) => world.recordMax("max_timer_chain", chain),
  });
  /**
   * The object's open requests, the oldest first. A call that the object makes is one deeper than the newest of them.
   * The newest request stays in the list after its response, until another one arrives (workerd, `IncomingRequest`).
   */
  private readonly requests: { readonly depth: number; isAnswered: boolean }[] = [];
  private committedTurn = 0;

  constructor({ id, storage }: DurableObjectState, env: Env) {
    this.object = id.name ?? String(id);
    const listed = readMembers(env).find((member) => this.object.endsWith(`/${member.id}`));
    this.site = world.siteOfStarted(this.object, listed?.locationHint);
    world.counts.object_starts += 1;
    this.watch(storage);
  }

  depth(): number {
    return this.requests.at(-1)?.depth ?? 1;
  }

  dropsWork(): boolean {
    return false;
  }

  nowMs(): number {
    return this.clock.nowMs();
  }

  setTimer(work: () => void, afterMs: number): () => void {
    return this.clock.setTimer(work, afterMs);
  }

  async serve<Result>(depth: number, work: () => Promise<Result>): Promise<Result> {
    const request = { depth, isAnswered: false };
    // The list is changed in place. If it were copied, each waiting call would keep its own copy.
    if (this.requests.at(-1)?.isAnswered === true) this.requests.pop();
    this.requests.push(request);
    try {
      return await contexts.run(this, work);
    } finally {
      request.isAnswered = true;
      if (this.requests.at(-1) !== request) this.requests.splice(this.requests.indexOf(request), 1);
    }
  }

  private watch(storage: DurableObjectStorage): void {
    const { sql } = storage;
    const [exec, setAlarm] = [sql.exec.bind(sql), storage.setAlarm.bind(storage)];
    sql.exec = <Row extends Record<string, SqlStorageValue>>(query: string, ...bindings: unknown[]) => {
      refuseAtLimit();
      const cursor = exec<Row>(query, ...bindings);
      if (cursor.rowsWritten > 0) this.commit();
      return cursor;
    };
    storage.setAlarm = async (time, options) => {
      refuseAtLimit();
      if (Number(time) <= this.nowMs()) world.counts.past_alarms += 1;
      if (options?.allowUnconfirmed !== true) this.commit();
      await setAlarm(time, options);
    };
  }

  /** Delays the object's messages by the time of one commit. All writes of one turn share that commit. */
  private commit(): void {
    const { turn } = this.clock;
    if (turn === this.committedTurn) return;
    this.committedTurn = turn;
    const { site } = this;
    const nowMs = realTime.nowMs();
    site.durableAtMs = Math.max(site.durableAtMs, nowMs + drawCommitMs(site.durableAtMs > nowMs, random));
  }
}

/** The limits of an account also end the storage operations of running objects. */
function refuseAtLimit(): void {
  const { refusal } = world.faults;
  if (refusal === "spendingLimit" || refusal === "quota") throw platformError(refusal);
}
