/**
 * The output gate of `onRequest`: holds back its response until the calls that the instance has run are committed.
 *
 * `onRequest` runs outside of calls, but on their instance, whose fields are ahead of the rows until a batch is applied.
 * So its response, each chunk of a body and each message of a socket wait for that batch, and fail if it is lost.
 *
 * A call that throws after a write is undone alone, and its instance is dropped. That is an everyday event, as in
 * `try { await self.buy() } catch`, so it fails only the requests that may show what the call has done.
 */

import { showsLengths, knownLength } from "../../support/platform/observed.ts";
import { intercept } from "../../node/sandbox/global-patch.ts";
import { awaitUpTo } from "../../support/time/time.ts";
import { quiet } from "../base/steps.ts";
import { compressibleStream, sourceOf, streamOf } from "../codec/body.ts";
import { isEncoded } from "../codec/http.ts";
import { isFed } from "../sandbox/channels.ts";
import { type MethodRun, outsideRuns, presentRun, runAs } from "../sandbox/late-code.ts";
import { tiedTo } from "../sockets/accepted-sockets.ts";
import { DroppedFields } from "./dropped-fields.ts";
import type { Instance, Instances } from "./instances.ts";

/** How often a waiting response checks whether its batch can still commit. */
const checkMs = 100;

export interface GateHost {
  readonly instances: Instances;
  /** Whether a transaction that awaits is open. */
  readonly isInTransaction: () => boolean;
  readonly nextEvent: () => Promise<void>;
  /** Applies what is committed, and drops the instance if its batch is lost. */
  readonly checkBatch: () => void;
  /** Returns the instance that a new request would get. */
  readonly instance: () => Promise<Instance>;
}

/** What the gate knows of an instance that has had a request. */
interface Served {
  /** Set when a call of the instance is undone. */
  fields?: DroppedFields;
  /** Whether the microtasks of that call can still be running. */
  isUndoing: boolean;
}

/** The instances whose methods have written to a stream, which can be the body of a response. */
const feeding = new WeakSet<Instance>();

export class RequestGate {
  private readonly host: GateHost;
  private readonly served = new WeakMap<Instance, Served>();
  /** All outputs that wait for one batch share one timer. */
  private readonly checks = new WeakMap<Promise<void>, Promise<void>>();

  constructor(host: GateHost) {
    this.host = host;
  }

  async answer(instance: Instance, respond: () => Response | Promise<Response>): Promise<Response> {
    this.served.getOrInsertComputed(instance, watch);
    const run: MethodRun = { state: "valid", instance };
    const pass = (): Promise<void> | undefined => this.pass(instance, run);
    let response: Response;
    try {
      response = await runAs(run, respond);
    } finally {
      // An error can tell of the fields too.
      await pass();
    }
    if (!(response instanceof Response)) return response;
    return response.webSocket ? tiedTo(instance, response, pass) : withGatedBody(response, instance, run, pass);
  }

  /** Call it when an output is complete. Returns undefined if it can leave at once. */
  private pass(instance: Instance, run: MethodRun): Promise<void> | undefined {
    const batch = this.host.instances.batchOf(instance);
    return batch === null && instance.mismatch === null
      ? undefined
      : outsideRuns(() => this.hold(instance, run, batch));
  }

  private async hold(instance: Instance, run: MethodRun, batch: Promise<void> | null): Promise<void> {
    const served = this.served.get(instance) as Served;
    // A method can wake a request and hand it a value, as for a long poll. No other event runs at such a time.
    const isWoken = batch !== null && (served.isUndoing || this.host.isInTransaction());
    const read = served.fields?.takeRead(run) ?? [];
    if (batch !== null) await this.checks.getOrInsertComputed(batch, () => this.awaitEnd(batch));
    if (instance.mismatch === "lost" || (instance.mismatch === "undone" && isWoken)) throw notCommitted();
    if (read.length === 0) return;
    const successor = await this.host.instance();
    if (served.fields?.matches(read, successor.object) !== true) throw notCommitted();
    this.served.getOrInsertComputed(successor, watch);
    await this.pass(successor, run);
  }

  /** A node that is cut off learns of no other leader, and so has to give up on its batch. */
  private async awaitEnd(batch: Promise<void>): Promise<void> {
    const { host } = this;
    // A running method has replaced the timers.
    if (host.isInTransaction()) await host.nextEvent();
    const ended = batch.then(() => true);
    while ((await awaitUpTo(ended, checkMs)) === undefined) if (!host.isInTransaction()) host.checkBatch();
  }
}

function watch(instance: Instance): Served {
  const served: Served = { isUndoing: false };
  noteFeeding();
  instance.cleanups.add(() => {
    if (instance.mismatch !== "undone") return;
    [served.fields, served.isUndoing] = [new DroppedFields(instance.object), true];
    void quiet().then(() => (served.isUndoing = false));
  });
  return served;
}

/** Only a Worker whose classes get requests pays for these wrappers. */
function noteFeeding(): void {
  const controllers = [ReadableStreamDefaultController, ReadableByteStreamController, TransformStreamDefaultController];
  for (const { prototype } of [WritableStreamDefaultWriter, ...controllers]) {
    intercept(prototype, "write" in prototype ? "write" : "enqueue", (real, args) => {
      const { instance, timers } = presentRun() ?? {};
      if (instance !== undefined && timers !== undefined) feeding.add(instance);
      return real(...args);
    });
  }
}

/** A body of the runtime with a known length is complete, or comes from elsewhere, and so stays as it is. */
function withGatedBody(
  response: Response,
  instance: Instance,
  run: MethodRun,
  pass: () => Promise<void> | undefined,
): Response {
  const { body } = response;
  if (body === null || body.locked || !(isFed(body) || (showsLengths && knownLength(body) === null))) return response;
  const source = sourceOf(body);
  const read = async (): Promise<Uint8Array | undefined> => {
    try {
      const chunk = await runAs(run, source.read);
      await pass();
      if (instance.mismatch !== null && feeding.has(instance)) throw notCommitted();
      return chunk;
    } catch (error) {
      source.cancel(error);
      throw error;
    }
  };
  return new Response((isEncoded(response) ? compressibleStream : streamOf)({ ...source, read }), response);
}

function notCommitted(): Error {
  return new Error(
    "onRequest() has run, but its response was dropped, because it could show a write that has not taken effect.",
  );
}
