/**
 * Decides whether a plain object or its replicated one serves, and moves the data between them
 * (docs/internals/moves.md).
 *
 * Each object of a `movable` class has one `Mover`. At most one of the two sides may take writes, even if either is
 * reset in the middle of a move. So each side stores one fact. The plain object serves unless it has a `Departure`. The
 * replicated object has a number, its "residence", which is odd while it is closed and even while it serves, and which
 * a step can only raise.
 *
 * To move in, we close the replicated object, copy the data, store the departure, and open it. To move back, we close
 * it, copy the data back, and delete the departure. The next call or alarm continues a move that was interrupted.
 */

import { logAccess } from "../../group/base/log.ts";
import { ApiError } from "../../group/base/errors.ts";
import type { Target } from "../../group/base/target.ts";
import { isUnrestored } from "../../node/start/object-sources.ts";
import type { Env } from "../../support/settings/env.ts";
import { awaitUpTo, Deadline, pause } from "../../support/time/time.ts";
import { thrownText } from "../base/thrown-text.ts";
import { type MoveRequest, restartsToMove } from "../caller/moving.ts";
import { classTarget } from "../calls/deployment.ts";
import { groupEnvironment } from "../../group/client/binding-clients.ts";
import { leaveName } from "../calls/id-index.ts";
import { identityOf } from "../calls/ids.ts";
import { withName } from "../calls/object-calls.ts";
import { groupOf } from "../calls/object-names.ts";
import { copyTables, whileCallsWait, withMoveAdvice } from "../transfer/move.ts";
import { departureKey, markAsMoved, movedKey, movedTo, refuseWrites } from "../transfer/moved-object.ts";
import { sendResidence } from "../transfer/page-calls.ts";
import { copyToPlain } from "../transfer/plain-copy.ts";
import { describeContent } from "../transfer/residence.ts";
import type { Bindings, Home } from "./bindings.ts";
import { hasData, requireNoFormerData } from "../transfer/former-object.ts";
import { requireNoTwin } from "./twin.ts";
import { announceSource } from "../caller/move-source.ts";
import { digestOfData } from "./plain-data.ts";
import { PlainInstance } from "./plain-instance.ts";

/** Is stored for as long as the plain object does not serve. */
interface Departure {
  /** The residence that the replicated object has after the present step. It is odd on the way back. */
  readonly residence: number;
  /** Whether the replicated object is known to serve. */
  readonly isOpen?: true;
  /**
   * A digest of the data that has stayed in the plain object. If that differs later, a version without `movable` has
   * written to it.
   */
  readonly digest?: string;
  /** The alarm that belongs to that data. It is set again if an operator keeps the data. */
  readonly alarmMs?: number | null;
  /**
   * The replicated class that has the object. It stays the same until the object has returned, even if the option `to`
   * changes.
   */
  readonly home?: Home;
}

interface MoverHost {
  readonly ctx: DurableObjectState;
  readonly env: object;
  readonly bindings: Bindings;
  readonly construct: () => object;
}

const stepTimeoutMs = 10_000;
/** Before the last pass of a copy, the open calls get this long to end. New calls wait meanwhile. */
const drainMs = 5000;
const drainPollMs = 250;
/**
 * A move gives up if calls are still open after `drainMs`. But a long poll never ends in time. So after this many
 * attempts, the next one interrupts what is open, as a deploy does.
 */
const maxPostponements = 2;
/**
 * A call that has asked for a move waits until the move has taken this long. Then the plain object serves it, while the
 * copy goes on.
 */
const patienceMs = 5000;
const retryMs = 30_000;

export class Mover {
  private readonly host: MoverHost;
  private readonly ctx: DurableObjectState;
  private instance: PlainInstance | null = null;
  private running: Promise<void> | null = null;
  private holdsCalls = false;
  /** False while this object is empty, and the replicated one may have data that was never here. */
  private isOwner = false;
  private begunAtMs = 0;
  private retryAtMs = 0;
  private announceAtMs = 0;
  private postponements = 0;

  constructor(host: MoverHost) {
    this.host = host;
    this.ctx = host.ctx;
  }

  /** The name of the replicated object, unless the plain one serves. */
  get destination(): string | undefined {
    return movedTo(this.ctx);
  }

  /** The binding of the replicated class that has the object, or would get it. */
  get namespace(): DurableObjectNamespace {
    return this.host.bindings.namespaceOf(this.departure.home);
  }

  /** The instance of the user's plain class, constructed on first use. Use it only while `destination` is undefined. */
  get plain(): PlainInstance {
    return (this.instance ??= new PlainInstance(this.ctx, this.host.construct));
  }

  /**
   * Constructs the class at once if this object has data and serves, because its constructor must see the alarm that
   * wakes it. An empty object waits for its first call, so that the constructor does not fill an object of a new name.
   */
  async start(): Promise<void> {
    // Only a version without `movable` can have set this alarm.
    const alarmMs = this.departure.isOpen === true ? await this.ctx.storage.getAlarm() : null;
    if (alarmMs !== null) this.departure = { ...this.departure, alarmMs };
    if (this.destination !== undefined || !(await hasData(this.ctx.storage))) return;
    this.isOwner = true;
    await this.plain.ready;
  }

  /** Calls `serve` when one side is ready, with the `destination` of that moment. */
  async route<Result>(serve: (destination: string | undefined) => Promise<Result>): Promise<Result> {
    this.announce();
    while (!this.isSettled || (this.destination !== undefined && this.movesBack && this.mayRetry)) {
      await (this.running ?? this.begin()).catch((error: unknown) => {
        if (!this.isSettled) throw error;
      });
    }
    return await serve(this.destination);
  }

  /** Moves the object as the settings of its own Worker version demand, so callers with other settings can't bounce it. */
  async move(request: MoveRequest): Promise<void> {
    this.announce();
    if (request.isSweep === true) {
      while (this.running !== null) await this.running.catch(() => undefined);
      const id = String(this.ctx.id);
      const hasName = (request.name ?? this.ctx.id.name ?? this.destination ?? id) !== id;
      if (!hasName && request.isUnique !== true && !this.movesBack) throw unknownName();
      return await this.begin(request);
    }
    if (!this.mayRetry) return;
    const running = this.running ?? this.begin(request);
    await awaitUpTo(running, Math.max(0, this.begunAtMs + patienceMs - Date.now()));
  }

  /**
   * Call it when the replicated object has refused a forwarded call. Either a move back has overtaken that call, or the
   * replicated object was deleted and created again.
   */
  async refused(): Promise<void> {
    if (this.destination !== undefined && this.isSettled) await (this.running ?? this.begin());
  }

  /**
   * Before a move, runs the alarm handler of the class. After it, the class's alarm is in the replicated object, and
   * this object's alarm continues a step that was interrupted, even if no caller comes.
   */
  async alarm(info?: AlarmInvocationInfo): Promise<void> {
    if (this.destination === undefined) return await this.plain.alarm(info);
    if (this.isSettled) return;
    await this.ctx.storage.setAlarm(Date.now() + retryMs);
    await (this.running ?? this.begin()).catch(async (error: unknown) => {
      if (error instanceof ApiError && error.code === "group_deleted") await this.ctx.storage.deleteAlarm();
    });
  }

  /** Lets the replicated class find the plain one. A wrong option `to` fails only the move. */
  private announce(): void {
    if (Date.now() < this.announceAtMs) return;
    this.announceAtMs = Date.now() + retryMs;
    void Promise.try(() => {
      const { ownNamespace } = this.host.bindings;
      if (ownNamespace !== undefined) announceSource(this.env, this.ctx.id, ownNamespace);
    }).catch(() => undefined);
  }

  private get env(): Env {
    return groupEnvironment(this.namespace, this.host.env);
  }

  private get isSettled(): boolean {
    if (this.holdsCalls) return false;
    return this.destination === undefined ? this.isOwner || !this.movesBack : this.departure.isOpen === true;
  }

  private get movesBack(): boolean {
    return this.host.bindings.movesBack(this.departure.home);
  }

  private get mayRetry(): boolean {
    return Date.now() >= this.retryAtMs;
  }

  /** An object that `moveTables` has moved has no stored departure, and counts as being at its first move in. */
  private get departure(): Departure {
    return this.ctx.storage.kv.get<Departure>(departureKey) ?? { residence: 2 };
  }

  private set departure(departure: Departure) {
    this.ctx.storage.kv.put(departureKey, { ...departure, home: this.departure.home ?? this.host.bindings.nextHome });
  }

  private begin(request?: MoveRequest): Promise<void> {
    const failed = (error: unknown): never => {
      // A caller that got no error would use the plain object.
      if (!isUnrestored(error)) this.retryAtMs = Date.now() + retryMs;
      const name = request?.name ?? this.ctx.id.name ?? null;
      logAccess({ event: "move_failed", object: String(this.ctx.id), name, reason: thrownText(error) });
      throw error;
    };
    this.begunAtMs = Date.now();
    this.running = this.advance(request)
      .catch(withMoveAdvice)
      .catch(failed)
      .finally(() => ([this.running, this.holdsCalls] = [null, false]));
    return this.running;
  }

  private async advance(request?: MoveRequest): Promise<void> {
    if (request !== undefined) this.host.bindings.requireAgreement(request.namespaceId, this.departure.home);
    const id = String(this.ctx.id);
    const name = request?.name ?? this.ctx.id.name ?? id;
    if (this.destination === undefined && !this.isSettled) await this.findOwner(name);
    const { destination } = this;
    if (destination !== undefined) {
      const target = await this.targetOf(destination);
      if (this.departure.home === undefined && request?.keep !== "replicated") await this.requireReceiver(target);
      // A named object that was first reached by its id has moved under that id. It comes back, and moves under its name.
      const isMisplaced = request !== undefined && destination === id && name !== id;
      const returns = this.movesBack || isMisplaced;
      const keepsOwn = (returns || request?.isSweep === true) && (await this.keepsOwnWrites(target, request?.keep));
      await (returns || keepsOwn ? this.moveBack(target, keepsOwn) : this.open(target));
    }
    if (request === undefined || this.movesBack) return;
    // Callers that have only the id then find the object without this one.
    if ((this.destination ?? name) !== id) await leaveName(await this.targetOf(id), this.destination ?? name);
    if (this.destination !== undefined) return;
    // The caller of a sweep can't make this visit. With swapped bindings, it would reach the plain class's `fetch`.
    if (request.isSweep === true && request.keep === undefined) await requireNoFormerData(this.env, name);
    if (request.keep === undefined && name !== id) {
      await requireNoTwin(this.ctx, this.host.bindings.ownNamespace, this.env, name);
    }
    await this.moveIn(name, request.keep);
  }

  /** `moveTables` has not stored the class to which it moved the object. Any other one would serve it empty. */
  private async requireReceiver(target: Target): Promise<void> {
    if ((await sendResidence(target, { to: 0, source: String(this.ctx.id) })).hasSource === true) return;
    const { binding } = this.host.bindings.nextHome;
    throw new Error(
      `moveTables() has moved this object, but ${binding} does not have it. Set "to" of movable() to the class that has. If the object was deleted or restored there, confirm ${binding} with move(name, { keep: "replicated" }).`,
    );
  }

  private async conflict(target: Target): Promise<Error> {
    const { content = "" } = await sendResidence(target, { to: 0, counts: true });
    const own = describeContent(this.ctx.storage.sql, this.ctx.storage.kv);
    return new Error(
      `Both the plain object (${own}) and the replicated one (${content}) have taken writes, so neither was replaced. Choose with move(name, { keep: "plain" }) or { keep: "replicated" }. To see both, export the replicated one with $admin, and keep the plain one.`,
    );
  }

  /** After a rollback to a version without `movable`, the class has served from the data that stayed behind. */
  private async keepsOwnWrites(target: Target, keep: MoveRequest["keep"]): Promise<boolean> {
    if (this.departure.digest === undefined) return false;
    const digest = await digestOfData(this.ctx);
    if (digest === this.departure.digest) return false;
    if (keep === undefined) throw await this.conflict(target);
    if (keep === "replicated") this.departure = { ...this.departure, digest };
    return keep === "plain";
  }

  private async findOwner(name: string): Promise<void> {
    const { residence, isUsed } = await sendResidence(await this.targetOf(name), { to: 0 });
    if (isUsed || (residence > 0 && residence % 2 === 0)) this.depart(name, Math.max(2, residence));
    else this.isOwner = true;
  }

  private async moveIn(name: string, keep: MoveRequest["keep"]): Promise<void> {
    const target = await this.targetOf(name);
    let { residence } = await sendResidence(target, { to: 1, unless: "used" });
    if (residence % 2 === 0 && keep === "plain") ({ residence } = await sendResidence(target, { to: residence + 1 }));
    if (residence % 2 === 0) await this.giveWay(name, Math.max(2, residence), keep === "replicated");
    else {
      await withName(target, name, () =>
        copyTables(this.ctx, target, (alarmMs) => this.depart(name, residence + 1, alarmMs), {
          residence,
          identity: identityOf(this.ctx.id, target.group, name === String(this.ctx.id) ? undefined : name),
          beforeLastPass: () => this.quiesce(),
          ringingMs: () => this.instance?.ringingMs ?? null,
        }),
      );
    }
    await this.open(target);
    // Data that the operator has given up can be of a kind that no copy reads.
    if (keep !== "replicated") this.departure = { ...this.departure, digest: await digestOfData(this.ctx) };
  }

  /** Leaves the name to a replicated object that already serves. */
  private async giveWay(name: string, residence: number, dropsData: boolean): Promise<void> {
    const requireEmpty = async (): Promise<void> => {
      if (!dropsData && (await hasData(this.ctx.storage))) throw await this.conflict(await this.targetOf(name));
    };
    await requireEmpty();
    await this.quiesce();
    await whileCallsWait(this.ctx, () => requireEmpty().then(() => this.depart(name, residence)));
  }

  private async quiesce(): Promise<void> {
    this.holdsCalls = true;
    if (this.instance === null) return;
    const hasDrained = await this.instance.drain(drainMs);
    if (!hasDrained) this.postpone();
    await this.instance.closeSockets();
    if (hasDrained) await this.instance.drain(drainMs);
  }

  /** Throws an error, unless the move has given way to open calls often enough. */
  private postpone(): void {
    this.postponements += 1;
    if (this.postponements > maxPostponements) return;
    throw new Error(
      "The object has open calls or streams, so it has not moved yet. The third attempt interrupts them.",
    );
  }

  /** This write decides the move. */
  private depart(name: string, residence: number, alarmMs: number | null = null): void {
    markAsMoved(this.ctx, name);
    this.departure = { residence, alarmMs };
    if (this.instance !== null) refuseWrites(this.ctx);
    this.instance?.interrupt();
  }

  /** Also gives up a move back, which has left the replicated data as it was. */
  private async open(target: Target): Promise<void> {
    const { residence } = this.departure;
    if (residence % 2 === 1) this.departure = { residence: residence + 1 };
    if ((await sendResidence(target, { to: this.departure.residence })).residence % 2 === 1) throw taken();
    this.departure = { ...this.departure, isOpen: true };
    await this.ctx.storage.deleteAlarm();
  }

  private async moveBack(target: Target, keepsOwn: boolean): Promise<void> {
    const { storage } = this.ctx;
    // The timers of the instance from before the move would write again.
    if (this.instance !== null) this.ctx.abort(restartsToMove);
    this.holdsCalls = true;
    const { residence: from, alarmMs = null } = this.departure;
    const residence = from % 2 === 0 ? from + 1 : from;
    const arrive = (): void => {
      for (const key of [movedKey, departureKey]) storage.kv.delete(key);
      this.isOwner = true;
    };
    if (keepsOwn) {
      await this.close(target, residence);
      arrive();
      if (alarmMs !== null) await storage.setAlarm(alarmMs);
      return;
    }
    this.departure = { residence };
    await storage.setAlarm(Date.now() + retryMs);
    try {
      await this.close(target, residence);
      await copyToPlain(storage, target, residence, arrive);
    } catch (error) {
      if (this.destination !== undefined) await this.open(target);
      throw error;
    }
  }

  private async close(target: Target, to: number): Promise<void> {
    for (const deadline = new Deadline(drainMs); deadline.remainingMs > 0; await pause(drainPollMs)) {
      if ((await sendResidence(target, { to, unless: "busy" })).residence === to) return;
    }
    this.postpone();
    if ((await sendResidence(target, { to })).residence === to) return;
    throw taken();
  }

  private async targetOf(name: string): Promise<Target> {
    return classTarget(this.env, await groupOf(name), stepTimeoutMs);
  }
}

/** After the sweep the old class is deleted. Callers that use the name would then find an empty object. */
function unknownName(): Error {
  return new Error(
    "This id does not show the name of its object. Pass the name to move(), or { isUnique: true } for an id of newUniqueId().",
  );
}

function taken(): Error {
  return new Error("Another plain object has moved to this name, or back from it.");
}
