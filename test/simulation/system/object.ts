/** A Durable Object with its storage, its alarm, and one instance after another. */

import { variablesOf } from "../../releases/nodes.ts";
import { limits, platformError } from "../../../src/tools/emulator/network/rules.ts";
import type { Env } from "../../../src/support/settings/env.ts";
import { KeyValueNode } from "../../../src/store/node.ts";
import type { Node } from "../../../src/node/node.ts";
import type { SqlCursor, SqlRow, SqlValue } from "../../../src/support/sql/sql.ts";
import { type Callee, type Runtime, PlatformError, type Server } from "./exchange.ts";
import type { VirtualRequest, VirtualResponse } from "./http.ts";
import { Invocation } from "./invocation.ts";
import { type Commit, isRead, JournaledSql } from "./journaled-sql.ts";
import { NetworkClock, type Stand } from "./network-clock.ts";
import { OutputGate } from "./output-gate.ts";
import type { ObjectSocket, SocketServer } from "./socket.ts";
import { Actor, epochMs } from "./timeline.ts";

/** More than any run writes. */
const hugeBytes = 10_000_000_000;

/** How long an active object outlasts a deploy by default (Durable Objects changelog, 2026-10-30). */
export const maxDeferralMs = 300_000;

/** Whether the instance still owns the storage. */
type Hold = "held" | "lost";

class Instance implements Server {
  readonly actor: Actor;
  readonly onEnd = new Set<() => void>();
  hold: Hold = "held";
  usedAtMs = 0;
  readonly sockets = new Set<ObjectSocket>();
  readonly object: KeyValueNode;

  constructor(actor: Actor, makeObject: (instance: Instance) => KeyValueNode) {
    this.actor = actor;
    this.object = makeObject(this);
  }

  /** The node of this instance. Null before it was created. */
  get node(): Node | null {
    return this.object["running"]?.node ?? null;
  }

  async serve(request: VirtualRequest, depth: number): Promise<VirtualResponse> {
    const answered = this.actor.network?.invocation.received(depth);
    try {
      return (await this.object.fetch(request as unknown as Request)) as unknown as VirtualResponse;
    } finally {
      answered?.();
    }
  }

  async alarm(scheduledTime: number): Promise<void> {
    const answered = this.actor.network?.invocation.received(limits.depthOfAlarm.value);
    await this.object.alarm({ scheduledTime, isRetry: false, retryCount: 0 });
    answered?.();
  }

  /** The object stays in memory until it has answered. */
  async receive(socket: ObjectSocket, message: string | ArrayBuffer): Promise<void> {
    const answering = (): void => undefined;
    this.onEnd.add(answering);
    try {
      await this.object.webSocketMessage(socket as unknown as WebSocket, message);
    } finally {
      this.onEnd.delete(answering);
    }
  }

  closed(socket: ObjectSocket): void {
    if (this.sockets.delete(socket)) this.object.webSocketClose(socket as unknown as WebSocket);
  }

  end(): void {
    if (!this.actor.alive) return;
    this.actor.alive = false;
    for (const socket of this.sockets) socket.breakOff();
    for (const ended of this.onEnd) ended();
    this.onEnd.clear();
  }
}

export class StoredObject implements Callee {
  readonly name: string;
  /** Whether all calls fail. */
  isDown = false;
  /** Whether the platform refuses all statements. */
  isOverQuota = false;
  /** The delay of alarms. */
  alarmLagMs = 0;
  /** How far the clock of the next instances is ahead. */
  skewMs = 0;
  /** The times in which the clock of each instance stands. */
  readonly stands: Stand[] = [];
  /** The number of calls and alarms so far. */
  requests = 0;
  sql = new JournaledSql();
  /** How long the platform takes to confirm a write. In favour of the product, commits overlap, and neither undone writes nor alarms hold a message. */
  commitMs = 0;
  gate: OutputGate;
  /** The class of the next instance. */
  nodeClass = KeyValueNode;
  /** The environment of the next instance. */
  env: Env;
  /** Is called before each new instance. */
  onStart = (): void => {};
  onStatement = (_text: string, _cursor: SqlCursor<SqlRow>): void => {};
  onAlarmSet = (): void => {};
  /** In the time of the run. */
  alarmAtMs: number | null = null;
  private readonly runtime: Runtime;
  private readonly onAbort: (reason: string) => void;
  private instance: Instance | null = null;
  /** How often the object has started. */
  instances = 0;
  /** The WebSockets of an instance that has left memory. */
  private sleeping: readonly ObjectSocket[] = [];
  private isSuspended = false;

  /** @param onAbort is called when a node aborts because of a broken invariant */
  constructor(name: string, runtime: Runtime, env: Env, onAbort: (reason: string) => void) {
    this.name = name;
    this.runtime = runtime;
    this.env = env;
    this.onAbort = onAbort;
    this.gate = new OutputGate(runtime.timeline);
  }

  /** The running node. Null if there is none. */
  get node(): Node | null {
    return this.instance?.node ?? null;
  }

  /** The index of the last entry in its stored log. */
  get lastIndex(): number {
    return Number(this.sql.exec("SELECT max(last_index) AS last FROM raft_log").toArray()[0]?.["last"]);
  }

  /** Whether it has a request or a timer. */
  get isBusy(): boolean {
    const { instance } = this;
    return instance !== null && instance.actor.alive && (instance.actor.timers > 0 || instance.onEnd.size > 0);
  }

  receive(): Server {
    if (this.isDown) throw new PlatformError("Durable Object is unavailable.");
    this.requests += 1;
    return this.use();
  }

  /** Whether the disk is smaller than the platform's. */
  get isSmall(): boolean {
    return this.env.RAFT_STORE !== undefined;
  }

  /** Restarts the object with another size of its disk. Null for the platform's. */
  resize(maxBytes: number | null): void {
    this.crash();
    const { RAFT_STORE: _, ...env } = this.env;
    this.env = maxBytes === null ? env : { ...env, RAFT_STORE: { maxBytes } };
    this.sql.maxBytes = maxBytes ?? hugeBytes;
  }

  /** Ends the instance in the middle of its work. Its unconfirmed writes are lost, with the messages that wait for them. */
  crash(): void {
    const { timeline } = this.runtime;
    this.endInstance();
    // A node may abort within a transaction, which ends in the same event.
    if (this.sql.isInTransaction) timeline.afterEvent(() => this.loseWrites());
    else this.loseWrites();
  }

  /** A deploy with the strategy `immediate`. It also breaks the sockets of an object that is out of memory. */
  restart(): void {
    this.crash();
    for (const socket of this.sleeping) socket.breakOff();
    this.sleeping = [];
  }

  /**
   * A deploy with the strategy `deferred`. The present instance keeps its class and variables until it leaves memory, and its
   * sockets then wake the next one. If it is still active after `withinMs`, it is restarted, which breaks them.
   */
  restartWhenIdle(withinMs: number): void {
    const [{ timeline }, { instance }] = [this.runtime, this];
    if (this.evict()) return;
    timeline.after(withinMs, timeline.self, () => {
      if (!this.evict() && this.instance === instance) this.crash();
    });
  }

  /** Until `resume`, all calls fail and the alarm waits. */
  suspend(): void {
    this.isDown = this.isSuspended = true;
    this.crash();
  }

  resume(): void {
    if (!this.isSuspended) return;
    this.isDown = this.isSuspended = false;
    if (this.alarmAtMs !== null) this.setAlarm(this.alarmAtMs);
  }

  /** Starts another instance. The current one continues until it uses the storage, unless it loses a write. */
  replace(): void {
    if (this.gate.waitMs() > 0) return this.crash();
    if (this.instance !== null) this.instance.hold = "lost";
    this.instance = null;
  }

  /** Deletes the storage and the alarm. */
  wipe(): void {
    this.endInstance();
    this.forget();
  }

  close(): void {
    this.endInstance();
    this.sql.close();
  }

  private endInstance(): void {
    const { gate } = this;
    gate.endedAtMs = Math.min(gate.endedAtMs, this.runtime.timeline.nowMs);
    this.instance?.end();
    this.instance = null;
    this.sql.openCursors.clear();
  }

  private loseWrites(): void {
    const lost = this.sql.loseUnconfirmed(this.runtime.timeline.nowMs);
    if (lost === undefined || lost.alarmAtMs === this.alarmAtMs) return;
    if (lost.alarmAtMs === null) this.alarmAtMs = null;
    else this.setAlarm(lost.alarmAtMs);
  }

  private forget(): void {
    const { observer } = this.sql;
    this.sql.close();
    this.sql = Object.assign(new JournaledSql(), { observer });
    this.alarmAtMs = null;
  }

  /** Ends an instance that has been idle for long enough. Returns whether the object is out of memory. */
  evict(): boolean {
    const { nowMs } = this.runtime.timeline;
    const { instance } = this;
    const isIdle = instance?.actor.timers === 0 && instance.onEnd.size === 0 && this.gate.waitMs() === 0;
    if (isIdle && nowMs - instance.usedAtMs >= limits.evictionMs.value) this.leaveMemory(instance);
    return this.instance === null;
  }

  private use(): Instance {
    this.evict();
    this.instance ??= this.begin();
    this.instance.usedAtMs = this.runtime.timeline.nowMs;
    return this.instance;
  }

  private leaveMemory(instance: Instance): void {
    this.sleeping = [...instance.sockets].map((socket) => socket.hibernate());
    instance.sockets.clear();
    this.crash();
  }

  private begin(): Instance {
    this.gate = new OutputGate(this.runtime.timeline);
    this.onStart();
    this.instances += 1;
    const actor = new Actor(`${this.name}#${this.instances}`);
    actor.skewMs = this.skewMs;
    actor.stands = this.stands;
    const { timeline } = this.runtime;
    if (timeline.rules !== null) {
      actor.network = { clock: new NetworkClock(timeline, actor), invocation: new Invocation() };
    }
    timeline.current = actor;
    return new Instance(
      actor,
      (instance) => new this.nodeClass(this.contextOf(instance), variablesOf(this.nodeClass, this.env)),
    );
  }

  /** The parts of the context that a node uses. */
  private contextOf(instance: Instance): DurableObjectState {
    const held = <Result>(use: () => Result): Result => {
      if (instance.hold === "held") return use();
      instance.end();
      throw new Error("This object's storage belongs to another instance.");
    };
    const serve = (socket: ObjectSocket): void => {
      instance.sockets.add(socket);
      socket.server = this.serverOf(instance);
    };
    for (const socket of this.sleeping) serve(socket);
    this.sleeping = [];
    const context = {
      id: { name: this.name },
      // As on the platform, the members are those of prototypes.
      storage: inheriting({
        kv: inheriting({ list: () => [] }),
        sql: inheriting({
          databaseSize: 0,
          exec: <Row extends SqlRow>(text: string, ...values: (SqlValue | Uint8Array)[]) =>
            held(() => this.exec<Row>(text, values)),
        }),
        setAlarm: (atMs: number) => {
          this.onAlarmSet();
          this.commit();
          return Promise.resolve(held(() => this.setAlarm(atMs - epochMs - instance.actor.skewMs)));
        },
        getAlarm: () =>
          Promise.resolve(this.alarmAtMs === null ? null : this.alarmAtMs + epochMs + instance.actor.skewMs),
        transactionSync: <Result>(body: () => Result) => held(() => this.transaction(body)),
        transaction: <Result>(body: () => Promise<Result>) => held(() => this.transactionAsync(body)),
        sync: () => this.sync(),
        deleteAll: () => Promise.resolve(held(() => this.forget())),
      }),
      // A tick comes after all microtasks, and before the next event of the timeline.
      blockConcurrencyWhile: (work: () => unknown) => new Promise((end) => process.nextTick(end)).then(work),
      abort: (reason: string) => {
        // A replicated class restarts on purpose after a deletion, and any node after a refused turn.
        if (reason.includes("needs a new instance") || this.isOverQuota) {
          if (this.instance === instance) this.crash();
          throw new PlatformError(reason);
        }
        if (instance.hold === "held" && instance.actor.alive) this.onAbort(reason);
        instance.end();
      },
      acceptWebSocket: (socket: ObjectSocket, tags: readonly string[] = []) => {
        socket.tags = tags;
        serve(socket);
      },
      getWebSockets: (tag?: string) =>
        [...instance.sockets].filter(({ tags }) => tag === undefined || tags.includes(tag)),
      getTags: ({ tags }: ObjectSocket) => tags,
      setWebSocketAutoResponse: () => undefined,
      getWebSocketAutoResponseTimestamp: ({ lastPing }: ObjectSocket) => lastPing,
    };
    Object.defineProperty(context.storage.sql, "databaseSize", { get: () => this.sql.databaseSize });
    return context as unknown as DurableObjectState;
  }

  private exec<Row extends SqlRow>(text: string, values: readonly (SqlValue | Uint8Array)[]): SqlCursor<Row> {
    if (this.isOverQuota) throw platformError("quota");
    const { gate, sql } = this;
    const commit = isRead(text) ? null : this.commit();
    const cursor = commit === null ? sql.exec<Row>(text, ...values) : sql.execIn<Row>(commit, text, values);
    if (commit !== null && cursor.rowsWritten > 0) {
      gate.opensAtMs = Math.max(gate.opensAtMs, this.runtime.timeline.nowMs + this.commitMs);
      commit.confirmedAtMs = gate.opensAtMs;
    }
    this.onStatement(text, cursor);
    return cursor;
  }

  /** The commit of the current event. Null if writes are confirmed at once. */
  private commit(): Commit | null {
    if (this.commitMs === 0) return null;
    const { events, nowMs } = this.runtime.timeline;
    const commit = this.sql.commitOf(events, nowMs, this.alarmAtMs);
    commit.confirmedAtMs = Math.max(commit.confirmedAtMs, this.gate.opensAtMs);
    return commit;
  }

  private transaction<Result>(body: () => Result): Result {
    const undo = this.mark();
    try {
      return this.sql.transaction(body);
    } catch (error) {
      undo();
      throw error;
    }
  }

  private transactionAsync<Result>(body: () => Promise<Result>): Promise<Result> {
    const undo = this.mark();
    return this.sql.transactionAsync(body).catch((error: unknown) => {
      undo();
      throw error;
    });
  }

  /** The result forgets the writes since this call. */
  private mark(): () => void {
    const [{ gate }, commit] = [this, this.commit()];
    if (commit === null) return () => undefined;
    const [{ opensAtMs }, { confirmedAtMs }, { length }] = [gate, commit, commit.statements];
    return () => {
      gate.opensAtMs = opensAtMs;
      commit.confirmedAtMs = confirmedAtMs;
      commit.statements.length = length;
    };
  }

  private sync(): Promise<void> {
    const { timeline } = this.runtime;
    if (this.commitMs === 0) return Promise.resolve();
    return new Promise((resolve) => timeline.after(this.gate.waitMs(), timeline.current, resolve));
  }

  /** Calls the instance that has accepted a WebSocket, or the next one if it has left memory. */
  private serverOf(accepting: Instance): SocketServer {
    const { timeline } = this.runtime;
    const use = (): Instance => {
      const instance = accepting.actor.alive && accepting !== this.instance ? accepting : this.use();
      timeline.current = instance.actor;
      return instance;
    };
    return {
      receive: (socket, message) => {
        const instance = use();
        if (instance.sockets.has(socket.latest)) void instance.receive(socket.latest, message);
      },
      closed: (socket) => {
        if (this.sleeping.includes(socket.latest) || accepting.sockets.has(socket)) use().closed(socket.latest);
      },
    };
  }

  private setAlarm(atMs: number): void {
    const { timeline } = this.runtime;
    this.alarmAtMs = atMs;
    // An alarm for a time that has passed still takes a moment.
    const soonestMs = timeline.rules === null ? 0 : timeline.nowMs + timeline.rules.stepMs;
    timeline.at(Math.max(atMs + this.alarmLagMs, soonestMs), timeline.self, () => {
      if (this.alarmAtMs !== atMs || this.isSuspended) return;
      this.requests += 1;
      // If the writes of the handler are lost, the platform runs it again.
      this.commit();
      this.alarmAtMs = null;
      const instance = this.use();
      timeline.current = instance.actor;
      instance.alarm(epochMs + atMs + instance.actor.skewMs).catch(() => undefined);
    });
  }
}

function inheriting<Members extends object>(members: Members): Members {
  return Object.create(members) as Members;
}
