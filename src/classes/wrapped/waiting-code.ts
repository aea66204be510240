/**
 * Runs the events of a wrapped class, each with a command as its first segment.
 *
 * Take this method of a user's class:
 *
 *     async pay(order) {
 *       this.ctx.storage.kv.put(order, "pending");
 *       await fetch(paymentsUrl, { method: "POST" });
 *       this.ctx.storage.kv.put(order, "paid");
 *       return "done";
 *     }
 *
 * A command runs in one transaction, which keeps Raft's messages from the node. If the whole method were the command, a slow payment
 * service would stop the heartbeats, and the followers would elect another leader. The stub would send the call to that leader, which
 * would find no trace of it in the log, and would charge the customer again.
 *
 * So the command covers only the first segment, which is the code up to the first wait. If the method has ended by then, `end` makes its
 * result that of the command. Otherwise `goOn` returns a claim instead: a record that this call has begun on this node. The claim commits
 * with "pending", and only then does the `fetch` leave. A repetition of the call finds the claim in the log, so `pay` never starts twice.
 *
 * The rest of the method runs in later segments, and the caller collects "done" from this node with its claim (`OpenCalls`). The result
 * also commits with "paid". If the node is lost, the caller therefore either finds the result in the log, or reports the call as interrupted.
 */

import { isMaintenanceRefusal } from "../../group/base/maintenance.ts";
import { isolate, type Share } from "../../support/memory/memory.ts";
import { hibernationError } from "../base/hibernation.ts";
import type { Clock } from "../base/parts.ts";
import { anyField, gettersOf, isTarget } from "../base/references.ts";
import { type Code, Thrown, Unfinished } from "../base/replicated-class.ts";
import { Encoded, encodeError, encodeOutcome, maxCollectedBytes, maxResultBytes } from "../codec/outcome.ts";
import {
  argumentsIn,
  asResult,
  streamIn,
  describe,
  loanPrefix,
  memberMethod,
  withReferences,
  type PackedAttachment,
  type Parcel,
  parcelPrefix,
  streamPrefix,
} from "../codec/attachments.ts";
import { type CallResult, encodeResult, noSuchMethod } from "../codec/call-codec.ts";
import { asError, type Claim, interrupted } from "../codec/claim.ts";
import { beginResponse, fetchMethod, type PackedRequest, unpackRequest } from "../codec/http.ts";
import { asPassed, asThrown } from "../codec/platform-errors.ts";
import { alarmMethod, alarmRetries } from "../effects/schedules.ts";
import type { Access } from "../instance/access.ts";
import { ClassCode, type ClassDefinition } from "../instance/class-code.ts";
import { hasMethod } from "../instance/class-members.ts";
import { bindingProxies } from "../base/binding-proxies.ts";
import { ownDisposer } from "../sandbox/binding-values.ts";
import { unlessUserStub } from "../sandbox/user-stubs.ts";
import { type MethodRun, outsideRuns, presentRun } from "../sandbox/late-code.ts";
import { InstanceGates, type GatesHost } from "./instance-gates.ts";
import type { OpenCalls } from "./open-calls.ts";
import { OpenFetch } from "./open-fetch.ts";
import { LentReferences, type Returned } from "./references.ts";
import { instanceGatesOf } from "../sandbox/instance-gates-of.ts";

export interface WaitingHost extends GatesHost {
  readonly openCalls: OpenCalls;
  readonly returned: Returned;
  readonly isInMaintenanceMode: boolean;
  /** Stores the result of a call in the present segment, under the id of its claim. */
  keep(claim: Claim, result: Uint8Array): void;
  offerSocket(client: WebSocket, gates: InstanceGates): Claim;
  failed(method: string, error: unknown): void;
}

interface Event {
  readonly gates: InstanceGates;
  /** Whether only the body of its response is left to read. */
  isReading: boolean;
  fetch?: OpenFetch;
  readonly loan: LentReferences | undefined;
  /** The share of the isolate's memory for a result that is too large for a row. */
  share?: Share;
}

type Handler = (event: Event, ...args: readonly unknown[]) => unknown;

/**
 * Each waiting call takes some kilobytes of the leader's memory, so their number has a limit. A call that arrives at the limit still
 * starts, because it may end without a wait, and may be the call for which the others are waiting. If it does wait, its code continues,
 * but its result is dropped and its caller gets an `interrupted` error.
 */
const maxOpenCalls = 5000;
const areWaiting = `${maxOpenCalls} calls of this object are waiting`;
/**
 * How long a segment waits for the body of a response, so that it can travel with the result. A body that takes longer
 * is streamed. The time is short, because the node does nothing else meanwhile, and a complete body needs no timer to
 * be read.
 */
const maxBodyMs = 2;
/**
 * The share of memory for a large result expires after this time, which is longer than a result waits for its caller.
 */
const maxReservedMs = 60_000;

/** The platform's RPC does not reach them either. */
const reserved = new Set(["constructor", "fetch", "alarm", "webSocketMessage", "webSocketClose", "webSocketError"]);

export class WaitingCode extends ClassCode {
  override readonly hasOnCreate = false;
  private readonly host: WaitingHost;

  constructor(definition: ClassDefinition, access: Access, host: WaitingHost) {
    super(definition, access);
    this.host = host;
  }

  override get construct(): Code {
    const run = (): Promise<void> => {
      const { instance } = this.access.present();
      // It attaches itself to the instance.
      void new InstanceGates(instance, this.host);
      instance.object = this.definition.construct();
      // The hook can also be a field.
      const refusal = hibernationError(instance.object);
      if (refusal !== null) throw refusal;
      return Promise.resolve();
    };
    return { run, isAsync: true };
  }

  override methodOf(name: string): Code | undefined {
    if (name === fetchMethod) return this.event(name, (event, request) => this.fetch(event, request as PackedRequest));
    if (name === alarmMethod) return this.alarmCode;
    if (name.startsWith(parcelPrefix)) return this.parcelEvent(name.slice(parcelPrefix.length));
    if (name.startsWith(streamPrefix)) return this.parcelEvent(name.slice(streamPrefix.length));
    if (name.startsWith(loanPrefix)) return this.parcelEvent(name.slice(loanPrefix.length), () => new LentReferences());
    if (name === memberMethod) return this.event(name, (event, ...args) => this.method(event, name, args));
    if (name.startsWith("#")) return super.methodOf(name);
    return this.isReachable(name) ? this.event(name, (event, ...args) => this.method(event, name, args)) : undefined;
  }

  /** Whether a caller can call a method of this name. */
  private isReachable(name: string): boolean {
    return !reserved.has(name) && hasMethod(this.definition.sample, this.definition.base, name);
  }

  /** A handler can also be a field. */
  private handle(name: string, ...args: readonly unknown[]): unknown {
    if (name in this.access.present().instance.object) return this.call(name, args);
    throw new TypeError(`This class has no ${name}() handler.`);
  }

  /** The retry is scheduled beforehand, and stays if the handler throws or its instance is lost. One handler runs at a time. */
  private readonly alarmCode: Code = {
    isAsync: true,
    run: (retries, atMs) => {
      const { parts, clock, instance } = this.access.present();
      const gates = instanceGatesOf(instance) as InstanceGates;
      if (gates.isAlarmOpen) return parts.schedules.putOffAlarm(retries as number, atMs as number, clock as Clock);
      gates.isAlarmOpen = true;
      return this.event(alarmMethod, () => this.ring(gates, retries as number, atMs as number)).run();
    },
  };

  private async ring(gates: InstanceGates, retryCount: number, scheduledTime: number): Promise<void> {
    const { schedules } = this.access.present().parts;
    let hasSucceeded = false;
    let thrown: Thrown | undefined;
    // A handler can hide the store's refusal behind an error of its own, so the last attempt waits until the store is open.
    let awaitsStore = this.host.isInMaintenanceMode && retryCount >= alarmRetries;
    try {
      // If the constructor has just moved or deleted the alarm, workerd does not call the handler (2026-12).
      if (schedules.unhandledAlarmMs === null || awaitsStore) return;
      gates.instance.alarm = { retryCount, scheduledTime };
      await this.handle("alarm", { retryCount, isRetry: retryCount !== 0, scheduledTime });
      hasSucceeded = gates.endCall(presentRun()) === undefined;
    } catch (error) {
      awaitsStore = isMaintenanceRefusal(error);
      thrown = new Thrown(error);
      throw error;
    } finally {
      [gates.instance.alarm, gates.isAlarmOpen] = [null, false];
      gates.inSegment(() => {
        const clock = this.access.present().clock as Clock;
        if (awaitsStore) schedules.repeatAlarm(retryCount, scheduledTime, clock);
        else schedules.endAlarm(hasSucceeded, clock);
        if (thrown !== undefined) schedules.alarmFailed(scheduledTime, thrown.error, clock);
      });
    }
  }

  private async fetch(event: Event, request: PackedRequest): Promise<unknown> {
    const { gates } = event;
    const open = (event.fetch = new OpenFetch(gates, presentRun() as MethodRun));
    let response: unknown;
    try {
      response = await this.handle("fetch", unpackRequest(request, open.signal));
    } catch (error) {
      throw asThrown(error);
    } finally {
      open.responded();
    }
    const { head, rest } = await reading(event, (late) => beginResponse(response, late));
    gates.requireAlive();
    const { webSocket } = response as Response;
    if (webSocket) return new Thrown(asError({ ...this.host.offerSocket(webSocket, gates), head }));
    if (rest === undefined) return head;
    if (open.isDropped) {
      rest.cancel();
      return new Thrown(interrupted());
    }
    const claim = this.host.openCalls.offerBody(gates, ...open.body(response as Response, rest));
    return new Thrown(asError({ ...claim, head }));
  }

  private parcelEvent(method: string, newLoan?: () => LentReferences): Code {
    const handler: Handler = (event, parcel) => {
      if (method !== memberMethod && !this.isReachable(method)) throw noSuchMethod(method);
      return this.method(event, method, argumentsIn(parcel as Parcel, event.loan?.references ?? []));
    };
    return this.event(method, handler, newLoan);
  }

  private async method(event: Event, name: string, given: readonly unknown[]): Promise<Encoded> {
    const { gates } = event;
    let result: CallResult;
    let dispose: Disposable | undefined;
    try {
      const args = asPassed(given);
      const value = await (name === memberMethod ? this.host.returned.call(gates, args) : this.call(name, args));
      [result, dispose] = [{ kind: "returned", value: asPassed(value) }, ownDisposer(value)];
    } catch (error) {
      const attached: object[] = [];
      result = { kind: "threw", error: asThrown(error, attached) };
      if (attached.length === 0) throw result.error;
    }
    // A stub of the platform, or one that this call has borrowed, would not outlast the call.
    const found = withReferences((reference) => !bindingProxies.has(unlessUserStub(reference)));
    const bytes = encodeResult(result, name, maxCollectedBytes, found);
    const { rest } = found;
    if (found.length === 0 && rest === undefined && dispose === undefined) return new Encoded(bytes);
    const attachments = await reading(event, (late) => Promise.all(found.map((one) => this.pack(gates, one, late))));
    gates.requireAlive();
    const disposer = dispose && this.host.returned.add(gates, dispose);
    return new Encoded(encodeResult(asResult({ bytes, attachments, rest, disposer }), name, maxCollectedBytes));
  }

  /** Its body travels as that of a response of `fetch` does. */
  private async pack(gates: InstanceGates, value: object, late: Promise<null>): Promise<PackedAttachment> {
    const description = describe(value);
    if (description.kind === "reference") {
      gates.requireAlive();
      const fields = typeof value !== "function" ? undefined : isTarget(value) ? [anyField] : Object.keys(value);
      const kept = { claim: this.host.returned.add(gates, value), fields, getters: gettersOf(value) };
      return { description: { ...description, kept }, body: null };
    }
    const open = new OpenFetch(gates, presentRun() as MethodRun);
    const response = description.kind === "response" ? (value as Response) : new Response(streamIn(value));
    const { head, rest } = await beginResponse(response, late);
    gates.requireAlive();
    const claim = rest && { ...this.host.openCalls.offerBody(gates, ...open.body(response, rest)), head };
    return { description, body: head.body, length: head.length, claim };
  }

  private event(name: string, handler: Handler, newLoan?: () => LentReferences): Code {
    const run = (...args: readonly unknown[]): unknown => {
      const event: Event = {
        gates: instanceGatesOf(this.access.present().instance) as InstanceGates,
        isReading: false,
        loan: newLoan?.(),
      };
      if (event.gates.calls.size >= maxOpenCalls && event.gates.isShut && name !== alarmMethod) {
        return new Thrown(new RangeError(`${areWaiting}, so this one has not run.`));
      }
      const outcomes: unknown[] = [];
      const done = outcomeOf(event, handler, args).then((outcome) => (outcomes[0] = outcome));
      const finish = (): unknown =>
        outcomes.length > 0 ? this.end(event, name, outcomes[0]) : this.goOn(event, name, done);
      return Promise.resolve(new Unfinished(finish, () => (event.isReading && outcomes.length === 0 ? done : null)));
    };
    return { run, isAsync: true };
  }

  /** Returns the result of a first segment that has ended its event. One that is too large for the log is collected like a late one. */
  private end(event: Event, name: string, outcome: unknown): unknown {
    if (outcome instanceof Thrown || name === alarmMethod) return outcome;
    const encoded = new Encoded(admitted(event, outcome, name));
    return event.share === undefined ? encoded : this.goOn(event, name, Promise.resolve(encoded));
  }

  /** Returns the result of a first segment that has not ended its event. */
  private goOn(event: Event, name: string, done: Promise<unknown>): unknown {
    const { gates, fetch } = event;
    const { journal } = gates;
    const { writes } = journal;
    const [run, endWait] = [presentRun(), gates.busy()];
    void done.then(endWait);
    if (name === alarmMethod) {
      return void done.then((outcome) => outcome instanceof Thrown && this.host.failed(name, outcome.error));
    }
    const removed = (): void => {
      endWait();
      if (fetch !== undefined) fetch.isDropped = true;
      gates.calls.delete(run);
      event.share?.release();
    };
    if (gates.calls.size > maxOpenCalls) {
      removed();
      return new Thrown(interrupted(new RangeError(`${areWaiting}, so its result is dropped.`)));
    }
    const result = async (claim: Claim): Promise<Uint8Array> => {
      const bytes = admitted(event, await done, name);
      gates.requireAlive();
      // With the result among the last writes, a caller that has lost this node learns that its call has ended.
      const hasWritten = journal.writes > writes || journal.isWriting;
      if (hasWritten && event.share === undefined) gates.inSegment(() => this.host.keep(claim, bytes));
      await gates.committed();
      return bytes;
    };
    return new Thrown(
      asError(this.host.openCalls.offerResult(gates, result, { ...fetch?.head, removed, meet: event.loan?.receive })),
    );
  }
}

/** Keeps the first segment of an event open for `read`, which must end when `late` resolves. */
function reading<Result>(event: Event, read: (late: Promise<null>) => Promise<Result>): Promise<Result> {
  const late = Promise.withResolvers<null>();
  const timer = outsideRuns(() => setTimeout(() => late.resolve(null), maxBodyMs));
  event.isReading = true;
  return read(late.promise).finally(() => clearTimeout(timer));
}

/** Encodes an outcome. One that is too large for a row gets a share of the isolate's memory, or becomes an error. */
function admitted(event: Event, outcome: unknown, name: string): Uint8Array {
  const bytes = encodeOutcome(outcome, name, maxCollectedBytes);
  if (bytes.length <= maxResultBytes) return bytes;
  const share = event.share ?? isolate.memory().share("largeResults");
  if (!share.fits(bytes.length)) {
    const reason = `${name}() has run, but other large results fill the memory of its node. Return less, or call again later.`;
    return encodeError(new RangeError(reason), name);
  }
  share.hold(bytes.length, maxReservedMs);
  event.share = share;
  return bytes;
}

/** Returns a value or a `Thrown`. */
async function outcomeOf(event: Event, handler: Handler, args: readonly unknown[]): Promise<unknown> {
  const [{ gates }, run] = [event, presentRun()];
  let outcome: unknown;
  gates.calls.add(run);
  try {
    if (event.loan !== undefined) await event.loan.begin(gates);
    else if (gates.isShut) await gates.nextSegment("call");
    outcome = await handler(event, ...args);
  } catch (error) {
    outcome = new Thrown(error);
  }
  event.loan?.end(gates);
  const refusal = gates.endCall(run);
  return refusal === undefined ? outcome : new Thrown(refusal);
}
